"""`slimjobs check`: validates configurations and manifests as a node would, and lists all their problems."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

import click
import msgspec

from slimjobs.core.configuration.document.jobs import Configuration, read_texts
from slimjobs.core.configuration.document.texts import ConfigurationText
from slimjobs.core.configuration.fields.webhooks import http_webhooks
from slimjobs.core.configuration.names import DEFAULT
from slimjobs.core.configuration.settings.settings import OrchestratorKind, read_settings
from slimjobs.core.configuration.severity import InputWarning, Severity, strict_warning
from slimjobs.core.node.configuration.files import ConfigurationUnreadable, advice_about, argument_texts, display_name
from slimjobs.core.node.configuration.source import ConfigurationSource
from slimjobs.core.node.host import detect_environment
from slimjobs.deploy.cli.arguments.configuration import is_manifest, print_advice
from slimjobs.deploy.cli.arguments.options import FileName, json_option
from slimjobs.deploy.cli.operations.check.warnings import warnings_about
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr
lazy from slimjobs.deploy.cli.arguments.manifest_check import VARIABLE, ManifestCheck
lazy from slimjobs.deploy.cli.reports.webhook_tests import WebhookTest, send_tests

_NEITHER: Final = "neither a jobs configuration nor a Kubernetes manifest"
_COMPOSE: Final = f"this is a Compose file, which is {_NEITHER}; check the file that it gives to the service"
_OTHER_FORMATS: Final = {
    r"(?m)^services:": _COMPOSE,
    r"(?m)^[ \t]*([0-9*][0-9*,/-]*[ \t]+([\w*?,/#-]+[ \t]+){4}|@[a-z]+[ \t]+)\S": (
        f"this is a crontab, which is {_NEITHER}; convert it with `slimjobs import crontab FILE > jobs.yaml`"
    ),
    r"(?m)^(export )?\w+=": f"this is a file of variables, which is {_NEITHER}; export them, and give no FILE",
    r"(?m)^(- )?[\w.-]+:(\s|$)": f"this YAML is {_NEITHER}, which has an 'apiVersion' and a 'kind'",
}
"""Patterns that recognise other file formats, each with the problem to report. The first match counts."""

_FILE: Final = FileName(path_type=Path, allow_dash=True)

_UNUSED_WEBHOOK: Final = "no job here notifies the webhook '{}'; to send it every fault, give it 'Faults: true'"


class _Findings(msgspec.Struct):
    """The results of a check. Each valid configuration or CronJob is paired with the prefix for its messages."""

    problems: list[str] = []
    warnings: list[InputWarning] = []
    configurations: list[tuple[str, Configuration]] = []


@click.command("check")
@click.argument("file", required=False, type=_FILE)
@click.argument("more", nargs=-1, type=_FILE, metavar="...")
@click.option(
    "--orchestrator",
    type=click.Choice([each.value for each in OrchestratorKind], case_sensitive=False),
    metavar="Kubernetes|Process|Docker",
    help="Also warn of keys that do not work where the jobs will run.",
)
@click.option("--strict", is_flag=True, help="Exit with 1 if there are warnings, except those that are only advice.")
@click.option("--send-test", is_flag=True, help="Send a test message to each webhook with a URL, and print the answer.")
@json_option
def check_configuration(
    file: Path | None,
    as_json: bool,
    more: Sequence[Path] = (),
    strict: bool = False,
    orchestrator: str | None = None,
    send_test: bool = False,
) -> None:
    """Check a jobs configuration and list its problems.

    A FILE ('-' is stdin) is a configuration in YAML or JSON, a folder of such files, or a Kubernetes manifest with
    ConfigMaps, CronJobs or a StatefulSet. Several configurations are checked one by one. Without a FILE, the
    configuration that the environment variables name is checked.

    Exits with 2 if there is a problem, or if the manifests contain nothing to check. With --send-test, exits with 1
    if a test message fails, or if no webhook has a URL.
    """
    kind = None if orchestrator is None else OrchestratorKind(orchestrator)
    found = _check_environment(kind) if file is None else _check_files([file, *more], kind)
    problems, warnings = found.problems, [each.text for each in found.warnings]
    tests: list[WebhookTest] = []
    if as_json:
        report: dict[str, object] = {"Valid": not problems, "Problems": problems, "Warnings": warnings}
        if send_test:
            tests = [] if problems else [test for _, test in _send_tests(found)]
            report["Tests"] = msgspec.to_builtins(tests)
        click.echo(json.dumps(report))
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
        for prefix, test in _send_tests(found) if send_test else ():
            click.echo(f"{prefix}{test}")
            tests.append(test)
    if send_test and not tests:
        raise CommandError(ExitCode.FAILED, "no test message was sent, since no webhook has a URL")
    if any(test.error for test in tests):
        raise CommandError(ExitCode.FAILED)
    if strict and any(each.severity is Severity.STRICT for each in found.warnings):
        raise CommandError(ExitCode.FAILED)


def _send_tests(found: _Findings) -> Iterator[tuple[str, WebhookTest]]:
    """Test the webhooks of each configuration. Each outcome comes with the prefix of its configuration."""
    settings = read_settings(os.environ, {}, detect_environment(os.environ)).settings
    for prefix, configuration in found.configurations:
        for test in send_tests(configuration.webhooks, None if settings is None else settings.public_url):
            yield prefix, test
        notified = {each.webhook for job in configuration.definitions.values() for each in job.notify}
        unused = (name for name, each in http_webhooks(configuration.webhooks).items() if not each.faults)
        print_advice([f"{prefix}{_UNUSED_WEBHOOK.format(name)}" for name in unused if name not in notified])


def _check_environment(orchestrator: OrchestratorKind | None) -> _Findings:
    settings = read_settings(os.environ, {}, detect_environment(os.environ))
    if settings.settings is None:
        return _Findings(list(settings.problems), list(settings.warnings))
    source = ConfigurationSource.of(settings.settings)
    if source.is_absent:
        print_stderr("slimjobs: no FILE given and none set in the environment: checking the empty configuration")
    source.load()
    print_advice(source.advice)
    if source.configuration is None:
        return _Findings([str(problem) for problem in source.problems], list(settings.warnings))
    warnings = [*settings.warnings, *warnings_about(source.configuration, orchestrator)]
    return _Findings([], warnings, [("", source.configuration)])


def _check_files(files: Sequence[Path], orchestrator: OrchestratorKind | None) -> _Findings:
    found = _Findings()
    manifests = []
    for file in files:
        name = display_name(file)
        prefix = f"{name}: " if len(files) > 1 else ""
        try:
            texts = argument_texts(file)
        except ConfigurationUnreadable as error:
            found.problems.append(str(error))
            continue
        result, text = read_texts(texts), texts[0].decoded()
        print_advice(advice_about(file, result))
        problems = [str(each) if each.file else f"{prefix}{each}" for each in result.problems]
        if result.configuration is not None:
            found.configurations.append((prefix, result.configuration))
        elif os.path.isdir(file):
            found.problems += problems
        elif not is_manifest(texts[0]):
            found.problems += [f"{prefix}{each}" for each in _other_format(texts[0])] or problems
        elif (bad := re.search("[\ud800-\udfff]", text)) is not None:
            line = text.count("\n", 0, bad.start()) + 1
            found.problems.append(f"{name}:{line}: the text is not valid UTF-8 here; save it as UTF-8")
        else:
            manifests.append((text, name))
    if manifests:
        _check_manifests(manifests, found, orchestrator)
    else:
        for prefix, configuration in found.configurations:
            found.warnings += (warning.prefixed(prefix) for warning in warnings_about(configuration, orchestrator))
    return found


def _other_format(source: ConfigurationText) -> list[str]:
    """The problem of a text that is in another known format; nothing if it may be meant as a configuration."""
    text = source.decoded()
    if source.looks_like_yaml or source.looks_like_json or text.lstrip().startswith("{"):
        return []
    problems = [problem for pattern, problem in _OTHER_FORMATS.items() if re.search(pattern, text)]
    if source.may_be_yaml:  # the error of a misspelt section says more
        return [each for each in problems if each == _COMPOSE]
    return problems[:1]


def _check_manifests(
    manifests: Sequence[tuple[str, str]], found: _Findings, orchestrator: OrchestratorKind | None
) -> None:
    """Add the findings in manifests, and the warnings about all configurations together with the CronJobs."""
    check = ManifestCheck()
    for text, name in manifests:
        check.add(text, name)
    check.finish()
    print_advice(check.advice)
    found.problems += check.problems
    found.warnings += check.warnings
    found.configurations += ((f"{place}: ", configuration) for place, configuration in check.configurations)
    declared = {each.name: each.definition for _, each in check.cron_jobs if each.definition is not None}
    for prefix, configuration in found.configurations:
        found.warnings += (
            warning.prefixed(prefix) for warning in warnings_about(configuration, orchestrator, declared)
        )
    configured = {name for _, each in found.configurations for name in each.definitions if name != DEFAULT}
    for place, cron_job in check.cron_jobs:
        if cron_job.name in configured:
            found.warnings.append(
                strict_warning(f"{place}: the configuration also defines {cron_job.name}, and takes precedence")
            )
        alone = Configuration({cron_job.name: declared[cron_job.name]}, {cron_job.name: cron_job.schedules})
        found.warnings += (warning.prefixed(f"{place}: ") for warning in warnings_about(alone, orchestrator))
        found.configurations.append((f"{place}: ", alone))
    if not found.configurations and not found.problems:
        found.problems.append(f'nothing to check: found no {VARIABLE}, and no CronJob with SlimFaas/Job: "true"')


def _plural(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"
