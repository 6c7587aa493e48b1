"""A whole service among hostile clients."""

from __future__ import annotations

import socket
from contextlib import ExitStack
from pathlib import Path
from typing import Final

import pytest

from tests.http.hostile.support.clients import BEHAVIOURS, hostile_clients
from tests.support.jobs import ENDLESS
from tests.support.nodes import STOP_SECONDS, node
from tests.support.processes import memory_mib

pytestmark = pytest.mark.real_start

CLIENTS: Final = 300
TRIGGERS: Final = 30
MAX_GROWTH_MIB: Final = 20

IDLE_CONNECTIONS, IDLE_ADDRESSES = 3000, 15


JOBS: Final = {"fibonacci": {"Command": ENDLESS}}


@pytest.mark.slow
def test_node_serves_among_hostile_clients(tmp_path: Path) -> None:
    with node(tmp_path, JOBS) as served:
        first = served.trigger("fibonacci")
        before = memory_mib(served.pid)
        with hostile_clients(served.port, CLIENTS):
            runs = {served.trigger("fibonacci") for _ in range(TRIGGERS)}
            listed = served.client.request("GET", "/job/fibonacci").body
            assert {run["Id"] for run in listed} == runs | {first}
            assert memory_mib(served.pid) < before + MAX_GROWTH_MIB
            assert served.stop_within(STOP_SECONDS) == 0
        assert [line for line in served.messages if line.get("level") in ("warning", "error")] == []


@pytest.mark.slow
@pytest.mark.parametrize("way", ["sends nothing", "never ends its body"])
def test_idle_connections_block_no_client(tmp_path: Path, way: str) -> None:
    with node(tmp_path, JOBS) as served, ExitStack() as connections:
        served.trigger("fibonacci")
        before = memory_mib(served.pid)
        for number in range(IDLE_CONNECTIONS):
            address = f"127.0.1.{number % IDLE_ADDRESSES + 1}"
            client = socket.create_connection(("127.0.0.1", served.port), source_address=(address, 0))
            connections.enter_context(client).sendall(BEHAVIOURS[way])
            if number % 250 == 0:
                assert served.client.request("GET", "/health").status == 200
        served.trigger("fibonacci")
        assert memory_mib(served.pid) < before + MAX_GROWTH_MIB
