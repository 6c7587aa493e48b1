"""A replica of a service: runs one process after another for as long as it is wanted.

Stands between `service_manager.py`, which makes replicas and tells them when the service has changed, and an `Attempt`
for each process. The first process that ends is replaced at once, later ones with the back-off of a run's attempts.
After one that lasted as long as the longest back-off, this starts afresh, as when a kubelet restarts containers.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Final

import structlog
import trio

from slimjobs.core.configuration.services import Service
from slimjobs.core.orchestrators.process.attempts import Attempt
from slimjobs.core.orchestrators.process.orphans import SERVICE_OUTPUT, kill_orphans, service_mark
from slimjobs.core.orchestrators.process.outputs import OutputFile
from slimjobs.core.orchestrators.process.port_probe import ProbeBackoff, is_listening
from slimjobs.core.orchestrators.process.programs import minimal
from slimjobs.core.orchestrators.process.run_drivers import RunnerContext
from slimjobs.core.orchestrators.process.services import (
    ServiceState,
    blocked,
    ended,
    exit_message,
    same_program,
    started,
)
from slimjobs.core.orchestrators.process.states import KEEPER_LOST, Exit
from slimjobs.core.retries import MAX_BACKOFF_SECONDS, backoff

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.runner")

_LAST_WORDS: Final = 200

Step = Callable[[ServiceState], ServiceState]


class Replica:
    """Runs one place of a service. `kept` returns the service as it is wanted, `change` reports what happened here."""

    def __init__(
        self,
        at: RunnerContext,
        place: int,
        output: Path,
        kept: Callable[[], ServiceState | None],
        change: Callable[[Step], None],
    ) -> None:
        self._at = at
        self._place = place
        self._output = output
        self._kept = kept
        self._change = change
        self._serves: Service | None = None
        self._relieved = trio.Event()

    def notify(self) -> None:
        """The service has changed: end the process that runs here, unless it is still wanted."""
        wanted = self._wanted()
        if self._serves is None or wanted is None or not same_program(wanted, self._serves):
            self._relieved.set()

    async def run(self) -> None:
        """Run what is wanted here until nothing is. Returns when nothing of it is left."""
        while (wanted := self._wanted()) is not None:
            self._serves, self._relieved = wanted, trio.Event()
            await self._serve(wanted)

    def _wanted(self) -> Service | None:
        kept = self._kept()
        if kept is None or self._place >= kept.replicas or self._at.closing.is_set():
            return None
        return kept.declared

    async def _serve(self, service: Service) -> None:
        """Run one process after another until this program is no longer wanted here."""
        failures = 0
        while await self._may_begin(service.ready_port):
            began = trio.current_time()
            await self._run_process(service)
            if self._lasted(trio.current_time() - began):
                failures = 0
            await self._pause(backoff(failures, self._at.settings.backoff_seconds) if failures else 0)
            failures += 1

    def _lasted(self, seconds: float) -> bool:
        return seconds >= MAX_BACKOFF_SECONDS * self._at.settings.backoff_seconds

    # Something that answers before any process of ours runs is a stranger, and would be mistaken for the service.
    async def _may_begin(self, port: int) -> bool:
        """Wait until the port is free, or used by another replica. False if this is no longer wanted."""
        pauses = ProbeBackoff()
        while not self._relieved.is_set():
            kept = self._kept()
            if (kept is not None and kept.running) or not await is_listening(port):
                break
            self._tell(lambda kept: blocked(kept, f"port {port} is taken by another process"))
            await self._pause(pauses.next_seconds())
        return not self._relieved.is_set()

    async def _run_process(self, service: Service) -> None:
        """Run one process until nothing of it is left."""
        self._tell(lambda kept: started(kept, self._place))
        variables = {**minimal(os.environ), SERVICE_OUTPUT: os.fspath(self._output)}
        attempt = Attempt(self._place, self._output, self._at.outputs.max_bytes, service.command, variables)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._end_when_relieved, attempt)
            exit = await attempt.run(self._at.guard)
            nursery.cancel_scope.cancel()
        if not self._relieved.is_set():
            await self._lose(exit)
        if exit is KEEPER_LOST:
            await trio.to_thread.run_sync(kill_orphans, service_mark(self._output))

    async def _end_when_relieved(self, attempt: Attempt) -> None:
        await self._relieved.wait()
        await self._at.end(attempt)

    async def _lose(self, exit: Exit) -> None:
        """Report that a process has ended that was to stay."""
        last_words = await trio.to_thread.run_sync(_last_words, self._output)
        trouble = exit_message(exit, last_words)
        self._tell(lambda kept: ended(kept, self._place, trouble))
        _log.warning("a service's process ended", output=str(self._output), reason=trouble, last_words=last_words)

    def _tell(self, step: Step) -> None:
        """Report what has happened, unless this is no longer wanted."""
        if not self._relieved.is_set():
            self._change(step)

    async def _pause(self, seconds: float) -> None:
        with trio.move_on_after(seconds):
            await self._relieved.wait()


def _last_words(output: Path) -> str:
    """The last line of an output. Empty if there is none."""
    try:
        file = OutputFile(output)
    except OSError:
        return ""
    line, _ = file.read_chunk(file.tail(1))
    return line.decode(errors="replace").strip()[-_LAST_WORDS:]
