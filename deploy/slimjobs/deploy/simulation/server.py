"""Serves a simulation: the REST API on loopback, and the parent's calls on stdin and stdout.

The server ends when stdin is closed, even in the middle of a call. So it does not outlive a parent that was killed.
"""

from __future__ import annotations

import sys
from collections.abc import Awaitable, Callable
from contextlib import closing
from pathlib import Path
from typing import Any, Final

import msgspec
import trio

from slimjobs.core.configuration.settings import LogFormat, LogLevel
from slimjobs.core.node.access_tokens import AccessTokens
from slimjobs.deploy.server.log_messages import configure_logging
from slimjobs.deploy.simulation import messages
from slimjobs.deploy.simulation.engine import SimulationEngine
from slimjobs.deploy.simulation.inputs import simulated_configuration, simulated_settings
from slimjobs.http.application import create_app
from slimjobs.http.context import ApiSettings, api_settings
from slimjobs.http.metrics.process import ProcessMetrics
from slimjobs.http.server import listen, port_of, serve

HOST: Final = "127.0.0.1"
_ORCHESTRATOR: Final = "slimfaas__orchestrator"

_CALLS: Final[msgspec.json.Decoder[messages.Call]] = msgspec.json.Decoder(messages.Call)


def serve_parent(directory: Path) -> None:
    """Serve until stdin is closed."""
    configure_logging(LogLevel.ERROR, LogFormat.CONSOLE)
    trio.run(_read_calls, directory)


async def _read_calls(directory: Path) -> None:
    send, lines = trio.open_memory_channel[bytes](0)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_serve, directory, lines)
        line = bytearray()
        async for chunk in trio.lowlevel.FdStream(sys.stdin.fileno()):
            line += chunk
            if line.endswith(b"\n"):  # the parent sends one call at a time
                await send.send(bytes(line))
                line.clear()
        nursery.cancel_scope.cancel()


def _respond(result: messages.CallResult) -> None:
    sys.stdout.buffer.write(msgspec.json.encode(result) + b"\n")
    sys.stdout.buffer.flush()


async def _serve(directory: Path, lines: trio.MemoryReceiveChannel[bytes]) -> None:
    try:
        service = await _open(directory, msgspec.json.decode(await lines.receive(), type=messages.Open))
    except messages.SimulationError as error:
        _respond(messages.CallResult(error=str(error)))
        return
    with closing(service.engine):
        async with trio.open_nursery() as nursery:
            listeners = await listen(HOST, 0)
            nursery.start_soon(serve, service.app, listeners, service.api.connections, trio.Event(), service.metrics)
            _respond(messages.CallResult(f"http://{HOST}:{port_of(listeners)}"))
            async for line in lines:
                try:
                    _respond(messages.CallResult(await service.carry_out(_CALLS.decode(line))))
                except messages.SimulationError as error:
                    _respond(messages.CallResult(error=str(error)))


async def _open(directory: Path, given: messages.Open) -> _Service:
    settings, configuration = simulated_settings(given.settings), simulated_configuration(given.configuration)
    api = api_settings(settings, access_tokens=_access_tokens(directory / "tokens", given.token_lines))
    # Unless an orchestrator is named, every job can run. Triggers must then get no warning that theirs cannot.
    orchestrator = settings.orchestrator if _ORCHESTRATOR in map(str.casefold, given.settings) else None
    engine = SimulationEngine(directory / "data", settings, given.start_ms, given.seed, given.horizon_seconds)
    await engine.configure(configuration)
    return _Service(engine, msgspec.structs.replace(api, orchestrator=orchestrator, has_virtual_time=True))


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

    async def app(self, *request: Any) -> None:
        """The ASGI application."""
        await self._routes(*request)

    async def carry_out(self, call: messages.Call) -> object:
        engine = self.engine
        match call:
            case messages.ReadClock():
                return engine.node.wall_ms
            case messages.ListAttempts():
                return engine.world.runner.attempts
            case messages.ListNotifications():
                return engine.world.receiver.received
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
