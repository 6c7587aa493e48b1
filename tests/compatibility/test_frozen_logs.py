"""Logs of old event levels fold to the states of their release, and a node of this version goes on from them."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.commands import RunRequest, RunsAccepted, Trigger
from slimjobs.core.decide.errors import Unavailable
from slimjobs.core.machine.attention.missing_parts import Selection, read_part
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.requests.queries import ShowCluster, ShowStatus
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.machine.stepping import StepBudget, at_once
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.levels import EVENT_LEVEL, FIRST_LEVEL, OLDEST_LEVEL
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.raft import EntryKind
from slimjobs.projections.history.views import RunFilter
from slimjobs.projections.snapshot import restore, snapshot_frames, state_hash
from slimjobs.projections.views import RunStatus, Status
from tests.compatibility import frozen_logs
from tests.simulation.engine.world import World, definition

RUN = b"new-run-01"


def is_old_log_of_one_node(name):
    """Some logs end with the rise of the level, so that its fold is frozen too."""
    state = frozen_logs.state_of(name)
    return len(state.members) == 1 and state.level < OLDEST_LEVEL


OF_ONE_NODE = list(filter(is_old_log_of_one_node, frozen_logs.NAMES))


def test_every_old_level_has_a_log_of_one_node():
    assert {int(name.split("-")[0]) for name in OF_ONE_NODE} == set(range(FIRST_LEVEL, OLDEST_LEVEL))


@pytest.mark.parametrize("name", frozen_logs.NAMES)
def test_state_after_each_record_is_the_released_one(name):
    frozen = frozen_logs.read(name)
    assert list(frozen_logs.with_hashes((index, payload) for index, payload, _ in frozen)) == frozen
    restored = restore(snapshot_frames(frozen_logs.state_of(name)))
    assert state_hash(restored)[:8] == frozen[-1][2]


def started_on(name, **disk):
    """A node that has started on this log, and has not written to its disk yet."""
    state = frozen_logs.state_of(name)
    [member] = state.members
    world = World({"new": definition(1)})
    world.settings = replace(MachineSettings(), name=member)
    world.disk = frozen_logs.disk_of(name)
    vars(world.disk).update(disk)
    world.now = Now(state.at + 1000, world.now.monotonic_ns)
    world.crash()
    return world


def written_after(world, name):
    last = frozen_logs.state_of(name).index
    entries = (entry for index, entry in sorted(world.disk.history.items()) if index > last)
    return [decode_record(entry.payload).events for entry in entries if entry.kind is EntryKind.RECORD]


@pytest.mark.parametrize("name", OF_ONE_NODE)
def test_leader_raises_the_level_before_any_decision_and_runs_a_job(name):
    world = started_on(name)
    token = world.call(Trigger((RunRequest(RUN, "new"),), True))
    world.settle()
    assert written_after(world, name)[0] == (LevelRaised(OLDEST_LEVEL),)
    assert world.value_of(token) == RunsAccepted((RUN,))
    assert world.machine.state.active_or_finished(RUN).status is RunStatus.SUCCEEDED


def test_read_that_waits_for_the_commit_of_the_new_level_shows_that_level():
    world = started_on("3-run-without-object")
    while world.machine.state.level < OLDEST_LEVEL:
        world.write()
    assert world.machine.committed_level == 3
    token = world.query(ShowCluster())
    world.settle_node()
    assert world.value_of(token).event_level == EVENT_LEVEL


def test_leader_without_space_for_the_new_level_serves_reads_and_decides_nothing():
    name = "3-run-without-object"
    world = started_on(name, writable_bytes=100)
    world.settle()
    assert isinstance(world.request(ShowStatus(True)), Status)
    assert written_after(world, name) == []
    assert world.orchestrator.objects == {}
    assert world.wake_at is None or world.wake_at > world.now.monotonic_ns, "it spins"

    world.disk.writable_bytes = 1 << 20
    world.crash()
    world.settle()
    assert written_after(world, name)[0] == (LevelRaised(OLDEST_LEVEL),)
    assert not world.unfinished()


def test_missing_work_is_refused_instead_of_empty_until_there_is_space_for_the_new_level():
    def first_part():
        return at_once(read_part(world.machine.state, ADMINISTRATOR, Selection(RunFilter()), StepBudget()))

    world = started_on("10-reported-failure", writable_bytes=100)
    world.settle()
    assert isinstance(first_part(), Unavailable)

    world.disk.writable_bytes = 1 << 20
    world.crash()
    world.settle()
    assert len(first_part().items) == 1
