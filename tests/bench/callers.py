"""Triggers without HTTP: the real node with the real disk, in one process."""

from __future__ import annotations

import secrets
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import trio

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.decide.commands import RunRequest, RunsAccepted, Trigger
from slimjobs.core.decide.decision import Limits
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.node.clock import Clock, SystemClock
from slimjobs.core.node.configuration.task import proposal
from slimjobs.core.node.history.live import LiveHistory
from slimjobs.core.node.program import Node
from slimjobs.core.node.startup import open_machine
from slimjobs.core.orchestrators.process import RunnerSettings, open_runner
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.store import StorageOptions

LIMITS = Limits(queued_jobs=10_000_000, queued_bytes=1 << 40, schedules_per_job=10_000)
CONFIGURATION = '{"Configurations": {"bench": {"Command": ["/bin/sleep", "3600"], "Visibility": "Public"}}}'


@asynccontextmanager
async def running_node(
    directory: Path, limits: Limits = LIMITS, clock: Clock | None = None, with_history: bool = False
) -> AsyncIterator[Node]:
    """A node with the real disk and the real runner. Its only slot is taken, so that triggers queue."""
    configuration = read_configuration(CONFIGURATION).configuration
    assert configuration is not None
    settings = MachineSettings(limits=limits)
    async with (
        open_machine(DirectoryOnDisk(directory), StorageOptions(), settings) as opened,
        open_runner(directory / "runner", RunnerSettings(grace_seconds=1), lock_fd=opened.lock_fd) as runner,
        trio.open_nursery() as nursery,
    ):
        node = Node(opened.machine, opened.start_disk, runner, clock or SystemClock())
        log = opened.log_source(DirectoryOnDisk(directory))
        await nursery.start(node.run)
        if with_history:
            node.history = LiveHistory(node, opened.machine, log, StorageOptions().retention)
            await nursery.start(node.history.run)
        await node.command(proposal(configuration))
        await trigger(node)
        yield node
        nursery.cancel_scope.cancel()


async def trigger(node: Node) -> None:
    """Make one trigger, and wait until it is acknowledged."""
    requested = RunRequest(RunId(secrets.token_bytes(10)), "bench", Overrides(args=("42",)))
    reply = await node.command(Trigger((requested,), internal=True))
    assert isinstance(reply.value, RunsAccepted), reply


async def sequential(node: Node, count: int) -> None:
    for _ in range(count):
        await trigger(node)


async def concurrent(node: Node, callers: int, count: int) -> float:
    """Triggers per second of this many callers, each of which makes `count` triggers one after the other."""
    started = time.perf_counter()
    async with trio.open_nursery() as nursery:
        for _ in range(callers):
            nursery.start_soon(sequential, node, count)
    return callers * count / (time.perf_counter() - started)
