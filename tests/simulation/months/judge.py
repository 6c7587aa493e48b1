"""Says whether a job must have a fault, from the facts and the attempts. It never asks the service.

Each rule has a lower and an upper bound. They differ only where the rules leave room, which is the grey zone.
"""

from functools import cached_property
from math import inf

from tests.simulation.months.facts import DAY, HOUR, text
from tests.simulation.months.lateness import Lateness
from tests.simulation.months.ledger import Ledger
from tests.simulation.months.verdicts import SLACK, Fault, Piece, Verdict, fault_verdict

RETENTION = 30 * DAY


class Judge(Ledger):
    @cached_property
    def lateness(self):
        return Lateness(self)

    @cached_property
    def findings(self):
        """The verdicts on its work, by the kind of fault. A job whose work is in order has none."""
        return {
            "RunFailed": [*self._failures()],
            "ScheduleSkipped": [*self._skips()],
            "JobOverdue": [*self._overdue()],
            "WorkLate": [*self.lateness.faults()],
        }

    def verdict(self):
        if any(self.now in each for each in self.job.pauses):
            return Verdict(Fault.REQUIRED, "its queue is paused")
        return self.verdict_on_work()

    def verdict_on_work(self):
        found = [each for verdicts in self.findings.values() for each in verdicts]
        required = [each for each in found if each.fault is Fault.REQUIRED]
        return next(iter(required or found), Verdict(Fault.FORBIDDEN, "all work is done or in time"))

    @property
    def is_late(self):
        return any(each.fault is Fault.REQUIRED for each in self.findings["WorkLate"])

    def _failures(self):
        for schedule in self.schedules:
            for time in self.owed(schedule):
                runs = self.runs_for(schedule, time)
                for program in {run.job for run in runs if self.has_failed(run)}:
                    # The manual both keeps a failure listed, and says that a paused schedule is never late.
                    is_sure = self.has_no_try_left([run for run in runs if run.job == program])
                    is_sure &= not schedule.is_paused(self.now)
                    reason = f"{schedule.name} has failed for {text(time)}"
                    yield fault_verdict(is_sure, reason, Piece(schedule.name, time))
        last_good_start = max((run.start for run in self.successes), default=-inf)
        for run in filter(self.has_failed, self.runs):
            if run.end > max(last_good_start, self.job.dismissed_at):
                is_latest = run is self.runs[-1] and run.work in self.job.triggers and self.now - run.end < RETENTION
                is_sure = is_latest and self.has_no_try_left([each for each in self.runs if each.work == run.work])
                yield fault_verdict(is_sure, f"no success has followed the failure of {run.id}", run.piece)
        if any(job != self.job.name for job, _, _ in self.job.cancelled) and any(map(self.owed, self.schedules)):
            yield Verdict(Fault.ALLOWED, "a cancelled item fails its group")

    def _skips(self):
        for schedule in self.job.schedules:
            owed = self.perhaps_owed(schedule)
            if missed := [time for time in owed if self.was_missed(schedule, time)]:
                is_hidden = self.running or missed[-1] < owed[-1] or any(each.running for each in self.neighbours)
                is_sure = not (is_hidden or schedule.is_strangers or self._may_catch_up(schedule))
                is_sure &= missed[-1] in self.owed(schedule)
                yield fault_verdict(
                    is_sure, f"{schedule.name} has missed {text(missed[-1])}", Piece(schedule.name, missed[-1])
                )

    def _overdue(self):
        if expected := self.job.keys.get("ExpectSuccessSeconds"):
            since = max([self.job.since, *(run.end for run in self.successes)])
            if self.now - since > expected - SLACK:
                is_sure = self.now - max(since, self.job.dismissed_at) > expected + SLACK and not self._may_catch_up()
                yield fault_verdict(is_sure, f"no success since {text(since)}")

    def _may_catch_up(self, schedule=None):
        spans = (*self.facts.outages, *self.lateness.pauses(schedule))
        return any(each.start <= self.now < each.end + HOUR + SLACK for each in spans)
