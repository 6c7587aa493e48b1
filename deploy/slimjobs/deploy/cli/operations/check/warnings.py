"""The warnings of `slimjobs check` about a valid configuration: those that a node logs, and further advice."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

import msgspec

from slimjobs.core.configuration.advice.bound_warnings import declared_bound_warnings, has_ends
from slimjobs.core.configuration.advice.done_by_advice import done_by_advice
from slimjobs.core.configuration.advice.job_warnings import configuration_warnings
from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.fields.webhooks import WebhookFormat, http_webhooks, keys_unused_by_mail
from slimjobs.core.configuration.names import DEFAULT
from slimjobs.core.configuration.settings.settings import OrchestratorKind, Settings, read_settings
from slimjobs.core.configuration.severity import InputWarning, strict_warning
from slimjobs.core.decide.commands import RunRequest
from slimjobs.core.decide.overrides.references import (
    defined_variables,
    first_container,
    is_confidential,
    is_literal_secret,
)
from slimjobs.core.decide.overrides.unsafe_variables import is_unsafe
from slimjobs.core.decide.runs.inheritance import inherit
from slimjobs.core.decide.runs.trigger import validate_runs
from slimjobs.core.node.host import detect_environment
from slimjobs.core.node.notifications.endpoints import Endpoint, WebhookError, load_endpoint
from slimjobs.core.retries import describe_restart_limit
from slimjobs.eventlog.events.definitions import Definition, RestartPolicy, Visibility
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.runs.effective import effective
from slimjobs.projections.state import Version
lazy from slimjobs.core.node.notifications.hook_secrets import load_keys
lazy from slimjobs.core.orchestrators.process import attempt_files

_TEMPLATE_REFERENCE: Final = re.compile(rb'"(secret|configMap)(Ref|KeyRef)?":{')
"""The keys under which a pod template, as canonical JSON, refers to a Secret or ConfigMap."""


def warnings_about(
    configuration: Configuration,
    orchestrator: OrchestratorKind | None,
    cron_jobs: Mapping[str, Definition] | None = None,
) -> Iterator[InputWarning]:
    """All warnings. `cron_jobs` has further jobs that the configuration's schedules may start."""
    definitions = {**(cron_jobs or {}), **configuration.definitions}
    yield from _rejected_schedules(msgspec.structs.replace(configuration, definitions=definitions))
    for check in (
        _job_dependencies,
        _unrestricted_jobs,
        _unsafe_parameters,
        _literal_secrets,
        _doubtful_secrets,
        _doubtful_webhooks,
        _unusable_hooks,
        _schedules_outside_bounds,
        done_by_advice,
    ):
        yield from check(configuration)
    is_enforced = orchestrator is OrchestratorKind.PROCESS and _enforces_resources()
    yield from configuration_warnings(configuration, orchestrator, enforces_resources=is_enforced)
    if orchestrator is not OrchestratorKind.KUBERNETES:
        yield from _output_beyond_history(configuration)
    if orchestrator in (None, OrchestratorKind.KUBERNETES):
        yield from dict.fromkeys(_restarts_in_the_pod(configuration, definitions))


def _local_settings() -> Settings | None:
    """The settings that a node would have in this environment; None if they are invalid."""
    return read_settings(os.environ, {}, detect_environment(os.environ)).settings


def _enforces_resources() -> bool:
    settings = _local_settings()
    return settings is not None and settings.enforce_resources


def _schedules_outside_bounds(configuration: Configuration) -> Iterator[InputWarning]:
    """Schedules that have ended or are never due, by the clock and the default time zone of this environment."""
    if has_ends(configuration):
        settings = _local_settings()
        time_zone = "UTC" if settings is None else settings.job_default_time_zone
        yield from declared_bound_warnings(configuration, time_zone, time.time_ns() // 1_000_000)


def _output_beyond_history(configuration: Configuration) -> Iterator[InputWarning]:
    """Jobs whose output is stored for longer than the history keeps their runs, by the settings of this environment."""
    days = {job: each.store_output_days for job, each in configuration.definitions.items() if each.store_output_days}
    if not days or (settings := _local_settings()) is None:
        return
    for job in days:
        if days[job] > settings.retention_days:
            yield InputWarning(
                f"{job}: StoreOutputDays is {days[job]}, but the history keeps runs for {settings.retention_days:g} "
                "days; after that, only administrators who know a run's id can read or delete its output. Raise "
                "SlimData__RetentionDays, unless the nodes have a higher value than this environment"
            )


# The other orchestrators ignore the key, so a configuration that sets it is probably meant for Kubernetes.
def _restarts_in_the_pod(configuration: Configuration, definitions: Mapping[str, Definition]) -> Iterator[InputWarning]:
    """Jobs and schedules with `RestartPolicy: OnFailure`. `definitions` also has the jobs that CronJobs declare."""
    for name, definition in configuration.definitions.items():
        if advice := _restart_advice(definition):
            yield InputWarning(f"{name}: {advice}")
    for name, schedules in configuration.schedules.items():
        definition = definitions[name if name in definitions else DEFAULT]
        for schedule in schedules:
            advice = _restart_advice(effective(definition, schedule.overrides))
            if advice and advice != _restart_advice(definition):
                yield InputWarning(f"{name}: in the schedule {schedule.expression.text!r}, {advice}")


def _restart_advice(job: Definition) -> str:
    """Empty if the job's pods do not restart containers. With `StopSidecars` they never do, and a group has no pod."""
    if job.restart_policy is not RestartPolicy.ON_FAILURE or job.stop_sidecars or job.group_of:
        return ""
    return describe_restart_limit(job.backoff_limit)


# Only a warning, since a CronJob may declare the job.
def _rejected_schedules(configuration: Configuration) -> Iterator[InputWarning]:
    """Schedules whose runs a node would refuse, according to the configuration alone."""
    definitions = configuration.definitions
    for job, schedules in configuration.schedules.items():
        name = job if job in definitions else DEFAULT
        version = Version(0, name, configuration.source_of(name), definitions[name])
        for schedule in schedules:
            request = RunRequest(RunId(b""), job, schedule.overrides)
            runs = [(request, version)]
            for each in version.definition.group_of:
                item = inherit(RunRequest(RunId(b""), each), definitions[each], request, version.definition)
                runs.append((item, Version(0, each, version.source, definitions[each])))
            rejection = validate_runs(runs, (), image_required=False, names=definitions, is_trusted=True)
            if rejection is not None:
                yield strict_warning(
                    f"the schedule {schedule.expression.text!r} of {job} would never start a run: {rejection.detail}"
                )


# Only a warning, since Kubernetes may have a Deployment of that name.
def _job_dependencies(configuration: Configuration) -> Iterator[InputWarning]:
    """Jobs that depend on other jobs, although only services can be depended on."""
    jobs = configuration.definitions.keys() - configuration.services.keys()
    for name, definition in configuration.definitions.items():
        for dependency in definition.depends_on:
            if dependency in jobs:
                message = f"{name} would wait for a service named {dependency!r}, not for the job"
                yield strict_warning(f"{message}; to chain jobs, use OnSuccess")


def _unsafe_parameters(configuration: Configuration) -> Iterator[InputWarning]:
    """Parameters such as `PATH`, through which any caller of the job could choose its code."""
    for name, definition in configuration.definitions.items():
        for each in definition.parameters:
            if is_unsafe(each.name) and not each.choices:
                risk = "a variable of that name can make a program load code or redirect its traffic"
                yield strict_warning(f"{name} has the parameter {each.name}, but {risk}; rename it, or give it an Enum")


def _unrestricted_jobs(configuration: Configuration) -> Iterator[InputWarning]:
    """Public jobs in which an external caller's overrides can do the most harm."""
    for name, definition in configuration.definitions.items():
        if definition.visibility is not Visibility.PUBLIC or definition.group_of:
            continue
        has_command = bool(definition.command or first_container(definition.pod_template).command)
        if definition.allowed_overrides is not None:
            if "Args" in definition.allowed_overrides and not has_command:
                yield strict_warning(
                    f"{name} allows Args and has no Command, so a caller's Args can be the command; add a Command"
                )
            continue
        start, advice = f"{name} is Public without AllowedOverrides", "list what external callers may override"
        if _has_references(definition):
            yield strict_warning(
                f"{start} and refers to a Secret or ConfigMap, which a caller's overrides may expose; {advice}"
            )
        if not has_command:
            yield strict_warning(f"{start} and has no Command, so a caller's Args can be the command; add a Command")


def _literal_secrets(configuration: Configuration) -> Iterator[InputWarning]:
    """Variables of jobs and schedules that look like a secret, and whose values would enter the log."""
    variables = [(job, each) for job, defined in configuration.definitions.items() for each in defined.environments]
    for job, schedules in configuration.schedules.items():
        variables += ((job, each) for schedule in schedules for each in schedule.overrides.environments or ())
    yield from dict.fromkeys(
        InputWarning(
            f"{job}: the variable {variable.name!r} looks like a secret, and its value would be stored in the log; "
            "use valueFrom in the job's definition, with file or on Kubernetes secretKeyRef"
        )
        for job, variable in variables
        if is_literal_secret(variable)
    )


def _doubtful_secrets(configuration: Configuration) -> Iterator[InputWarning]:
    """The warnings that an attempt would give about its secret files.

    A file that cannot be read here is skipped, since it may exist where the jobs run.
    """
    for job, definition in configuration.definitions.items():
        for variable in definition.environments:
            if variable.file:
                with suppress(attempt_files.SecretUnavailable):
                    secrets = {variable.name: attempt_files.read_secret(variable.name, variable.file)}
                    yield from (InputWarning(f"{job}: {each}") for each in attempt_files.secret_warnings(secrets))


# Only a warning, since the files and variables may exist only where the nodes run.
def _doubtful_webhooks(configuration: Configuration) -> Iterator[InputWarning]:
    """Webhooks whose URL or secret cannot be read here, or whose receiver cannot verify the sender."""
    for name, webhook in http_webhooks(configuration.webhooks).items():
        try:
            endpoint = load_endpoint(webhook)
        except WebhookError as error:
            yield strict_warning(f"the webhook {name} cannot be used here: {error}")
            if webhook.faults:  # its URL may be for email. Other webhooks keep their released warnings
                continue
            endpoint = None
        if endpoint is not None and not isinstance(endpoint, Endpoint):
            if endpoint.port in ((25, 587) if endpoint.is_implicit_tls else (465,)):
                usual = "STARTTLS; use smtp://" if endpoint.is_implicit_tls else "TLS at once; use smtps://"
                yield InputWarning(f"the webhook {name} has a port that usually expects {usual}")
            for key in keys_unused_by_mail(webhook):
                yield InputWarning(f"the webhook {name} sends e-mail, which is plain text and not signed; remove {key}")
        elif webhook.secret is None and webhook.format is WebhookFormat.STANDARD:
            yield strict_warning(f"the webhook {name} has no secret, so its requests are not signed")


def _unusable_hooks(configuration: Configuration) -> Iterator[InputWarning]:
    """Signed hooks whose secret is invalid, or cannot be read here."""
    for job, definition in configuration.definitions.items():
        if definition.hook is not None and definition.hook.signature is not None:
            try:
                load_keys(definition.hook)
            except WebhookError as error:
                yield InputWarning(f"{job}: the hook cannot be used here: {error}")


def _has_references(definition: Definition) -> bool:
    """Whether the job's pod gets a Secret or ConfigMap, through a variable or a volume."""
    references = defined_variables(definition).references.values()
    return any(map(is_confidential, references)) or bool(_TEMPLATE_REFERENCE.search(definition.pod_template or b""))
