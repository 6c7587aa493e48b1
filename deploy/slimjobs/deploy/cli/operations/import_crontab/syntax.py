"""The lines of a crontab, as Debian's cron reads them."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

BLANKS: Final = " \t\r\f\v"

_VARIABLE: Final = re.compile(r"""(["']?)(?P<name>[^\s="']+)\1\s*=\s*(?P<value>.*)""", re.ASCII)
_TIMES: Final = r"(?P<times>@\S+|(?!@)\S+(?:[ \t]+\S+){4})[ \t]+"
_ANACRON: Final = re.compile(r"(?:@\w+\s+[0-9]+|[0-9]+\s+[0-9]+\s+(?![0-9*?,/LW-]+\s)\S+)\s+(?![0-9*?,/-]+\s)\S")
"""A period, a delay in minutes, a name and a command. Neither of the last two looks like one of cron's time fields."""


class NotImportable(Exception):
    """A line has no equivalent, or is invalid. The message is the reason."""


class Entry(NamedTuple):
    """A line with a command."""

    times: str
    user: str | None  # only in a system crontab
    script: str  # what the shell gets
    stdin: str | None  # None if the line has no unescaped `%`


def parse_variable(line: str) -> tuple[str, str] | None:
    """The name and value that a line sets, if it is an assignment. Nothing in the value is expanded."""
    if (match := _VARIABLE.fullmatch(line.rstrip(BLANKS))) is None:
        return None
    value = match["value"]
    if value.startswith(("'", '"')):
        if value.find(value[0], 1) != len(value) - 1:
            raise NotImportable("a value that begins with a quote must end at the matching one")
        # Contrary to its manual, cron also removes trailing blanks and a second pair of quotes inside the first.
        value = re.sub(r"""^(["'])(.*)\1$""", r"\2", value[1:-1].rstrip(BLANKS))
    return match["name"], value


def parse_entry(line: str, *, has_user: bool) -> Entry:
    """Split a line that is neither a comment nor an assignment. Raises `NotImportable`."""
    if _ANACRON.match(line):
        raise NotImportable(
            "this is a line of an anacrontab; leave it to anacron, or move it to a crontab as `0 3 * * * COMMAND`, "
            "without its delay and name, and give the schedule StartingDeadlineSeconds for a start after an outage"
        )
    user = r"(?P<user>\S+)[ \t]+" if has_user else ""
    if (match := re.fullmatch(rf"{_TIMES}{user}(?P<command>\S.*)", line, re.ASCII)) is None:
        raise NotImportable(f"expected NAME=VALUE, or five time fields{', a user' if has_user else ''} and a command")
    script, stdin = match["command"], None
    if script.startswith("-"):
        raise NotImportable("options before the command are not supported")
    if percent := re.match(r"(?:\\.|[^\\%])*%", script):
        script, stdin = percent[0][:-1], _stdin(script[percent.end() :])
    return Entry(match["times"], match.groupdict().get("user"), re.sub(r"\\([\\%])", r"\1", script), stdin)


def _stdin(text: str) -> str:
    """The input that cron makes of the text after a command's first `%`. Each further `%` is a line break.

    Unlike in the command, a backslash escapes only `%` here. Cron adds a missing final line break, unless the last line
    has only backslashes.
    """
    text = re.sub(r"(?<!\\)%", "\n", text).replace("\\%", "%")
    return text if text.rstrip("\\")[-1:] in ("", "\n") else f"{text}\n"
