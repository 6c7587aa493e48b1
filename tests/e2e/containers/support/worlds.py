"""Runners and nodes on a test's own engine."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AbstractContextManager, asynccontextmanager
from pathlib import Path

from slimjobs.core.orchestrators.containers.runner import open_container_runner
from slimjobs.core.orchestrators.process import RunnerSettings
from tests.core.orchestrators.process.support.world import QUICK, World, watched
from tests.e2e.containers.support.engines import RealEngine
from tests.support import nodes


@asynccontextmanager
async def open_world(
    engine: RealEngine, directory: Path, settings: RunnerSettings = QUICK, own_container: str = ""
) -> AsyncIterator[World]:
    async with (
        open_container_runner(directory, settings, engine.environment, own_container=own_container) as runner,
        watched(runner) as world,
    ):
        yield world


def node_on(
    engine: RealEngine, directory: Path, definitions: nodes.Definitions, **settings: str
) -> AbstractContextManager[nodes.Node]:
    """A node on loopback, even if the tests run in a container."""
    own = {"SlimFaas__HttpHost": "127.0.0.1", "SlimFaas__TrustedNetworks": "127.0.0.1/32"}
    return nodes.node(directory, definitions, SlimFaas__Orchestrator="Docker", **engine.environment, **own, **settings)
