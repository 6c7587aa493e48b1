"""Writes to the disk of a stopped simulated node what a restore, `cluster recover` or the start of a copy writes.

The disk has the whole log, so the backup is from the moment at which the cluster stopped.
"""

from slimjobs.core.decide.recovery import end_active_runs, hold_back, hold_back_catch_up, recover
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.deploy.simulation.timeline import MILLISECOND
from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.record import Record, decode_record, encode_record
from slimjobs.eventlog.raft import Entry, EntryKind, HardState, Membership, encode_membership
from slimjobs.projections.fold import apply
from tests.simulation.engine.cluster_world import EPOCH_MS


def restore(world, kind):
    """`kind` is backup, recovery or copy.

    No process may run. The node with the newest log goes on, and the other disks and all objects are lost.
    """
    host = max(world.hosts.values(), key=lambda each: _last_entry(each.disk))
    for other in sorted(world.hosts.keys() - {host.name}):
        world.wipe(other)
    for name in list(world.orchestrator.objects):
        world.vanish(name)
    disk = host.disk
    start, state, _ = disk.start(0)
    for entry in (disk.log[index] for index in range(start.snapshot_index + 1, start.last_index + 1)):
        if entry.kind is EntryKind.RECORD:
            apply(state, entry.index, entry.payload, decode_record(entry.payload))
    at = max(state.at, EPOCH_MS + world.timeline.now_ns // MILLISECOND)
    hold = hold_back_catch_up if kind == "recovery" else hold_back
    held = tuple(hold(state, TimetableCache(), at))
    cluster = f"restored-{start.last_index}"
    final = end_active_runs(state) if kind == "copy" else recover(state, cluster, host.name, disk.node)
    payloads = [(EntryKind.CONFIGURATION, encode_membership(Membership((disk.node,))))]
    for events in filter(None, (held, final)):
        payloads.append((EntryKind.RECORD, encode_record(Record(at, causes.RECOVER, events))))
    term = max(world.consistency.leaders | {disk.hard_state.term: None}) + 1
    disk.hard_state = HardState(term, disk.node)
    for index, (entry_kind, payload) in enumerate(payloads, start.last_index + 1):
        disk.log[index] = disk.view[index] = Entry(index, term, entry_kind, payload)
    if kind != "copy":
        world.recoveries.append((cluster, disk.log[max(disk.log)]))
    world.record_line(host.name, "is restored:", kind)


def _last_entry(disk):
    """Its term and index."""
    last = disk.log[max(disk.log)] if disk.log else disk.newest and disk.newest.header
    return (last.term, last.index) if last else (0, 0)
