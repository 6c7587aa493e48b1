"""One attempt's container, from its start or adoption to its exit. Only an inspection decides that it has ended."""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import Final
from urllib.parse import quote

import msgspec
import structlog
import trio

from slimjobs.core.orchestrators.containers import engine, objects, programs, proxies, results
from slimjobs.core.orchestrators.containers.exits import CONTAINER_LOST, START_FORGOTTEN, read_exit, start_error
from slimjobs.core.orchestrators.containers.interruptions import StopDetector
from slimjobs.core.orchestrators.containers.mounts import mount_warnings
from slimjobs.core.orchestrators.containers.output import OutputCopy
from slimjobs.core.orchestrators.process import orphans, states
from slimjobs.core.orchestrators.process.attempt_files import secret_warnings
from slimjobs.core.orchestrators.process.store import ObjectStore

_log = structlog.get_logger("slimjobs.runner")

LATE_START_SECONDS: Final = 5.0
"""How long to wait for a container to show as started, in case the response to the start request was lost."""

SIGNAL_RESPONSE_SECONDS: Final = 5.0
"""How long an exit waits for the response to a signal. If the engine refuses the signal, the exit came first."""

INSPECTION_SECONDS: Final = 30.0
_FOLLOW_AFTER_SECONDS: Final = 0.25


class ContainerAttempt:
    """A `LiveAttempt` in a container.

    The executor sets `may_start` when it has created the container. If it could not, it sets `failure` to the exit and
    the output to record instead. An adopted attempt has neither.
    """

    def __init__(self, client: engine.Engine, store: ObjectStore, number: int) -> None:
        self.number = number
        self.ended = False
        self.interrupted = False
        self.may_start = False
        self.failure: tuple[states.Exit, bytes] | None = None
        self.secrets: list[bytes] = []
        self.output_flags = 0
        self._engine = client
        self._store = store
        self._secret_names: set[str] = set()
        self._is_watched = False  # the engine has answered ever since this runner last saw the container run
        self._terminate = trio.Event()
        self._kill = trio.Event()
        self._signalling = trio.Lock()
        self._new_output = trio.Event()

    def terminate(self) -> None:
        """Send the image's stop signal, as soon as the engine is reachable."""
        self._terminate.set()

    def kill(self) -> None:
        """Send SIGKILL, as soon as the engine is reachable."""
        self._terminate.set()
        self._kill.set()

    async def wait_for_output(self) -> None:
        """See `LiveAttempt`."""
        if not self.ended:
            await self._new_output.wait()

    def end(self) -> None:
        """Tell the readers that the output is complete."""
        self.ended = True
        self._on_output()

    def fail(self, action: str, cause: object) -> None:
        """Let the attempt end with `StartError`."""
        self.failure = start_error(str(cause)), f"slimjobs: cannot {action} the container: {cause}\n".encode()

    async def start(self, container: str, runner_closing: trio.Event) -> None:
        """Start the container if this attempt has created it. The request is repeated only if it was never sent."""
        while self.may_start:
            self.may_start = False
            try:
                await self._engine.call("POST", f"/containers/{container}/start")
                self._is_watched = True
            except engine.EngineUnreachable:
                await trio.sleep(engine.RETRY_SECONDS)
                self.may_start = not (runner_closing.is_set() or self._terminate.is_set())
            except engine.EngineRefusal as refusal:
                self.fail("start", refusal)
            except engine.EngineError as error:
                _log.warning("it is not known yet whether a container has started", id=container, error=str(error))

    async def watch(self, run: states.RunObject, output: Path, limit: int) -> states.Exit:
        """Wait until nothing of the container runs, and keep its output. Cancelling this leaves it running."""
        self._secret_names = {name for name, _ in run.program.secret_files}
        found = await self._inspect_started(run.container) if run.container else None
        if found is not None and self._is_start_forgotten(found):
            with suppress(OSError):  # only a runner on the engine's host can see the processes
                await trio.to_thread.run_sync(orphans.kill_orphans, orphans.run_mark(run.run))
            await self._watch_started(run, found, output, limit)
            return START_FORGOTTEN  # the container is the only evidence, so it stays until this is written
        if found is None or found.state.is_unstarted:
            exit = CONTAINER_LOST
        else:
            self.failure = None  # it has started, whatever the response said
            exit = await self._watch_started(run, found, output, limit)
        if exit is CONTAINER_LOST and found is not None:  # it must not start or go on beside the next attempt
            await _until_done("remove", self._engine.remove, run.container)
        return exit

    def _is_start_forgotten(self, found: objects.InspectedContainer) -> bool:
        """Whether the container may have a process that no request can end.

        Docker records a start after the program has begun. If it dies in between, it shows the container as created,
        and removes it without killing anything. It only opens a log for the process. Podman's removal does kill.
        """
        has_failed = self.failure is not None or found.state.exit_code != 0
        return found.state.is_unstarted and bool(found.log_path) and not (has_failed or self._engine.is_podman)

    async def _watch_started(
        self, run: states.RunObject, found: objects.InspectedContainer, output: Path, limit: int
    ) -> states.Exit:
        # The files of the secrets may have changed since the container was created.
        variables = dict(each.partition("=")[::2] for each in found.config.env or ())
        values = {name: variables.get(name, "") for name, _ in run.program.secret_files}
        logins = proxies.logins(proxies.inherited_variables(variables, run.program))
        secrets = [value.encode() for value in (*values.values(), *logins)]
        spec, stops = programs.spec_of(run.program), StopDetector(self._engine, self._store, run, found)
        with closing(
            await trio.to_thread.run_sync(OutputCopy, output, limit, self.output_flags, secrets, self._on_output)
        ) as copy:
            async with trio.open_nursery() as nursery:
                if not found.state.has_ended:
                    nursery.start_soon(self._follow, found.id, copy)
                    nursery.start_soon(self._send_signals, found)
                    if not spec.finishes_on_stop:
                        nursery.start_soon(self._follow_events, stops)
                exit = await self._wait(found)
                with trio.move_on_after(SIGNAL_RESPONSE_SECONDS):
                    await self._signalling.acquire()  # never released, since no further signal is needed
                nursery.cancel_scope.cancel()
            if exit.succeeded and not (spec.finishes_on_stop or self.interrupted):
                exit = await stops.judge(exit, was_watched=self._is_watched)
            try:
                await engine.until_answered(partial(copy.read_rest, self._engine, found.id))
                await copy.finish()
            except engine.EngineRefusal as refusal:
                await copy.finish(f"cannot read the rest of the output: {refusal}")
        if exit is CONTAINER_LOST:
            return exit
        of_mounts = await mount_warnings(self._engine, found.id, spec.options.mounts)
        exit = msgspec.structs.replace(exit, warnings=(*exit.warnings, *of_mounts, *secret_warnings(values)))
        if not run.program.keep_result:
            return exit
        result = await engine.until_answered(partial(results.read_result, self._engine, found.id, secrets))
        return msgspec.structs.replace(exit, result=result)

    async def _inspect_started(self, container: str) -> objects.InspectedContainer | None:
        found = await self._inspect(container)
        deadline = -math.inf if self.failure else trio.current_time() + LATE_START_SECONDS
        while found is not None and found.state.is_unstarted and trio.current_time() < deadline:
            await trio.sleep(engine.RETRY_SECONDS)
            found = await self._inspect(container)
        return found

    async def _wait(self, found: objects.InspectedContainer | None) -> states.Exit:
        next_wait_at = -math.inf
        while found is not None and not (found.state.has_ended or found.state.is_unstarted):
            self._is_watched = True
            await trio.sleep_until(next_wait_at)
            next_wait_at = trio.current_time() + engine.RETRY_SECONDS
            try:
                with trio.move_on_after(INSPECTION_SECONDS):
                    await self._engine.call("POST", f"/containers/{found.id}/wait")
            except engine.EngineError as error:
                self._is_watched = isinstance(error, engine.EngineRefusal)
            found = await self._inspect(found.id)
        return CONTAINER_LOST if found is None else await read_exit(self._engine, found, was_killed=self._kill.is_set())

    async def _inspect(self, container: str) -> objects.InspectedContainer | None:
        with suppress(engine.EngineError):
            return self._without_input(await self._engine.inspect(container))
        self._is_watched = False
        return self._without_input(await _until_done("inspect", self._engine.inspect, container))

    def _without_input(self, found: objects.InspectedContainer | None) -> objects.InspectedContainer | None:
        """Keep only the variables that may have to be masked. The others can be large."""
        if found is None:
            return None
        named = ((each.partition("=")[0], each) for each in found.config.env or ())
        env = [each for name, each in named if name in self._secret_names or proxies.is_proxy_variable(name)]
        return msgspec.structs.replace(found, config=msgspec.structs.replace(found.config, env=env))

    async def _follow(self, container: str, copy: OutputCopy) -> None:
        await trio.sleep(_FOLLOW_AFTER_SECONDS)  # a short job needs only the request after its exit
        await copy.follow(self._engine, container)

    async def _follow_events(self, stops: StopDetector) -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(stops.follow)
            await self._terminate.wait()  # the next signal is our own
            nursery.cancel_scope.cancel()

    async def _send_signals(self, container: objects.InspectedContainer) -> None:
        async def send(signal: str | int) -> None:
            target = f"/containers/{container.id}/kill?signal={quote(str(signal))}"
            with suppress(engine.EngineRefusal):  # it has just ended
                await engine.until_answered(partial(deliver, target))

        async def deliver(target: str) -> None:
            async with self._signalling:
                was_interrupted = self.interrupted
                self.interrupted = True  # before the response, which may never come
                try:
                    await self._engine.call("POST", target)
                except engine.EngineError:
                    self.interrupted = was_interrupted
                    raise

        await self._terminate.wait()
        await send(container.config.stop_signal or "SIGTERM")
        await self._kill.wait()
        while True:
            await send("SIGKILL")
            await trio.sleep(engine.RETRY_SECONDS)

    def _on_output(self) -> None:
        self._new_output.set()
        self._new_output = trio.Event()


async def _until_done[T](action: str, request: Callable[[str], Awaitable[T]], container: str) -> T:
    """Repeat a request without which the attempt cannot end, even if the engine refuses it."""
    logged = False
    while True:
        try:
            return await request(container)
        except engine.EngineError as error:
            if not (logged or isinstance(error, engine.EngineUnreachable)):
                _log.warning(f"cannot {action} a container; trying again", id=container, error=str(error))
                logged = True
        await trio.sleep(engine.RETRY_SECONDS)
