"""Says whether a job must have a fault, from the facts and the attempts. It never asks the service.

Each rule has a lower and an upper bound. They differ only where the rules leave room, which is the grey zone.
"""

from functools import cached_property

from tests.simulation.months.facts import HOUR, text
from tests.simulation.months.lateness import Lateness
from tests.simulation.months.ledger import Ledger
from tests.simulation.months.missing import MissingWork
from tests.simulation.months.verdicts import SLACK, Fault, Verdict, fault_verdict


class Judge(Ledger):
    @cached_property
    def lateness(self):
        return Lateness(self)

    @cached_property
    def missing(self):
        return MissingWork(self)

    @cached_property
    def findings(self):
        """The verdicts on its work, by the kind of fault. A job whose work is in order has none."""
        return {
            "Missing": [fault_verdict(loss.is_sure, str(loss), loss.piece) for loss in self.missing.unpaused],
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
    def needs_alert(self):
        others = (*self.findings["JobOverdue"], *self.findings["WorkLate"])
        is_missing = any(loss.is_sure and not self.missing.may_be_quiet(loss) for loss in self.missing.unpaused)
        return is_missing or any(each.fault is Fault.REQUIRED for each in others)

    def _overdue(self):
        if expected := self.job.keys.get("ExpectSuccessSeconds"):
            since = max([self.job.since, *(run.end for run in self.successes)])
            if self.now - since > expected - SLACK:
                spans = (*self.facts.outages, *self.lateness.pauses(None))
                may_catch_up = any(each.start <= self.now < each.end + HOUR + SLACK for each in spans)
                is_sure = self.now - max(since, self.job.dismissed_at) > expected + SLACK and not may_catch_up
                yield fault_verdict(is_sure, f"no success since {text(since)}")
