"""The settings of both units, which systemd reads as an `EnvironmentFile`."""

from __future__ import annotations

import os
import re
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from slimjobs.core.configuration.settings.host import Environment
from slimjobs.core.configuration.settings.settings import BY_KEY, Settings, read_settings
from slimjobs.core.orchestrators.containers.proxies import is_proxy_variable
from slimjobs.core.orchestrators.process.guard.cgroups import CONTROLLERS, read
from slimjobs.deploy.cli.installed.environment_file import assignments, entries, ignored_lines
from slimjobs.deploy.cli.operations.install.layout import Layout
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr

_HEADER: Final = """\
# Settings of slimjobs and its runner; `slimjobs serve --help` lists all. To apply a change: sudo slimjobs install
"""

_RUNNER_HEADER: Final = "# The runner's part of the settings. Do not edit it: `slimjobs install` writes it again.\n"
_RUNNER_VARIABLES: Final = re.compile(r"PATH|HOME|TZ|TMPDIR|LANG|LC_\w+|LD_\w+|PYTHON[A-Z0-9]+|DOCKER_(HOST|CONFIG)")
"""What the runner reads or passes on, besides settings."""


def variables_in(text: str, layout: Layout) -> dict[str, str]:
    """The variables that the text sets.

    Raises `CommandError` for a line that systemd would ignore, such as one with `export`.
    """
    if line := next(ignored_lines(text), None):
        raise CommandError(ExitCode.USAGE, f"{layout.settings}:{line}: expected NAME=VALUE or a comment")
    return assignments(text)


def runner_part(text: str, *, with_proxies: bool) -> str:
    """The runner's lines of these valid settings.

    Jobs can read the runner's environment in /proc, and any other variable may be a secret of a hook or a webhook.
    A proxy's URL may have a password, so the runner gets it only `with_proxies`, to pass it on.
    """
    kept = (
        line
        for name, line in entries(text)
        if name.casefold() in BY_KEY or _RUNNER_VARIABLES.fullmatch(name) or (with_proxies and is_proxy_variable(name))
    )
    return _RUNNER_HEADER + "".join(f"{line.lstrip()}\n" for line in kept)


def with_directory(text: str, directory: Path) -> str:
    """These valid settings, with another data directory."""
    others = "".join(line for name, line in entries(text) if name.casefold() != "slimdata__directory")
    return f"{others}SlimData__Directory={directory}\n".lstrip()


def missing_defaults(variables: Mapping[str, str], layout: Layout) -> str:
    """The lines that a first installation adds to these settings."""
    given = {name.casefold(): value for name, value in variables.items() if value}
    has_processes = given.get("slimfaas__orchestrator", "process").casefold() == "process"
    defaults = {
        "SlimFaas__HttpHost": "127.0.0.1",
        "SlimFaas__HttpPort": "5000",
        "SlimFaas__TrustedNetworks": "none",
        "SlimFaas__AccessTokenFile": layout.tokens,
        "SlimFaas__EnforceResources": str(has_processes and can_enforce_resources(layout)).lower(),
        "SlimData__Directory": layout.data,
    }
    lines = [f"{name}={value}\n" for name, value in defaults.items() if name.casefold() not in given]
    return "".join([_HEADER, *lines]) if lines else ""


def can_enforce_resources(layout: Layout) -> bool:
    """Whether the runner would accept the control group that systemd delegates to it."""
    has_swap = os.path.exists(layout.swaps) and len(layout.swaps.read_bytes().splitlines()) > 1
    limits_swap = os.path.exists(layout.cgroups / "system.slice/memory.swap.max")
    return set(CONTROLLERS) <= set(read(str(layout.cgroups), "cgroup.controllers")) and (limits_swap or not has_swap)


def node_settings(variables: Mapping[str, str], layout: Layout) -> Settings:
    """What the node will make of the variables. Raises `CommandError`."""
    flags = {"--jobs-configuration-file": str(layout.jobs), "--runner": f"unix:{layout.socket}"}
    result = read_settings(variables, flags, Environment(socket.gethostname()))
    for warning in result.warnings:
        print_stderr(f"slimjobs: {layout.settings}: {warning.text}")
    if result.settings is None:
        raise CommandError(ExitCode.USAGE, *(f"{layout.settings}: {each}" for each in result.problems))
    if result.settings.http_port == 0:
        raise CommandError(
            ExitCode.USAGE, f"{layout.settings}: SlimFaas__HttpPort: a service needs a fixed port, not 0"
        )
    return result.settings
