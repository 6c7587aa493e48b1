"""Warnings about input that is accepted, and which of them fail `slimjobs check --strict`.

Pipelines run `check --strict`, so input that passes with one release must pass with the next. The strict warnings are
therefore those of release 0.3.0, and the contradiction of `Replace` and `CatchUpSeconds`. Write a new warning as
`InputWarning(text)`.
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
    """A warning that fails `check --strict`. A new one breaks pipelines, and needs an upgrade step."""
    return InputWarning(text, Severity.STRICT)
