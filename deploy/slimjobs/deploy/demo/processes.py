"""The processes of a demonstration: starts, kills, restarts and stops them, and leaves none behind."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

import click
import trio

from slimjobs.deploy.demo.configuration import RUNNER
from slimjobs.deploy.demo.local_cluster import NODES, LocalCluster, exit_error, run_process

STOP_SECONDS: Final = 10.0
"""Twice the time that a node needs at most."""


class ChildProcess:
    """A process that is started again whenever somebody ends it."""

    def __init__(self, name: str, cluster: LocalCluster, lock_fd: int) -> None:
        self.name = name
        self._cluster = cluster
        self._lock_fd = lock_fd
        self._process: trio.Process | None = None
        self._started = trio.Event()
        self._may_start = trio.Event()
        self._may_start.set()
        self._stopping = False
        self._stopped = trio.Event()

    @property
    def pid(self) -> int:
        """The id of the present process, or of the last one."""
        assert self._process is not None
        return self._process.pid

    async def supervise(self) -> None:
        """Keep a process running until `stop`. Raises `CommandError` with the exit code and message of a failure."""
        while not self._stopping:
            async with self._running() as process:
                code = await process.wait()
            if code > 0:
                raise exit_error(self._cluster, self.name, code)
            await self._until_it_may_begin(process.pid)
        self._stopped.set()

    async def _until_it_may_begin(self, former_pid: int) -> None:
        if self._may_start.is_set() and not self._stopping:
            click.echo(f"{self.name} (pid {former_pid}) was killed from outside; restarting it")
        await self._may_start.wait()

    # Every process inherits the lock, so the directory stays locked until the last one has ended.
    @asynccontextmanager
    async def _running(self) -> AsyncIterator[trio.Process]:
        async with run_process(self._cluster, self.name, (self._lock_fd,)) as process:
            self._process = process
            self._catch_up(process)
            yield process

    def _catch_up(self, process: trio.Process) -> None:
        """Apply `stop` or `kill` to a new process if it was called before the process existed."""
        if self._stopping:
            process.terminate()
        elif not self._may_start.is_set():
            process.kill()
        else:
            self._started.set()

    async def wait_started(self) -> None:
        """Return once there is a process."""
        await self._started.wait()

    def kill(self) -> None:
        """End the process with SIGKILL. It stays dead until `restart`."""
        assert self._process is not None
        self._started, self._may_start = trio.Event(), trio.Event()
        self._process.kill()

    async def restart(self) -> None:
        """Start it again."""
        self._may_start.set()
        await self._started.wait()

    async def stop(self) -> None:
        """End it with SIGTERM."""
        assert self._process is not None
        self._stopping = True
        self._may_start.set()
        self._process.terminate()
        await self._stopped.wait()


@asynccontextmanager
async def open_children(cluster: LocalCluster, lock_fd: int) -> AsyncIterator[dict[str, ChildProcess]]:
    """Start all processes, by name; they may not be ready yet. However the block ends, so do they."""
    children = {name: ChildProcess(name, cluster, lock_fd) for name in (RUNNER, *NODES)}
    async with trio.open_nursery() as nursery:
        for child in children.values():
            nursery.start_soon(child.supervise)
        for child in children.values():
            await child.wait_started()
        yield children
        with trio.move_on_after(STOP_SECONDS):
            await _stop(children)
        nursery.cancel_scope.cancel()


async def _stop(children: dict[str, ChildProcess]) -> None:
    async with trio.open_nursery() as nursery:
        for name in NODES:
            nursery.start_soon(children[name].stop)
    await children[RUNNER].stop()
