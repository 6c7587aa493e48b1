"""Fixtures and requests for the tests of the event routes: a node on a real disk, and its clients."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Mapping
from pathlib import Path
from typing import Any, Final

import pytest

from slimjobs.core.node.program import Node
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Visibility
from slimjobs.http.context import ApiSettings
from tests.http.support.client import LOOPBACK, Client, Response, running
from tests.http.support.live_node import node_on_disk

PUBLIC: Final = Definition(
    command=("fib",),
    environments=(EnvironmentVariable("TOKEN", "hush"),),
    visibility=Visibility.PUBLIC,
    ttl_seconds_after_finished=36000,
)
DEFINITIONS: Final = (("default", Definition()), ("fib", PUBLIC), ("secret", Definition(command=("secret",))))
Event = Mapping[str, Any]


@pytest.fixture
async def node(tmp_path: Path) -> AsyncIterator[Node]:
    async with node_on_disk(tmp_path, DEFINITIONS) as node:
        yield node


@pytest.fixture
async def client(node: Node) -> AsyncIterator[Client]:
    async with running(node, ApiSettings(trusted_networks=LOOPBACK)) as client:
        yield client


@pytest.fixture
async def external(node: Node) -> AsyncIterator[Client]:
    async with running(node, ApiSettings()) as client:
        yield client


def events_of(response: Response) -> list[Event]:
    assert (response.status, response.headers["content-type"]) == (200, "application/x-ndjson")
    return [json.loads(line) for line in response.body.splitlines()]


def types(received: list[Event]) -> list[str]:
    return [event["Type"] for event in received]
