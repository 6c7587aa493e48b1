"""Checks by the committed log that each lapse of a job has one `JobOverdue`, and its end one `JobRecovered`."""

from slimjobs.eventlog.events.cluster import ClockReset, DefinitionDeclared, DefinitionRemoved
from slimjobs.eventlog.events.notifications import JobOverdue, JobRecovered
from tests.simulation.checkers.invariants import Invariant


class LapseChecker:
    """`overdue`: the definitions in a recorded lapse."""

    def __init__(self, checked):
        self._checked = checked
        self._seconds, self._since, self._declared_at = {}, {}, {}
        self.overdue, self._recovering = set(), set()

    def _is_late(self, name, at):
        return name in self._seconds and at >= self._since[name] + 1000 * self._seconds[name]

    def succeeded(self, name, at):
        """A run of this definition has succeeded."""
        if name not in self._seconds:
            return
        self._checked.count(Invariant.OVERDUE)
        if name in self.overdue:
            self.overdue.remove(name)
            self._recovering.add(name)
        elif at > self._declared_at[name]:  # a shorter time may have come into force at this very moment
            assert not self._is_late(name, at), f"a lapse of {name} has ended without JobOverdue"
        self._since[name] = at

    def read(self, event, at):
        """Follow the definitions and the clock, and check the events of lapses."""
        match event:
            case DefinitionDeclared(name=name) if event.definition.expect_success_seconds:
                if name not in self._seconds:
                    self._since[name] = at
                self._seconds[name], self._declared_at[name] = event.definition.expect_success_seconds, at
            case DefinitionDeclared(name=name):
                self._seconds.pop(name, None)
            case DefinitionRemoved(name):
                self._seconds.pop(name, None)
                self._recovering.discard(name)
            case ClockReset():
                self._since = {name: min(since, at) for name, since in self._since.items()}
            case JobOverdue(name):
                self._checked.count(Invariant.OVERDUE)
                assert self._is_late(name, at), f"{event} comes too early"
                assert name not in self.overdue | self._recovering, f"{event} repeats an event, or skips a recovery"
                assert event == JobOverdue(name, self._since[name], self._seconds[name])
                self.overdue.add(name)
            case JobRecovered(name):
                self._checked.count(Invariant.OVERDUE)
                assert name in self._recovering, f"{event} follows no success of an overdue job"
                self._recovering.remove(name)
            case _:
                return
        self.overdue = {name for name in self.overdue if self._is_late(name, at)}

    def unsettled(self):
        """The events that are still owed. Once the callers have stopped, every job with the key becomes overdue."""
        unnoticed = [f"{name} is not overdue" for name in sorted(self._seconds.keys() - self.overdue)]
        return unnoticed + [f"the recovery of {name} is not recorded" for name in sorted(self._recovering)]
