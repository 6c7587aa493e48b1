"""Keeps a job's last outcomes, from which alerts tell whether it is failing. An *outcome* is a success or a failure.

Runs overlap, so "the last run" can mean three runs, and all three are kept. Take an hourly job with two slots:

    09:00  run A starts
    10:00  run B starts
    10:05  B fails        B has ended last, started last and was due last
    10:30  A succeeds     A has ended last. The job still counts as failing, since old work must not hide B's failure

`Default` runs many names, and an operator may dismiss just one. So it also keeps the last failure of each name.

A cancellation is not an outcome. `outcome_folds` changes this table.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Final

import msgspec
from msgspec.structs import replace

from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.utc import DAY_MS
from slimjobs.projections.work import usual_time

WORK_LEVEL: Final = 6
"""The event level from which outcomes and owed times are kept."""

STOPPED_TRY_LEVEL: Final = 8
"""From this event level on, a failed try no longer counts if a role cancels the next try (see `runs.tries`)."""

INCIDENTS_LEVEL: Final = 10
"""The event level that added `JobOutcomes.incidents`."""

NAMES_LEVEL: Final = 10
"""From this event level on, the dismissal of one name under `Default` leaves the failures of the other names."""

NAMES_KEPT: Final = 100
"""The most `failures_by_name`, and the most `dismissed_names`. Callers choose these names freely."""

DURATIONS_KEPT: Final = 5
EARLIER_PAUSES_KEPT: Final = 3
TRIES_KEPT: Final = 8
"""How many of the latest failed tries `JobOutcomes.recent` keeps.

Forgetting an older one does not matter for long, because its next try will end and add an outcome of its own.
"""

OLD_DURATIONS_KEPT_MS: Final = 7 * DAY_MS
"""How long `JobOutcomes.durations` are kept after an upgrade from event level 6, counted from the first success.

Until then the usual time is uncertain: five old durations may lack the slowest run of a day or a week.
"""

Interval = tuple[int, int]
"""When a pause, an outage or an incident began and ended (Unix ms)."""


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
    """When it ended."""
    admission: int
    """Its number in the order of admission. Unlike a time, this orders runs by their start even after a clock reset."""
    due_at: int
    """Its scheduled time, or else when it was enqueued. A follow-up has the scheduled time of the run before it."""
    is_scheduled: bool
    has_failed: bool
    """`JobOutcomes.settle` clears it, for example when an operator dismisses the job."""
    warning: str
    """The first of its warnings, or empty."""
    requeued_as: RunId | None = None
    """The next try, if it has one."""


@added(WORK_LEVEL)
@added(usual_time.USUAL_TIME_LEVEL, "successes", "measured_since", "earlier_pauses")
@added(STOPPED_TRY_LEVEL, "recent")
@added(INCIDENTS_LEVEL, "incidents")
@added(NAMES_LEVEL, "failures_by_name", "dismissed_names")
@added(12, "declared_at", "latest_durations")
class JobOutcomes(msgspec.Struct, array_like=True, gc=False):
    """What is kept of one definition, for as long as its queue exists. Times are Unix ms."""

    ended_last: Outcome | None = None
    started_last: Outcome | None = None
    """Of the runs that have ended, the one that was admitted last."""
    due_last: Outcome | None = None
    """Of the runs that have ended, the one with the latest `due_at`."""
    durations: tuple[int, ...] = ()
    """How long the last successes took (ms), the latest last. From event level 7 on, `successes` replaces this."""
    private_until: int | None = None
    """When the last run of a private version of the definition ended. External callers see only later outcomes."""
    last_pause: Interval | None = None
    """The latest finished period in which the queue was paused or limited, or one of its pools was paused."""
    dismissed_at: int | None = None
    pause_lost_at: int | None = None
    """When a declared schedule was last removed while it was paused, without a successor that keeps the pause."""
    failures_in_a_row: int = 0
    """How many runs have failed since the last success, in the order of their ends."""
    successes: bytes = b""
    """How long successful runs take, packed by `usual_time`."""
    measured_since: int | None = None
    """When the first of the `successes` ended."""
    earlier_pauses: tuple[Interval, ...] = ()
    """The last few pauses before `last_pause`."""
    recent: tuple[Outcome, ...] = ()
    """The outcomes that `withdraw` needs to compute the three last ones again, oldest first.

    Say run A succeeds, and then run B fails and gets another try. If an operator cancels that try, B's failure is
    withdrawn, and A is the last outcome again. So this keeps A and B. It is cleared once none of the three last
    outcomes has an unfinished next try.
    """
    incidents: dict[str, tuple[Interval, ...]] | None = None
    """Only at event level 10: for each time zone, the first and last time of the latest `old_levels.incidents`."""
    failures_by_name: tuple[Outcome, ...] = ()
    """Only for `Default`: each name's last final failure and last failed try since the last success, oldest first."""
    dismissed_names: dict[str, int] | None = None
    """Only for `Default`: when single names were dismissed, oldest first. `dismissed_at` is for all of them."""
    declared_at: int | None = None
    """When the job got its queue, from event level 12 on. It may have had earlier runs, of which this knows nothing."""
    latest_durations: bytes = b""
    """How long the latest successes took, packed by `durations`."""

    @property
    def is_measured(self) -> bool:
        """Whether the usual time is known well enough to call a run late after less than a day."""
        return bool(self.successes) and not self.durations

    @property
    def pauses(self) -> tuple[Interval, ...]:
        return () if self.last_pause is None else (*self.earlier_pauses, self.last_pause)

    @property
    def is_known(self) -> bool:
        """Whether this row can tell if the job is failing.

        It cannot if the job's last run ended before this table existed. Readers then ask the history.
        """
        has_outcome = self.ended_last is not None or self.failures_in_a_row > 0
        return has_outcome or self.dismissed_at is not None or self.declared_at is not None

    @property
    def outcomes(self) -> list[Outcome]:
        """All that are kept. A run can be listed several times."""
        kept = self.ended_last, self.started_last, self.due_last, *self.recent, *self.failures_by_name
        return [each for each in kept if each is not None]

    @property
    def failure(self) -> Outcome | None:
        """The failure that the job is reported with."""
        return self._last_failure() or next(self.open_failures(), None)

    def open_failures(self) -> Iterator[Outcome]:
        """The failure that the job is reported with, and then those that take its place if it is dismissed."""
        candidates = self._last_failure(), *reversed(self.failures_by_name)
        return (each for each in candidates if each is not None and each.has_failed)

    def _last_failure(self) -> Outcome | None:
        """The first failure among `ended_last`, `started_last` and `due_last`.

        `due_last` counts only if both it and `ended_last` were scheduled runs.
        """
        if self.ended_last is None or self.due_last is None:
            return None
        candidates = [self.ended_last, self.started_last]
        if self.ended_last.is_scheduled and self.due_last.is_scheduled:
            candidates.append(self.due_last)
        return next((each for each in candidates if each is not None and each.has_failed), None)

    def last_dismissal_of(self, job: str) -> int | None:
        """When this name was last dismissed, alone or with the whole definition."""
        of_name = (self.dismissed_names or {}).get(job)
        return max(filter(None, (self.dismissed_at, of_name)), default=None)

    def note_dismissed_name(self, job: str, at: int) -> None:
        others = [(name, when) for name, when in (self.dismissed_names or {}).items() if name != job]
        self.dismissed_names = dict([*others, (job, at)][-NAMES_KEPT:])

    def recent_after(self, outcome: Outcome, is_unfinished: Callable[[RunId], bool]) -> tuple[Outcome, ...]:
        """What `recent` must be once `outcome` is added."""
        if not self.recent and outcome.requeued_as is None:
            return ()
        known = self.recent or self._distinct_last_outcomes()
        earlier = [each for each in known if each.requeued_as != outcome.run]  # a try replaces the try before it
        withdrawable = [each for each in earlier if each.requeued_as is not None and is_unfinished(each.requeued_as)]
        if outcome.requeued_as is not None:
            withdrawable.append(outcome)
        candidates = [*earlier, outcome]
        last_now = _build_row(candidates)._distinct_last_outcomes()
        if not any(each in withdrawable for each in last_now):
            return ()
        final = (each for each in candidates if each not in withdrawable)
        last_if_all_are_withdrawn = _build_row(final)._distinct_last_outcomes()
        kept = {each.run for each in (*last_now, *last_if_all_are_withdrawn, *withdrawable[-TRIES_KEPT:])}
        return tuple(each for each in candidates if each.run in kept)

    def withdraw(self, outcome: Outcome) -> None:
        """Forget a failed try. If it is among the `recent` ones, compute the three last outcomes from the rest."""
        self.failures_by_name = tuple(each for each in self.failures_by_name if each.run != outcome.run)
        if all(each.run != outcome.run for each in self.recent):
            return
        self.recent = tuple(each for each in self.recent if each.run != outcome.run)
        rest = _build_row(self.recent)
        self.ended_last = rest.ended_last
        self.started_last = rest.started_last
        self.due_last = rest.due_last

    def _distinct_last_outcomes(self) -> list[Outcome]:
        """The three last outcomes without repetitions. Added to an empty row in this order, they give the same."""
        newest_first = filter(None, (self.ended_last, self.due_last, self.started_last))
        return list(reversed(dict.fromkeys(newest_first)))

    def add(self, outcome: Outcome) -> None:
        """Note that a run has ended. If several runs were due at the same time, `due_last` prefers a success."""
        self.ended_last = outcome
        self.failures_in_a_row = self.failures_in_a_row + 1 if outcome.has_failed else 0
        if self.started_last is None or self.started_last.admission < outcome.admission:
            self.started_last = outcome
        due = self.due_last
        if due is None or (due.due_at, not due.has_failed) <= (outcome.due_at, not outcome.has_failed):
            self.due_last = outcome

    def add_by_name(self, outcome: Outcome) -> None:
        """Like `add`, for a definition that runs many names."""
        earlier = self.failures_by_name or tuple(self.open_failures())  # one may be from before `NAMES_LEVEL`
        self.add(outcome)
        if outcome.has_failed:
            others = (each for each in earlier if not _replaces(outcome, each))
            self.failures_by_name = (*others, replace(outcome, warning=""))[-NAMES_KEPT:]
        elif self._last_failure() is None:
            self.failures_by_name = ()
        else:  # old work has succeeded, which must not hide the failures of newer runs
            self.failures_by_name = tuple(each for each in earlier if each.admission > outcome.admission)

    def add_warning(self, run: RunId, warning: str) -> None:
        """Add a warning to the outcome of an ended run, unless it has a warning already."""
        self._change(lambda each: replace(each, warning=each.warning or warning) if each.run == run else each)

    def settle(self, run: RunId) -> None:
        """Stop reporting the failure and the warning of this run."""
        self._change(lambda each: replace(each, has_failed=False, warning="") if each.run == run else each)

    def exchange(self, dismissed: RunId, other: RunId, ended_at: int) -> None:
        """Report another failure in the place of a dismissed one."""
        changes = {"run": other, "at": ended_at, "warning": "", "requeued_as": None}
        self._change(lambda each: replace(each, **changes) if each.run == dismissed else each)

    def clock_jump_ms(self, at: int) -> int:
        """After a clock reset to `at`: how far the wrong clock was ahead at least, judging by the last outcome."""
        return 0 if self.ended_last is None else max(self.ended_last.at - at, 0)

    def rebase(self, at: int) -> None:
        """Clamp the times after a clock reset."""
        jump_ms = self.clock_jump_ms(at)
        self.successes = usual_time.rebased(self.successes, at, jump_ms)
        if jump_ms and self.durations:
            self.durations = (min(self.durations),)  # one of them may span the jump of the clock
        self._change(lambda each: replace(each, at=min(each.at, at), due_at=min(each.due_at, at)))
        self.last_pause = clamped(self.last_pause, at)
        self.earlier_pauses = tuple((min(began, at), min(ended, at)) for began, ended in self.earlier_pauses)
        self.measured_since = self.measured_since and min(self.measured_since, at)
        self.private_until = self.private_until and min(self.private_until, at)
        self.dismissed_at = self.dismissed_at and min(self.dismissed_at, at)
        self.declared_at = self.declared_at and min(self.declared_at, at)
        self.pause_lost_at = self.pause_lost_at and min(self.pause_lost_at, at)
        if self.dismissed_names:
            self.dismissed_names = {name: min(when, at) for name, when in self.dismissed_names.items()}

    def _change(self, change: Callable[[Outcome], Outcome]) -> None:
        """Replace every kept outcome with what the function makes of it."""
        self.ended_last = self.ended_last and change(self.ended_last)
        self.started_last = self.started_last and change(self.started_last)
        self.due_last = self.due_last and change(self.due_last)
        self.recent = tuple(map(change, self.recent))
        self.failures_by_name = tuple(map(change, self.failures_by_name))


def _replaces(new: Outcome, old: Outcome) -> bool:
    """Whether a failure replaces an earlier one of its name. A try may be withdrawn, so it replaces no final one."""
    return new.job == old.job and (new.requeued_as is None or old.requeued_as is not None)


def _build_row(outcomes: Iterable[Outcome]) -> JobOutcomes:
    """The row that a job would have if it had only these outcomes."""
    row = JobOutcomes()
    for outcome in outcomes:
        row.add(outcome)
    return row


class OutcomeTable(dict[str, JobOutcomes]):
    """The `JobOutcomes` of each definition, by its name."""

    def of(self, name: str) -> JobOutcomes:
        """The row of a definition, for reading. If it has none, the result is an empty row that is not stored."""
        return self.get(name) or JobOutcomes()

    def row(self, name: str) -> JobOutcomes:
        """The row of a definition, for a fold to change. It is added if it is missing."""
        return self.get(name) or self.setdefault(name, JobOutcomes())
