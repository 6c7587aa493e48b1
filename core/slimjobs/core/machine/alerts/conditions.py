"""Times the *conditions*: faults that often pass by themselves, or that only one node knows.

A rolling restart or a slow registry must not cause an alert. So a condition has to last, and later has to stay away:

    09:00  a node's disk is full
    09:01  it has been full for a minute  the fault may begin
    09:10  the disk has space again
    09:11  it has had space for a minute  the fault may end

Only the leader measures these times, on its monotonic clock, so they restart after an election.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.attention.findings import Findings
from slimjobs.core.machine.attention.pace import HOUR_MS, MINUTE_MS
from slimjobs.core.machine.inputs import Now
from slimjobs.eventlog.events.faults import ReportedFault
from slimjobs.projections.state import State
lazy from slimjobs.core.machine.alerts.sightings import Sighting

CONDITION_DELAY_MS: Final = MINUTE_MS
"""How long a condition must last before it is sent. The restart of a node takes less."""

CONDITION_GONE_MS: Final = MINUTE_MS
"""How long a condition must be gone before its end is sent. A node that restarts needs time to find it again."""

RETURNED_CONDITION_GONE_MS: Final = HOUR_MS
"""The same for a condition that has returned soon after its end. One that comes and goes then stays a single fault."""

_FROM_THE_LOG: Final = frozenset(
    {
        AttentionKind.RUN_FAILED,
        AttentionKind.SCHEDULE_SKIPPED,
        AttentionKind.JOB_OVERDUE,
        AttentionKind.WORK_LATE,
        AttentionKind.WORK_HELD_UP,
        AttentionKind.QUEUE_PAUSED,
        AttentionKind.QUEUE_LIMITED,
        AttentionKind.POOL_PAUSED,
    }
)
"""The kinds of fault that follow from the log. All other kinds are conditions."""


def is_condition(row: ReportedFault) -> bool:
    return row.kind not in _FROM_THE_LOG


def _delay_ms(condition: Sighting) -> int:
    """`attention.blocked_runs` has timed its faults already, and across the gaps between a job's runs."""
    return 0 if condition.kind == AttentionKind.RUN_BLOCKED else CONDITION_DELAY_MS


def monotonic_ms(now: Now) -> int:
    return now.monotonic_ns // 1_000_000


class ConditionTimer:
    """What one leader has seen of the conditions since its election."""

    def __init__(self, findings: Findings) -> None:
        self._findings = findings
        self._present_since: dict[str, int] = {}
        """When each present condition was first seen, by key."""
        self._gone_since: dict[str, int] = {}
        """When each condition whose fault is open was first found to be gone, by key."""

    def observe(self, state: State, sightings: Iterable[Sighting], now: Now) -> list[Sighting]:
        """Note which conditions are present now. Returns their sightings, each with the time at which it is due."""
        now_ms = monotonic_ms(now)
        present = {each.key: each for each in sightings}
        # The others are notices, which only keep a reported fault open (see `Findings.for_alerts`).
        fault_keys = [key for key, each in present.items() if each.describe().is_fault]
        self._present_since = {key: self._present_since.get(key, now_ms) for key in fault_keys}

        open_rows = (row for row in state.faults.by_key.values() if row.ended_at is None and is_condition(row))
        # If a report has no room for all entries of a kind, it ends with one whose key is only that kind.
        unseen = (row for row in open_rows if row.key not in present and row.kind not in present)
        gone = (row for row in unseen if self._findings.has_heard_from(row.nodes, now))
        self._gone_since = {row.key: self._gone_since.get(row.key, now_ms) for row in gone}

        to_wall_ms = now.wall_ms - now_ms
        due_at = {key: since + _delay_ms(present[key]) + to_wall_ms for key, since in self._present_since.items()}
        return [each._replace(due_at=due_at.get(key)) for key, each in present.items()]

    def is_gone_long_enough(self, row: ReportedFault, now: Now) -> bool:
        now_ms = monotonic_ms(now)
        needed_ms = RETURNED_CONDITION_GONE_MS if row.has_returned else CONDITION_GONE_MS
        return now_ms - self._gone_since.get(row.key, now_ms) >= needed_ms

    def is_timing_an_end(self, state: State, now: Now) -> bool:
        """Whether a condition is gone, but not yet for long enough."""
        return not all(self.is_gone_long_enough(state.faults.by_key[key], now) for key in self._gone_since)
