"""Watches of objects and services. Each watcher has a bounded buffer; one that is too slow gets a new list instead.

`store.py` publishes changes of objects here once they are durable, and `service_manager.py` those of services.
"""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator, Callable
from typing import Final
from weakref import WeakSet

import trio

BUFFER_SIZE: Final = 1000
"""How many changes may wait for a watcher before a list replaces them."""


class Watch[Item](AsyncIterator[Item]):
    """One watch: `list_marker`, a complete list, then the changes since. It restarts when its buffer overflows.

    It needs no closing: it ends with its last reference.
    """

    def __init__(self, list_marker: Item, list_all: Callable[[], Item]) -> None:
        self._list_marker = list_marker
        self._list_all = list_all
        self._changes: deque[Item] = deque()
        self._list_next = True
        self._announced = False
        self._wakeup = trio.Event()

    def notify(self, change: Item) -> None:
        """Buffer a change, or note that a list is due."""
        if not self._list_next and len(self._changes) < BUFFER_SIZE:
            self._changes.append(change)
        else:
            self._changes.clear()
            self._list_next = True
        self._wakeup.set()

    async def __anext__(self) -> Item:
        await trio.lowlevel.checkpoint_if_cancelled()  # no pause: changes that are ready together stay together
        while not self._list_next and not self._changes:
            self._wakeup = trio.Event()
            await self._wakeup.wait()
        if self._list_next and not self._announced:
            self._announced = True
            return self._list_marker
        if self._list_next:
            self._list_next = self._announced = False
            return self._list_all()
        return self._changes.popleft()


class Watchers[Item]:
    """All current watchers. Before every list, each gets `list_marker`."""

    def __init__(self, list_marker: Item, list_all: Callable[[], Item]) -> None:
        self._list_marker = list_marker
        self._list_all = list_all
        self._watches: WeakSet[Watch[Item]] = WeakSet()

    def watch(self) -> Watch[Item]:
        """Add a watcher."""
        watch = Watch(self._list_marker, self._list_all)
        self._watches.add(watch)
        return watch

    def publish(self, change: Item) -> None:
        """Send a change to all watchers."""
        for watch in self._watches:
            watch.notify(change)
