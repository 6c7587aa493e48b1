"""An empty node catches up from the log. Two nodes hold a million records, and snapshots are off.

The two start with a log that was written for them, identical to what they would have written.
"""

from __future__ import annotations

import secrets
import statistics
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import Any, Final

from slimjobs.eventlog.events.cluster import ClusterFounded, DefinitionDeclared, MemberNamed
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source
from slimjobs.eventlog.events.record import Event, Record, encode_record
from slimjobs.eventlog.events.runs import RunEnqueued, RunId
from slimjobs.eventlog.raft import Membership, encode_membership
from slimjobs.eventlog.raft.types import Entry, EntryKind, HardState, Index, NodeId, Term
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.identity import node_id
from slimjobs.eventlog.storage.store import Storage
from tests.bench.contenders import ROUNDS
from tests.bench.http_callers import PADDING
from tests.bench.table import Row, with_result
from tests.bench.three_nodes import JOB, START_SECONDS, three_nodes
from tests.support.nodes import Node
from tests.support.processes import until

RECORDS: Final = 1_000_000
GOAL: Final = 100_000  # records per second
BATCH: Final = 1_000

NO_SNAPSHOTS: Final[Mapping[str, str]] = {
    "SlimData__SnapshotIntervalEntries": "1000000000",
    "SlimData__SnapshotIntervalBytes": "64Gi",
    "SlimData__RetentionBytes": "64Gi",
}


def main() -> list[Row]:
    rates = sorted(RECORDS / _seconds() for _ in range(ROUNDS))
    rate = statistics.median(rates)
    goal = with_result(f"at least {GOAL:,}", rate >= GOAL, "for the late node folds in one processor's time")
    shown = f"{rate:,.0f} records/s ({rates[0]:,.0f} to {rates[-1]:,.0f})"
    return [Row(f"an empty node, {RECORDS:,} records behind, until it is ready", shown, goal)]


def _seconds() -> float:
    with tempfile.TemporaryDirectory(dir=".") as folder:
        directory = Path(folder)
        write_logs([directory / "node-0", directory / "node-1"])
        with three_nodes(directory, absent=("node-2",), **NO_SNAPSHOTS) as nodes:
            leader, late = nodes.leader(), nodes["node-2"]
            late.start()
            return until_caught_up(leader, late)


def write_logs(directories: Sequence[Path]) -> None:
    """Write the same log to all these directories, for a cluster of these nodes."""
    storages = {path.name: Storage.open(DirectoryOnDisk(path), secrets.token_hex(16)) for path in directories}
    members = {name: node_id(storage.incarnation) for name, storage in storages.items()}
    entries = _entries(members)
    while batch := list(islice(entries, BATCH)):
        for storage in storages.values():
            storage.append(None, batch)
            if storage.needs_preallocation:
                storage.preallocate()
    for storage in storages.values():
        storage.write_hard_state(HardState(Term(1), NodeId(0)))
        storage.close()


def _entries(members: Mapping[str, NodeId]) -> Iterator[Entry]:
    yield Entry(Index(1), Term(1), EntryKind.CONFIGURATION, encode_membership(Membership(tuple(members.values()))))
    for index, events in enumerate(_decisions(members), 2):
        payload = encode_record(Record(1_000_000_000_000 + index, "internal", events))
        yield Entry(Index(index), Term(1), EntryKind.RECORD, payload)


def _decisions(members: Mapping[str, NodeId]) -> Iterator[tuple[Event, ...]]:
    yield (ClusterFounded("bench"), *(MemberNamed(name, node) for name, node in members.items()))
    yield tuple(
        DefinitionDeclared(
            number, name, Source.BUILT_IN, Definition(command=("/bin/sleep", "3600"), number_parallel_job=1)
        )
        for number, name in enumerate(("default", JOB), 1)
    )
    overrides = Overrides(args=(PADDING,))
    for _ in range(RECORDS):
        yield (RunEnqueued(RunId(secrets.token_bytes(10)), JOB, 2, overrides),)


def until_caught_up(leader: Node, late: Node) -> float:
    """The seconds from the leader's first report of that node's log until the node has applied all of it, and votes."""
    until(lambda: _row(leader, late.name)["Index"] >= 0, "it has joined", START_SECONDS)
    started = time.perf_counter()
    until(lambda: late.is_ready, "it is ready", START_SECONDS)
    return time.perf_counter() - started


def _row(leader: Node, name: str) -> Mapping[str, Any]:
    response = leader.try_request("GET", "/cluster", seconds=2)
    rows = response.body["Members"] if response.status == 200 else []
    return next((row for row in rows if row["Name"] == name), {"Index": -1})
