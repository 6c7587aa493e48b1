"""`slimjobs check`: validates a jobs configuration as a node would, and lists all problems with their locations."""

from __future__ import annotations

import json
import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import click

from slimjobs.core.configuration.host import detect_environment
from slimjobs.core.configuration.jobs import Configuration, read_configuration
from slimjobs.core.configuration.names import DEFAULT
from slimjobs.core.configuration.settings import read_settings
from slimjobs.core.configuration.source import ConfigurationSource
from slimjobs.core.configuration.webhooks import WebhookFormat
from slimjobs.core.decide.commands import RunRequest
from slimjobs.core.decide.overrides.references import defined_variables, first_container, is_confidential
from slimjobs.core.decide.runs.trigger import validate_runs
from slimjobs.core.notifications.endpoints import WebhookError, load_endpoint
from slimjobs.deploy.cli.options import FileName
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr
from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.state import Version

_TEMPLATE_REFERENCE: Final = re.compile(rb'"(secret|configMap)(Ref|KeyRef)?":{')
"""The keys under which a pod template, as canonical JSON, refers to a Secret or ConfigMap."""


@click.command("check")
@click.argument("file", required=False, type=FileName(path_type=Path, dir_okay=False))
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def check_configuration(file: Path | None, as_json: bool) -> None:
    """Check a jobs configuration and list its problems.

    Reads FILE ('-' is stdin), or without one the configuration that the environment variables name.
    """
    configuration, problems = _read(file)
    checks = (_rejected_schedules, _job_dependencies, _unrestricted_jobs, _doubtful_webhooks)
    warnings = [] if configuration is None else [warning for check in checks for warning in check(configuration)]
    if as_json:
        click.echo(json.dumps({"Valid": configuration is not None, "Problems": problems, "Warnings": warnings}))
    if configuration is None:
        raise CommandError(ExitCode.USAGE, *(() if as_json else problems))
    if not as_json:
        names = sorted(configuration.definitions)
        schedules = _plural(sum(map(len, configuration.schedules.values())), "schedule")
        click.echo(f"valid: {_plural(len(names), 'definition')} ({', '.join(names)}), {schedules}")
        for warning in warnings:
            click.echo(f"warning: {warning}")


def _plural(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"


# Only a warning, since a CronJob may declare the job.
def _rejected_schedules(configuration: Configuration) -> Iterator[str]:
    """Schedules whose runs a node would refuse, according to the configuration alone."""
    definitions = configuration.definitions
    for job, schedules in configuration.schedules.items():
        name = job if job in definitions else DEFAULT
        version = Version(0, name, configuration.source_of(name), definitions[name])
        for schedule in schedules:
            request = RunRequest(RunId(b""), job, schedule.overrides)
            rejection = validate_runs([(request, version)], (), image_required=False, names=definitions, internal=True)
            if rejection is not None:
                yield f"the schedule {schedule.expression.text!r} of {job} would never start a run: {rejection.detail}"


# Only a warning, since Kubernetes may have a Deployment of that name.
def _job_dependencies(configuration: Configuration) -> Iterator[str]:
    """Jobs that depend on other jobs, although only services can be depended on."""
    jobs = configuration.definitions.keys() - configuration.services.keys()
    for name, definition in configuration.definitions.items():
        for dependency in definition.depends_on:
            if dependency in jobs:
                message = f"{name} would wait for a service named {dependency!r}, not for the job"
                yield f"{message}; to chain jobs, use OnSuccess"


def _unrestricted_jobs(configuration: Configuration) -> Iterator[str]:
    """Public jobs in which an external caller's overrides can do the most harm."""
    for name, definition in configuration.definitions.items():
        if definition.visibility is not Visibility.PUBLIC:
            continue
        has_command = bool(definition.command or first_container(definition.pod_template).command)
        if definition.allowed_overrides is not None:
            if "Args" in definition.allowed_overrides and not has_command:
                yield f"{name} allows Args and has no Command, so a caller's Args can be the command; add a Command"
            continue
        start, advice = f"{name} is Public without AllowedOverrides", "list what external callers may override"
        if _has_references(definition):
            yield f"{start} and refers to a Secret or ConfigMap, which a caller's overrides may expose; {advice}"
        if not has_command:
            yield f"{start} and has no Command, so a caller's Args can be the command; add a Command"


# Only a warning, since the files and variables may exist only where the nodes run.
def _doubtful_webhooks(configuration: Configuration) -> Iterator[str]:
    """Webhooks whose URL or secret cannot be read here, or whose receiver cannot verify the sender."""
    for name, webhook in configuration.webhooks.items():
        try:
            load_endpoint(webhook)
        except WebhookError as error:
            yield f"the webhook {name} cannot be used here: {error}"
        if webhook.secret is None and webhook.format is WebhookFormat.STANDARD:
            yield f"the webhook {name} has no secret, so its requests are not signed"


def _has_references(definition: Definition) -> bool:
    """Whether the job's pod gets a Secret or ConfigMap, through a variable or a volume."""
    references = defined_variables(definition).references.values()
    return any(map(is_confidential, references)) or bool(_TEMPLATE_REFERENCE.search(definition.pod_template or b""))


def _read(file: Path | None) -> tuple[Configuration | None, list[str]]:
    if file == Path("-"):
        result = read_configuration(sys.stdin.buffer.read())
        return result.configuration, [str(problem) for problem in result.problems]
    if file is not None:
        source = ConfigurationSource("", file)
    else:
        settings = read_settings(os.environ, {}, detect_environment(os.environ))
        if settings.settings is None:
            return None, list(settings.problems)
        source = ConfigurationSource.of(settings.settings)
        if source.is_absent:
            print_stderr("slimjobs: no FILE given and none set in the environment: checking the empty configuration")
    source.reload()
    return source.configuration, [str(problem) for problem in source.problems]
