"""Opens a runner whose attempts are containers, and whose services are those of its Compose project."""

from __future__ import annotations

import os
import uuid
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Final

import trio

from slimjobs.core.orchestrators.containers import creation, engine, images, programs
from slimjobs.core.orchestrators.containers.executor import ContainerExecutor
from slimjobs.core.orchestrators.containers.own_container import OwnContainer
from slimjobs.core.orchestrators.containers.services import ComposeServices
from slimjobs.core.orchestrators.process import runner, states
from slimjobs.core.orchestrators.process.run_drivers import RunnerContext, RunnerSettings
from slimjobs.core.orchestrators.process.store import ObjectStore
from slimjobs.eventlog import paths
from slimjobs.eventlog.storage.files import Volume, sync_directory

_LATE_CREATION_SECONDS: Final = 1.0
"""The pause before a second search for containers to remove.

The engine may still be creating one for a request that the runner has given up. Nothing starts that container.
"""


@asynccontextmanager
async def open_container_runner(
    directory: Path,
    settings: RunnerSettings,
    environment: Mapping[str, str],
    *,
    own_container: str = "",
    volume: Callable[[], Volume] | None = None,
    closing: trio.Event | None = None,
) -> AsyncIterator[runner.ProcessRunner]:
    """Like `open_runner`, but containers go on after the block, and the next runner of the directory adopts them.

    `environment` names the engine, which need not be reachable yet, the credentials and the proxies. `own_container` is
    the id of the container that this process is in. Raises `EngineAddressInvalid`, `DamagedObject`, OSError.
    """
    client = engine.Engine(engine.socket_path(environment))
    store, outputs, budget = await runner.load_directory(directory, settings, volume, runner.wall_clock_ms)
    closing = trio.Event() if closing is None else closing
    own = OwnContainer(client, own_container)
    services = ComposeServices(client, own, partial(_dependencies, store))
    executor = ContainerExecutor(
        client,
        store=store,
        outputs=outputs,
        closing=closing,
        settings=settings,
        environment=environment,
        runner=await trio.to_thread.run_sync(runner_id, directory),
        puller=images.ImagePuller(client, images.credentials_path(environment)),
        own=own,
        outage=lambda: services.error,
    )
    context = RunnerContext(store, outputs, budget, executor, settings, runner.wall_clock_ms, closing)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(services.run)
        async with runner.ProcessRunner(context, services, nursery).running() as running:
            yield running


async def remove_containers(directory: Path, environment: Mapping[str, str]) -> None:
    """Kill and remove the containers of this directory's runner, which has closed for good. Raises `EngineError`."""
    if not paths.exists(directory / "id"):
        return
    client, label = engine.Engine(engine.socket_path(environment)), await trio.to_thread.run_sync(runner_id, directory)
    for pause in (0, _LATE_CREATION_SECONDS):
        await trio.sleep(pause)
        for container in await client.labelled(creation.RUNNER_LABEL, label):
            await client.remove(container.id)


def runner_id(directory: Path) -> str:
    """The id of this directory's runner, which is created on first use. Blocks.

    It includes the file's inode, so that a copy of the directory gets another id. Otherwise the copy's runner would
    remove the original's containers.
    """
    path = directory / "id"
    if not (paths.exists(path) and path.stat().st_size):
        with path.open("w") as file:
            file.write(uuid.uuid4().hex)
            file.flush()
            os.fsync(file.fileno())
        sync_directory(directory)
    return f"{path.read_text(errors='replace').strip()}-{path.stat().st_ino}"


def _dependencies(store: ObjectStore) -> set[str]:
    active = (run.program for run in store if run.stage in states.ACTIVE and run.program.container)
    return {name for program in active for name in programs.spec_of(program).depends_on}
