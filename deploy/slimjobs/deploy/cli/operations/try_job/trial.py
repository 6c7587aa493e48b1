"""What the temporary node gets of a configuration: one job, without anything that starts or notifies another."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec

from slimjobs.core.configuration.document.jobs import EMPTY, Configuration
from slimjobs.core.configuration.names import DEFAULT
from slimjobs.core.configuration.nearest import did_you_mean
from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.core.orchestrators.abilities import container_key
from slimjobs.deploy.cli.operations.try_job.trial_day import TrialDay
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Overrides, Source, Visibility
from slimjobs.eventlog.events.names import lower_case

_TTL_SECONDS: Final = 366 * 86_400
"""The output must outlast its reader, which may be a pager."""

_LISTED_JOBS: Final = 10


class Trial(msgspec.Struct, frozen=True):
    """The job to try. `declared_as` is its name in the configuration, or `default` if it has no definition."""

    declared_as: str
    definition: Definition
    orchestrator: OrchestratorKind

    def configuration(self) -> Configuration:
        definitions = {**EMPTY.definitions, self.declared_as: self.definition}
        return Configuration(definitions, default_is_built_in=self.declared_as != DEFAULT)


def plan_trial(configuration: Configuration, job: str, chosen: OrchestratorKind | None, day: TrialDay | None) -> Trial:
    """Raises `CommandError` if this job cannot be tried. `chosen` is the orchestrator that the user has named."""
    name = lower_case(job) if lower_case(job) in configuration.definitions else DEFAULT
    definition = configuration.definitions[name]
    if configuration.source_of(name) is Source.BUILT_IN:
        raise CommandError(ExitCode.USAGE, f"the configuration has no job '{job}'{_known_jobs(configuration, job)}")
    if definition.group_of:
        jobs = ", ".join(definition.group_of)
        raise CommandError(ExitCode.USAGE, f"'{job}' is a group, which has no program; try one of its jobs: {jobs}")
    orchestrator = chosen or OrchestratorKind.PROCESS
    if orchestrator is OrchestratorKind.PROCESS and definition.image and not definition.command:
        raise CommandError(ExitCode.USAGE, f"'{job}' has an Image and no Command; add --orchestrator Docker")
    if chosen is None and (key := container_key(definition)):
        raise CommandError(
            ExitCode.USAGE,
            f"'{job}' has the key {key}; add --orchestrator Docker, "
            "or --orchestrator Process to run its Command on this machine",
        )
    return Trial(name, _isolated(definition if day is None else _with_day(definition, day)), orchestrator)


def trial_notes(configuration: Configuration, job: str, trial: Trial, day: TrialDay | None) -> Iterator[str]:
    """How this run differs from one in the service."""
    yield f"{job} does its real work now, outside the service's limits"
    yield "no schedule fires, no dependency starts, and there is no retry, follow-up or notification"
    if trial.declared_as != lower_case(job):
        yield f"'{job}' runs with the settings of Default{did_you_mean(job, configuration.definitions)}"
    if any(each.overrides != Overrides() for each in configuration.schedules.get(lower_case(job), ())):
        yield "what its schedules override, such as Args, does not apply"
    if day is not None:
        yield f"it gets {' and '.join(map('='.join, day.variables()))}: {day.origin}"


def _with_day(definition: Definition, day: TrialDay) -> Definition:
    """As in the service, a job's own variable of the same name takes precedence."""
    own = {each.name for each in definition.environments}
    added = (EnvironmentVariable(name, value) for name, value in day.variables() if name not in own)
    return msgspec.structs.replace(definition, environments=(*added, *definition.environments))


def _isolated(definition: Definition) -> Definition:
    return msgspec.structs.replace(
        definition,
        depends_on=(),
        backoff_limit=0,
        requeue=None,
        on_success=(),
        on_failure=(),
        notify=(),
        pool=None,
        ttl_seconds_after_finished=_TTL_SECONDS,
        # Other users of the machine can reach the node's port.
        visibility=Visibility.PRIVATE,
        hook=None,
    )


def _known_jobs(configuration: Configuration, job: str) -> str:
    names = sorted(configuration.definitions.keys() - {DEFAULT})
    listed = f"; it has {', '.join(names)}" if 0 < len(names) <= _LISTED_JOBS else ""
    return did_you_mean(job, names) or listed
