"""`slimjobs check`: validates configurations and manifests as a node would, and lists all their problems."""

from __future__ import annotations

import json
import os
import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import Final

import click
import msgspec

from slimjobs.core.configuration.characters import EncodingError, to_utf8
from slimjobs.core.configuration.host import detect_environment
from slimjobs.core.configuration.jobs import Configuration, read_configuration
from slimjobs.core.configuration.json_tree import JsonMembers
from slimjobs.core.configuration.names import DEFAULT
from slimjobs.core.configuration.relaxed_json import RelaxedDocument
from slimjobs.core.configuration.settings import read_settings
from slimjobs.core.configuration.source import MAX_BYTES, ConfigurationSource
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

_YAML_MANIFEST: Final = re.compile(r"""(?m)^(?:[ \t]*|["'])(apiVersion|kind)["']?\s*:""")
_YAML_CONFIGURATION: Final = re.compile(r"(?im)^(Configurations|Schedules):")

_FILE: Final = FileName(path_type=Path, dir_okay=False, allow_dash=True)


class _Findings(msgspec.Struct):
    """What was checked. Each valid configuration or CronJob has the prefix of its messages."""

    problems: list[str] = []
    warnings: list[str] = []
    configurations: list[tuple[str, Configuration]] = []


@click.command("check")
@click.argument("file", required=False, type=_FILE)
@click.argument("more", nargs=-1, type=_FILE, metavar="...")
@click.option("--strict", is_flag=True, help="Exit with 1 if there are warnings.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
def check_configuration(file: Path | None, as_json: bool, more: Sequence[Path] = (), strict: bool = False) -> None:
    """Check a jobs configuration and list its problems.

    A FILE ('-' is stdin) is a configuration in JSON, or a Kubernetes manifest with ConfigMaps, CronJobs or a
    StatefulSet. Without one, the configuration that the environment variables name is checked.

    Exits with 2 if there is a problem, or if the manifests contain nothing to check.
    """
    found = _check_environment() if file is None else _check_files([file, *more])
    problems, warnings = found.problems, found.warnings
    if as_json:
        click.echo(json.dumps({"Valid": not problems, "Problems": problems, "Warnings": warnings}))
    if problems:
        raise CommandError(
            ExitCode.USAGE, *(() if as_json else (*problems, *(f"warning: {each}" for each in warnings)))
        )
    if not as_json:
        for prefix, configuration in found.configurations:
            names = sorted(configuration.definitions)
            schedules = _plural(sum(map(len, configuration.schedules.values())), "schedule")
            click.echo(f"{prefix}valid: {_plural(len(names), 'definition')} ({', '.join(names)}), {schedules}")
        for warning in warnings:
            click.echo(f"warning: {warning}")
    if strict and warnings:
        raise CommandError(ExitCode.FAILED)


def _check_environment() -> _Findings:
    settings = read_settings(os.environ, {}, detect_environment(os.environ))
    if settings.settings is None:
        return _Findings(list(settings.problems))
    source = ConfigurationSource.of(settings.settings)
    if source.is_absent:
        print_stderr("slimjobs: no FILE given and none set in the environment: checking the empty configuration")
    source.reload()
    if source.configuration is None:
        return _Findings([str(problem) for problem in source.problems])
    return _Findings([], _warnings(source.configuration), [("", source.configuration)])


def _check_files(files: Sequence[Path]) -> _Findings:
    found = _Findings()
    manifests = []
    for file in files:
        name = "stdin" if file == Path("-") else str(file)
        prefix = f"{name}: " if len(files) > 1 else ""
        try:
            with nullcontext(sys.stdin.buffer) if file == Path("-") else file.open("rb") as opened:
                content = opened.read(MAX_BYTES + 1)
            text = to_utf8(content).decode(errors="surrogateescape")
        except (OSError, EncodingError) as error:
            found.problems.append(f"the file {name} cannot be read: {getattr(error, 'strerror', error)}")
            continue
        if len(content) > MAX_BYTES:
            found.problems.append(f"the file {name} is larger than the limit of {MAX_BYTES} bytes")
            continue
        result = read_configuration(content)
        if result.configuration is not None:
            found.configurations.append((prefix, result.configuration))
        elif not _is_manifest(text := re.sub("\r\n?", "\n", text)):
            is_yaml = _YAML_CONFIGURATION.search(text)
            problems = ["a configuration is JSON; YAML is read only as a manifest"] if is_yaml else result.problems
            found.problems += (f"{prefix}{problem}" for problem in problems)
        elif (bad := re.search("[\ud800-\udfff]", text)) is not None:
            line = text.count("\n", 0, bad.start()) + 1
            found.problems.append(f"{name}:{line}: the text is not valid UTF-8 here; save it as UTF-8")
        else:
            manifests.append((text, name))
    if manifests:
        _check_manifests(manifests, found)
    else:
        found.warnings += (prefix + each for prefix, valid in found.configurations for each in _warnings(valid))
    return found


def _is_manifest(text: str) -> bool:
    root = RelaxedDocument(text).root.value
    return "kind" in dict(root) if isinstance(root, JsonMembers) else bool(_YAML_MANIFEST.search(text))


def _check_manifests(manifests: Sequence[tuple[str, str]], found: _Findings) -> None:
    """Add the findings in manifests, and the warnings about all configurations together with the CronJobs."""
    from slimjobs.deploy.cli.manifest_check import VARIABLE, ManifestCheck

    check = ManifestCheck()
    for text, name in manifests:
        check.add(text, name)
    check.finish()
    found.problems += check.problems
    found.warnings += check.warnings
    found.configurations += ((f"{place}: ", configuration) for place, configuration in check.configurations)
    declared = {each.name: each.definition for _, each in check.cron_jobs if each.definition is not None}
    for prefix, configuration in found.configurations:
        found.warnings += (prefix + warning for warning in _warnings(configuration, declared))
    configured = {name for _, each in found.configurations for name in each.definitions if name != DEFAULT}
    for place, cron_job in check.cron_jobs:
        if cron_job.name in configured:
            found.warnings.append(f"{place}: the configuration also defines {cron_job.name}, and takes precedence")
        alone = Configuration({cron_job.name: declared[cron_job.name]}, {cron_job.name: cron_job.schedules})
        found.warnings += (f"{place}: {warning}" for warning in _warnings(alone))
        found.configurations.append((f"{place}: ", alone))
    if not found.configurations and not found.problems:
        found.problems.append(f'nothing to check: found no {VARIABLE}, and no CronJob with SlimFaas/Job: "true"')


def _warnings(configuration: Configuration, cron_jobs: Mapping[str, Definition] | None = None) -> list[str]:
    with_cron_jobs = msgspec.structs.replace(
        configuration, definitions={**(cron_jobs or {}), **configuration.definitions}
    )
    checks = (_job_dependencies, _unrestricted_jobs, _doubtful_webhooks)
    return [*_rejected_schedules(with_cron_jobs), *(warning for check in checks for warning in check(configuration))]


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
