"""Finds the locks with which a command keeps its runs from overlapping."""

from __future__ import annotations

import enum
import getopt
import re
from collections.abc import Iterator
from typing import Final

from slimjobs.core.configuration.shell.script import Script, base_name

_TAKES_TEXT: Final = frozenset({"echo", "printf", "logger", "grep", "pgrep", "pkill", "killall"})
_FLOCK_SHORT: Final = "sexnouFw:E:"
_FLOCK_LONG: Final = (
    *("shared", "exclusive", "unlock", "nonblocking", "nb", "timeout=", "wait="),
    *("conflict-exit-code=", "close", "no-fork", "verbose", "fcntl"),
)
_MAX_ARGUMENTS: Final = 20  # the options come first


class Lock(enum.IntEnum):
    """What a run does while an earlier one is active."""

    NONE = 0
    WAITS = 1  # perhaps only for some time
    SKIPS = 2


def find_lock(script: Script) -> Lock:
    """The strictest lock of a line. It may follow any wrapper, such as `nice` or `docker exec app`."""
    return max(_locks(script), default=Lock.NONE)


def _locks(script: Script) -> Iterator[Lock]:
    for each in script.with_inner_scripts():
        for command in each.commands:
            for index, name in enumerate(map(base_name, command.words), 1):
                if name in _TAKES_TEXT:
                    break
                if name == "flock":
                    yield _flock(command.words[index : index + _MAX_ARGUMENTS])
                elif name == "run-one":  # Ubuntu's wrapper around `flock -xn`
                    yield Lock.SKIPS


def _flock(arguments: list[str]) -> Lock:
    try:
        pairs, operands = getopt.getopt(arguments, _FLOCK_SHORT, list(_FLOCK_LONG))
    except getopt.GetoptError:
        return Lock.NONE
    options = dict(pairs).keys()
    if not operands or options & {"-s", "--shared", "-u", "--unlock"}:  # several runs can hold a shared lock
        return Lock.NONE
    timeouts = [value for option, value in pairs if option in ("-w", "--wait", "--timeout")]
    if options & {"-n", "--nb", "--nonblocking"} or (timeouts and re.fullmatch(r"0*\.?0+|0+\.", timeouts[-1])):
        return Lock.SKIPS
    return Lock.WAITS
