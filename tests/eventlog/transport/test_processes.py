"""A peer in a process of its own, which dies as real processes do."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Final

import trio

from slimjobs.eventlog.transport.hello import PeerConnected, PeerDisconnected
from slimjobs.eventlog.transport.sockets import PeerAddress
from tests.eventlog.transport.support.nodes import TransportNode, new_listener, running
from tests.timing import HANG_SECONDS

PEER: Final = """
import sys, trio
from slimjobs.eventlog.transport.sockets import PeerAddress
from tests.eventlog.transport.support.nodes import TransportNode, new_listener

async def main():
    here = await new_listener("b")
    print(here.address.port, flush=True)
    node = TransportNode("b", 2, [PeerAddress("a", "127.0.0.1", int(sys.argv[1]))])
    await node.transport.run(here.listeners)

trio.run(main)
"""


@asynccontextmanager
async def peer_process(own: PeerAddress) -> AsyncIterator[tuple[trio.Process, PeerAddress]]:
    command = [sys.executable, "-c", PEER, str(own.port)]
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    start = partial(trio.run_process, command, env=environment, stdout=subprocess.PIPE, check=False)
    async with trio.open_nursery() as nursery:
        process: trio.Process = await nursery.start(start)
        assert process.stdout is not None
        port = int(await process.stdout.receive_some())
        try:
            yield process, PeerAddress("b", "127.0.0.1", port)
        finally:
            process.kill()


async def test_killed_peer_is_reported_refused() -> None:
    here = await new_listener("a")
    with trio.fail_after(HANG_SECONDS):
        async with peer_process(here.address) as (process, there):
            a, b = TransportNode("a", 1, [there]), TransportNode("b", 2, [])
            async with running((a, here.listeners)):
                await a.connected(b)
                process.send_signal(signal.SIGKILL)
                await a.disconnected(b)
                lost_at = trio.current_time()
                await a.disconnected(b, refused=True)
                assert trio.current_time() - lost_at < 1
    assert a.events == [
        PeerConnected(b.hello),
        PeerDisconnected("b", b.node),
        PeerDisconnected("b", b.node, refused=True),
    ]


async def test_stopped_peer_stays_connected() -> None:
    here = await new_listener("a")
    with trio.fail_after(HANG_SECONDS):
        async with peer_process(here.address) as (process, there):
            a, b = TransportNode("a", 1, [there]), TransportNode("b", 2, [])
            async with running((a, here.listeners)):
                await a.connected(b)
                process.send_signal(signal.SIGSTOP)
                while not a.transport.dropped:
                    a.send(b, "x" * 1_000_000)
                    await trio.lowlevel.checkpoint()
                assert a.events == [PeerConnected(b.hello)]
