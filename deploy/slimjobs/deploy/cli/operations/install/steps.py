"""The changes of an installation. Each describes itself for `--dry-run`, and can be interrupted and repeated."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Final, NamedTuple, Protocol

from slimjobs.eventlog import paths

FOLDER_MODE: Final = 0o2750
"""New files inherit the group, so the services can read what the administrator adds."""

_SYSTEM_PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class Step(Protocol):
    """One change of the machine."""

    def describe(self) -> str:
        """What it would do, without any secret."""

    def apply(self) -> None:
        """Make the change. Raises `OSError`."""


class Run(NamedTuple):
    """Run a program of the system."""

    command: tuple[str, ...]

    def describe(self) -> str:
        return f"run: {shlex.join(self.command)}"

    def apply(self) -> None:
        if (done := call(*self.command)).returncode:
            raise OSError(f"`{shlex.join(self.command)}` failed: {done.stderr.strip()}")


class MakePrivateFolder(NamedTuple):
    """Create a folder that only root and the group can enter, or restrict the existing one."""

    path: Path
    group: str

    def describe(self) -> str:
        return f"make the folder {self.path} (root:{self.group}, {FOLDER_MODE:o})"

    def apply(self) -> None:
        self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        shutil.chown(self.path, 0, self.group)
        self.path.chmod(FOLDER_MODE)


class WriteFile(NamedTuple):
    """Replace a file. `shown` stands for its content in a description, and has no secret."""

    path: Path
    content: bytes
    mode: int
    shown: str
    group: str = "root"

    def describe(self) -> str:
        lines = (f"    {line}".rstrip() for line in self.shown.splitlines())
        return "\n".join([f"write {self.path} (root:{self.group}, {self.mode:o}):", *lines])

    def apply(self) -> None:
        self.path.parent.mkdir(parents=True, exist_ok=True)
        unfinished = _unfinished(self.path)
        unfinished.unlink(missing_ok=True)
        with open(os.open(unfinished, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            file.write(self.content)
            file.flush()
            shutil.chown(unfinished, 0, self.group)
            unfinished.chmod(self.mode)
            os.fsync(file.fileno())
        _publish(unfinished, self.path)


class CopyConfiguration(NamedTuple):
    """Create the folder of the configuration, with all its files or not at all."""

    path: Path
    files: Mapping[str, bytes]
    group: str

    def describe(self) -> str:
        return "\n".join(
            f"copy the configuration to {self.path / name} (root:{self.group}, 640)" for name in self.files
        )

    def apply(self) -> None:
        unfinished = _unfinished(self.path)
        if paths.exists(unfinished):
            shutil.rmtree(unfinished)
        MakePrivateFolder(unfinished, self.group).apply()
        for name, content in self.files.items():
            WriteFile(unfinished / name, content, 0o640, "", self.group).apply()
        _publish(unfinished, self.path)


class SetAccess(NamedTuple):
    """Change who may open an existing file or folder."""

    path: Path
    """A real path, which only root can replace."""
    owner: int
    """The user's id."""
    group: str
    """The group's name, since it may get its id only in an earlier step."""
    mode: int
    """As for chmod."""

    def describe(self) -> str:
        return f"change the permissions of {self.path} ({self.owner or 'root'}:{self.group}, {self.mode:o})"

    def apply(self) -> None:
        shutil.chown(self.path, self.owner, self.group)
        self.path.chmod(self.mode)


def call(*command: str) -> subprocess.CompletedProcess[str]:
    """Run a program from the system's folders, whatever the caller's PATH is. Raises `OSError` if it is missing."""
    environment = {"PATH": _SYSTEM_PATH, "LC_ALL": "C"}
    return subprocess.run(
        command, env=environment, stdin=subprocess.DEVNULL, capture_output=True, errors="replace", check=False
    )


def _unfinished(path: Path) -> Path:
    """A hidden name, which neither systemd, needrestart nor a node reads."""
    return path.with_name(f".{path.name}.new")


def _publish(unfinished: Path, path: Path) -> None:
    unfinished.rename(path)
    folder = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(folder)
    finally:
        os.close(folder)
