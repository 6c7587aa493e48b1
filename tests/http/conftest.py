"""A node in memory behind the real server on a real socket."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest
import trio.testing

from slimjobs.http.context import ApiSettings
from tests.http.support.client import LOOPBACK, Client, running
from tests.http.support.live_node import FakeOrchestrator
from tests.http.support.memory_service import MemoryService


@pytest.fixture
def service() -> MemoryService:
    return MemoryService()


@pytest.fixture
async def internal_client(service: MemoryService) -> AsyncIterator[Client]:
    """A client that counts as internal."""
    async with running(service, ApiSettings(trusted_networks=LOOPBACK)) as client:
        yield client


@pytest.fixture
async def external_client(service: MemoryService) -> AsyncIterator[Client]:
    """A client that counts as external."""
    async with running(service, ApiSettings()) as client:
        yield client


@pytest.fixture
def clock() -> trio.testing.MockClock:
    """A clock that jumps ahead when nothing happens. The sockets get a little real time first."""
    return trio.testing.MockClock(autojump_threshold=0.01)


@pytest.fixture
def orchestrator():
    return FakeOrchestrator()
