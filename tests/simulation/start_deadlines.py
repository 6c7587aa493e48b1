"""Start deadlines in the simulation. That runs which never start do end is part of `Invariant.LIVENESS`."""

from __future__ import annotations

from slimjobs.eventlog.events.cluster import ClockReset, DefinitionDeclared
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import AttemptStarted, RunAdmitted, RunEnqueued, RunFailed, RunId, RunStopping
from tests.simulation.checkers.invariants import CheckCounter, Invariant

START_DEADLINES = (None, None, 4, 20)


class StartDeadlineChecker:
    """Checks from the log that no run fails its start deadline early, or after it has started."""

    def __init__(self, checked: CheckCounter) -> None:
        self._checked = checked
        self._of_definition: dict[int, int | None] = {}
        self._of_run: dict[RunId, int | None] = {}
        self._waiting_since: dict[RunId, int] = {}

    def read(self, record: Record) -> None:
        for event in record.events:
            match event:
                case DefinitionDeclared():
                    self._of_definition[event.number] = event.definition.start_deadline_seconds
                case RunEnqueued():
                    self._of_run[event.run] = self._of_definition[event.definition]
                case RunAdmitted(run):
                    self._waiting_since[run] = record.at
                case AttemptStarted(run):  # the stop of its object may come too late for that
                    self._waiting_since.pop(run, None)
                case ClockReset(to_ms=at):
                    self._waiting_since = {run: min(since, at) for run, since in self._waiting_since.items()}
                case RunStopping(run, "StartDeadlineExceeded") | RunFailed(run, "StartDeadlineExceeded"):
                    self._check(run, record.at)

    def _check(self, run: RunId, at: int) -> None:
        if run not in self._of_run:
            return  # the end that follows its stop
        self._checked.count(Invariant.START_DEADLINE)
        seconds = self._of_run.pop(run)
        assert seconds is not None, f"{run.hex()} has no start deadline"
        assert run in self._waiting_since, f"{run.hex()} has started"
        assert at >= self._waiting_since[run] + 1000 * seconds, f"{run.hex()} fails before its start deadline"
