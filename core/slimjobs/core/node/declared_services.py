"""Declares a node's services to its runner, and implements the port `Discovery` on any runner.

The leader repeats the declaration with every request for the next event. So a restarted runner has the services at
once, and a new leader's services replace the old one's. An unchanged declaration has no effect.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from weakref import WeakSet

import trio

from slimjobs.core.configuration.document.services import Service
from slimjobs.core.ports import DiscoveryEvent, Outcome, Scale, ServiceHost, ServiceWatch


class Declaration:
    """The services that a node's configuration declares at present."""

    def __init__(self, services: Mapping[str, Service]) -> None:
        self.services = services
        self._waits: WeakSet[trio.CancelScope] = WeakSet()

    def change(self, services: Mapping[str, Service]) -> None:
        """Replace the declaration. If it differs, every scope of `until_changed` is cancelled."""
        if services != self.services:
            self.services = services
            for wait in self._waits:
                wait.cancel()

    def until_changed(self) -> trio.CancelScope:
        """A cancel scope that is cancelled when the declaration changes."""
        wait = trio.CancelScope()
        self._waits.add(wait)
        return wait


class DeclaredServices:
    """The port `Discovery` for a node whose runner runs the services of the configuration."""

    def __init__(self, host: ServiceHost, declaration: Declaration) -> None:
        self._host = host
        self._declaration = declaration

    async def scale(self, effect: Scale) -> Outcome:
        """See the port."""
        return await self._host.scale(effect)

    def watch(self) -> AsyncIterator[DiscoveryEvent]:
        """Observe the declared services for ever. They stay declared while the caller iterates. See the port."""
        return _Events(self._host.watch_services(), self._declaration)


class _Events(AsyncIterator[DiscoveryEvent]):
    def __init__(self, watch: ServiceWatch, declaration: Declaration) -> None:
        self._watch = watch
        self._declaration = declaration

    async def __anext__(self) -> DiscoveryEvent:
        while True:
            with self._declaration.until_changed():
                return await self._watch.next(self._declaration.services)
