"""Writes a log message when a problem or a fault appears, and when the last one has gone."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final

import structlog
import trio

from slimjobs.core.attention import AttentionEntry

INTERVAL_SECONDS: Final = 5.0

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.problems")


async def log_problems_forever(problems: Callable[[], Sequence[AttentionEntry]]) -> None:
    """Poll the problems and log the changes."""
    known: Sequence[AttentionEntry] = ()
    while True:
        await trio.sleep(INTERVAL_SECONDS)
        current = problems()
        for problem in new_problems(known, current):
            _log.warning("new problem", problem=problem.text)
        if known and not current:
            _log.info("all problems are resolved")
        known = current


def new_problems(known: Sequence[AttentionEntry], current: Sequence[AttentionEntry]) -> list[AttentionEntry]:
    """The problems that have appeared. One that only replaces a problem with the same subject does not count."""
    before = set(known)
    replaced = Counter(problem.subject for problem in before - set(current) if problem.subject)
    new = []
    for problem in current:
        if problem not in before:
            replaced[problem.subject] -= 1
            if replaced[problem.subject] < 0:
                new.append(problem)
    return new
