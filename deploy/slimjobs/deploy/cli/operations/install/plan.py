"""Reads the machine and the arguments, and decides on the steps of an installation. It changes nothing."""

from __future__ import annotations

import dataclasses
import os
import re
import secrets
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.fields.webhooks import Webhook
from slimjobs.core.configuration.settings.settings import Settings
from slimjobs.deploy.cli.installed.endpoint import ADMINISTRATOR
from slimjobs.deploy.cli.operations.install import existing, inputs, needs, permissions, settings_file, units
from slimjobs.deploy.cli.operations.install.accounts import account_steps, find_account, find_uid, home_of
from slimjobs.deploy.cli.operations.install.alert_webhook import plan_alerts
from slimjobs.deploy.cli.operations.install.conversion import StopIdleServices
from slimjobs.deploy.cli.operations.install.data_directory import data_steps
from slimjobs.deploy.cli.operations.install.layout import DEFAULT_USER, NODE, RUNNER, Layout
from slimjobs.deploy.cli.operations.install.needs import Need
from slimjobs.deploy.cli.operations.install.package import Package
from slimjobs.deploy.cli.operations.install.steps import CopyConfiguration, MakePrivateFolder, Run, Step, WriteFile
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import printable
from slimjobs.eventlog import paths
from slimjobs.eventlog.storage.identity import IDENTITY

_PLAIN_WORD: Final = r"[A-Za-z0-9_/][A-Za-z0-9_./@+-]*"
"""A word that needs no quotes or escapes in a systemd unit."""


class Request(NamedTuple):
    """The arguments of the command."""

    file: Path | None = None
    user: str | None = None
    alert_url_file: Path | None = None
    separate_users: bool = False


class Plan(NamedTuple):
    """An installation as it will be, and the steps that lead there."""

    layout: Layout
    package: Package
    user: str
    settings: Settings
    configuration: Configuration
    file_names: tuple[str, ...]
    """The user's files in the folder of the configuration."""
    new_alerts: Mapping[str, Webhook]
    """The webhooks that get a new URL."""
    steps: tuple[Step, ...]
    is_first: bool
    """Whether no unit is installed yet."""
    node_user: str
    """The user of the node; `user` is that of the jobs."""
    job_needs: tuple[Need, ...]
    """The paths that the runner and the jobs open."""
    node_needs: tuple[Need, ...]
    """The paths that the node opens."""
    originals: tuple[Need, ...]
    """The user's own files with secrets of the node. Each `purpose` names the secret."""

    @property
    def is_separated(self) -> bool:
        """Whether the node has a user of its own."""
        return self.node_user != self.user

    @property
    def socket(self) -> Path:
        """Where the runner listens."""
        return self.layout.socket if self.is_separated else self.layout.single_user_socket


def make_plan(request: Request, layout: Layout, package: Package) -> Plan:
    """Raises `CommandError` if an input is invalid, or conflicts with what is installed."""
    existing.refuse_weak_places(layout)
    installed_user = existing.installed_user(layout)
    is_first = installed_user is None
    if is_first and request.file is None:
        raise CommandError(ExitCode.USAGE, "nothing is installed yet, so give the configuration: slimjobs install FILE")
    if not re.fullmatch(_PLAIN_WORD, str(package.program)):
        raise CommandError(ExitCode.USAGE, f"{package.program} has special characters; install it in /opt/slimjobs")
    user = _user(request.user, installed_user, layout)
    uid = find_uid(user)
    is_separated = request.separate_users or not existing.has_single_user(layout)
    node_user, node_group = (layout.node_user, layout.node_user) if is_separated else (user, layout.group)

    old_settings = _text_of(layout.settings, uid)
    added_settings = ""
    if is_first:
        variables = settings_file.variables_in(old_settings, layout)
        existing.refuse_foreign_data(layout, variables)
        added_settings = settings_file.missing_defaults(variables, layout)
    variables = settings_file.variables_in(old_settings + added_settings, layout)
    settings = settings_file.node_settings(variables, layout)

    source, files = _configuration_files(request.file, layout, uid)
    configuration = inputs.parse_configuration(source, files)

    writes: list[Step] = []
    if is_first:
        writes.append(MakePrivateFolder(layout.etc, layout.group))
        writes.append(_extended(layout.settings, old_settings, added_settings, added_settings))
        writes.append(_token_step(layout, _text_of(layout.tokens, uid)))
    if source != layout.jobs:
        writes.append(CopyConfiguration(layout.jobs, files, node_group))
    new_alerts: Mapping[str, Webhook] = {}
    of_jobs = tuple(needs.job_needs(configuration, settings, layout))
    if request.alert_url_file is not None:
        url = inputs.read_alert_url(request.alert_url_file, uid)
        group = layout.group if any(each.path == layout.alert_url for each in of_jobs) else node_group
        writes.append(WriteFile(layout.alert_url, f"{url}\n".encode(), 0o640, "(the alert URL)", group))
        new_alerts, alert_steps = plan_alerts(url, configuration, files.get(layout.alerts.name), layout)
        configuration = msgspec.structs.replace(configuration, webhooks={**configuration.webhooks, **new_alerts})
        writes += alert_steps
    of_node = (
        *(needs.configuration_needs(configuration, files, layout) if source == layout.jobs else ()),
        *needs.node_needs(configuration, settings, home_of(node_user, layout)),
        *needs.trusted_certificates(variables),
    )
    if not is_first and paths.exists(layout.runner):
        of_jobs += (Need("write in", layout.runner, "the runner's directory"),)
    plan = Plan(
        layout=layout,
        package=package,
        user=user,
        settings=settings,
        configuration=configuration,
        file_names=tuple(_own(files, layout)),
        new_alerts=new_alerts,
        steps=tuple(writes),
        is_first=is_first,
        node_user=node_user,
        job_needs=of_jobs,
        node_needs=of_node,
        originals=tuple(needs.originals(configuration, source, request.alert_url_file, layout)),
    )
    return _with_separate_users(plan, old_settings + added_settings) if is_separated else _with_single_user(plan)


def _with_single_user(plan: Plan) -> Plan:
    """Add the account and the services of an installation of 0.6.0 to a plan that only writes files so far."""
    layout, settings = plan.layout, plan.settings
    texts = units.single_user_unit_texts(layout, plan.package.program, plan.user, settings)
    steps = (*account_steps(plan.user, layout.group, layout), *plan.steps, *_service_steps(layout, texts))
    data = layout.state / settings.directory
    folders = [Need("write in", data, "the data directory")] if paths.exists(data) else []
    return plan._replace(steps=steps, node_needs=(*plan.node_needs, *folders))


def _with_separate_users(plan: Plan, settings_text: str) -> Plan:
    """Add the accounts, the permissions and the services to such a plan. `conversion` explains the order."""
    layout, uid = plan.layout, find_uid(plan.user)
    is_conversion = existing.has_single_user(layout) or existing.has_single_user_runner(layout)
    start = layout.state if is_conversion or plan.is_first else layout.node_state
    named = Path(os.path.normpath(start / plan.settings.directory))
    directory, moves = data_steps(named, layout)
    if is_conversion and not any(paths.exists(each / IDENTITY) for each in (named, directory)):
        advice = f"put it back, or correct SlimData__Directory in {layout.settings}"
        raise CommandError(ExitCode.USAGE, f"{named} has no event log, so the node would begin an empty one; {advice}")
    settings = dataclasses.replace(plan.settings, directory=directory)
    texts = units.unit_texts(layout, plan.package.program, plan.user, settings)

    steps: list[Step] = [
        *account_steps(plan.user, layout.group, layout),
        *account_steps(layout.node_user, layout.node_user, layout),
    ]
    if is_conversion:
        steps.append(StopIdleServices(layout, uid))
        if not plan.settings.directory.is_absolute():  # the new unit starts in another folder
            steps.append(_directory_step(settings_text, named, layout))
        steps += _changed(layout.units / NODE, texts.pop(NODE))
        steps.append(Run(("systemctl", "daemon-reload")))
    adopted = permissions.adoption_steps((*plan.job_needs, *plan.node_needs), layout, uid) if plan.is_first else ()
    steps += permissions.effective((*adopted, *permissions.privacy_steps(plan.node_needs, plan.job_needs, layout, uid)))
    steps += (*plan.steps, *moves)
    if directory != layout.node_state / plan.settings.directory or directory != named:
        steps.append(_directory_step(settings_text, directory, layout))
        settings_text = settings_file.with_directory(settings_text, directory)
    part = settings_file.runner_part(settings_text, with_proxies=settings.pass_proxy_variables)
    if part != _text_of(layout.runner_settings, None):
        steps.append(_extended(layout.runner_settings, "", part, "(the runner's part of the settings)"))
    steps += _service_steps(layout, texts)
    of_node = (*plan.node_needs, *needs.folders_outside(layout.node_state, settings))
    return plan._replace(settings=settings, steps=tuple(steps), node_needs=of_node)


def _directory_step(settings_text: str, directory: Path, layout: Layout) -> WriteFile:
    shown = f"(its other lines)\nSlimData__Directory={directory}"
    return _extended(layout.settings, "", settings_file.with_directory(settings_text, directory), shown)


def _user(given: str | None, installed: str | None, layout: Layout) -> str:
    user = (installed or DEFAULT_USER) if given is None else given
    if not re.fullmatch(_PLAIN_WORD, user):
        raise CommandError(ExitCode.USAGE, f"--user: expected the name of a user, not '{printable(user)}'")
    if user == layout.node_user:
        raise CommandError(ExitCode.USAGE, f"--user: {user} is the user of the node; jobs need another one")
    if user != DEFAULT_USER and find_account(user) is None:
        raise CommandError(ExitCode.USAGE, f"there is no user {user}; create it, or name another with --user")
    if installed not in (None, user):
        raise CommandError(
            ExitCode.USAGE,
            f"slimjobs is installed for the user {installed}; leave --user out. To change the user, run this when no "
            "run is active:",
            f"  sudo systemctl disable --now {NODE} {RUNNER}",
            f"  sudo rm {layout.units / NODE} {layout.units / RUNNER}",
            f"  sudo slimjobs install {layout.jobs} --user {user}",
            *(["These steps also do what --separate-users does."] if existing.has_single_user(layout) else ()),
        )
    return user


def _configuration_files(given: Path | None, layout: Layout, uid: int | None) -> tuple[Path, dict[str, bytes]]:
    """The place and the files of the configuration that counts: the installed one, if there is one."""
    files = inputs.read_configuration_files(given or layout.jobs, uid)
    if given is None or not os.path.lexists(layout.jobs):
        return given or layout.jobs, files
    installed = inputs.read_configuration_files(layout.jobs, uid)
    if sorted(_own(files, layout).values()) != sorted(_own(installed, layout).values()):
        raise CommandError(
            ExitCode.USAGE,
            f"{given} differs from the configuration in {layout.jobs}. To change the jobs, edit or replace the files "
            f"there; the node reloads them. To keep them, run `sudo slimjobs install {layout.jobs}` with your options",
        )
    return layout.jobs, installed


def _own(files: Mapping[str, bytes], layout: Layout) -> dict[str, bytes]:
    return {name: content for name, content in files.items() if name != layout.alerts.name}


def _token_step(layout: Layout, old: str) -> WriteFile:
    """The step that writes the file of tokens, with a new token for the administrator if it has none.

    An existing file is written again, since a former user of the services may still own it.
    """
    line = "" if re.search(rf"(?m)^{ADMINISTRATOR}:", old) else f"{ADMINISTRATOR}:{{}}\n"
    step = _extended(layout.tokens, old, line.format(secrets.token_hex(32)), line.format("(a random token)"))
    return step._replace(mode=0o640, group=layout.node_user)


def _extended(path: Path, old: str, added: str, shown: str) -> WriteFile:
    content = (old + added).encode(errors="surrogateescape")
    return WriteFile(path, content, 0o600, f"(its present lines)\n{shown}" if old else shown)


def _service_steps(layout: Layout, texts: Mapping[str, str]) -> Iterator[Step]:
    """The steps that write the units, start the runner and restart the node. A running runner is not restarted.

    An unchanged unit is not written again, since its modification time tells whether the runner is outdated.
    """
    files = {layout.needrestart: units.NEEDRESTART, **{layout.units / name: text for name, text in texts.items()}}
    for path, text in files.items():
        yield from _changed(path, text)
    yield Run(("systemctl", "daemon-reload"))
    yield Run(("systemctl", "enable", RUNNER, NODE))
    yield Run(("systemctl", "start", RUNNER))
    yield Run(("systemctl", "restart", NODE))


def _changed(path: Path, text: str) -> Iterator[Step]:
    if _text_of(path, None) != text:
        yield WriteFile(path, text.encode(), 0o644, text)


def _text_of(path: Path, distrusted: int | None) -> str:
    """The lines of a file, each with its end. A missing file has none."""
    text = inputs.read_file(path, distrusted).decode(errors="surrogateescape") if os.path.lexists(path) else ""
    return text if text.endswith("\n") or not text else f"{text}\n"
