"""Serves a runner to nodes: accepts or refuses each connection by its handshake, and serves it by its purpose.

Invalid input ends only the connection that sent it.
"""

from __future__ import annotations

import os
import socket
from typing import Final

import structlog
import trio

from slimjobs.core.orchestrators.shared import protocol
from slimjobs.core.orchestrators.shared.address import Listening
from slimjobs.core.orchestrators.shared.connection import CONNECT_SECONDS, ConnectionLost, RunnerConnection
from slimjobs.core.orchestrators.shared.handlers import (
    serve_effects,
    serve_observations,
    serve_output,
    serve_search,
    serve_services,
)
from slimjobs.core.ports import Runner
from slimjobs.core.ports.output_search import OutputSearcher
from slimjobs.eventlog.transport.socket_owners import can_find_users

MAX_CONNECTIONS: Final = 320
"""The limit of connections at once. Further ones are closed unread."""

MAX_OUTPUTS: Final = 256
"""How many of them may read output, so that readers of output never lock out a node."""

_MAX_HELLO_BYTES: Final = 4096

_logger: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.runner")


async def serve_runner(runner: Runner, listening: Listening, abilities: tuple[str, ...]) -> None:
    """Serve the runner to its clients, until cancelled."""
    if listening.socket.family != socket.AF_UNIX and not can_find_users():
        _logger.warning("this system hides the users of connections, so any local user can run programs; use unix:PATH")
    await trio.serve_listeners(_Server(runner, abilities).serve, [listening])


class _Server:
    def __init__(self, runner: Runner, abilities: tuple[str, ...]) -> None:
        self._runner = runner
        self._abilities = abilities
        self._id = os.urandom(8).hex()
        self._connections = 0
        self._outputs = 0

    async def serve(self, stream: trio.SocketStream) -> None:
        """Serve one connection, from its handshake to its end."""
        self._connections += 1
        try:
            if self._connections > MAX_CONNECTIONS:
                raise ConnectionLost(f"{MAX_CONNECTIONS} connections are already open")
            await self._handshake(RunnerConnection(stream, protocol.decode_request, "a node", _MAX_HELLO_BYTES))
        except* (ConnectionLost, protocol.FrameTooLong) as ended:
            _logger.info("a connection ended", reason=str(_first(ended)))
        except* Exception:  # one faulty connection must not end all jobs
            _logger.exception("serving a connection failed; the runner continues")
        finally:
            self._connections -= 1
            stream.socket.close()

    async def _handshake(self, connection: RunnerConnection[protocol.Request]) -> None:
        hello = await connection.receive(CONNECT_SECONDS)
        if reason := await connection.check_user():
            await connection.send(protocol.HelloRejected(reason))
            raise connection.lost(f"is not trusted, since {reason}")
        if not isinstance(hello, protocol.RunnerHello):
            raise connection.lost("did not start with a handshake")
        if hello.protocol != protocol.PROTOCOL:
            await connection.send(
                protocol.HelloRejected(f"it speaks protocol {protocol.PROTOCOL}, but the node speaks {hello.protocol}")
            )
            raise connection.lost(f"speaks protocol {hello.protocol}")
        connection.allow_large_frames()
        match hello.purpose:
            case protocol.ForEffects():
                await connection.send(protocol.HelloAccepted(self._abilities, self._id))
                await serve_effects(connection, self._runner)
            case protocol.ForObservations():
                await connection.send(protocol.HelloAccepted())
                await serve_observations(connection, self._runner)
            case protocol.ForServices():
                await connection.send(protocol.HelloAccepted())
                await serve_services(connection, self._runner)
            case protocol.ForSearch() if isinstance(self._runner, OutputSearcher):
                await connection.send(protocol.HelloAccepted())
                await serve_search(connection, self._runner)
            case protocol.ForOutput() as request:
                await self._serve_output(connection, request)

    async def _serve_output(self, connection: RunnerConnection[protocol.Request], request: protocol.ForOutput) -> None:
        if self._outputs >= MAX_OUTPUTS:
            await connection.send(protocol.HelloRejected(f"{MAX_OUTPUTS} outputs are being read already"))
            return
        self._outputs += 1
        try:
            await connection.send(protocol.HelloAccepted())
            await serve_output(connection, self._runner, request)
        finally:
            self._outputs -= 1


def _first(group: BaseExceptionGroup[BaseException]) -> BaseException:
    each = group.exceptions[0]
    return _first(each) if isinstance(each, BaseExceptionGroup) else each
