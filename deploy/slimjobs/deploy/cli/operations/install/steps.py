"""The changes that an installation makes. Each describes itself for `--dry-run`, is atomic, and can be repeated."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Final, NamedTuple

from slimjobs.deploy.cli.operations.install.layout import GROUP

_FOLDER_MODE: Final = 0o2750
"""New files inherit the group, so the services can read what the administrator adds."""

_SYSTEM_PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class Run(NamedTuple):
    """Run a program of the system."""

    command: tuple[str, ...]

    def describe(self) -> str:
        return f"run: {shlex.join(self.command)}"

    def apply(self) -> None:
        if (done := call(*self.command)).returncode:
            raise OSError(f"`{shlex.join(self.command)}` failed: {done.stderr.strip()}")


class MakePrivateFolder(NamedTuple):
    """Create a folder that only root and the services can enter, or restrict the existing one."""

    path: Path

    def describe(self) -> str:
        return f"make the folder {self.path} (root:{GROUP}, {_FOLDER_MODE:o})"

    def apply(self) -> None:
        self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        shutil.chown(self.path, 0, GROUP)
        self.path.chmod(_FOLDER_MODE)


class WriteFile(NamedTuple):
    """Replace a file. `shown` stands for its content in a description, and has no secret."""

    path: Path
    content: bytes
    mode: int
    shown: str

    def describe(self) -> str:
        lines = (f"    {line}".rstrip() for line in self.shown.splitlines())
        return "\n".join([f"write {self.path} (root:{self._group}, {self.mode:o}):", *lines])

    def apply(self) -> None:
        self.path.parent.mkdir(parents=True, exist_ok=True)
        unfinished = _unfinished(self.path)
        unfinished.unlink(missing_ok=True)
        with open(os.open(unfinished, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            file.write(self.content)
            file.flush()
            shutil.chown(unfinished, 0, self._group)
            unfinished.chmod(self.mode)
            os.fsync(file.fileno())
        _publish(unfinished, self.path)

    @property
    def _group(self) -> str:
        return GROUP if self.mode == 0o640 else "root"


class CopyConfiguration(NamedTuple):
    """Create the folder of the configuration, with all its files or not at all."""

    path: Path
    files: Mapping[str, bytes]

    def describe(self) -> str:
        return "\n".join(f"copy the configuration to {self.path / name} (root:{GROUP}, 640)" for name in self.files)

    def apply(self) -> None:
        unfinished = _unfinished(self.path)
        if unfinished.exists():
            shutil.rmtree(unfinished)
        MakePrivateFolder(unfinished).apply()
        for name, content in self.files.items():
            WriteFile(unfinished / name, content, 0o640, "").apply()
        _publish(unfinished, self.path)


Step = Run | MakePrivateFolder | WriteFile | CopyConfiguration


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
