"""What a node knows from its own directory, before any peer has connected."""

from __future__ import annotations

import msgspec
import pytest

from slimjobs.core.machine.cluster.other_clusters import REMEDY, REMEMBER_MS
from slimjobs.core.machine.inputs import Now
from slimjobs.core.node.startup import cluster_in_log, open_machine
from slimjobs.eventlog.events.cluster import ClusterFounded, MemberNamed
from slimjobs.eventlog.events.record import Event, Record, encode_record
from slimjobs.eventlog.raft import Entry, EntryKind, Index, NodeId, Term
from slimjobs.eventlog.storage.errors import DiskFailed
from slimjobs.eventlog.storage.store import StorageOptions
from tests.core.node.support.directories import PEERS, directory, no_op, node_in
from tests.eventlog.storage.support.entries import opened
from tests.support.simulated_files import SimulatedFiles


def founding(index: int, cluster: str, cause: str) -> Entry:
    events: tuple[Event, ...] = (ClusterFounded(cluster), MemberNamed("a", NodeId(7)))
    return Entry(Index(index), Term(1), EntryKind.RECORD, encode_record(Record(1, cause, events)))


def test_hello_names_cluster_of_uncommitted_log() -> None:
    node = node_in(directory(no_op(1), founding(2, "c1", "founding")))
    assert node.state.cluster == "", "nothing is known to be committed"
    assert (node.hello.cluster, node.hello.has_log, node.hello.empty) == ("c1", True, False)


def test_peer_of_other_cluster_is_rejected() -> None:
    ours, theirs = (node_in(directory(no_op(1), founding(2, cluster, "founding"))) for cluster in ("c1", "c2"))
    reason = f"it belongs to another cluster, c2, not to c1, so there are two clusters. {REMEDY}"
    assert ours.check_peer(theirs.hello, wall_ms=0) == reason
    assert theirs.check_peer(ours.hello, wall_ms=0)


def test_other_cluster_is_a_problem_until_its_node_stops_or_is_emptied() -> None:
    def is_listed(wall_ms: int) -> bool:
        return any(each.startswith("There are two clusters") for each in ours.problems(Now(wall_ms, 0)))

    ours, theirs = (node_in(directory(no_op(1), founding(2, cluster, "founding"))) for cluster in ("c1", "c2"))
    assert not is_listed(0)
    ours.check_peer(theirs.hello, wall_ms=0)
    assert (is_listed(REMEMBER_MS - 1), is_listed(REMEMBER_MS)) == (True, False)
    ours.check_peer(msgspec.structs.replace(theirs.hello, cluster=""), wall_ms=0)
    assert not is_listed(0)


def test_last_founded_cluster_wins() -> None:
    recovered = directory(no_op(1), founding(2, "c1", "founding"), no_op(3), founding(4, "c2", "recover"))
    assert cluster_in_log(recovered) == "c2"
    assert node_in(recovered).hello.cluster == "c2"


def test_blank_directory_may_join_any_cluster() -> None:
    node, member = node_in(opened(SimulatedFiles())), node_in(directory(no_op(1), founding(2, "c1", "founding")))
    assert (node.hello.cluster, node.hello.has_log, node.hello.empty) == ("", False, True)
    assert not member.check_peer(node.hello, wall_ms=1_700_000_000_000)


async def test_io_error_on_open_raises_disk_failed() -> None:
    files = SimulatedFiles()
    files.syncs_to_failure = 1
    with pytest.raises(DiskFailed, match=r"the directory simulated cannot be opened: .*Input/output error"):
        async with open_machine(files, StorageOptions(), PEERS):
            pass
