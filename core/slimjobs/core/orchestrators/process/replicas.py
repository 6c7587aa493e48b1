"""A replica of a service: runs one process after another for as long as it is wanted.

`service_manager.py` creates replicas and notifies them of changes. Each process is an `Attempt`. The first process that
ends is replaced at once, later ones with the back-off of a run's attempts. After one that lasted as long as the longest
back-off, the back-off is reset, as when a kubelet restarts containers.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

import structlog
import trio

from slimjobs.core.configuration.document.services import Service
from slimjobs.core.orchestrators.process import services
from slimjobs.core.orchestrators.process.attempts import Attempt, Guard
from slimjobs.core.orchestrators.process.orphans import SERVICE_OUTPUT, kill_orphans, service_mark
from slimjobs.core.orchestrators.process.output_budget import BASIC_OUTPUT_BYTES
from slimjobs.core.orchestrators.process.outputs.tracks import CHUNK_BYTES, RingFile, tail_position
from slimjobs.core.orchestrators.process.port_probe import ProbeBackoff, is_listening
from slimjobs.core.orchestrators.process.programs import base_environment
from slimjobs.core.orchestrators.process.run_drivers import RunnerContext
from slimjobs.core.orchestrators.process.states import KEEPER_LOST, Exit
from slimjobs.core.retries import MAX_BACKOFF_FACTOR, backoff

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.runner")

_MAX_LAST_LINE_LENGTH: Final = 200

Step = Callable[[services.ServiceState], services.ServiceState]


class Replica:
    """One replica of a service. `state` returns the service's current state, `change` applies a step to it."""

    def __init__(
        self,
        context: RunnerContext,
        guard: Guard,
        ordinal: int,
        output: Path,
        state: Callable[[], services.ServiceState | None],
        change: Callable[[Step], None],
    ) -> None:
        self._context = context
        self._guard = guard
        self._ordinal = ordinal
        self._output = output
        self._state = state
        self._change = change
        self._service: Service | None = None
        self._stopping = trio.Event()

    def notify(self) -> None:
        """The service has changed: end the process that runs here, unless it is still wanted."""
        desired = self._desired()
        if self._service is None or desired is None or not services.same_program(desired, self._service):
            self._stopping.set()

    async def run(self) -> None:
        """Run the declared program until this replica is scaled away. Returns when all its processes are gone."""
        while (desired := self._desired()) is not None:
            self._service, self._stopping = desired, trio.Event()
            await self._serve(desired)

    def _desired(self) -> Service | None:
        state = self._state()
        if state is None or self._ordinal >= state.replicas or self._context.closing.is_set():
            return None
        return state.declared

    async def _serve(self, service: Service) -> None:
        """Run one process after another until this program is no longer wanted here."""
        failures = 0
        while await self._wait_for_port(service.ready_port):
            began = trio.current_time()
            await self._run_process(service)
            if trio.current_time() - began >= MAX_BACKOFF_FACTOR * self._context.settings.backoff_seconds:
                failures = 0
            await self._pause(backoff(failures, self._context.settings.backoff_seconds) if failures else 0)
            failures += 1

    # A listener that exists before any replica runs is an unrelated process, and would be mistaken for the service.
    async def _wait_for_port(self, port: int) -> bool:
        """Wait until the port is free, or used by another replica. False if this is no longer wanted."""
        backoff = ProbeBackoff()
        while not self._stopping.is_set():
            state = self._state()
            if (state is not None and state.running) or not await is_listening(port):
                break
            self._report(lambda state: services.blocked(state, f"port {port} is taken by another process"))
            await self._pause(backoff.next_seconds())
        return not self._stopping.is_set()

    async def _run_process(self, service: Service) -> None:
        """Run one process until nothing of it is left."""
        self._report(lambda state: services.started(state, self._ordinal))
        variables = {**base_environment(os.environ), SERVICE_OUTPUT: os.fspath(self._output)}
        attempt, limit = Attempt(self._ordinal), min(self._context.outputs.max_bytes, BASIC_OUTPUT_BYTES)
        with suppress(OSError):  # the output of the process before
            await trio.to_thread.run_sync(self._output.unlink)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._terminate_on_stop, attempt)
            exit = await attempt.run(self._guard, self._output, limit, service.command, variables)
            nursery.cancel_scope.cancel()
        if not self._stopping.is_set():
            await self._report_exit(exit)
        if exit is KEEPER_LOST:
            await trio.to_thread.run_sync(kill_orphans, service_mark(self._output))

    async def _terminate_on_stop(self, attempt: Attempt) -> None:
        await self._stopping.wait()
        await self._context.terminate(attempt)

    async def _report_exit(self, exit: Exit) -> None:
        """Report the unexpected exit of a process."""
        last_line = await trio.to_thread.run_sync(_last_line, self._output)
        error = services.exit_message(exit, last_line)
        self._report(lambda state: services.ended(state, self._ordinal, error))
        _log.warning("a service's process ended", output=str(self._output), reason=error, last_words=last_line)

    def _report(self, step: Step) -> None:
        """Apply a step to the service, unless this replica is stopping."""
        if not self._stopping.is_set():
            self._change(step)

    async def _pause(self, seconds: float) -> None:
        with trio.move_on_after(seconds):
            await self._stopping.wait()


def _last_line(output: Path) -> str:
    """The last line of an output. Empty if there is none."""
    try:
        file = RingFile(output)
    except OSError:
        return ""
    line = file.read(tail_position(file, 1), CHUNK_BYTES)
    return line.decode(errors="replace").strip()[-_MAX_LAST_LINE_LENGTH:]
