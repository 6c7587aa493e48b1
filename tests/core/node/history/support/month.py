"""Writes a data directory whose log has a month of finished runs, as a busy node leaves it, without a history store."""

import secrets
import time
import uuid
from random import Random

from slimjobs.eventlog.events import runs as run_events
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.cluster import ClusterFounded, DefinitionDeclared, LevelRaised, MemberNamed
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source, Visibility
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.record import Record, encode_record
from slimjobs.eventlog.raft import Entry, EntryKind, HardState, Membership, encode_membership
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.identity import node_id
from slimjobs.eventlog.storage.requests import SnapshotHeader
from slimjobs.eventlog.storage.store import Storage
from slimjobs.projections.fold import apply
from slimjobs.projections.snapshot import snapshot_frames
from slimjobs.projections.state import State

NODE = "month"
JOBS = tuple(f"report-{number}" for number in range(10))
SPAN_MS = 29 * 24 * 3600 * 1000
FAILING_SHARE = 0.05
RECORDS_PER_RUN = 5


def write_month(directory, runs, *, level=EVENT_LEVEL, with_snapshot=True):
    """Write the log at this event level, and a snapshot at its end. Returns the ids of some runs from all over it."""
    sample = []
    write_log(directory, lambda node: finished_runs(node, runs, sample, level), with_snapshot=with_snapshot)
    return sample


def write_log(directory, records_of, *, with_snapshot=True):
    """Write the log of a single node. `records_of` gets the node's id, and returns the records from index 2 on."""
    storage = Storage.open(DirectoryOnDisk(directory), secrets.token_hex(16))
    node, state = node_id(storage.incarnation), State()
    storage.write_hard_state(HardState(1, node))
    entries = [Entry(1, 1, EntryKind.CONFIGURATION, encode_membership(Membership((node,))))]
    for index, record in enumerate(records_of(node), 2):
        entries.append(Entry(index, 1, EntryKind.RECORD, encode_record(record)))
        apply(state, index, entries[-1].payload, record)
        if len(entries) == 256:
            storage.append(None, entries)
            entries = []
    storage.append(None, entries)
    if with_snapshot:
        snapshot = storage.snapshot_writer(SnapshotHeader(state.index, 1, Membership((node,)), state.chain))
        for frame in snapshot_frames(state):
            snapshot.write(frame)
        assert snapshot.finish() is None
        storage.publish(state.index)
    storage.close()


def finished_runs(node, runs, sample, level, span_ms=SPAN_MS):
    """The records of a period that ends now. Appends the ids of some runs to `sample`."""
    rng, began = Random(runs), time.time_ns() // 1_000_000 - span_ms - 600_000
    yield Record(began, "founding", (ClusterFounded("month"), MemberNamed(NODE, node)))
    if level > 1:
        yield Record(began, "membership", (LevelRaised(level),))
    definition = Definition(command=("/bin/true",), visibility=Visibility.PUBLIC)
    declared = (DefinitionDeclared(number, job, Source.CONFIGURATION, definition) for number, job in enumerate(JOBS, 1))
    yield Record(began, "internal", tuple(declared))
    step = span_ms // runs
    for number in range(runs):
        run, job, at = rng.randbytes(10), rng.randrange(len(JOBS)), began + number * step
        if number % max(1, runs // 100) == 0:
            sample.append(run)
        actor = Actor(ActorKind.INTERNAL, f"10.0.0.{number % 50}", f"f68e831b-{number}", f"api-{number % 50}")
        enqueued = run_events.RunEnqueued(run, JOBS[job], job + 1, Overrides(args=(f"--customer={number}",)))
        yield Record(at, "internal", (enqueued, run_events.RunAdmitted(run)), ((0, actor),) if level > 1 else ())
        yield Record(at + 10, "orchestrator", (run_events.RunBound(run, str(uuid.UUID(bytes=rng.randbytes(16)))),))
        yield Record(at + 20, "orchestrator", (run_events.AttemptStarted(run, 1, at + 20),))
        at += rng.randrange(30, min(step, 60_000))
        if rng.random() < FAILING_SHARE:
            ending = (
                run_events.AttemptEnded(run, 1, at, 1, "Error"),
                run_events.RunFailed(run, "BackoffLimitExceeded", "the attempt failed"),
            )
        else:
            ending = run_events.AttemptEnded(run, 1, at, 0, "Completed"), run_events.RunSucceeded(run)
        yield Record(at, "orchestrator", ending)
        yield Record(at, "time", (run_events.RunsExpired((run,)),))
