"""Services of a shared runner. The leader declares them, they outlive it, and a restarted runner learns them again."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest
import trio

from slimjobs.core.configuration.document.services import Service
from slimjobs.core.orchestrators.process import open_runner
from slimjobs.core.orchestrators.shared import open_remote, protocol
from slimjobs.core.ports import Accepted, DefinitionsFound, DiscoveryUnavailable, Scale, ServicesListed, Unavailable
from tests.core.orchestrators.process.support.service_world import gone, server_service, started, watching_services
from tests.core.orchestrators.process.support.world import QUICK
from tests.core.orchestrators.shared.support.shared_world import free_address, served, shared_serving
from tests.support.processes import alive
from tests.timing import until


async def test_service_stays_awake_without_a_watcher(tmp_path: Path) -> None:
    services = {"web": server_service(tmp_path)}
    with free_address() as address:
        async with open_runner(tmp_path / "runner", QUICK) as runner, served(runner, address):
            async with open_remote(address) as first, watching_services(first, services) as world:
                former = await world.wake()
            async with open_remote(address) as second, watching_services(second, services) as world:
                assert await world.ready() == former
                assert world.events[1] == ServicesListed((former,))
                assert [alive(pid) for pid in started(tmp_path)] == [True]


async def test_active_watcher_wins_the_declaration(tmp_path: Path) -> None:
    (tmp_path / "old").mkdir()
    (tmp_path / "new").mkdir()
    deposed, leads = {"web": server_service(tmp_path / "old")}, {"web": server_service(tmp_path / "new")}
    with free_address() as address:
        async with (
            open_runner(tmp_path / "runner", QUICK) as runner,
            served(runner, address),
            open_remote(address) as one,
            open_remote(address) as other,
            watching_services(one, leads) as world,
        ):
            await world.wake()
            seen = len(world.events)
            await other.watch_services().next(deposed)
            await world.wait_for(lambda: "ready" in world.reported(seen))
            assert [alive(pid) for pid in started(tmp_path / "new")] == [False, True]
            await gone(*started(tmp_path / "old"))


@pytest.mark.slow
async def test_restarted_runner_gets_the_declaration(tmp_path: Path) -> None:
    with free_address() as address:
        async with (
            open_remote(address) as remote,
            watching_services(remote, {"web": server_service(tmp_path)}) as world,
        ):
            async with open_runner(tmp_path / "runner", QUICK) as runner, served(runner, address):
                former = await world.wake()
            await world.wait_for(lambda: isinstance(world.events[-1], DiscoveryUnavailable))
            assert isinstance(await world.discovery.scale(Scale("web", former.version, 0)), Unavailable)
            await gone(*started(tmp_path))
            async with open_runner(tmp_path / "runner", QUICK) as runner, served(runner, address):
                assert (await world.asleep()).version != former.version
                assert world.events[-2] == DefinitionsFound(())
                await world.wake()


async def test_oversized_declaration_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(protocol, "MAX_FRAME_BYTES", 1000)
    async with shared_serving(tmp_path, {"web": Service(("x" * 1000,), 8081)}) as world:
        await world.wait_for(lambda: bool(world.events))
        assert isinstance(world.events[0], DiscoveryUnavailable)
        assert "1,000 are the limit" in world.events[0].detail
        world.declaration.change({"web": Service(("x",), 8081)})
        await world.asleep()


async def test_service_starts_after_its_watcher_leaves(tmp_path: Path) -> None:
    services = {"web": server_service(tmp_path)}
    with free_address() as address:
        async with open_runner(tmp_path / "runner", QUICK) as runner, served(runner, address):
            async with open_remote(address) as first, watching_services(first, services) as world:
                assert await world.scale("web", 1) == Accepted()
            async with open_remote(address) as second, watching_services(second, services) as world:
                await world.ready()
                await until(lambda: len(started(tmp_path)) == 1)
                os.kill(started(tmp_path)[0], signal.SIGKILL)
                await until(lambda: len(started(tmp_path)) == 2)
                await trio.testing.wait_all_tasks_blocked()
                await world.ready()
