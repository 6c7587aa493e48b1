"""A cluster that lost all its disks gets its schedules back from the newest backup of any node, and only once."""

from __future__ import annotations

import msgspec
import pytest

from slimjobs.core.decide.commands import AddSchedule, RestoreBackup, Restored, ScheduleCreated, SetSchedule
from slimjobs.core.decide.errors import Unavailable
from slimjobs.core.machine.leader.scheduler import BACKUP_WAIT_NS
from slimjobs.core.machine.requests.queries import ListSchedules, ShowBackup
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.queues import QueuePaused
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.events.schedules import BackupExpected, BackupRestored, Plan, ScheduleId
from slimjobs.eventlog.raft import EntryKind
from slimjobs.eventlog.transport.hello import BackupMark
from slimjobs.projections.schedules.backups import Backup, BackupView
from slimjobs.projections.views import ScheduleList
from tests.core.machine.support.backup_steps import is_ready, new_world, problems
from tests.simulation.engine.cluster_world import ClusterWorld

MINUTELY = Plan("* * * * *", "UTC")
ID = ScheduleId(b"schedule-1")


def view(world: ClusterWorld, name: str) -> BackupView:
    found = world.request(name, ShowBackup())
    assert isinstance(found, BackupView)
    return found


def restorations(world: ClusterWorld) -> list[BackupRestored]:
    records = [entry.payload for entry in world.consistency.entries if entry.kind is EntryKind.RECORD]
    events = [event for payload in records for event in decode_record(payload).events]
    return [event for event in events if isinstance(event, BackupRestored)]


@pytest.fixture(scope="module")
def backups() -> tuple[Backup, Backup]:
    """An older and a newer backup of one cluster. The schedule has fired in between."""
    world = new_world(1)
    world.run_until(lambda: is_ready(world))
    created = world.request("node-1", AddSchedule(ID, "fib", MINUTELY, internal=True))
    assert isinstance(created, ScheduleCreated)
    world.run_for(2)
    older = view(world, "node-2").backup
    world.run_for(130)
    newer = view(world, "node-2").backup
    assert newer.schedules[0].last_fired > older.schedules[0].last_fired
    return older, newer


@pytest.mark.slow_after(3)
@pytest.mark.parametrize("seed", range(20))
def test_newest_backup_restored_once_across_failovers(backups: tuple[Backup, Backup], seed: int) -> None:
    older, newer = backups
    world = new_world(seed, node_0=older, node_2=newer)
    world.run_until(lambda: is_ready(world))
    expected = view(world, "node-2").expected
    assert expected == BackupExpected("node-2", newer.at, newer.index)
    assert problems(world) == ("The schedules in the backup of node-2 are not restored yet",)
    leader = world.leader
    assert leader is not None
    world.run_for(seed / 10)
    for name in ("node-2", "node-1"):
        world.call(name, RestoreBackup(newer, expected))
    world.run_for(seed % 5 / 1000)
    world.crash(leader.name, seed % 3, seed % 4)
    world.run_for(3)
    world.boot(leader.name)
    world.run_until(lambda: is_ready(world))
    if view(world, "node-2").expected is not None:  # the crash lost the restore, so the node with the backup repeats it
        world.call("node-2", RestoreBackup(newer, expected))
        world.run_until(lambda: view(world, "node-2").expected is None)
    assert restorations(world) == [BackupRestored(newer.cluster, newer.index, 1)]
    [schedule] = newer.schedules
    listed = world.request("node-1", ListSchedules("fib", internal=True))
    assert isinstance(listed, ScheduleList)
    assert [(row.plan, row.last_fired) for row in listed.rows] == [(schedule.plan, schedule.last_fired)]
    assert problems(world) == ()


@pytest.mark.slow
def test_restored_schedule_never_fires_twice(backups: tuple[Backup, Backup]) -> None:
    older, newer = backups
    world = new_world(3, node_1=older)  # nobody knows what fired after this backup
    world.run_until(lambda: is_ready(world))
    world.run_for(200)
    restored = world.request("node-1", RestoreBackup(older, view(world, "node-1").expected))
    assert restored == Restored(1, 0)
    at = world.consistency.state.at
    world.run_for(150)
    fired = sorted(instant for _, instant in world.consistency.schedule_checker.fired)
    assert len(fired) >= 2
    assert fired[0] > max(at, newer.schedules[0].last_fired)


def with_due_schedule(backup: Backup) -> ClusterWorld:
    """A new cluster that waits for this backup, with another schedule whose first instant has just passed."""
    world = new_world(8, node_1=backup)
    world.run_until(lambda: is_ready(world))
    created = world.request("node-0", AddSchedule(ScheduleId(b"schedule-2"), "fib", MINUTELY, internal=True))
    assert isinstance(created, ScheduleCreated)
    world.run_for(15)
    return world


@pytest.mark.slow
def test_no_schedule_fires_before_the_pauses_are_restored(backups: tuple[Backup, Backup]) -> None:
    backup = msgspec.structs.replace(backups[0], schedules=(), restrictions=(QueuePaused("fib"),))
    world = with_due_schedule(backup)
    assert not world.consistency.schedule_checker.fired
    world.request("node-1", RestoreBackup(backup, view(world, "node-1").expected))
    world.run_for(1)
    state = world.consistency.state
    assert (len(state.queued), len(state.active)) == (1, 0)


@pytest.mark.slow
def test_schedule_cannot_be_set_before_its_pause_is_restored(backups: tuple[Backup, Backup]) -> None:
    schedule = id_of_alias("fib", "acme")
    paused = msgspec.structs.replace(backups[0].schedules[0], schedule=schedule, alias="acme", paused_since=1)
    backup = msgspec.structs.replace(backups[0], schedules=(paused,))
    world, command = with_due_schedule(backup), SetSchedule(schedule, "fib", MINUTELY, internal=True, alias="acme")
    assert isinstance(world.request("node-0", command), Unavailable)
    world.request("node-1", RestoreBackup(backup, view(world, "node-1").expected))
    result = world.request("node-0", command)
    assert (result.is_new, result.row.paused, result.row.alias) == (False, True, "acme")


@pytest.mark.slow
def test_schedules_fire_if_the_backup_never_comes(backups: tuple[Backup, Backup]) -> None:
    world = with_due_schedule(backups[0])
    world.run_for(BACKUP_WAIT_NS / 1e9 - 14)
    assert len(world.consistency.schedule_checker.fired) == 1


def test_late_older_backup_is_ignored(backups: tuple[Backup, Backup]) -> None:
    older, newer = backups
    world = new_world(4, node_0=older, node_2=newer)
    world.run_until(lambda: is_ready(world))
    stale = BackupExpected("node-0", older.at, older.index)
    assert world.request("node-0", RestoreBackup(older, stale)) == Restored(0, 0)
    assert view(world, "node-0").expected is not None


def test_founding_without_backups_does_not_wait() -> None:
    world = new_world(5)
    world.run_until(lambda: is_ready(world))
    assert view(world, "node-0").expected is None
    assert problems(world) == ()


def test_interrupted_founder_waits_for_all_peers(backups: tuple[Backup, Backup]) -> None:
    _, newer = backups
    world = new_world(6, node_2=newer)
    world.run_until(lambda: world.hosts["node-0"].raft.last_index > 0)
    world.run_for(0.001)
    world.crash("node-0", done=1000)
    world.crash("node-2")
    world.boot("node-0")
    world.run_for(5)
    assert not world.consistency.state.cluster or world.consistency.state.schedules.expected is not None
    world.boot("node-2")
    world.run_until(lambda: is_ready(world))
    assert view(world, "node-0").expected == BackupExpected("node-2", newer.at, newer.index)


def test_joining_node_backup_is_ignored(backups: tuple[Backup, Backup]) -> None:
    _, newer = backups
    world = new_world(7)
    world.run_until(lambda: is_ready(world))
    late = world.hosts["node-2"]
    world.crash(late.name)
    late.backup = BackupMark(newer.at, newer.index, newer.cluster)
    world.boot(late.name)
    world.run_until(lambda: is_ready(world))
    assert view(world, "node-2") == msgspec.structs.replace(view(world, "node-0"), backup=view(world, "node-2").backup)
    assert view(world, "node-2").expected is None
