"""Warnings about input that is accepted, and which of them fail `slimjobs check --strict`.

Pipelines run `check --strict`, so input that passes with one release must pass with the next. The strict warnings are
therefore those of release 0.3.0, and no others. Write a new warning as `InputWarning(text)`.
"""

from __future__ import annotations

import enum
from typing import NamedTuple


class Severity(enum.Enum):
    """What a warning does to the exit code of `check --strict`."""

    ADVICE = enum.auto()  # nothing
    STRICT = enum.auto()  # it becomes 1


class InputWarning(NamedTuple):
    """One line about input that will probably not do what its author expects."""

    text: str
    severity: Severity = Severity.ADVICE

    def prefixed(self, prefix: str) -> InputWarning:
        """The same warning after a prefix, such as the name of its file."""
        return self._replace(text=prefix + self.text)


def strict_warning(text: str) -> InputWarning:
    """A warning that failed `check --strict` in release 0.3.0. Never use this for a new one."""
    return InputWarning(text, Severity.STRICT)
