"""The order in which a client tries its URLs: the one that succeeded last comes first, and a silent one last."""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from .transport import NodeAddress

SILENT_SECONDS: Final = 3.0
"""A URL that has owed a response for this long is tried last. The calls that already wait for it go on waiting."""


class NodeOrder:
    """The nodes of one client. Its threads or tasks share it.

    It reorders the list that it is given, so that a forked process begins with its parent's order.
    """

    def __init__(self, nodes: list[NodeAddress], now: Callable[[], float]) -> None:
        self._lock = threading.Lock()  # never held while waiting
        self._nodes, self._now = nodes, now
        self._open_requests = Counter[NodeAddress]()
        self._silent_since: dict[NodeAddress, float] = {}
        self._suspects: set[NodeAddress] = set()
        self._responded_last = nodes[0]
        self._responded: set[NodeAddress] = set()

    def current(self) -> list[NodeAddress]:
        """All nodes, in the order in which to try them now."""
        with self._lock:
            cutoff = self._now() - SILENT_SECONDS
            for node, since in list(self._silent_since.items()):
                if since <= cutoff:
                    self._move_to_end(node)
            return list(self._nodes)

    def has_responded(self, node: NodeAddress) -> bool:
        return node in self._responded

    def may_be_frozen(self, node: NodeAddress) -> bool:
        """Whether it has not responded since it fell silent. All may merely be slow, so one is always trusted."""
        return node in self._suspects and node != self._responded_last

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

    def record_response(self, node: NodeAddress, *, is_success: bool) -> None:
        with self._lock:
            if is_success:
                self._nodes[:] = sorted(self._nodes, key=lambda each: each != node)
            self._responded_last = node
            self._responded.add(node)
            self._suspects.discard(node)
            self._silent_since.pop(node, None)
            if self._open_requests[node]:
                self._silent_since[node] = self._now()

    def record_broken_stream(self, node: NodeAddress) -> None:
        with self._lock:
            self._move_to_end(node)

    def _move_to_end(self, node: NodeAddress) -> None:
        self._nodes[:] = sorted(self._nodes, key=lambda each: each == node)
        self._suspects.add(node)
        self._silent_since.pop(node, None)
