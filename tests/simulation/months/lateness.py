"""Judges the rule that work is late after its usual time plus a grace."""

from datetime import UTC, datetime, timedelta
from functools import cached_property
from math import inf

from tests.simulation.months.facts import DAY, HOUR, MINUTE, Span, covered, next_time, text
from tests.simulation.months.ledger import Ledger
from tests.simulation.months.verdicts import SLACK, Bounds, Piece, fault_verdict

RECORDED_WITHIN = 20 * MINUTE
"""The log does not say when a node stopped. A fault of this age has left a record, so it is not new at the start."""


def start_of_previous_month(time):
    last_day = datetime.fromtimestamp(time, UTC).replace(day=1) - timedelta(days=1)
    return datetime(last_day.year, last_day.month, 1, tzinfo=UTC).timestamp()


class Lateness:
    """The late work of one job at one instant. A `schedule` is None for triggered work."""

    def __init__(self, ledger):
        self.ledger, self.job, self.now = ledger, ledger.job, ledger.now
        self.delay = ledger.keys.get("Requeue", {}).get("DelaySeconds", 0)

    # How long work may take -----------------------------------------------------------------------------------------

    def usual(self, schedule):
        """A success counts at least from its last attempt, and at most from its first.

        Each member of a group has its own usual time, so the quickest one can be late first.
        """
        ledger, since = self.ledger, start_of_previous_month(self.now)
        own = [run for run in ledger.successes if schedule and run.time and run.work == schedule.name]
        runs = own or ledger.successes
        runs = [run for run in runs if run.end >= since] or runs[-1:]
        by_program = ([run for run in runs if run.job == each.name] for each in self.job.programs)
        lower = min(max((run.end - run.last_start for run in each), default=0) for each in by_program)
        upper = max((run.end - run.start for run in runs), default=0) * len(self.job.programs)
        expected = 0 if ledger.successes else self.job.keys.get("ExpectSuccessSeconds", 0)
        declared = max(ledger.keys.get("ActiveDeadlineSeconds", 0), expected)
        return Bounds(max(lower, declared), max(upper, declared))

    def _with_grace(self, schedule, expected_at):
        """The end of a grace that begins then."""
        if schedule is None or not self.ledger.successes:
            return expected_at + DAY
        third = expected_at // MINUTE * MINUTE
        for _ in range(3):
            third = next_time(schedule.expression, third)
        return min(max(third, expected_at + HOUR), expected_at + DAY)

    def _late_at(self, piece, since):
        """When work is late whose clock has started within the bounds `since`."""
        schedule = self.ledger.schedule_of(piece)
        usual = self.usual(schedule)
        has_tries = any(run.piece == piece and self.ledger.has_failed(run) for run in self.ledger.runs)
        return Bounds(
            self._with_grace(schedule, since.lower + usual.lower + self.delay * has_tries) - SLACK,
            self._with_grace(schedule, since.upper + usual.upper + self.delay + SLACK) + SLACK,
        )

    # The time that does not count -----------------------------------------------------------------------------------

    def pauses(self, schedule):
        return [*self.job.pauses, *self.job.pool_pauses, *(schedule.pauses if schedule else ())]

    @cached_property
    def rivals(self):
        """The jobs whose runs can hold its slots, including itself."""
        return [self, *map(Lateness, self.ledger.neighbours)]

    def _holder_late_at(self, run):
        """When a run became late, as judged before its own success could raise the usual time."""
        ledger, then = self.ledger, min(run.end, self.now)
        earlier = Ledger(ledger.facts, self.job, [each for each in ledger.runs if each.end < then], then)
        return Lateness(earlier)._late_at(run.piece, Bounds(run.start, run.start))

    def _waits(self, piece, since):
        """The waits of this work for runs that were surely on time, and for those that may be."""
        started = min((run.start for run in self.ledger.runs if run.piece == piece), default=self.now)
        sure, possible = [], []
        for rival in self.rivals:
            for run in (each for each in rival.ledger.runs if each.end > since and each.start < started):
                wait, late_at = Span(run.start, min(run.end, started)), rival._holder_late_at(run)
                if min(run.end, self.now) < late_at.lower and (run.succeeded or run.end == inf):
                    sure.append(wait)
                if self.now < late_at.upper or run.end < inf or self._recent_start:
                    possible.append(wait)
        return sure, possible

    @cached_property
    def _recent_start(self):
        """The outage that has ended within the last hour, joined with those that it follows as closely."""
        found = None
        for each in reversed(self.ledger.facts.outages):
            if each.start <= (found.start if found else self.now) < each.end + HOUR + SLACK:
                found = Span(each.start, (found or each).end)
        return found

    # Verdicts -------------------------------------------------------------------------------------------------------

    def _late(self, piece, since, what, is_sure, excused=(), perhaps_excused=()):
        """The verdict, if there is one, on work that has been undone since then."""
        pauses = self.pauses(self.ledger.schedule_of(piece))
        latest = earliest = self.now
        if outage := self._recent_start:
            earliest = outage.start - RECORDED_WITHIN
            recent = (each.start for each in self.ledger.facts.outages if self.now < each.end + HOUR - SLACK)
            latest = min([self.now, *recent])
        least, most = covered(excused, since, latest), covered([*pauses, *perhaps_excused], since, earliest)
        late_at = self._late_at(piece, Bounds(since + least, since + most))
        if latest > late_at.lower:
            is_sure &= earliest > late_at.upper
            is_sure &= not any(self.now in each for each in pauses)
            reason = f"{what} since {text(since)}, and late from {text(late_at.upper)}"
            yield fault_verdict(is_sure, reason, piece)

    def faults(self):
        for schedule in self.ledger.schedules:
            if not schedule.is_paused(self.now):
                yield from self._owed(schedule)
                yield from self._falling_behind(schedule)
        yield from self._waiting_triggers()
        for run in (*self.ledger.running, *self.ledger.between_attempts):
            if self.now < self.job.marked_at:
                is_sure = run.end == inf and self.ledger.schedule_of(run.piece) in (None, *self.ledger.schedules)
                yield from self._late(run.piece, self._first_try(run).start, f"{run.id} runs", is_sure)

    def _first_try(self, run):
        if "Requeue" not in self.ledger.keys or run.id in self.ledger.facts.made_up_runs:
            return run
        return next(each for each in self.ledger.runs if each.piece == run.piece)

    @cached_property
    def _progress(self):
        """When a run last ended. If its container exits during an outage, it ends at the start of the service."""
        runs = (run for each in self.rivals for run in each.ledger.runs)
        ends = (run.end for run in runs if run.end < inf and run.id not in self.ledger.facts.cancelled_runs)
        return self.ledger.facts.after_outages(max(ends, default=-inf), 0)

    def _owed(self, schedule):
        ledger, owed = self.ledger, self.ledger.owed(schedule)
        runs, shown = ledger.runs_for(schedule), ledger.not_hidden(schedule, owed)
        is_marked = self.job.marked_at <= self.now
        if is_marked and ledger.running and not any(map(ledger.has_failed, runs)):
            return
        # A worker's work stops only with its last run.
        may_be_restarted = is_marked and any(self.now - run.end < DAY + SLACK for run in runs)
        for time in sorted({*owed[:1], *shown[:1]}):
            # A group counts from the progress of its items, unless a later run waits too.
            is_single_group = self.job.members and max(ledger.queued(schedule), default=time) <= time
            piece, since = Piece(schedule.name, time), max(time, self._progress) if is_single_group else time
            sure, possible = self._waits(piece, since)
            is_active = any(run.piece == piece for run in ledger.running)  # then the run itself is judged
            is_sure = time in shown and not (may_be_restarted or is_active)
            excused = [*self.pauses(schedule), *(() if ledger.was_missed(schedule, time) else sure)]
            yield from self._late(piece, since, f"{schedule.name} is owed", is_sure, excused, possible)

    def _falling_behind(self, schedule):
        """A schedule is not catching up while its runs take longer than its period, and each starts further behind."""
        if schedule.policy != "Allow" or not (queued := self.ledger.queued(schedule)):
            return
        oldest, period = self.ledger.owed(schedule)[0], next_time(schedule.expression, queued[0]) - queued[0]
        slow = [min(run.end, self.now) - run.start > period for run in self.ledger.runs_for(schedule)[-4:]]
        if self.now - oldest > DAY - SLACK and sum(slow) > 1:
            # For the service, an outage begins at its last record. The schedule writes one in each period.
            outages = (Span(each.start - period, each.end) for each in self.ledger.facts.outages)
            behind = self.now - oldest - covered([*self.pauses(schedule), *outages], oldest, self.now)
            lags = [run.start - run.time for run in self.ledger.runs_for(schedule)[-7:] if run.time]
            is_sure = all(slow[:3]) and lags == sorted(lags) and not self._recent_start
            is_sure &= behind > DAY + self.usual(schedule).upper + SLACK
            yield fault_verdict(is_sure, f"{schedule.name} is back at {text(oldest)}", Piece(schedule.name, oldest))

    def _waiting_triggers(self):
        if waiting := self.ledger.waiting_triggers:
            piece = Piece(min(waiting, key=waiting.get), None)
            since = max(waiting[piece.work], self._progress)
            sure, possible = self._waits(piece, since)
            yield from self._late(piece, since, "triggered runs wait", True, [*self.pauses(None), *sure], possible)
