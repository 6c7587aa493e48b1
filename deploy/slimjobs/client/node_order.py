"""The order in which a client tries its URLs: the one that responded last comes first, and a silent one last."""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from .transport import NodeAddress

SILENT_SECONDS: Final = 3.0
"""A URL that has owed a response for this long is tried last. The calls that already wait for it go on waiting."""


class NodeOrder:
    """The nodes of one client. Its threads or tasks share it."""

    def __init__(self, nodes: Sequence[NodeAddress], now: Callable[[], float]) -> None:
        self._lock = threading.Lock()  # never held while waiting
        self._nodes, self._now = list(nodes), now
        self._open_requests = Counter[NodeAddress]()
        self._silent_since: dict[NodeAddress, float] = {}

    def current(self) -> list[NodeAddress]:
        """All nodes, in the order in which to try them now."""
        with self._lock:
            cutoff = self._now() - SILENT_SECONDS
            for node, since in list(self._silent_since.items()):
                if since <= cutoff:
                    self._move_to_end(node)
            return list(self._nodes)

    @contextmanager
    def expect_response(self, node: NodeAddress) -> Iterator[None]:
        """The block sends a request that a healthy node answers at once.

        The silence goes on if the block is cancelled, or callers with short timeouts would never leave a frozen node.
        """
        with self._lock:
            self._open_requests[node] += 1
            self._silent_since.setdefault(node, self._now())
        try:
            yield
        finally:
            with self._lock:
                self._open_requests[node] -= 1

    def record_response(self, node: NodeAddress) -> None:
        """The node has responded with a success, or with a refusal that any other node would give too."""
        with self._lock:
            self._nodes.sort(key=lambda each: each != node)
            self._silent_since.pop(node, None)
            if self._open_requests[node]:
                self._silent_since[node] = self._now()

    def record_broken_stream(self, node: NodeAddress) -> None:
        with self._lock:
            self._move_to_end(node)

    def _move_to_end(self, node: NodeAddress) -> None:
        self._nodes.sort(key=lambda each: each == node)
        self._silent_since.pop(node, None)
