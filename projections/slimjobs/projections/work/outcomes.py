"""How the runs of each definition have ended. An *outcome* is a success or a failure; a cancellation is neither."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

import msgspec
from msgspec.structs import replace

from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.work import usual_time

WORK_LEVEL: Final = 6
"""The event level from which outcomes and owed times are kept."""

STOPPED_TRY_LEVEL: Final = 8
"""From this event level on, stopping a try decides about the failure before it (see `runs.tries`)."""

DURATIONS_KEPT: Final = 5
EARLIER_PAUSES_KEPT: Final = 3
TRIES_KEPT: Final = 8
"""The latest failed tries in `JobOutcomes.recent`. An older one is not missed for long: its next try ends too."""

MEASURING_MS: Final = 7 * 86_400_000
"""How long `JobOutcomes.durations` outlast an upgrade. Five durations may lack the slowest run of a day or a week."""

Interval = tuple[int, int]
"""When a pause or an outage began and ended (Unix ms)."""


def clamped(interval: Interval | None, at: int) -> Interval | None:
    """Clamps an interval to `at`, after a clock reset."""
    return interval and (min(interval[0], at), min(interval[1], at))


@added(WORK_LEVEL)
class Outcome(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The end of one run."""

    run: RunId
    job: str
    """The name under which it was triggered. Only for `Default` does that differ from the definition's."""
    at: int
    admission: int
    """Orders runs by their start, also across a reset of the clock."""
    due_at: int
    """The scheduled time that it was for, which a follow-up inherits. Otherwise when it was triggered."""
    is_scheduled: bool
    has_failed: bool
    warning: str
    """The first of its warnings, or empty."""
    requeued_as: RunId | None = None
    """The next try, if it has one."""


@added(WORK_LEVEL)
@added(usual_time.USUAL_TIME_LEVEL, "successes", "measured_since", "earlier_pauses")
@added(STOPPED_TRY_LEVEL, "recent")
class JobOutcomes(msgspec.Struct, array_like=True, gc=False):
    """What is kept of one definition, for as long as its queue exists. Times are Unix ms."""

    ended_last: Outcome | None = None
    started_last: Outcome | None = None
    due_last: Outcome | None = None
    """The runs that ended last, started last and were due last.

    A late success of old work must not hide a newer failure.
    """
    durations: tuple[int, ...] = ()
    """How long its last successes at event level 6 took (ms), the latest last."""
    private_until: int | None = None
    """When its last private run ended. External callers see only later outcomes."""
    last_pause: Interval | None = None
    """The period of the latest restriction that has ended: a limit of the queue, or a pause of the queue or a pool."""
    dismissed_at: int | None = None
    pause_lost_at: int | None = None
    """When a declared schedule was last removed while it was paused, without a successor that keeps the pause."""
    failures_in_a_row: int = 0
    """How many of its runs have failed since the last success, in the order of their ends."""
    successes: bytes = b""
    """How long its runs take (see `usual_time`)."""
    measured_since: int | None = None
    """When the first of the `successes` ended."""
    earlier_pauses: tuple[Interval, ...] = ()
    """The last few before `last_pause`."""
    recent: tuple[Outcome, ...] = ()
    """The outcomes that may count as last if failed tries are withdrawn, oldest first. Empty without such tries."""

    @property
    def is_measured(self) -> bool:
        """Whether its usual time is known well enough for a grace of less than a day."""
        return bool(self.successes) and not self.durations

    @property
    def pauses(self) -> tuple[Interval, ...]:
        return () if self.last_pause is None else (*self.earlier_pauses, self.last_pause)

    @property
    def is_known(self) -> bool:
        """Whether the job has had an outcome or a dismissal at level 6. If not, its failures come from the history."""
        return self.ended_last is not None or self.dismissed_at is not None or self.failures_in_a_row > 0

    @property
    def outcomes(self) -> list[Outcome]:
        """The three last ones, and then the `recent` ones."""
        return [each for each in (self.ended_last, self.started_last, self.due_last, *self.recent) if each is not None]

    @property
    def failure(self) -> Outcome | None:
        """The first failure among `ended_last`, `started_last` and `due_last`.

        `due_last` counts only if both it and `ended_last` were scheduled runs.
        """
        if self.ended_last is None or self.due_last is None:
            return None
        counted = 3 if self.ended_last.is_scheduled and self.due_last.is_scheduled else 2
        return next((each for each in self.outcomes[:counted] if each.has_failed), None)

    def recent_with(self, outcome: Outcome, is_unfinished: Callable[[RunId], bool]) -> tuple[Outcome, ...]:
        """What `recent` becomes when this outcome is added. It takes the place of the try before it."""
        if not self.recent and outcome.requeued_as is None:
            return ()
        earlier = [each for each in self.recent or self.last_ones() if each.requeued_as != outcome.run]
        tries = [each for each in earlier if each.requeued_as is not None and is_unfinished(each.requeued_as)]
        if outcome.requeued_as is not None:
            tries.append(outcome)
        candidates = [*earlier, outcome]
        last = _row_of(candidates).last_ones()
        if not any(each in tries for each in last):
            return ()
        last_final = _row_of(each for each in candidates if each not in tries).last_ones()
        kept = {each.run for each in (*last, *last_final, *tries[-TRIES_KEPT:])}
        return tuple(each for each in candidates if each.run in kept)

    def withdraw(self, outcome: Outcome) -> None:
        """Forget one of the `recent` outcomes. Those that it has displaced count again."""
        self.recent = tuple(each for each in self.recent if each.run != outcome.run)
        rest = _row_of(self.recent)
        self.ended_last, self.started_last, self.due_last = rest.ended_last, rest.started_last, rest.due_last

    def last_ones(self) -> list[Outcome]:
        """The three last outcomes without repetitions, in an order in which adding them gives the same three."""
        newest_first = filter(None, (self.ended_last, self.due_last, self.started_last))
        return list(reversed(dict.fromkeys(newest_first)))

    def add(self, outcome: Outcome) -> None:
        """Note that a run has ended. If several runs were due at the same time, `due_last` prefers a success."""
        self.ended_last, due = outcome, self.due_last
        self.failures_in_a_row = self.failures_in_a_row + 1 if outcome.has_failed else 0
        if self.started_last is None or self.started_last.admission < outcome.admission:
            self.started_last = outcome
        if due is None or (due.due_at, not due.has_failed) <= (outcome.due_at, not outcome.has_failed):
            self.due_last = outcome

    def warn(self, run: RunId, warning: str) -> None:
        """Add a warning to the outcome of an ended run, unless it has a warning already."""
        self._change(lambda each: replace(each, warning=each.warning or warning) if each.run == run else each)

    def settle(self, run: RunId) -> None:
        """Stop reporting the failure and the warning of this run."""
        self._change(lambda each: replace(each, has_failed=False, warning="") if each.run == run else each)

    def ahead_ms(self, at: int) -> int:
        """How far its last outcome lies after the time of a clock reset. The clock had jumped at least so far."""
        return 0 if self.ended_last is None else max(self.ended_last.at - at, 0)

    def rebase(self, at: int) -> None:
        """Clamp the times after a clock reset."""
        self.successes = usual_time.rebased(self.successes, at, self.ahead_ms(at))
        if self.ahead_ms(at) and self.durations:
            self.durations = (min(self.durations),)  # one of them may span the jump of the clock
        self._change(lambda each: replace(each, at=min(each.at, at), due_at=min(each.due_at, at)))
        self.last_pause = clamped(self.last_pause, at)
        self.earlier_pauses = tuple((min(began, at), min(ended, at)) for began, ended in self.earlier_pauses)
        self.measured_since = self.measured_since and min(self.measured_since, at)
        self.private_until, self.dismissed_at, self.pause_lost_at = (
            each and min(each, at) for each in (self.private_until, self.dismissed_at, self.pause_lost_at)
        )

    def _change(self, change: Callable[[Outcome], Outcome]) -> None:
        if outcomes := self.outcomes:
            self.ended_last, self.started_last, self.due_last, *recent = map(change, outcomes)
            self.recent = tuple(recent)


def _row_of(outcomes: Iterable[Outcome]) -> JobOutcomes:
    row = JobOutcomes()
    for each in outcomes:
        row.add(each)
    return row


class OutcomeTable(dict[str, JobOutcomes]):
    """The `JobOutcomes` of each definition, by its name."""

    def of(self, name: str) -> JobOutcomes:
        """The row of a definition, for reading. If it has none, the result is an empty row that is not stored."""
        return self.get(name) or JobOutcomes()

    def row(self, name: str) -> JobOutcomes:
        """The row of a definition, for a fold to change. It is added if it is missing."""
        return self.get(name) or self.setdefault(name, JobOutcomes())
