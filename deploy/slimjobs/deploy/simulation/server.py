"""Serves a simulation: the REST API on loopback, and the parent's calls on stdin and stdout.

The server ends when stdin is closed, even in the middle of a call. So it does not outlive a parent that was killed.
Steps come on a socket, and are served beside the other calls.
"""

from __future__ import annotations

import socket
import sys
from collections.abc import AsyncIterable, Awaitable, Callable
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec
import trio

from slimjobs.client.deadline import VIRTUAL_TIME_HEADER
from slimjobs.client.transport import HELD_TIME, SIMULATION_HEADER
from slimjobs.core.configuration.settings.settings import LogFormat, LogLevel
from slimjobs.core.node.access.tokens import AccessTokens
from slimjobs.deploy.server.log_messages import configure_logging
from slimjobs.deploy.simulation import messages
from slimjobs.deploy.simulation.engine import SimulationEngine
from slimjobs.deploy.simulation.inputs import named_orchestrator, simulated_configuration, simulated_settings
from slimjobs.deploy.streams import drop_unread_messages
from slimjobs.http.application import create_app
from slimjobs.http.context import ApiSettings, SimulationSettings, api_settings
from slimjobs.http.metrics.process import ProcessMetrics
from slimjobs.http.server import listen, port_of, serve
from slimjobs.http.server.client_stream import CLIENT_STREAM

HOST: Final = "127.0.0.1"

_CALLS: Final[msgspec.json.Decoder[messages.Call]] = msgspec.json.Decoder(messages.Call)


def serve_parent(directory: Path, functions: socket.socket, steps: socket.socket) -> None:
    """Serve until stdin is closed."""
    drop_unread_messages()
    configure_logging(LogLevel.ERROR, LogFormat.CONSOLE)
    trio.run(_read_calls, directory, functions, steps)


async def _read_calls(directory: Path, functions: socket.socket, steps: socket.socket) -> None:
    send, lines = trio.open_memory_channel[bytes](0)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_serve, directory, functions, steps, lines)
        await _read_lines(trio.lowlevel.FdStream(sys.stdin.fileno()), send)
        nursery.cancel_scope.cancel()


async def _read_lines(stream: trio.abc.ReceiveStream, lines: trio.MemorySendChannel[bytes]) -> None:
    line = bytearray()
    async for chunk in stream:
        line += chunk
        if line.endswith(b"\n"):  # the parent sends one call at a time
            await lines.send(bytes(line))
            line.clear()


def _respond(result: messages.CallResult) -> None:
    sys.stdout.buffer.write(msgspec.json.encode(result) + b"\n")
    sys.stdout.buffer.flush()


def _call_function(functions: socket.socket, call: messages.FunctionCall) -> messages.Behaviour:
    """Have the parent call a test's function. This blocks the whole process, so that nothing happens meanwhile."""
    functions.setblocking(True)
    with suppress(ConnectionError), functions.makefile("rb") as responses:
        functions.sendall(msgspec.json.encode(call) + b"\n")
        if (line := responses.readline()).endswith(b"\n"):
            return msgspec.json.decode(line, type=messages.Behaviour)
    sys.exit("the test's process has ended")


async def _serve(
    directory: Path, functions: socket.socket, steps: socket.socket, lines: trio.MemoryReceiveChannel[bytes]
) -> None:
    try:
        service = await _open(directory, msgspec.json.decode(await lines.receive(), type=messages.Open))
    except messages.SimulationError as error:
        _respond(messages.CallResult(error=str(error)))
        steps.close()
        return
    service.engine.world.runner.call_function = partial(_call_function, functions)
    with closing(service.engine):
        async with trio.open_nursery() as nursery:
            listeners = await listen(HOST, 0)
            nursery.start_soon(serve, service.app, listeners, service.api.connections, trio.Event(), service.metrics)
            nursery.start_soon(_serve_steps, service.engine, steps)
            _respond(messages.CallResult(f"http://{HOST}:{port_of(listeners)}"))
            async for line in lines:
                _respond(await _result_of(service.carry_out(_CALLS.decode(line))))


async def _result_of(call: Awaitable[object]) -> messages.CallResult:
    try:
        return messages.CallResult(await call)
    except messages.SimulationError as error:
        return messages.CallResult(error=str(error))


async def _serve_steps(engine: SimulationEngine, steps: socket.socket) -> None:
    """Serve until the parent ends its side of the socket. Then refuse the held requests, and close the socket."""
    send, lines = trio.open_memory_channel[bytes](0)
    async with trio.SocketStream(trio.socket.from_stdlib_socket(steps)) as stream:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(_take_steps, engine, lines, stream)
            with suppress(trio.BrokenResourceError):
                await _read_lines(stream, send)
            nursery.cancel_scope.cancel()
        await engine.world.held.close()


async def _take_steps(engine: SimulationEngine, lines: AsyncIterable[bytes], results: trio.SocketStream) -> None:
    async for line in lines:
        result = await _result_of(engine.step(msgspec.json.decode(line, type=messages.Step).waiting))
        with suppress(trio.BrokenResourceError):  # the parent was killed
            await results.send_all(msgspec.json.encode(result) + b"\n")


async def _open(directory: Path, given: messages.Open) -> _Service:
    settings, configuration = simulated_settings(given.settings), simulated_configuration(given.configuration)
    api = api_settings(settings, access_tokens=_access_tokens(directory / "tokens", given.token_lines))
    # Unless an orchestrator is named, every job can run. Triggers must then get no warning that theirs cannot.
    orchestrator = named_orchestrator(given.settings, settings)
    engine = SimulationEngine(
        directory / "data", settings, orchestrator, given.start_ms, given.seed, holds_time=given.hold_time
    )
    engine.world.horizon_seconds, engine.world.has_timeouts = given.horizon_seconds, given.timeouts
    engine.world.receiver.secrets = given.secrets
    await engine.configure(configuration)
    simulation = SimulationSettings(given.timeouts, given.secrets)
    return _Service(engine, msgspec.structs.replace(api, orchestrator=orchestrator, simulation=simulation))


def _access_tokens(file: Path, lines: list[str]) -> AccessTokens:
    file.write_text("\n".join(lines), "utf-8")
    tokens = AccessTokens(file)
    if tokens.problems:
        raise messages.SimulationError("\n".join(("the tokens, one on each line, are invalid:", *tokens.problems)))
    return tokens


class _Service:
    """An engine with the routes of its current node. The port stays open during an outage, so the URL stays valid."""

    def __init__(self, engine: SimulationEngine, api: ApiSettings) -> None:
        self.engine, self.api = engine, api
        self.metrics = ProcessMetrics(engine.node.settings.limits)
        self._routes = self._create_routes()

    def _create_routes(self) -> Callable[..., Awaitable[None]]:
        node = self.engine.node
        if self.api.access_tokens is not None:
            node.report_tokens(self.api.access_tokens.token_names, ())
        return create_app(node, self.api, node.killed, self.metrics, backups=node.backups)

    async def app(self, scope: Any, receive: Any, send: Callable[[Any], Awaitable[None]]) -> None:
        """The ASGI application. Each response says that it is simulated, and has the time if timeouts count in it."""
        world = self.engine.world
        kind = HELD_TIME if world.holds_time else "true"

        async def send_marked(event: dict[str, Any]) -> None:
            if event["type"] == "http.response.start":
                event["headers"] = [*event["headers"], (SIMULATION_HEADER.encode(), kind.encode())]
                if world.has_timeouts:
                    event["headers"].append((VIRTUAL_TIME_HEADER.encode(), b"%d" % self.engine.node.wall_ms))
            await send(event)

        name = f"{scope['method']} {scope['path']}"
        with world.held.serving(name, scope["state"][CLIENT_STREAM].has_input_ended):
            await self._routes(scope, receive, send_marked)

    async def carry_out(self, call: messages.Call) -> object:
        engine = self.engine
        match call:
            case messages.ReadClock():
                return engine.node.wall_ms
            case messages.ListAttempts():
                return engine.world.runner.attempts
            case messages.ListNotifications():
                return engine.world.receiver.received
            case messages.ListMissedDeadlines():
                return engine.missed_deadlines()
            case messages.SetBehaviour(job, behaviour):
                engine.set_behaviour(job, behaviour)
            case messages.Advance(duration_ms):
                await engine.advance(duration_ms)
            case messages.Outage(duration_ms):
                await engine.outage(duration_ms)
                self._routes = self._create_routes()
            case messages.Reload(configuration):
                await engine.configure(simulated_configuration(configuration))
            case messages.LoseResponses(count):
                engine.world.responses_to_lose = count
        return None
