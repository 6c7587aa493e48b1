"""Describes what the archives lack."""

from __future__ import annotations

from collections.abc import Iterator

from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.problem import Problem
from slimjobs.projections.state import State


def archive_problems(state: State) -> Iterator[Problem]:
    """The gaps that archivers have recorded, and those that they will find."""
    for name, report in sorted(state.archives.items()):
        if report.gap_last:
            yield Problem(
                f"The archive {name} has a gap: the log entries {report.gap_first} to {report.gap_last} were dropped "
                "before they were archived",
                ProblemKind.ARCHIVE_GAP,
                name=name,
            )
        dropped = min((state.dropped_through.get(member, 0) for member in state.members), default=0)
        if 0 < report.through < dropped:
            yield Problem(
                f"The archive {name} ends at index {report.through}, and no node has the entries up to {dropped} any "
                f"more. Start its archiver, or run 'slimjobs audit forget {name}'",
                ProblemKind.ARCHIVE_BEHIND,
                name=name,
                subject=name,
            )
