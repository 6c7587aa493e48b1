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
"""Twice a node's longest shutdown."""


class ChildProcess:
    """A supervised process: it is restarted if it is killed from outside."""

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
        """The id of the current process, or of the last one."""
        assert self._process is not None
        return self._process.pid

    async def supervise(self) -> None:
        """Keep a process running until `stop`. Raises `CommandError` with the exit code and message of a failure."""
        while not self._stopping:
            # Every process inherits the lock, so the directory stays locked until the last one has ended.
            async with run_process(self._cluster, self.name, (self._lock_fd,)) as process:
                self._process = process
                if self._stopping:  # `stop` or `kill` may have been called while the process was being created
                    process.terminate()
                elif not self._may_start.is_set():
                    process.kill()
                else:
                    self._started.set()
                code = await process.wait()
            if code > 0:
                raise exit_error(self._cluster, self.name, code)
            if self._may_start.is_set() and not self._stopping:
                click.echo(f"{self.name} (pid {process.pid}) was killed from outside; restarting it")
            await self._may_start.wait()
        self._stopped.set()

    async def wait_started(self) -> None:
        """Return once there is a process."""
        await self._started.wait()

    def kill(self) -> None:
        """End the process with SIGKILL. It stays dead until `restart`."""
        assert self._process is not None
        self._started, self._may_start = trio.Event(), trio.Event()
        self._process.kill()

    async def restart(self) -> None:
        """Start a new process after `kill`."""
        self._may_start.set()
        await self._started.wait()

    async def stop(self) -> None:
        """Send SIGTERM and wait for the exit."""
        assert self._process is not None
        self._stopping = True
        self._may_start.set()
        self._process.terminate()
        await self._stopped.wait()


@asynccontextmanager
async def open_children(cluster: LocalCluster, lock_fd: int) -> AsyncIterator[dict[str, ChildProcess]]:
    """Start all processes, by name; they may not be ready yet. They are stopped when the block exits."""
    children = {name: ChildProcess(name, cluster, lock_fd) for name in (RUNNER, *NODES)}
    async with trio.open_nursery() as nursery:
        for child in children.values():
            nursery.start_soon(child.supervise)
        for child in children.values():
            await child.wait_started()
        yield children
        with trio.move_on_after(STOP_SECONDS):
            async with trio.open_nursery() as stopping:
                for name in NODES:
                    stopping.start_soon(children[name].stop)
            await children[RUNNER].stop()
        nursery.cancel_scope.cancel()
