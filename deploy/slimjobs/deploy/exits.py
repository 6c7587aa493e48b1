"""The exit codes of the command line, and the exception that carries one together with a message."""

from __future__ import annotations

import enum


class ExitCode(enum.IntEnum):
    """Exit codes. `slimjobs --help` explains them."""

    OK = 0
    FAILED = 1
    USAGE = 2
    IN_USE = 3
    DAMAGE = 4
    DIVERGED = 5
    INCOMPLETE = 6
    """A search has found nothing, but some of what it should search is gone."""
    INTERRUPTED = 130
    """The code that shells use for ctrl-C: 128 + SIGINT."""


class CommandError(Exception):
    """Ends the command: the message is printed to stderr, and the code is the exit code."""

    def __init__(self, code: ExitCode, *lines: str) -> None:
        super().__init__("\n".join(lines))
        self.code = code
