"""How long a node keeps ended runs, according to the simulator's `ExpiryChecker`."""

from __future__ import annotations

from slimjobs.core.decide.commands import RunRequest, RunsAccepted, Trigger
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.raft import EntryKind
from tests.simulation.checkers.expiry_checker import ExpiryChecker
from tests.simulation.checkers.invariants import CheckCounter, Invariant
from tests.simulation.engine.world import World, definition


def test_run_keeps_ttl_of_its_definition_version() -> None:
    world = World({"fib": definition(cap=1, ttl_seconds=60)})
    world.settle()
    assert isinstance(world.request(Trigger((RunRequest(RunId(b"0123456789"), "fib"),), internal=True)), RunsAccepted)
    world.definitions["fib"] = definition(cap=1, ttl_seconds=0)
    world.crash()
    for _ in range(7):
        world.settle()
        world.pass_time(10 * SECOND)
    world.settle()
    checked = CheckCounter()
    checker = ExpiryChecker(checked, limit=1000)
    for entry in world.disk.history.values():
        if entry.kind is EntryKind.RECORD:
            checker.read(decode_record(entry.payload))
    assert checked.counts[Invariant.KEPT] == 1
    assert not list(checker.overdue(world.now.wall_ms))
