"""Finds the installation, and reads its units."""

from __future__ import annotations

import re
import shlex
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from slimjobs.deploy.cli.installed.environment_file import assignments

ROOT: Final = Path("/")
MARK: Final = "# Written by `slimjobs install`"
"""How our units begin. Later versions recognise them by it."""


class InstalledUnit:
    """A unit with the drop-ins that `systemctl edit` has added. Raises `OSError`."""

    def __init__(self, path: Path) -> None:
        self.text = path.read_text(errors="surrogateescape")
        for drop_in in sorted(path.parent.glob(f"{path.name}.d/*.conf")):
            with suppress(OSError):  # one with a secret may be only for root
                self.text += f"\n{drop_in.read_text(errors='surrogateescape')}"

    @property
    def user(self) -> str:
        return self.value("User") or "root"

    @property
    def directory(self) -> Path:
        """Where its relative paths start."""
        name = self.value("WorkingDirectory").removeprefix("-") or "/"
        return Path(f"~{self.user}").expanduser() if name == "~" else Path(name)

    def value(self, directive: str) -> str:
        """The value that counts; empty if there is none."""
        return next(reversed(self._values(directive)), "")

    def words(self, directive: str) -> list[str]:
        """The entries of a directive that is a list."""
        words = []
        for value in self._values(directive):
            with suppress(ValueError):  # an unmatched quote
                words += shlex.split(value)
        return words

    def variables(self) -> dict[str, str]:
        """The variables that it sets. Raises `OSError`, since normally only root may read the settings."""
        variables = dict(word.split("=", 1) for word in self.words("Environment") if "=" in word)
        for name in self._values("EnvironmentFile"):
            with suppress(FileNotFoundError):
                variables |= assignments(Path(name.removeprefix("-")).read_text(errors="surrogateescape"))
        return variables

    def _values(self, directive: str) -> list[str]:
        """An empty assignment resets the earlier ones."""
        values: list[str] = []
        for value in re.findall(rf"(?m)^[ \t]*{directive}[ \t]*=(.*)", self.text.replace("\\\n", " ")):
            values = [*values, value.strip()] if value.strip() else []
        return values


class InstalledService(NamedTuple):
    """The services of this machine."""

    node: InstalledUnit
    """It has the address and the tokens, and sends the notifications."""
    runner: InstalledUnit
    """Jobs get its user, groups, directory and `PATH`."""
    jobs: Path
    """The folder of the configuration."""


def find_installation() -> InstalledService | None:
    """None if `install` has written no units. Those that were installed by hand do not count."""
    units = ROOT / "etc/systemd/system"
    try:
        node, runner = InstalledUnit(units / "slimjobs.service"), InstalledUnit(units / "slimjobs-runner.service")
    except OSError:
        return None
    return InstalledService(node, runner, ROOT / "etc/slimjobs/jobs") if node.text.startswith(MARK) else None
