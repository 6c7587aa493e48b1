"""Says whether a job must have a fault, from the facts and the attempts. It never asks the service.

Each rule has a lower and an upper bound. They differ only where the manual leaves room, which is the grey zone.
"""

from collections import Counter
from dataclasses import dataclass
from enum import Enum
from functools import cached_property
from math import inf
from typing import NamedTuple

from tests.simulation.months.facts import DAY, HOUR, MINUTE, text

SLACK = MINUTE
RETENTION = 30 * DAY
TERMINATED = 143


class Fault(Enum):
    REQUIRED = "required"
    ALLOWED = "allowed"
    FORBIDDEN = "forbidden"


class Verdict(NamedTuple):
    fault: Fault
    reason: str


class Bounds(NamedTuple):
    lower: float
    upper: float


@dataclass
class Run:
    """The attempts of one run. `end` is infinite while one of them runs."""

    id: str
    job: str
    work: str | None
    time: float | None
    start: float
    last_start: float = 0
    end: float = inf
    exit_code: int | None = None
    attempts: int = 0

    @property
    def succeeded(self):
        return self.exit_code == 0


def runs_of(attempts, until=inf):
    """The runs that have started, in that order, as they were at the time `until`."""
    runs = {}
    for each in attempts:
        time, start = each.scheduled_at and each.scheduled_at.timestamp(), each.started_at.timestamp()
        if start > until:
            break
        run = runs.setdefault(each.run_id, Run(each.run_id, each.job, next(iter(each.args), None), time, start))
        run.last_start, run.exit_code, run.attempts = start, each.exit_code, each.number
        run.end = each.finished_at.timestamp() if each.finished_at else inf
        if run.end > until:
            run.end, run.exit_code = inf, None
    return list(runs.values())


class Judge:
    """One job at one instant."""

    def __init__(self, facts, job, all_runs, now):
        self.facts, self.job, self.all_runs, self.now = facts, job, all_runs, now
        names = job.names
        self.runs = [run for run in all_runs if run.job in names]
        self.running = [run for run in self.runs if run.end == inf]
        self.successes = sorted((run for run in self.runs if run.succeeded), key=lambda run: run.end)
        self.keys = job.programs[0].keys
        self.schedules = [each for each in job.schedules if not each.is_strangers]

    def verdict(self):
        found = [*self._pauses(), *self._failures(), *self._skips(), *self._overdue(), *self._lateness()]
        required = [each for each in found if each.fault is Fault.REQUIRED]
        return next(iter(required or found), Verdict(Fault.FORBIDDEN, "all work is done or in time"))

    @property
    def is_late(self):
        return any(each.fault is Fault.REQUIRED for each in self._lateness())

    @property
    def is_behind(self):
        """Whether a schedule has owed a time for longer than the threshold, whatever may excuse that."""
        oldest = (time for each in self.schedules for time in self.owed(each)[:1])
        return any(self.now - time > self.threshold.upper + SLACK for time in oldest)

    @property
    def has_fresh_try(self):
        """Whether a requeued run is under way, and is not late by itself. Its work may be, but that is not sent."""
        failed = {(run.work, run.time) for run in self.runs if self._has_failed(run)}
        fresh = (run for run in self.running if self.now - run.start < self.threshold.upper + SLACK)
        return "Requeue" in self.keys and any((run.work, run.time) in failed for run in fresh)

    @property
    def owes_skipped_time(self):
        return any(self._skips())

    # What is owed ---------------------------------------------------------------------------------------------------

    def owed(self, schedule):
        """The schedule's due times that nothing has settled, oldest first."""
        return self._unsettled(schedule, schedule.policy == "Forbid")

    def perhaps_owed(self, schedule):
        """Also the times during an outage that `Forbid` would have skipped anyway. The manual leaves those open."""
        missed = (time for time in self._unsettled(schedule, False) if self._was_missed(schedule, time))
        return sorted({*self.owed(schedule), *missed})

    def _unsettled(self, schedule, blocks):
        done = min(self._done_until(schedule, each, blocks) for each in self.job.programs)
        times = (time for time in schedule.times(self.now) if time > max(done, self.job.dismissed_at))
        return [time for time in times if (self.job.name, schedule.name, time) not in self.job.cancelled]

    def _done_until(self, schedule, program, blocks):
        def reach(run):
            if run.time is None:  # by hand
                return run.start
            return run.end if blocks and run.id not in self.facts.made_up_runs else run.time

        runs = (run for run in self.runs_for(schedule) if run.succeeded and run.job == program.name)
        return max(map(reach, runs), default=-inf)

    def runs_for(self, schedule, time=None):
        return [run for run in self.runs if run.work == schedule.name and time in (None, run.time)]

    def _was_missed(self, schedule, time):
        """After an outage only the latest time fires, and only within its deadline."""
        for outage in self.facts.outages:
            if time in outage:
                return max(schedule.times(outage.end)) > time or outage.end - time > schedule.starting_deadline
        return False

    def _not_hidden(self, schedule, owed):
        """A skip is hidden while a run that would settle it is under way."""
        runs = self.runs_for(schedule)

        def is_skip(time):
            is_blocked = schedule.policy == "Forbid" and any(run.start < time < run.end for run in runs)
            return is_blocked or self._was_missed(schedule, time)

        queued = [time for time in owed if not is_skip(time) and all(run.time != time for run in runs)]
        under_way = max([*queued, *(run.time or run.start for run in runs if run.end == inf)], default=-inf)
        return [time for time in owed if time > under_way or not is_skip(time)]

    @cached_property
    def waiting_triggers(self):
        """The due times of the triggered runs that have not started."""
        over = {run.work for run in self.runs} | {work for _, work, _ in self.job.cancelled}
        return [due for work, due in self.job.triggers.items() if work not in over and due <= self.now]

    @cached_property
    def has_queue(self):
        """Whether a run is queued. With `Forbid` and `Replace`, none is while another run of its schedule runs."""
        return bool(self.waiting_triggers) or any(
            not self.runs_for(schedule, time) and not self._was_missed(schedule, time)
            for schedule in self.schedules
            if schedule.policy == "Allow" or not any(run.work == schedule.name for run in self.running)
            for time in self.owed(schedule)
        )

    @cached_property
    def neighbours(self):
        """The judges of the other jobs in its pool."""
        jobs = (each for each in self.facts.jobs if each is not self.job and each.pools & self.job.pools)
        return [Judge(self.facts, each, self.all_runs, self.now) for each in jobs]

    # Faults that need no waiting ------------------------------------------------------------------------------------

    def _pauses(self):
        if any(self.now in each for each in self.job.pauses):
            yield Verdict(Fault.REQUIRED, "its queue is paused")

    def _has_failed(self, run):
        """Whether its last attempt has failed, and neither a caller nor `Replace` has stopped it."""
        if run.end == inf or run.succeeded or run.id in self.facts.cancelled_runs:
            return False
        replaces = any(each.name == run.work and each.policy == "Replace" for each in self.job.schedules)
        is_within_deadline = run.end - run.start < self.keys.get("ActiveDeadlineSeconds", inf) - SLACK
        return not (run.exit_code == TERMINATED and replaces and is_within_deadline)

    def _has_no_try_left(self, runs):
        attempts = self.keys.get("BackoffLimit", 0) + 1
        over = [run for run in runs if run.attempts == attempts or run.exit_code == TERMINATED]
        tries = 1 + self.keys.get("Requeue", {}).get("Times", 0)
        return len(over) == len(runs) >= tries and all(map(self._has_failed, runs))

    def final_failures(self, name):
        """How many runs of one of its programs have failed with no try left. Call it when all have ended.

        A run that was stopped between two attempts, or whose next try never started, may or may not count.
        """
        tries = 1 + self.keys.get("Requeue", {}).get("Times", 0)
        failed_tries, sure, unsure = Counter(), 0, 0
        for run in (each for each in self.runs if each.job == name):
            work = run.work, run.time
            if not self._has_failed(run):
                del failed_tries[work]
            elif run.attempts <= self.keys.get("BackoffLimit", 0) and run.exit_code != TERMINATED and tries == 1:
                unsure += 1
            else:
                failed_tries[work] = (failed_tries[work] + 1) % tries
                sure += not failed_tries[work]
        return Bounds(sure, sure + unsure + len(+failed_tries))

    def _failures(self):
        for schedule in self.schedules:
            for time in self.owed(schedule):
                runs = self.runs_for(schedule, time)
                for program in {run.job for run in runs if self._has_failed(run)}:
                    # The manual both keeps a failure listed, and says that a paused schedule is never late.
                    is_sure = self._has_no_try_left([run for run in runs if run.job == program])
                    is_sure &= not any(self.now in each for each in schedule.pauses)
                    yield _verdict(is_sure, f"{schedule.name} has failed for {text(time)}")
        last_good_start = max((run.start for run in self.successes), default=-inf)
        for run in filter(self._has_failed, self.runs):
            if run.end > max(last_good_start, self.job.dismissed_at):
                is_latest = run is self.runs[-1] and run.work in self.job.triggers and self.now - run.end < RETENTION
                is_sure = is_latest and self._has_no_try_left([each for each in self.runs if each.work == run.work])
                yield _verdict(is_sure, f"no success has followed the failure of {run.id}")
        if any(job != self.job.name for job, _, _ in self.job.cancelled) and any(map(self.owed, self.schedules)):
            yield Verdict(Fault.ALLOWED, "a cancelled item fails its group")

    def _skips(self):
        for schedule in self.job.schedules:
            owed = self.perhaps_owed(schedule)
            if missed := [time for time in owed if self._was_missed(schedule, time)]:
                is_hidden = self.running or missed[-1] < owed[-1] or any(each.running for each in self.neighbours)
                is_sure = not (is_hidden or schedule.is_strangers or self._may_catch_up(schedule))
                is_sure &= missed[-1] in self.owed(schedule)
                yield _verdict(is_sure, f"{schedule.name} has missed {text(missed[-1])}")

    def _overdue(self):
        if expected := self.job.keys.get("ExpectSuccessSeconds"):
            since = max([self.job.since, *(run.end for run in self.successes)])
            if self.now - since > expected - SLACK:
                is_sure = self.now - max(since, self.job.dismissed_at) > expected + SLACK and not self._may_catch_up()
                yield _verdict(is_sure, f"no success since {text(since)}")

    # Lateness -------------------------------------------------------------------------------------------------------

    @cached_property
    def _usual(self):
        """Three times the longest recent success, counted from its last or from its first attempt."""
        recent = self.successes[-5 * len(self.job.programs) :]
        lower = max((run.end - run.last_start for run in recent), default=0)
        upper = max((run.end - run.start for run in recent), default=0) * len(self.job.programs)
        return Bounds(3 * lower, 3 * upper)

    @cached_property
    def threshold(self):
        """Declared deadlines and delays count at least singly, and at most all together for every try."""
        requeue = self.keys.get("Requeue", {})
        declared = [self.keys.get("ActiveDeadlineSeconds", 0), requeue.get("DelaySeconds", 0)]
        together = sum(declared) * (1 + requeue.get("Times", 0))
        together += max((each.starting_deadline for each in self.schedules), default=0)
        least = max(DAY, self.job.keys.get("ExpectSuccessSeconds", 0))
        return Bounds(max(least, self._usual.lower, *declared), max(least, self._usual.upper, together))

    def _interruptions(self, schedule):
        return [*self.facts.outages, *self.job.pauses, *self.job.pool_pauses, *(schedule.pauses if schedule else ())]

    def _may_catch_up(self, schedule=None):
        grace = max(HOUR, *(each._usual.upper for each in (self, *self.neighbours)))
        return any(self.now < each.end + grace + SLACK for each in self._interruptions(schedule))

    def _was_behind(self, then, threshold):
        """Whether an earlier run was late then. If so, a fault is not new, and gets no time to catch up."""
        return any(run.time and run.time + threshold - SLACK < then < run.end for run in self.runs)

    def _late(self, since, what, schedule=None, is_sure=True, is_running=False):
        """The verdict, if there is one, on work that has been undone since then."""
        blockers = [each for each in self.neighbours if any(run.end > since for run in each.runs)]
        lower, upper = (max(each) for each in zip(*(each.threshold for each in (self, *blockers)), strict=True))
        late_at, grace = since + lower - SLACK, max(HOUR, 0 if is_running else self._usual.lower) - SLACK
        recent = (each for each in self._interruptions(schedule) if self.now < each.end + grace)
        is_excused = any(each.start < late_at and not self._was_behind(each.start, lower) for each in recent)
        if self.now > late_at and not is_excused:
            is_sure &= self.now > since + upper + SLACK and not self._may_catch_up(schedule)
            yield _verdict(is_sure, f"{what} since {text(since)}, with a threshold of {upper / HOUR:.1f} h")

    def _has_just_worked(self, schedule):
        """What `Replace` restarts may be a permanent worker. If so, its work has only stopped with its last run."""
        has_run = any(self.now - run.end < self.threshold.upper + SLACK for run in self.runs_for(schedule))
        return schedule.policy == "Replace" and has_run and not self.successes

    def _lateness(self):
        runs = [run for each in (self, *self.neighbours) for run in each.runs]
        ends = (run.end for run in runs if run.end < inf and run.id not in self.facts.cancelled_runs)
        progress = max(ends, default=-inf)
        blocks_others = any(each.has_queue for each in self.neighbours)
        may_be_worker = self.running and not self.successes and not self.has_queue
        for schedule in self.schedules:
            is_paused = any(self.now in each for each in schedule.pauses)
            was_cancelled = any(run.id in self.facts.cancelled_runs for run in self.runs)
            is_exempt = may_be_worker and not (blocks_others or was_cancelled)
            if (owed := self.owed(schedule)) and not (is_paused or is_exempt):
                shown = self._not_hidden(schedule, owed)
                for time in sorted({owed[0], *shown[:1]}):
                    # The manual does not say whether a run that has waited for a pool is still late once it runs.
                    has_got_slot = self.neighbours and any(run.time == time for run in self.running)
                    is_sure = time in shown and not (may_be_worker or has_got_slot or self._has_just_worked(schedule))
                    since = max(time, progress) if self.job.members else time
                    yield from self._late(since, f"{schedule.name} is owed", schedule, is_sure)
        if self.waiting_triggers:
            yield from self._late(max(min(self.waiting_triggers), progress), "triggered runs wait")
        for run in self.running:
            schedule = next((each for each in self.schedules if each.name == run.work and run.time), None)
            is_sure = self.has_queue or bool(schedule and self.successes)
            if is_sure or blocks_others:
                yield from self._late(run.start, f"{run.id} runs", schedule, is_sure, is_running=True)


def _verdict(is_sure, reason):
    return Verdict(Fault.REQUIRED if is_sure else Fault.ALLOWED, reason)
