"""The final checks of a demonstration: everything that goes wrong with a run is reported, and nothing else."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pytest

from slimjobs.deploy.demo.checks import count_processes, failed_checks

ONCE = ("a began", "a ended")
TWICE = ("a began", "a began", "a ended")


def row(attempts: int = 1, status: str = "Succeeded", reason: str = "") -> dict[str, Any]:
    return {"Id": "a", "Status": status, "Attempts": attempts, "Reason": reason}


def failures(lines: Iterable[str], *rows: dict[str, Any] | None, older: bool = False) -> list[str]:
    """The reported problems of run `a`, when the nodes list these rows."""
    accepted, before = ([], ["a"]) if older else (["a"], [])
    listed = {f"node-{number}": {"a": each} if each else {} for number, each in enumerate(rows)}
    return list(failed_checks(accepted, before, listed, count_processes(list(lines))))


def test_successful_run_passes() -> None:
    assert failures(ONCE, row(), row(), row()) == []


def test_older_run_may_have_two_attempts() -> None:
    assert failures(TWICE, row(2), older=True) == []
    assert failures(ONCE, row(2), older=True) == [], "its process was ended before it had written anything"


def test_older_run_must_not_run_twice() -> None:
    assert failures((*ONCE, *ONCE), row(1), older=True) == ["a ran 2 times, in 1 attempts"]


@pytest.mark.parametrize(
    ("lines", "rows", "expected"),
    [
        (ONCE, [row(), None], "a was accepted, but node-1 does not know it"),
        (ONCE, [row(), row(status="Queued")], "a is not the same on every node"),
        (ONCE, [row(status="Failed", reason="BackoffLimitExceeded")], "a is failed BackoffLimitExceeded"),
        (TWICE, [row(1)], "a ran 2 times, in 1 attempts"),
        (TWICE, [row(2)], "a took 2 attempts"),
        (ONCE[:1], [row()], "a is reported as succeeded, but none of its processes finished"),
        ((), [row()], "a is reported as succeeded, but none of its processes finished"),
    ],
)
def test_failed_check_is_reported(lines: tuple[str, ...], rows: list[dict[str, Any] | None], expected: str) -> None:
    assert failures(lines, *rows) == [expected]


def test_lost_run_is_reported_for_each_node() -> None:
    assert len(failures(ONCE, None, None, None)) == 3
