"""A real runner behind a real socket, and nodes that use it."""

from __future__ import annotations

import tempfile
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path

import trio

from slimjobs.core.configuration.document.services import Service
from slimjobs.core.configuration.settings.setting_types import RunnerAddress, UnixAddress
from slimjobs.core.orchestrators.process import RunnerSettings, open_runner
from slimjobs.core.orchestrators.shared import listening, open_remote, serve_runner
from slimjobs.core.ports import Missing, Outcome, Runner, Scale, ServiceWatch
from tests.core.orchestrators.process.support.service_world import ServiceWorld, watching_services
from tests.core.orchestrators.process.support.world import QUICK, World, watched
from tests.support.fake_output import OutputFromBytes


class WithoutServices(OutputFromBytes):
    """The base of test orchestrators that have no services."""

    abilities = ()

    async def scale(self, effect: Scale) -> Outcome:
        return Missing()

    def watch_services(self) -> ServiceWatch:
        raise NotImplementedError


@contextmanager
def free_address() -> Iterator[UnixAddress]:
    """A free address. It is not in pytest's folder, because the path of a Unix socket must be short."""
    with tempfile.TemporaryDirectory() as folder:
        yield UnixAddress(Path(folder) / "runner.sock")


@asynccontextmanager
async def served(runner: Runner, address: RunnerAddress) -> AsyncIterator[None]:
    """Serve the runner at this address while the block runs."""
    with listening(address) as listener:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(serve_runner, runner, listener, runner.abilities)
            yield
            nursery.cancel_scope.cancel()


@asynccontextmanager
async def open_client(address: RunnerAddress) -> AsyncIterator[World]:
    """A node that uses the runner at this address, and what it has seen."""
    async with open_remote(address) as remote, watched(remote) as world:
        yield world


@asynccontextmanager
async def open_shared_world(directory: Path, settings: RunnerSettings = QUICK) -> AsyncIterator[World]:
    """Like `open_world`, but the runner is behind a socket."""
    with free_address() as address:
        async with open_runner(directory, settings) as runner, served(runner, address), open_client(address) as world:
            yield world


@asynccontextmanager
async def shared_serving(
    directory: Path, services: Mapping[str, Service], settings: RunnerSettings = QUICK
) -> AsyncIterator[ServiceWorld]:
    """As `serving`, but the runner is behind a socket."""
    with free_address() as address:
        async with (
            open_runner(directory, settings) as runner,
            served(runner, address),
            open_remote(address) as remote,
            watching_services(remote, services) as world,
        ):
            yield world
