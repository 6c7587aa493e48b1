"""The program around the machine. An error in a turn stops the node, not the task that delivered the input."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.node.clock import SystemClock
from slimjobs.core.node.program import Node
from slimjobs.eventlog.raft import Membership, NodeId, Start
from slimjobs.eventlog.storage.errors import DiskFailed, StorageError
from slimjobs.eventlog.storage.requests import DiskRequest, DiskResponse
from slimjobs.eventlog.transport.hello import PROTOCOL, Hello, PeerConnected
from slimjobs.projections.state import State
from tests.http.support.live_node import FREE_BYTES, FakeOrchestrator, MemoryDisk

PEERS = ("node-0", "node-1")
PEER_HELLO = Hello(PROTOCOL, "", "node-1", NodeId(2), empty=True, guest=False, level=1, version="1", has_log=False)


class FailingDisk(MemoryDisk):
    """Accepts this many requests, and then fails."""

    def __init__(self, requests: int) -> None:
        super().__init__()
        self._left = requests

    def start(
        self, deliver: Callable[[Sequence[DiskResponse]], None], failed: Callable[[StorageError], None]
    ) -> FailingDisk:
        super().start(deliver, failed)
        return self

    def submit(self, request: DiskRequest) -> None:
        if not self._left:
            raise DiskFailed("the disk takes nothing more")
        self._left -= 1
        super().submit(request)


def founder(disk: FailingDisk) -> Node:
    """A node that founds a cluster, and so writes for the first time, as soon as it has met the other one."""
    settings = MachineSettings(name=PEERS[0], peers={name: f"{name}:1" for name in PEERS})
    machine = Machine(
        Start(id=NodeId(1), seed=7, membership=Membership()), State(), FREE_BYTES, "c1", settings, blank=True
    )
    return Node(machine, disk.start, FakeOrchestrator(), SystemClock())


@pytest.mark.parametrize("requests", [0, 1])
async def test_disk_failure_stops_node_not_caller(requests: int) -> None:
    node, delivered = founder(FailingDisk(requests)), False
    with pytest.RaisesGroup(DiskFailed, flatten_subgroups=True), trio.fail_after(10):
        async with trio.open_nursery() as nursery:
            await nursery.start(node.run)
            await wait_all_tasks_blocked()
            node.deliver([PeerConnected(PEER_HELLO)])
            delivered = True
            await trio.sleep_forever()
    assert delivered


async def test_input_after_stop_is_ignored() -> None:
    disk = FailingDisk(0)
    node = founder(disk)
    async with trio.open_nursery() as nursery:
        await nursery.start(node.run)
        nursery.cancel_scope.cancel()
    node.deliver([PeerConnected(PEER_HELLO)])  # a running node would write, and raise
