# Generated from ../asynchronous/pool.py by `python -m tests.client.support.generate`. Do not edit.
"""Keeps a client's connections few: requests take turns, and idle connections are used again."""

from __future__ import annotations

import math
import threading
from collections import OrderedDict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Final

from ..transport import NodeAddress
from . import runtime
from .connection import Connection

MAX_TURNS: Final = 16
"""The requests that are sent at once."""

TURN_SECONDS: Final = 1.0
"""A request that takes longer goes on, but no longer counts. So slow requests cannot block the client."""

MAX_IDLE: Final = 2 * MAX_TURNS

IDLE_SECONDS: Final = 4.0
"""An older idle connection is not used. If its peer had vanished, a request would wait for its whole timeout."""


class Turns:
    """Lets `MAX_TURNS` requests proceed at a time, in the order of their arrival."""

    def __init__(self) -> None:
        self._lock = threading.Lock()  # never held while waiting
        self._queue: OrderedDict[runtime.WakeUp, None] = OrderedDict()
        self._ends: dict[runtime.WakeUp, float] = {}

    @contextmanager
    def take(self, seconds: float) -> Iterator[bool]:
        """Wait for a turn, and hold it. Yields False if there was none within `seconds`."""
        caller, deadline = runtime.WakeUp(), runtime.now() + seconds
        try:
            while (retry_at := self._try_to_begin(caller)) is not None and runtime.now() < deadline:
                caller.wait(min(retry_at, deadline))
            yield retry_at is None
        finally:
            with self._lock:
                self._queue.pop(caller, None)
                self._ends.pop(caller, None)
                self._wake_first()

    def _try_to_begin(self, caller: runtime.WakeUp) -> float | None:
        """Begin the caller's turn, or else queue it and return when it should try again."""
        with self._lock:
            self._queue[caller] = None
            if next(iter(self._queue)) is not caller:
                return math.inf
            now = runtime.now()
            self._ends = {each: end for each, end in self._ends.items() if end > now}
            if len(self._ends) >= MAX_TURNS:
                return min(self._ends.values())
            del self._queue[caller]
            self._ends[caller] = now + TURN_SECONDS
            self._wake_first()
            return None

    def _wake_first(self) -> None:
        if self._queue:
            next(iter(self._queue)).set()


class IdleConnections:
    """The connections whose last response was read to its end."""

    def __init__(self) -> None:
        self._lock = threading.Lock()  # never held while waiting
        self._idle_since: dict[Connection, float] = {}

    def take(self, node: NodeAddress) -> Connection | None:
        """The connection to this node that was used last, if one is still open."""
        self.close_older(IDLE_SECONDS)
        while True:
            with self._lock:
                connection = next((each for each in reversed(self._idle_since) if each.node == node), None)
                if connection is None:
                    return None
                del self._idle_since[connection]
            if connection.is_reusable():
                return connection
            connection.close()

    def keep(self, connection: Connection) -> bool:
        """Returns whether it was kept. Otherwise the caller must close it."""
        if not connection.is_reusable():
            return False
        with self._lock:
            if has_room := len(self._idle_since) < MAX_IDLE:
                self._idle_since[connection] = runtime.now()
        return has_room

    def close_older(self, seconds: float) -> None:
        """Close those that have been idle for at least this long."""
        with self._lock:
            cutoff = runtime.now() - seconds
            old = [each for each, since in self._idle_since.items() if since <= cutoff]
            for connection in old:
                del self._idle_since[connection]
        with ExitStack() as stack:  # closes all, even if the caller is interrupted
            for connection in old:
                stack.callback(connection.close)
