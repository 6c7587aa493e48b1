"""Mutants of `CatchUpSeconds`. The model of an application's customers finds most of them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

TEST: Final = "simulation/test_catch_up.py::test_each_time_is_done_once_or_counted"
WEEKS: Final = (f"{TEST}[1360010]", f"{TEST}[1360002]")
SHORT_LISTS: Final = (f"{TEST}[1360002]",)

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "success-settles-earlier-missing-times",
        "projections/work/catch_up.py",
        "    state.owed.settle_only(schedule, instant)\n",
        "    state.owed.settle(schedule, instant, state.level)\n",
        WEEKS,
    ),
    Mutant(
        "window-ignores-a-longer-deadline",
        "projections/work/catch_up.py",
        "max(version.definition.catch_up_seconds or 0, schedule.plan.starting_deadline_seconds)",
        "(version.definition.catch_up_seconds or 0)",
        ("core/machine/test_catch_up.py::test_longer_starting_deadline_is_the_window",),
    ),
    Mutant(
        "times-wait-after-any-gap",
        "core/decide/schedules/catch_up.py",
        "window > 0 and at - first <= max(window, MAX_GAP_MS)",
        "window > 0",
        (f"{TEST}[1360066]",),
    ),
    Mutant(
        "catch-up-has-the-date-of-the-present-zone",
        "core/machine/leader/scheduler.py",
        "schedule.plan_of(time.instant) if time.is_listed else schedule.plan",
        "schedule.plan",
        WEEKS,
    ),
    Mutant(
        "moved-day-is-owed-twice",
        "core/decide/schedules/moves.py",
        "    if owed is None or days is None:",
        "    if True:",
        (f"{TEST}[1360018]",),
    ),
    Mutant(
        "waiting-time-is-notified-as-skipped",
        "projections/notifications/skip_folds.py",
        "    if event.instants:\n",
        "    if False:\n",
        WEEKS,
    ),
    Mutant(
        "unlisted-times-are-not-counted",
        "projections/work/owed.py",
        "causes.count(Cause.UNLISTED) + self.unlisted_total",
        "causes.count(Cause.UNLISTED)",
        SHORT_LISTS,
    ),
    Mutant(
        "fault-ends-while-times-are-missing",
        "projections/work/missing.py",
        "    total = owed.missing_count\n",
        "    total = owed.missing_count - owed.count_in_progress()\n",
        (f"{TEST}[1360018]",),
    ),
)
