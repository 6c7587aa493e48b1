"""Stops runs between the exit of their job and the end of their pod, and checks that they keep their outcome."""

from __future__ import annotations

from random import Random

from slimjobs.core.decide.commands import CancelRun, DeleteRun, EndRuns
from slimjobs.deploy.simulation.timeline import MILLISECOND
from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.record import Record
from slimjobs.projections.views import RunStatus
from tests.simulation.checkers.invariants import Invariant

STOPPED_SHARE = 0.15
NOT_OUR_STOPS = (runs.INTERRUPTED, "JobVanished", "ClusterRecovered")
"""The reasons for which a run can still fail after its job has exited with 0."""


class LateStops:
    """`_exited`: the unfinished runs whose exit with 0 was in the log before any stop."""

    def __init__(self, simulation):
        self._simulation = simulation
        self._world = simulation.world
        self._random = Random(f"{simulation.scenario.seed} finishing")
        self._exited: set[runs.RunId] = set()
        self._stopped: set[runs.RunId] = set()
        self._must_be_running: set[runs.RunId] = set()
        simulation.server.on_exit = self._on_exit

    # Random callers seldom hit those few moments.
    def _on_exit(self, run: runs.RunId) -> None:
        if self._simulation.faults_active and self._random.random() < STOPPED_SHARE:
            delay_ms = self._random.randint(0, self._world.moves_ms[1])
            self._world.timeline.after(delay_ms * MILLISECOND, lambda: self._stop(run))

    def _stop(self, run: runs.RunId) -> None:
        enqueued = self._world.consistency.log_checker.enqueued[run]
        commands = [
            CancelRun(run, True),
            CancelRun(enqueued.group or run, True),
            DeleteRun(enqueued.job, run, True),
            EndRuns((run,), delete=self._random.random() < 0.5, keep_slots=False),
        ]
        if live := self._world.live:
            self._world.call(self._random.choice(live).name, self._random.choice(commands))

    def read(self, record: Record) -> None:
        """Check a committed record. The state does not have it yet."""
        state = self._world.consistency.state
        for run in self._must_be_running & self._exited:
            self._world.consistency.checked.count(Invariant.FINISHED)
            assert state.active[run].status is RunStatus.RUNNING, f"{run.hex()} is not Running after its exit with 0"
        self._must_be_running.clear()
        for event in record.events:
            match event:
                case runs.RunStopping(run) | runs.ImageGivenUp(run):
                    self._stopped.add(run)
                case runs.AttemptEnded(run, exit_code=0, reason="Completed", warning="") if run not in self._stopped:
                    self._exited.add(run)
                    self._must_be_running.add(run)
                case runs.RunSucceeded(run) | runs.RunFailed(run) | runs.RunDeleted(run) if run in self._exited:
                    self._exited.remove(run)
                    self._check_end(event)

    def _check_end(self, end: runs.RunSucceeded | runs.RunFailed | runs.RunDeleted) -> None:
        self._world.consistency.checked.count(Invariant.FINISHED)
        if type(end) is runs.RunSucceeded:
            return
        is_spoiled = end.run in self._simulation.server.interrupted
        assert is_spoiled or (type(end) is runs.RunFailed and end.reason in NOT_OUR_STOPS), f"{end} after exit code 0"
