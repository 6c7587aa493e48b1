"""Puts messages on the links to their recipients, and delivers those that links receive."""

from __future__ import annotations

import logging
from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Final, Protocol

import msgspec

from slimjobs.eventlog.raft.types import NodeId
from slimjobs.eventlog.transport.frames import ProtocolError, frame
from slimjobs.eventlog.transport.hello import Hello, PeerConnected, PeerDisconnected
from slimjobs.eventlog.transport.link import Link

logger: Final = logging.getLogger(__name__)


class Addressed(Protocol):
    """A message names its recipient."""

    @property
    def to(self) -> NodeId: ...


class Codec[M: Addressed](Protocol):
    """Converts messages to bytes and back."""

    def encode(self, message: M) -> bytes:
        """Encodes a message as one MessagePack value."""

    def decode(self, body: bytes, sender: Hello) -> M:
        """Decodes a message. Raises `MsgspecError` or `ValueError` if it is invalid or not from its sender."""


type Deliver[M: Addressed] = Callable[[Sequence[M | PeerConnected | PeerDisconnected]], None]


class MessageRouter[M: Addressed]:
    """Knows all open links. There is at most one to each node: the newest."""

    def __init__(self, codec: Codec[M], deliver: Deliver[M], frame_bytes: int) -> None:
        self._codec, self.deliver = codec, deliver
        self._frame_bytes = frame_bytes
        self._peers: dict[NodeId, Link] = {}
        self.dropped = 0
        """The number of messages since the start that had no link or no space, or were too long."""

    def send(self, messages: Sequence[M]) -> None:
        """Sends messages, in order for each recipient. Never blocks; what cannot be sent is dropped and counted."""
        frames: defaultdict[NodeId, list[bytes]] = defaultdict(list)
        for message in messages:
            if message.to not in self._peers:
                self.dropped += 1
            elif len(body := self._codec.encode(message)) <= self._frame_bytes:
                frames[message.to].append(frame(body))
            else:
                self.dropped += 1
                size, kind = f"{len(body):,}", type(message).__name__
                logger.error("a message of %s bytes is too long to be sent: %s", size, kind)
        for to, addressed in frames.items():
            self.dropped += self._peers[to].offer(addressed)

    def is_connected(self, node: NodeId) -> bool:
        """Whether there is an open link to a peer with this id."""
        return node in self._peers

    def add(self, node: NodeId, link: Link) -> None:
        """Sends messages to this node through this link from now on."""
        self._peers[node] = link

    def remove(self, node: NodeId, link: Link) -> None:
        """Forgets a link, unless a newer one has replaced it."""
        if self._peers.get(node) is link:
            del self._peers[node]

    async def receive(self, link: Link, sender: Hello) -> None:
        """Delivers received messages, all of one read together. Raises `LinkClosed` or `ProtocolError`."""
        while True:
            if messages := [self._decode(body, sender) for body in link.frames.take_all()]:
                self.deliver(messages)
            await link.read()

    def _decode(self, body: bytes, sender: Hello) -> M:
        try:
            return self._codec.decode(body, sender)
        except (msgspec.MsgspecError, ValueError, RecursionError) as error:
            raise ProtocolError(f"invalid message: {error}") from error
