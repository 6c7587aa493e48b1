"""Decides whether the log's time is set back to the leader's clock, after some clock was wrongly ahead.

A leader decides only while its clock agrees with the median of all voters' clocks, so one wrong clock resets nothing.
"""

from __future__ import annotations

from slimjobs.core.decide.commands import ClockResetResult
from slimjobs.core.decide.decision import Decision
from slimjobs.core.decide.runs.requeue import end_wrong_delays
from slimjobs.core.decide.schedules.restore import LOG_AHEAD_MS
from slimjobs.eventlog.events.cluster import ClockReset
from slimjobs.projections.state import State


def time_ahead(state: State, wall_ms: int) -> int | None:
    """The time that the log or its restored schedules have reached, if it is over `LOG_AHEAD_MS` in the future."""
    reached = max(state.at, state.clock.backup_at)
    return reached if reached > wall_ms + LOG_AHEAD_MS else None


def decide_clock_reset(state: State, wall_ms: int) -> Decision:
    """Reset the clock if the log is ahead. Otherwise nothing is written, which makes a repetition harmless."""
    ahead = time_ahead(state, wall_ms)
    if ahead is None:
        return Decision(ClockResetResult(False, state.at, state.at))
    # If only a backup is ahead, the log's own time is right, and does not go back.
    to_ms = wall_ms if state.at > wall_ms + LOG_AHEAD_MS else max(state.at, wall_ms)
    return Decision(ClockResetResult(True, ahead, to_ms), (ClockReset(ahead, to_ms), *end_wrong_delays(state, wall_ms)))
