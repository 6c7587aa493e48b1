"""A runner with real processes, and what tests need to use it and to wait for what it does."""

from __future__ import annotations

import fcntl
import os
import secrets
import subprocess
import sys
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path

import trio

from slimjobs.core import ports
from slimjobs.core.orchestrators.process import RunnerSettings, open_runner
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable
from slimjobs.eventlog.events.runs import RunId, job_object_name, run_id_text
from tests.support.jobs import HeldJob
from tests.timing import HANG_SECONDS, until

TIMEOUT_SECONDS = HANG_SECONDS

QUICK = RunnerSettings(backoff_seconds=0.05, grace_seconds=TIMEOUT_SECONDS / 2, linger_seconds=0.05)
HOST = Path(__file__).parent / "host.py"


def make_job(
    *command: str,
    backoff_limit: int = 0,
    deadline_seconds: int | None = None,
    variables: Mapping[str, str] | None = None,
    path: str = "",
) -> ports.Job:
    run = RunId(secrets.token_bytes(10))
    environments = tuple(EnvironmentVariable(name, value) for name, value in (variables or {}).items())
    definition = Definition(
        command=command,
        backoff_limit=backoff_limit,
        active_deadline_seconds=deadline_seconds,
        environments=environments,
    )
    return ports.Job(job_object_name("test", run), "cluster", run, "test", path, definition)


def script_job(script: str, backoff_limit: int = 0, deadline_seconds: int | None = None) -> ports.Job:
    return make_job("sh", "-c", script, backoff_limit=backoff_limit, deadline_seconds=deadline_seconds)


def is_sleeping(pid: int) -> bool:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "S"


def parent(pid: int) -> int:
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])


async def ready(held: HeldJob) -> int:
    """Like `held.ready()`, while the runner in this event loop goes on."""
    await until(held.pids)
    return held.pids()[0]


async def pid_in(path: Path) -> int:
    """The pid that a job writes into this file, once it is complete."""
    await until(lambda: path.exists() and path.read_text().endswith("\n"))
    return _pid(path)


def _pid(path: Path) -> int:
    return int(path.read_text())


class World:
    """A runner, and what was observed of its objects. `last`: vanished objects as they were last seen."""

    def __init__(self, runner: ports.Orchestrator) -> None:
        self.runner = runner
        self.seen: list[ports.Observation] = []
        self.jobs: dict[str, ports.ObservedJob] = {}
        self.last: dict[str, ports.ObservedJob] = {}
        self._changed = trio.Event()

    async def watch(self) -> None:
        async for observation in self.runner.observe():
            self.seen.append(observation)
            match observation:
                case ports.Listed(jobs=jobs):
                    self.jobs = {job.name: job for job in jobs}
                case ports.Changed(job=job):
                    self.jobs[job.name] = job
                case ports.Vanished(job=job):
                    del self.jobs[job.name]
                    self.last[job.name] = job
            self._changed.set()
            self._changed = trio.Event()

    async def wait_for(self, condition: Callable[[], bool]) -> None:
        """Wait until what was observed fulfils the condition."""
        with trio.fail_after(TIMEOUT_SECONDS):
            while not condition():
                await self._changed.wait()

    async def listed(self) -> None:
        """Wait for the first list."""
        await self.wait_for(lambda: any(isinstance(observation, ports.Listed) for observation in self.seen))

    async def create(self, job: ports.Job) -> ports.ObservedJob:
        outcome = await self.runner.carry_out(ports.Create(job))
        assert isinstance(outcome, ports.Created)
        return outcome.job

    async def start(self, job: ports.Job) -> ports.ObservedJob:
        created = await self.create(job)
        await self.release(created)
        return created

    async def release(self, job: ports.ObservedJob, uid: str | None = None) -> ports.Outcome:
        return await self.runner.carry_out(ports.Release(job.run, job.name, uid or job.uid))

    async def expire(self, job: ports.ObservedJob, ttl_seconds: int) -> ports.Outcome:
        return await self.runner.carry_out(ports.Expire(job.run, job.name, job.uid, ttl_seconds))

    async def delete(self, job: ports.ObservedJob, uid: str | None = None) -> ports.Outcome:
        return await self.runner.carry_out(ports.Delete(job.run, job.name, uid or job.uid))

    async def reached(self, job: ports.ObservedJob, *phases: ports.Phase) -> ports.ObservedJob:
        await self.wait_for(lambda: job.name in self.jobs and self.jobs[job.name].phase in phases)
        return self.jobs[job.name]

    async def ended(self, job: ports.ObservedJob) -> ports.ObservedJob:
        return await self.reached(job, ports.Phase.SUCCEEDED, ports.Phase.FAILED)

    async def gone(self, job: ports.ObservedJob) -> ports.ObservedJob:
        await self.wait_for(lambda: job.name in self.last)
        return self.last[job.name]

    async def run(self, job: ports.Job) -> ports.ObservedJob:
        return await self.ended(await self.start(job))

    async def has_written(self, job: ports.ObservedJob, text: bytes) -> None:
        """Wait until this is the output of a running job."""
        with trio.fail_after(TIMEOUT_SECONDS):
            while await self.output(job) != text:  # noqa: ASYNC110  # what is tested is reading, not following
                await trio.sleep(0.005)

    async def output(
        self, job: ports.ObservedJob, attempt: int | None = None, tail: int | None = None, follow: bool = False
    ) -> bytes:
        stream = self.runner.output(job.name, job.uid, attempt, tail, follow)
        return b"".join([chunk async for chunk in stream])


@asynccontextmanager
async def open_world(directory: Path, settings: RunnerSettings = QUICK) -> AsyncIterator[World]:
    async with open_runner(directory, settings) as runner, watched(runner) as world:
        yield world


@asynccontextmanager
async def watched(runner: ports.Orchestrator) -> AsyncIterator[World]:
    """Observe a runner while the block runs."""
    async with trio.open_nursery() as nursery:
        world = World(runner)
        nursery.start_soon(world.watch)
        yield world
        nursery.cancel_scope.cancel()


def descriptors() -> int:
    return len(os.listdir("/proc/self/fd"))


@contextmanager
def start_host(directory: Path, script: str, port: int | None = None) -> Iterator[subprocess.Popen[bytes]]:
    """A node that runs this script as a job or, with a port, as a service."""
    directory.mkdir(exist_ok=True)
    what = str(port) if port else run_id_text(RunId(secrets.token_bytes(10)))
    command = [sys.executable, str(HOST), str(directory), what, script]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, env=environment) as host:
        try:
            yield host
        finally:
            host.kill()


async def unlocked(directory: Path) -> None:
    """Wait until the directory's lock is free."""
    fd = os.open(directory, os.O_RDONLY)
    try:
        await until(lambda: _is_free(fd))
    finally:
        os.close(fd)


def _is_free(fd: int) -> bool:
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


async def only_job(world: World) -> ports.ObservedJob:
    await until(lambda: bool(world.jobs))
    return next(iter(world.jobs.values()))
