"""Runners and nodes on a test's own engine."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import AbstractContextManager, asynccontextmanager
from pathlib import Path

import trio

from slimjobs.core.orchestrators.containers.runner import open_container_runner
from slimjobs.core.orchestrators.process import RunnerSettings
from tests.core.orchestrators.process.support.world import QUICK, World, watched
from tests.e2e.containers.support.engines import RealEngine
from tests.support import nodes
from tests.timing import HANG_SECONDS


@asynccontextmanager
async def open_world(
    engine: RealEngine, directory: Path, settings: RunnerSettings = QUICK, own_container: str = ""
) -> AsyncIterator[World]:
    async with (
        open_container_runner(directory, settings, engine.environment, own_container=own_container) as runner,
        watched(runner) as world,
    ):
        yield world


async def until(condition: Callable[[], object]) -> None:
    """Poll a condition that asks the engine. It runs in a thread, so that it does not hold up the runner."""
    with trio.fail_after(HANG_SECONDS):
        while not await trio.to_thread.run_sync(condition):  # noqa: ASYNC110  # the engine sets no event
            await trio.sleep(0.1)


def node_on(
    engine: RealEngine, directory: Path, definitions: nodes.Definitions, **settings: str
) -> AbstractContextManager[nodes.Node]:
    """A node on loopback, even if the tests run in a container."""
    own = {"SlimFaas__HttpHost": "127.0.0.1", "SlimFaas__TrustedNetworks": "127.0.0.1/32"}
    return nodes.node(directory, definitions, SlimFaas__Orchestrator="Docker", **engine.environment, **own, **settings)
