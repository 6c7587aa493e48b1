"""How a node knows whether its cluster checks the addresses of plaintext peers."""

import pytest

from slimjobs.core.decide.recovery import recover
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.machine import Machine
from slimjobs.core.node.startup import open_machine, start_of
from slimjobs.eventlog.events.cluster import ClusterFounded, LevelRaised
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.record import Record, encode_record
from slimjobs.eventlog.raft import Entry, EntryKind
from slimjobs.eventlog.storage.store import StorageOptions
from slimjobs.eventlog.transport.hello import PROTOCOL, Hello, PeerConnected
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.compatibility.samples.states import folded, records
from tests.core.node.support.directories import PEERS, directory, no_op, node_in
from tests.eventlog.storage.support.entries import append, opened, state
from tests.support.simulated_files import SimulatedFiles

NEW = [[ClusterFounded("c1", checks_peer_addresses=True), LevelRaised(2)]]
UPGRADED = [[ClusterFounded("c1")], [LevelRaised(2)]]

both_clusters = pytest.mark.parametrize(("log", "checks"), [(NEW, True), (UPGRADED, False)], ids=["new", "upgraded"])


@both_clusters
async def test_restart_reads_the_check_from_an_unapplied_log(log, checks):
    files = SimulatedFiles()
    storage = opened(files)
    storage.write_hard_state(state(1))
    founding, *later = records(log)
    payloads = map(encode_record, [Record(founding.at, "founding", founding.events), *later])
    append(storage, [no_op(1), *(Entry(index, 1, EntryKind.RECORD, each) for index, each in enumerate(payloads, 2))])
    storage.close()
    async with open_machine(files, StorageOptions(), PEERS) as node:
        assert node.machine.state.cluster == ""
        assert node.machine.checks_peer_addresses is checks


@both_clusters
@pytest.mark.parametrize("recovered", [False, True])
def test_snapshot_and_recovery_keep_the_check(log, checks, recovered):
    whole_log = [*log, recover(folded(log), "c2", "b", 7)] if recovered else log
    restored, storage = restore(snapshot_frames(folded(whole_log))), directory(no_op(1))
    machine = Machine(
        start_of(storage, seed=1), restored, storage.writable_bytes, "new", PEERS, False, restored.cluster
    )
    assert machine.checks_peer_addresses is checks
    assert machine.hello.checks_addresses is checks


def peer(name, cluster, checks=False):
    return Hello(PROTOCOL, cluster, name, ord(name), not cluster, False, EVENT_LEVEL, "test", checks_addresses=checks)


@pytest.mark.parametrize(
    ("dialed", "checks"),
    [
        ([], True),
        ([peer("a", ""), peer("c", "")], True),
        ([peer("a", "c1", checks=True)], True),
        ([peer("a", "c1", checks=True), peer("c", "")], True),
        ([peer("a", "c1")], False),
    ],
)
def test_empty_node_follows_the_peers_that_it_dialed(dialed, checks):
    machine = node_in(opened(SimulatedFiles()))
    machine.handle([PeerConnected(each) for each in dialed], Now(1, 1))
    assert machine.checks_peer_addresses is checks
