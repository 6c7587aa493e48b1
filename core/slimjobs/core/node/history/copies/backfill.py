"""Fetches the history that this node's log cannot give from the stores of its peers, and serves theirs.

A node that was sent a snapshot has no log before it, so its store has a gap there. This module asks one peer after
another for the rows (see `transfer`), for as long as the store lacks any that its limits allow.

Chunks share the connection with Raft. So only one is requested at a time, and each is followed by a pause as long as it
took. The store keeps the position of the copy, so a restart or another peer continues it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final, Protocol

import structlog
import trio

from slimjobs.core.machine.cluster.messages import BackfillMessage, BackfillRequest, BackfillResponse
from slimjobs.core.node.history.api import HistoryError, HistoryUnavailable
from slimjobs.eventlog.raft import NodeId

POLL_SECONDS: Final = 1.0
RESPONSE_SECONDS: Final = 10.0

RETRY_SECONDS: Final = 30.0
"""How often a peer that had no more is asked again. It may have copied more from others since."""

QUEUED_REQUESTS: Final = 8
MAX_REQUEST_BYTES: Final = 4096

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.history")


class BackfillStore(Protocol):
    """The part of `LiveHistory` that copies rows. Requests and chunks are opaque here."""

    def is_exhausted(self, peer: NodeId) -> bool:
        """Whether that peer had no more when it was last asked."""

    async def backfill_request(self, peer: NodeId) -> bytes | None:
        """The first request for that peer. None if there is nothing to fetch now. Raises `HistoryError`."""

    async def export_chunk(self, request: bytes) -> bytes:
        """The chunk for a peer's request. Raises `HistoryError`."""

    async def import_chunk(self, peer: NodeId, chunk: bytes) -> bytes | None:
        """Store a peer's chunk. Returns the next request; None if the peer has no more. Raises `HistoryError`."""


class Backfill:
    """`peers` gives the members with which history may be exchanged now, in the order in which to try them."""

    def __init__(
        self,
        store: BackfillStore,
        node: NodeId,
        peers: Callable[[], Sequence[NodeId]],
        send: Callable[[Sequence[BackfillMessage]], None],
    ) -> None:
        self._store, self._node, self._peers, self._send = store, node, peers, send
        self._enqueue_request, self._requests = trio.open_memory_channel[BackfillRequest](QUEUED_REQUESTS)
        self._enqueue_response, self._responses = trio.open_memory_channel[BackfillResponse](1)
        self._awaited: tuple[NodeId, int] | None = None
        self._number = 0

    def receive(self, message: BackfillMessage) -> None:
        """Take a peer's message. Never blocks; a peer whose request is dropped asks again."""
        with suppress(trio.WouldBlock):
            if isinstance(message, BackfillRequest):
                if len(message.content) <= MAX_REQUEST_BYTES:
                    self._enqueue_request.send_nowait(message)
            elif (message.sender, message.number) == self._awaited:
                self._awaited = None
                self._enqueue_response.send_nowait(message)

    async def run(self) -> None:
        """Fetch and serve until cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._serve)
            await self._fetch()

    async def _serve(self) -> None:
        async for request in self._requests:
            if request.sender not in self._peers():
                continue
            try:
                chunk, reason = await self._store.export_chunk(request.content), ""
            except HistoryError as error:
                chunk, reason = b"", str(error)
            self._send([BackfillResponse(self._node, request.sender, request.number, chunk, reason)])

    async def _fetch(self) -> None:
        retry_at, failing = 0.0, set[NodeId]()
        while True:
            await trio.sleep(POLL_SECONDS)
            if is_due := trio.current_time() >= retry_at:
                retry_at = trio.current_time() + RETRY_SECONDS
            for peer in self._peers():
                try:
                    if is_due or not self._store.is_exhausted(peer):
                        await self._copy_from(peer)
                        failing.discard(peer)
                except HistoryError as error:
                    if peer not in failing:
                        _log.info("history could not be fetched from a peer", peer=f"{peer:x}", reason=str(error))
                    failing.add(peer)

    async def _copy_from(self, peer: NodeId) -> None:
        """Import all that this peer has, up to the store's limits. Raises `HistoryError`."""
        request, size = await self._store.backfill_request(peer), 0
        while request is not None:
            began = trio.current_time()
            chunk = await self._request_chunk(peer, request)
            request = await self._store.import_chunk(peer, chunk)
            size += 0 if self._store.is_exhausted(peer) else len(chunk)
            await trio.sleep(trio.current_time() - began)
        if size:
            _log.info("fetched older history from a peer", peer=f"{peer:x}", bytes=size)

    async def _request_chunk(self, peer: NodeId, request: bytes) -> bytes:
        with suppress(trio.WouldBlock):
            self._responses.receive_nowait()  # discard a response that arrived just as the last request timed out
        self._number += 1
        self._awaited = peer, self._number
        self._send([BackfillRequest(self._node, peer, self._number, request)])
        deadline = trio.current_time() + RESPONSE_SECONDS
        while peer in self._peers() and trio.current_time() < deadline:
            with trio.move_on_after(POLL_SECONDS):
                response = await self._responses.receive()
                if response.error:
                    raise HistoryUnavailable(response.error)
                return response.content
        raise HistoryUnavailable("The peer did not respond.")
