"""Runs trio deterministically: its scheduling, its entropy and its threads follow from a seed.

Time comes from a `MockClock`, which stands still while any task can run. Sockets are real. Within one process, data can
be read as soon as it is written, so they add no time of their own.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack, contextmanager
from random import Random
from typing import Protocol
from unittest.mock import patch

import trio
import trio._core._run as run_of_trio
from trio.testing import MockClock

from slimjobs.core.node import startup
from slimjobs.core.node.configuration import source
from slimjobs.eventlog.transport import outgoing
from tests.simulation.programs.checked_machine import CheckedMachine
from tests.simulation.programs.disk_task import DiskTask
from tests.simulation.programs.network import dial
from tests.simulation.programs.process import current_configuration

SLOWEST_THREAD_SECONDS = 0.002


class Secrets:
    """Replaces the module `secrets`."""

    def __init__(self, random: Random) -> None:
        self._random = random

    def token_hex(self, size: int) -> str:
        return self._random.randbytes(size).hex()

    def token_bytes(self, size: int) -> bytes:
        return self._random.randbytes(size)

    def randbits(self, size: int) -> int:
        return self._random.getrandbits(size)


class RunSync(Protocol):
    """The signature of `trio.to_thread.run_sync`."""

    async def __call__[T](
        self, work: Callable[..., T], *given: object, abandon_on_cancel: bool = False, limiter: object = None
    ) -> T: ...


def no_threads(random: Random) -> RunSync:
    """Replaces threads: their work is done in the event loop, a moment later."""

    async def run_sync[T](
        work: Callable[..., T], *given: object, abandon_on_cancel: bool = False, limiter: object = None
    ) -> T:
        await trio.sleep(random.uniform(0, SLOWEST_THREAD_SECONDS))
        return work(*given)

    return run_sync


def run_in_place(function, *given):
    """Replaces a thread's call into the event loop. The nodes have no memory limit, so no such call has to wait."""
    try:
        function(*given).send(None)
    except StopIteration as done:
        return done.value
    raise AssertionError(f"{function} waits, which the work of a simulated thread cannot")


@contextmanager
def seeded(seed: int) -> Iterator[None]:
    """Within this context, everything that trio and the parts of a node leave to chance follows from the seed."""
    scheduling, random = run_of_trio._r, Random(seed)
    before = scheduling.getstate()
    with ExitStack() as stack:
        stack.callback(scheduling.setstate, before)
        scheduling.seed(random.getrandbits(64))
        stack.enter_context(patch.object(run_of_trio, "_ALLOW_DETERMINISTIC_SCHEDULING", True))
        stack.enter_context(patch.object(trio.to_thread, "run_sync", no_threads(random)))
        stack.enter_context(patch.object(trio.from_thread, "run", run_in_place))
        stack.enter_context(patch.object(startup, "secrets", Secrets(random)))
        stack.enter_context(patch.object(startup, "DiskThread", DiskTask))
        stack.enter_context(patch.object(startup, "Machine", CheckedMachine))
        stack.enter_context(patch.object(source, "texts_at", current_configuration))
        stack.enter_context(patch.object(outgoing, "random", random))
        stack.enter_context(patch.object(outgoing, "dial", dial))
        yield


def run(seed: int, scenario: Callable[[], Awaitable[None]]) -> None:
    """Run this to its end. The clock jumps ahead whenever all tasks wait."""
    clock = MockClock(autojump_threshold=0)
    clock.jump(Random(seed).uniform(1, 1e5))
    with seeded(seed):
        trio.run(scenario, clock=clock, strict_exception_groups=True)
