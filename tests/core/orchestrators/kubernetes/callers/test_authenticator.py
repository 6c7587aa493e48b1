"""From the API server's watch on pods to whether an address is trusted, over real connections."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio
import trio.testing

from slimjobs.core.orchestrators.kubernetes.callers.namespace_pods import MAX_STALE_SECONDS
from tests.core.orchestrators.kubernetes.support.watched_pods import (
    ADDRESS,
    ApiServer,
    authenticator_for,
    pod,
    until,
    until_watching,
)


@pytest.fixture
def clock() -> trio.testing.MockClock:
    """Real time, which a test can put forward."""
    return trio.testing.MockClock(rate=1.0)


async def test_pods_are_tracked(tmp_path: Path) -> None:
    server = ApiServer(pod("a"))
    async with authenticator_for(server, tmp_path) as authenticator:
        assert not authenticator.has_address(ADDRESS)  # nothing was received yet
        await until(authenticator, ADDRESS, True)
        await server.send_event("ADDED", 2, **pod("b", "fd00::2"))
        await until(authenticator, "fd00::2", True)
        await server.send_event("MODIFIED", 3, **pod("b", "fd00::2", deletionTimestamp="2026-12-17T14:00:00Z"))
        await until(authenticator, "fd00::2", False)
        await server.send_event("DELETED", 4, **pod("a"))
        await until(authenticator, ADDRESS, False)


async def test_silent_watch_trusts_no_pod(tmp_path: Path, clock: trio.testing.MockClock) -> None:
    server = ApiServer(pod("a"))
    async with authenticator_for(server, tmp_path) as authenticator:
        await until_watching(authenticator, server)
        clock.jump(MAX_STALE_SECONDS / 2)
        await server.send_event("BOOKMARK", 5)
        await server.send_event("ADDED", 6, **pod("b", "10.1.1.2"))
        await until(authenticator, "10.1.1.2", True)
        clock.jump(MAX_STALE_SECONDS / 2)
        assert authenticator.has_address(ADDRESS)
        clock.jump(MAX_STALE_SECONDS / 2)
        assert not authenticator.has_address(ADDRESS)
        await server.send_event("BOOKMARK", 7)
        await until(authenticator, ADDRESS, True)


async def test_lost_watch_relists(
    tmp_path: Path, clock: trio.testing.MockClock, capsys: pytest.CaptureFixture[str]
) -> None:
    server = ApiServer(pod("a"), pod("b", "10.1.1.2"))
    async with authenticator_for(server, tmp_path) as authenticator:
        await until(authenticator, ADDRESS, True)
        server.pods.pop()
        server.may_list = False
        await server.send_event("ERROR", 2, code=410, message="too old resource version")
        await server.refused_twice.wait()
        assert authenticator.has_address(ADDRESS)  # until the silence lasts too long
        clock.jump(MAX_STALE_SECONDS)
        assert not authenticator.has_address(ADDRESS)
        server.may_list = True
        await until(authenticator, ADDRESS, True)
        assert not authenticator.has_address("10.1.1.2")
    assert "pods is forbidden" in capsys.readouterr().out


async def test_lost_watch_confirms_nothing(tmp_path: Path, clock: trio.testing.MockClock) -> None:
    server = ApiServer(pod("a"))
    async with authenticator_for(server, tmp_path) as authenticator:
        await until_watching(authenticator, server)
        assert authenticator.has_address(ADDRESS)
        clock.jump(MAX_STALE_SECONDS - 5)
        server.may_list = False
        await server.send_event("ERROR", 3, code=410, message="too old resource version")
        await server.refused_twice.wait()
        clock.jump(5)
        assert not authenticator.has_address(ADDRESS)
