"""Reads observations, outputs and services from a shared runner: each over its own connection, message by message."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import Final

from slimjobs.core.configuration.services import Service
from slimjobs.core.configuration.setting_types import RunnerAddress
from slimjobs.core.orchestrators.ports import (
    Changed,
    DefinitionsFound,
    DiscoveryEvent,
    DiscoveryUnavailable,
    Listed,
    Observation,
    ObservedJob,
    OutputMissing,
    OutputUnavailable,
    ServiceChanged,
    ServicesListed,
    ServiceVanished,
    Unobserved,
    Vanished,
)
from slimjobs.core.orchestrators.shared.backoff import ReconnectBackoff
from slimjobs.core.orchestrators.shared.connection import ClientConnection, ConnectionLost, dial
from slimjobs.core.orchestrators.shared.protocol import (
    IDLE_TIMEOUT_SECONDS,
    DeclareServices,
    ForObservations,
    ForOutput,
    ForServices,
    FrameTooLong,
    KeepAlive,
    ListPart,
    Next,
    NoOutput,
    Output,
    OutputChunk,
    OutputEnd,
    Purpose,
    Reply,
)

NEXT: Final = Next()
DISCOVERY_EVENTS: Final = (ServicesListed, ServiceChanged, ServiceVanished, DefinitionsFound, DiscoveryUnavailable)


class _PullStream:
    """A connection on which messages are requested one at a time. After a failure, the next request makes a new one."""

    def __init__(self, address: RunnerAddress, purpose: Purpose) -> None:
        self._address = address
        self._purpose = purpose
        self.backoff = ReconnectBackoff()
        self._connection: ClientConnection | None = None

    @asynccontextmanager
    async def requesting(self, request: Next | DeclareServices = NEXT) -> AsyncIterator[ClientConnection]:
        """Request the next message. The block must receive all of it from the connection. Raises `ConnectionLost`."""
        # After an interruption, even by cancellation, the next message on the connection is unknown. So it is reused
        # only after a complete exchange.
        connection, self._connection = self._connection, None
        if connection is None:
            await self.backoff.wait()
            connection = await dial(self._address, self._purpose)
        try:
            await connection.send(request)
            yield connection
        except BaseException:
            connection.close()
            raise
        self._connection = connection


async def _receive_reply(connection: ClientConnection) -> Reply:
    """The next message that is not `KeepAlive`."""
    while isinstance(reply := await connection.receive(IDLE_TIMEOUT_SECONDS), KeepAlive):
        pass
    return reply


class RemoteObservations(AsyncIterator[Observation]):
    """The observations of a runner, for ever. When the connection is lost, `Unobserved` with the reason.

    It needs no closing: the connection closes with the last reference.
    """

    def __init__(self, address: RunnerAddress) -> None:
        self._stream = _PullStream(address, ForObservations())
        self._error = ""

    async def __anext__(self) -> Observation:
        while True:
            try:
                return await self._next()
            except ConnectionLost as lost:
                if str(lost) != self._error:
                    self._error = str(lost)
                    return Unobserved(self._error)

    async def _next(self) -> Observation:
        async with self._stream.requesting() as connection:
            observation = await _observation(connection)
        if isinstance(observation, Listed):
            self._error = ""
            self._stream.backoff.reset()
        return observation


async def _observation(connection: ClientConnection) -> Observation:
    jobs: list[ObservedJob] = []
    while True:
        match await _receive_reply(connection):
            case ListPart(jobs=part, more=more):
                jobs += part
                if not more:
                    return Listed(tuple(jobs))
            case Changed() | Vanished() | Unobserved() as observation:
                return observation
            case _:
                raise connection.lost("sent a message that is not an observation")


class RemoteOutput(AsyncIterator[bytes]):
    """The output of an attempt. Raises `OutputMissing`, or `OutputUnavailable` if the runner cannot be reached.

    The connection closes at the end, or with the last reference.
    """

    def __init__(self, address: RunnerAddress, request: ForOutput) -> None:
        self._address = address
        self._request = request
        self._connection: ClientConnection | None = None
        self._is_requested = False

    async def __anext__(self) -> bytes:
        try:
            reply = await self._next()
        except ConnectionLost as lost:
            self._close()
            raise OutputUnavailable(str(lost)) from lost
        if isinstance(reply, OutputChunk):
            return reply.content
        self._close()
        match reply:
            case OutputEnd():
                raise StopAsyncIteration
            case NoOutput(reason, unknown=False):
                raise OutputMissing(reason)
            case NoOutput(reason):
                raise OutputUnavailable(reason)

    # A response arrives even if the request for it was cancelled, so the request must not be repeated.
    async def _next(self) -> Output:
        if self._connection is None:
            self._connection = await dial(self._address, self._request)
        if not self._is_requested:
            await self._connection.send(NEXT)
            self._is_requested = True
        reply = await _receive_reply(self._connection)
        self._is_requested = False
        if not isinstance(reply, Output):
            raise self._connection.lost("sent a message that is not output")
        return reply

    def _close(self) -> None:
        if self._connection is not None:
            self._connection.close()
        self._connection, self._is_requested = None, False


class RemoteServiceWatch:
    """A `ServiceWatch` of a shared runner. Returns `DiscoveryUnavailable` with the reason if the connection is lost.

    It needs no closing: the connection closes with the last reference.
    """

    def __init__(self, address: RunnerAddress) -> None:
        self._stream = _PullStream(address, ForServices())
        self._error = ""

    async def next(self, declared: Mapping[str, Service]) -> DiscoveryEvent:
        """Declare these services, and return the next observation. After a cancellation it begins with a new list."""
        while True:
            try:
                return await self._next(DeclareServices(declared))
            except (ConnectionLost, FrameTooLong) as lost:
                if str(lost) != self._error:
                    self._error = str(lost)
                    return DiscoveryUnavailable("services", self._error)

    async def _next(self, request: DeclareServices) -> DiscoveryEvent:
        async with self._stream.requesting(request) as connection:
            event = await _receive_reply(connection)
            if not isinstance(event, DISCOVERY_EVENTS):
                raise connection.lost("sent a message that is not a discovery event")
        if isinstance(event, ServicesListed):
            self._error = ""
            self._stream.backoff.reset()
        return event
