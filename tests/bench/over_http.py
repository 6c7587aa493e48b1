"""Triggers per second over HTTP with 64 clients, compared with a bare handler of the same framework.

The servers are separate processes, and the load comes over raw keep-alive sockets. REST is measured with two nodes: one
that accepts everything at once, which shows the cost of HTTP alone, and the real one.
"""

from __future__ import annotations

import multiprocessing
from collections.abc import Callable
from ipaddress import ip_network
from multiprocessing.connection import Connection
from typing import Final

import structlog
import trio
from hypercorn.config import Config
from hypercorn.trio import serve as hypercorn_serve
from quart import request
from quart_trio import QuartTrio

from slimjobs.core.decide.commands import Command, RunsAccepted, Trigger
from slimjobs.core.node.service import Reply
from slimjobs.deploy.demo.measurements import load
from slimjobs.eventlog.raft.types import Index
from slimjobs.http.application import create_app
from slimjobs.http.context import ApiSettings
from slimjobs.http.server import listen, port_of, serve
from tests.bench.served import served_node
from tests.bench.table import Row
from tests.http.support.memory_service import MemoryService

CLIENTS: Final = 64
SECONDS: Final = 4.0
BATCH: Final = 100
BODY: Final = b'{"Args":["42"]}'
BATCH_BODY: Final = b"[" + b",".join([b'{"Name":"fibonacci","Args":["42"]}'] * BATCH) + b"]"


class AcceptingService(MemoryService):
    """A node that accepts everything at once and remembers nothing."""

    async def command(self, command: Command, actor=None) -> Reply:
        assert isinstance(command, Trigger)
        await trio.lowlevel.checkpoint()
        self.index += 1
        return Reply(Index(self.index), RunsAccepted(tuple(each.run for each in command.runs)))


def bare(ready: Connection) -> None:
    """The smallest handler that reads a body and responds with 202, with unmodified hypercorn."""
    app = QuartTrio("bare")

    @app.post("/job/<name>")
    async def trigger(name: str) -> tuple[dict[str, str], int]:
        await request.get_json()
        return {"Id": name}, 202

    async def main() -> None:
        config = Config()
        config.bind = ["127.0.0.1:0"]
        config.errorlog = None
        config.keep_alive_max_requests = 10**9
        async with trio.open_nursery() as nursery:
            binds: list[str] = await nursery.start(hypercorn_serve, app, config)
            ready.send(int(binds[0].rpartition(":")[2]))

    trio.run(main)


def api_only(ready: Connection) -> None:
    """Our REST interface, with the log level of production."""
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger("info"))
    settings = ApiSettings(trusted_networks=(ip_network("127.0.0.0/8"),))

    async def main() -> None:
        listeners = await listen("127.0.0.1", 0)
        ready.send(port_of(listeners))
        await serve(create_app(AcceptingService(), settings), listeners, settings.connections, trio.Event())

    trio.run(main)


def measure(server: Callable[[Connection], None], path: str, body: bytes) -> float:
    """Completed requests per second of this server, under load from this process."""
    context = multiprocessing.get_context("spawn")
    here, there = context.Pipe()
    process = context.Process(target=server, args=(there,), daemon=True)
    process.start()
    try:
        return load(here.recv(), path, body, CLIENTS, SECONDS).per_second
    finally:
        process.kill()
        process.join()


def measure_node(path: str, body: bytes) -> float:
    """The same for a real node with its own process, disk and runner."""
    with served_node() as node:
        return load(node.port, path, body, CLIENTS, SECONDS).per_second


def main() -> list[Row]:
    bare_rate = measure(bare, "/job/fibonacci", BODY)
    surface_rate = measure(api_only, "/job/fibonacci", BODY)
    node_rate = measure_node("/job/fibonacci", BODY)
    batches = measure_node("/jobs", BATCH_BODY)
    return [
        Row("bare quart-trio POST handler", f"{bare_rate:,.0f} /s", ""),
        Row("POST /job, a node that accepts at once", f"{surface_rate:,.0f} /s = {surface_rate / bare_rate:.2f}", ""),
        Row("POST /job, the whole node", f"{node_rate:,.0f} /s = {node_rate / bare_rate:.2f}", "at least 0.7 of bare"),
        Row(f"POST /jobs, batches of {BATCH}, the whole node", f"{batches * BATCH:,.0f} /s", "at least 15,000"),
    ]
