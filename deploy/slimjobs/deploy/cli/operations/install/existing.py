"""Finds an earlier installation, and refuses units and data that `install` did not make."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from slimjobs.deploy.cli.installed.installation import MARK
from slimjobs.deploy.cli.operations.install.layout import NODE, RUNNER, Layout
from slimjobs.deploy.cli.operations.install.root_files import path_weakness
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.eventlog import paths

_MOVE_OVER: Final = 'follow "Move over from your own units" in docs/operations/install.md'


def refuse_weak_places(layout: Layout) -> None:
    """Raises `CommandError` if another user could change the units or the settings, or redirect what root writes."""
    units = [layout.units / f"{name}{suffix}" for name in (NODE, RUNNER) for suffix in ("", ".d")]
    files = [
        layout.etc,
        layout.settings,
        layout.runner_settings,
        layout.units,
        *units,
        *_drop_ins(layout),
        layout.needrestart,
        layout.state.parent,
    ]
    if weakness := next(filter(None, map(path_weakness, files)), None):
        raise CommandError(
            ExitCode.USAGE,
            f"{weakness}, but only root may change the service's files; correct that with chown or chmod",
        )


def installed_user(layout: Layout) -> str | None:
    """The user of the jobs, from the units that `install` wrote; None if there are none.

    Raises `CommandError` if units of these names are masked or were written by somebody else, or if a drop-in overrides
    their user or command.
    """
    user = None
    for path in (folder / name for folder in layout.unit_folders for name in (NODE, RUNNER)):
        if os.path.realpath(path) == os.devnull:
            raise CommandError(ExitCode.USAGE, f"{path.name} is masked; run `sudo systemctl unmask {path.name}` first")
        if os.path.lexists(path):
            text = _text(path) if path.parent == layout.units else ""
            if not text.startswith(MARK) or (line := re.search(r"(?m)^User=(.+)", text)) is None:
                raise CommandError(ExitCode.USAGE, f"{path} was not written by this command; {_MOVE_OVER}")
            if line[1] != layout.node_user:
                user = line[1]
    for path in _drop_ins(layout):
        if line := re.search(r"(?m)^\s*(User|ExecStart)\s*=", _text(path)):
            raise CommandError(ExitCode.USAGE, f"{path} overrides {line[1]}, which this command sets; remove that line")
    return user


def has_single_user(layout: Layout) -> bool:
    """Whether the installed node runs as the user of the jobs, as 0.6.0 set it up."""
    users = re.findall(r"(?m)^User=(.+)", _text(layout.units / NODE))
    return users != [layout.node_user] if users else has_single_user_runner(layout)


def has_single_user_runner(layout: Layout) -> bool:
    """Whether the installed runner admits only a node of its own user."""
    return f"unix:{layout.single_user_socket}" in _text(layout.units / RUNNER)


def added_groups(unit: str, layout: Layout) -> list[str]:
    """The groups that drop-ins give to a unit."""
    text = "\n".join(_text(path) for path in _drop_ins(layout) if path.parent.name == f"{unit}.d")
    return " ".join(re.findall(r"(?m)^\s*(?:SupplementaryGroups|Group)\s*=(.*)", text)).split()


def refuse_foreign_data(layout: Layout, variables: Mapping[str, str]) -> None:
    """Raise `CommandError` if the state folder has data that no installation has created.

    An installation writes the data directory into the settings before a node first starts. So the data is ours if the
    settings name a directory.
    """
    is_named = any(name.casefold() == "slimdata__directory" and value for name, value in variables.items())
    if not is_named and paths.is_dir(layout.state) and any(not name.startswith(".") for name in _names(layout.state)):
        raise CommandError(
            ExitCode.USAGE,
            f"{layout.state} has data that this command did not create; move it away, or to keep it, {_MOVE_OVER}",
        )


def _names(folder: Path) -> set[str]:
    return set(os.listdir(folder)) - {"lost+found"}  # the folder may be a volume of its own


def _drop_ins(layout: Layout) -> list[Path]:
    return [path for name in (NODE, RUNNER) for path in sorted((layout.units / f"{name}.d").glob("*.conf"))]


def _text(path: Path) -> str:
    return path.read_text(errors="replace") if paths.is_file(path) else ""
