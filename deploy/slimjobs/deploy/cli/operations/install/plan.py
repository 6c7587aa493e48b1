"""Reads the machine and the arguments, and decides on the steps of an installation. It changes nothing."""

from __future__ import annotations

import grp
import os
import pwd
import re
import secrets
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final, NamedTuple
from urllib.parse import urlsplit

import msgspec

from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.fields.webhooks import MAX_WEBHOOKS, Credential, Webhook, WebhookFormat, http_webhooks
from slimjobs.core.configuration.settings.settings import Settings
from slimjobs.deploy.cli.operations.install import existing, inputs, settings_file, units
from slimjobs.deploy.cli.operations.install.layout import DEFAULT_USER, GROUP, NODE, RUNNER, Layout
from slimjobs.deploy.cli.operations.install.package import Package
from slimjobs.deploy.cli.operations.install.root_files import path_weakness
from slimjobs.deploy.cli.operations.install.steps import CopyConfiguration, MakePrivateFolder, Run, Step, WriteFile
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import printable

ADMINISTRATOR: Final = "admin"

_PLAIN_WORD: Final = r"[A-Za-z0-9_/][A-Za-z0-9_./@+-]*"
"""A word that needs no quotes or escapes in a systemd unit."""


class Request(NamedTuple):
    """The arguments of the command."""

    file: Path | None = None
    user: str | None = None
    alert_url_file: Path | None = None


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
    """Whether the machine has no units yet."""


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
    account = find_account(user)
    uid = None if account is None else account.pw_uid

    old_settings = _text_of(layout.settings, uid)
    added_settings = ""
    if is_first:
        variables = settings_file.variables_in(old_settings, layout)
        existing.refuse_foreign_data(layout, variables)
        added_settings = settings_file.missing_defaults(variables, layout)
    settings = settings_file.node_settings(settings_file.variables_in(old_settings + added_settings, layout), layout)

    source, files = _configuration_files(request.file, layout, uid)
    configuration = inputs.parse_configuration(source, files)

    steps: list[Step] = list(_account_steps(layout, is_missing=account is None))
    if is_first:
        steps.append(MakePrivateFolder(layout.etc))
        steps += _extended(layout.settings, old_settings, added_settings, 0o600, added_settings)
        steps += _token_steps(layout, _text_of(layout.tokens, uid))
    if source != layout.jobs:
        steps.append(CopyConfiguration(layout.jobs, files))
    new_alerts: Mapping[str, Webhook] = {}
    if request.alert_url_file is not None:
        url = inputs.read_alert_url(request.alert_url_file, uid)
        new_alerts, alert_steps = _alerts(url, configuration, files.get(layout.alerts.name), layout)
        configuration = msgspec.structs.replace(configuration, webhooks={**configuration.webhooks, **new_alerts})
        steps += alert_steps
    steps += _service_steps(layout, units.unit_texts(layout, package.program, user, settings.grace_seconds))
    return Plan(
        layout, package, user, settings, configuration, tuple(_own(files, layout)), new_alerts, tuple(steps), is_first
    )


def find_account(user: str) -> pwd.struct_passwd | None:
    """None if there is no such user."""
    try:
        return pwd.getpwnam(user)
    except KeyError:
        return None


def find_group() -> int | None:
    """The id of the services' group; None before the first installation."""
    try:
        return grp.getgrnam(GROUP).gr_gid
    except KeyError:
        return None


def _user(given: str | None, installed: str | None, layout: Layout) -> str:
    user = (installed or DEFAULT_USER) if given is None else given
    if not re.fullmatch(_PLAIN_WORD, user):
        raise CommandError(ExitCode.USAGE, f"--user: expected the name of a user, not '{printable(user)}'")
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


def _account_steps(layout: Layout, *, is_missing: bool) -> Iterator[Step]:
    if find_group() is None:
        yield Run(("groupadd", "--system", GROUP))
    if is_missing:
        home = ("--no-create-home", "--home-dir", str(layout.state))
        yield Run(("useradd", "--system", "--gid", GROUP, *home, "--shell", "/usr/sbin/nologin", DEFAULT_USER))


def _token_steps(layout: Layout, old: str) -> Iterator[Step]:
    """The steps that write the file of tokens, with a new token for the administrator if it has none.

    An existing file is written again, since a former user of the services may still own it.
    """
    line = "" if re.search(rf"(?m)^{ADMINISTRATOR}:", old) else f"{ADMINISTRATOR}:{{}}\n"
    return _extended(layout.tokens, old, line.format(secrets.token_hex(32)), 0o640, line.format("(a random token)"))


def _extended(path: Path, old: str, added: str, mode: int, shown: str) -> Iterator[Step]:
    content = (old + added).encode(errors="surrogateescape")
    yield WriteFile(path, content, mode, f"(its present lines)\n{shown}" if old else shown)


def _alerts(
    url: str, configuration: Configuration, alerts_file: bytes | None, layout: Layout
) -> tuple[dict[str, Webhook], list[Step]]:
    """The webhooks that will send faults to this URL, and the steps for that. A user's own webhook is not changed."""
    steps: list[Step] = [WriteFile(layout.alert_url, f"{url}\n".encode(), 0o640, "(the alert URL)")]
    credential = Credential("UrlFile", str(layout.alert_url))
    webhooks = http_webhooks(configuration.webhooks)
    present = {name: each for name, each in webhooks.items() if each.url == credential and each.faults}
    names = ("alerts", *(f"alerts-{number}" for number in range(2, MAX_WEBHOOKS + 1)))
    name = next(iter(present), None) or next((each for each in names if each not in configuration.webhooks), "")
    is_unedited = any(alerts_file == _alerts_text(name, each, layout).encode() for each in WebhookFormat)
    if present and not is_unedited:
        return present, steps
    if not present and (alerts_file is not None or len(configuration.webhooks) >= MAX_WEBHOOKS):
        advice = f"give one of its webhooks `UrlFile: {layout.alert_url}` and `Faults: true`"
        raise CommandError(ExitCode.USAGE, f"no further webhook can be added to the configuration; {advice}")
    if weakness := path_weakness(layout.jobs):
        advice = f"add a webhook with `UrlFile: {layout.alert_url}` and `Faults: true` yourself"
        raise CommandError(ExitCode.USAGE, f"{weakness}, so root does not write there; {advice}")
    kind = WebhookFormat.SLACK if urlsplit(url).hostname == "hooks.slack.com" else WebhookFormat.STANDARD
    text = _alerts_text(name, kind, layout)
    steps.append(WriteFile(layout.alerts, text.encode(), 0o640, text))
    return {name: Webhook(credential, None, kind, faults=True)}, steps


def _alerts_text(name: str, kind: WebhookFormat, layout: Layout) -> str:
    slack = "    Format: Slack\n" if kind is WebhookFormat.SLACK else ""
    return f"Webhooks:\n  {name}:\n    UrlFile: {layout.alert_url}\n    Faults: true\n{slack}"


def _service_steps(layout: Layout, texts: Mapping[str, str]) -> Iterator[Step]:
    """The steps that write the units, start the runner and restart the node. A running runner is not restarted.

    An unchanged unit is not written again, since its modification time tells whether the runner is outdated.
    """
    files = {layout.needrestart: units.NEEDRESTART, **{layout.units / name: text for name, text in texts.items()}}
    for path, text in files.items():
        if _text_of(path, None) != text:
            yield WriteFile(path, text.encode(), 0o644, text)
    yield Run(("systemctl", "daemon-reload"))
    yield Run(("systemctl", "enable", RUNNER, NODE))
    yield Run(("systemctl", "start", RUNNER))
    yield Run(("systemctl", "restart", NODE))


def _text_of(path: Path, distrusted: int | None) -> str:
    """The lines of a file, each with its end. A missing file has none."""
    text = inputs.read_file(path, distrusted).decode(errors="surrogateescape") if os.path.lexists(path) else ""
    return text if text.endswith("\n") or not text else f"{text}\n"
