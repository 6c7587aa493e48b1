"""The runner's `Executor` for containers: creates the container of each attempt, and removes it afterwards."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final

import structlog
import trio

from slimjobs.core import ports, retries
from slimjobs.core.orchestrators import abilities
from slimjobs.core.orchestrators.containers import creation, engine, images, programs, results
from slimjobs.core.orchestrators.containers.attempts import ContainerAttempt
from slimjobs.core.orchestrators.containers.own_container import OwnContainer
from slimjobs.core.orchestrators.process import attempt_files, states
from slimjobs.core.orchestrators.process.attempts import write_output
from slimjobs.core.orchestrators.process.executor import Linger, Report
from slimjobs.core.orchestrators.process.inputs import InputUnavailable
from slimjobs.core.orchestrators.process.outputs.directory import Outputs
from slimjobs.core.orchestrators.process.run_drivers import RunnerSettings
from slimjobs.core.orchestrators.process.store import ObjectStore

_log = structlog.get_logger("slimjobs.runner")

SWEEP_SECONDS: Final = 10.0
MAX_PULL_BACKOFF_SECONDS: Final = 300.0
_PARALLEL_CREATIONS: Final = 4
_NAME_CONFLICT_TRIES: Final = 5


class ContainerExecutor:
    """An `Executor` that runs each attempt in a container.

    `runner` is the id with which it labels its containers. `outage` returns why the engine is unavailable, if it is.
    """

    abilities = (*abilities.NEEDED_BY, abilities.CONTAINERS)
    outlives_runner = True

    def __init__(
        self,
        client: engine.Engine,
        *,
        store: ObjectStore,
        outputs: Outputs,
        closing: trio.Event,
        settings: RunnerSettings,
        environment: Mapping[str, str],
        runner: str,
        puller: images.ImagePuller,
        own: OwnContainer,
        outage: Callable[[], str],
    ) -> None:
        self._store = store
        self._outputs = outputs
        self._closing = closing
        self._settings = settings
        self._environment = environment
        self._engine = client
        self._runner = runner
        self._puller = puller
        self._own = own
        self._outage = outage
        self._clusters = {run.cluster for run in store}
        self._unremoved = {run.container for run in store if run.container and not run.running}
        self._creating = trio.Semaphore(_PARALLEL_CREATIONS)

    def program(self, job: ports.Job) -> states.Program | ports.Rejected | ports.Unavailable:
        """See `Executor`. No object is created during an outage, since its deadline would begin."""
        if found := list(programs.problems(job)):
            return ports.Rejected("; ".join(found))
        self._clusters.add(job.cluster)
        return ports.Unavailable(outage) if (outage := self._outage()) else programs.program(job)

    def new_attempt(self, number: int) -> ContainerAttempt:
        return ContainerAttempt(self._engine, self._store, number)

    async def prepare(self, attempt: ContainerAttempt, run: states.RunObject, report: Report) -> states.Preparation:
        """Create the container, however long its image or the engine takes. See `Executor`."""
        if not run.program.container:
            attempt.fail("create", "the run began as a process, before the orchestrator was changed")
        failed_pulls = itertools.count(1)
        while attempt.failure is None:
            try:
                image = images.parse_reference(programs.spec_of(run.program).image)
                container = await self._pull_and_create(attempt, run, image)
                digest = await images.digest_of_container(self._engine, container, image)
                attempt.may_start = True
                return states.Preparation(container, digest)
            except attempt_files.SecretUnavailable as error:
                attempt.failure = error.exit, error.output
            except (engine.EngineRefusal, InputUnavailable) as refusal:
                attempt.fail("create", refusal)
            except images.PullFailed as error:
                await report(states.IMAGE_PULL_BACK_OFF, str(error))
                seconds = retries.backoff(next(failed_pulls), self._settings.backoff_seconds)
                await trio.sleep(min(max(seconds, engine.RETRY_SECONDS), MAX_PULL_BACKOFF_SECONDS))
            except engine.EngineError as error:
                await report("EngineUnavailable", str(error))
                await trio.sleep(engine.RETRY_SECONDS)
        return states.NO_CONTAINER

    async def execute(
        self, attempt: ContainerAttempt, run: states.RunObject, limit: int, linger: Linger
    ) -> states.Exit:
        """See `Executor`. Nothing lingers: the kernel ends a container's processes with its first one."""
        output, attempt.output_flags = self._outputs.path(run.uid, attempt.number), self._outputs.flags(limit)

        async def detach_at_closing(watching: trio.CancelScope) -> None:
            await self._closing.wait()
            watching.cancel()

        exit = states.DETACHED
        try:
            await attempt.start(run.container, self._closing)
            async with trio.open_nursery() as nursery:
                nursery.start_soon(detach_at_closing, nursery.cancel_scope)
                exit = await attempt.watch(run, output, limit)
                nursery.cancel_scope.cancel()
            if attempt.failure is not None and exit is not states.DETACHED:
                exit, message = attempt.failure
                await trio.to_thread.run_sync(write_output, output, message, attempt.secrets)
            return exit
        finally:
            attempt.end()

    async def clean_up(self, run: states.RunObject) -> None:
        """Remove the attempt's container. If that fails, a sweep does it.

        A runner that was started on a copy of another's directory adopts that runner's containers too. It must not
        remove them, because their owner still has to read them.
        """
        if run.container and not self._is_needed(run.name, run.uid, str(run.last_attempt)):
            try:
                if (found := await self._engine.inspect(run.container)) and self._is_ours(found.labels):
                    await self._engine.remove(found.id)
            except engine.EngineError:
                self._unremoved.add(run.container)

    async def run(self) -> None:
        """Remove the containers that crashes, outages and cancellations have left behind, for ever."""
        refused: set[str] = set()
        while True:
            with suppress(engine.EngineError):
                refused = await self._sweep(refused)
            await trio.sleep(SWEEP_SECONDS)

    async def _sweep(self, logged: set[str]) -> set[str]:
        """Returns the containers that the engine refuses to remove."""
        refused = set()
        for container in await self._leftovers():
            try:
                await self._engine.remove(container)
                self._unremoved.discard(container)
            except engine.EngineRefusal as refusal:
                refused.add(container)
                if container not in logged and refusal.status != 409:  # 409: it is being removed
                    _log.warning("cannot remove a container", id=container, error=str(refusal))
        return refused

    async def _leftovers(self) -> set[str]:
        known = set(self._unremoved)
        try:
            listed = await self._engine.labelled(creation.RUNNER_LABEL, self._runner)
        except engine.EngineRefusal:  # after Podman has died amid a removal, it cannot list until that is repeated
            return known
        keys = creation.OBJECT_LABEL, creation.UID_LABEL, creation.ATTEMPT_LABEL
        leftovers = {
            each.id
            for each in listed
            if self._is_ours(labels := each.labels or {})
            and not self._is_needed(*(labels.get(key, "") for key in keys))
        }
        self._unremoved = (self._unremoved - known) | leftovers
        return leftovers

    def _is_ours(self, labels: Mapping[str, str]) -> bool:
        cluster, runner = labels.get(creation.CLUSTER_LABEL), labels.get(creation.RUNNER_LABEL)
        return runner == self._runner and cluster in self._clusters

    def _is_needed(self, name: str, uid: str, attempt: str) -> bool:
        """Whether this attempt runs or is the next to start, according to the disk."""
        run = self._store.get(name, uid)
        if run is None or run.removable:
            return False
        return attempt == str(run.last_attempt if run.running else run.last_attempt + 1)

    async def _pull_and_create(
        self, attempt: ContainerAttempt, run: states.RunObject, image: images.ImageReference
    ) -> str:
        if not image.is_always_pulled:
            try:
                return await self._create(attempt, run)
            except engine.EngineRefusal as refusal:
                if not refusal.is_missing_image:
                    raise
        await self._puller.pull(image)
        return await self._create(attempt, run)

    async def _create(self, attempt: ContainerAttempt, run: states.RunObject) -> str:
        async with self._store.with_input(run) as whole, self._creating:
            placement, secrets = await self._own.placement(), await _read_secrets(run.program)
            attempt.secrets = [value.encode() for value in secrets.values()]
            request = creation.create_request(
                whole, self._runner, placement, secrets, self._settings, self._environment
            )
            container = await self._create_named(creation.container_name(run), request)
            for network in creation.networks_of(programs.spec_of(run.program), placement)[1:]:
                await self._engine.call("POST", f"/networks/{network}/connect", {"Container": container})
            if run.program.keep_result:
                await results.create_result_file(self._engine, container)
            return container

    async def _create_named(self, name: str, request: object) -> str:
        """Create a container with this name.

        If one of our unstarted containers already has the name, an interrupted try has left it behind, and it is
        removed.
        """
        # Podman keeps the name if it dies amid a creation. That remnant has no labels, so it is not ours to remove.
        for candidate in (name, f"{name}-again"):
            for _ in range(_NAME_CONFLICT_TRIES):
                try:
                    return await self._engine.create(candidate, request)
                except engine.EngineRefusal as refusal:
                    if not (refusal.is_name_conflict and await self._free_name(candidate)):
                        raise
        raise engine.EngineRefusal(409, f"the name {name} is already in use")

    async def _free_name(self, name: str) -> bool:
        """Remove the container that has this name, if it is ours and unstarted.

        Returns whether to try the name again.
        """
        found = await self._engine.inspect(name)
        if found is None:  # the earlier request may still be in progress
            await trio.sleep(engine.RETRY_SECONDS)
        elif self._is_ours(found.labels) and found.state.is_unstarted:
            await self._engine.remove(found.id)
        else:
            return False
        return True


async def _read_secrets(program: states.Program) -> dict[str, str]:
    secrets = await trio.to_thread.run_sync(attempt_files.read_secrets, program) if program.secret_files else {}
    for name, value in secrets.items():
        if value.encode(errors="replace").decode() != value:
            raise attempt_files.SecretUnavailable(name, "it is not UTF-8, which the container engine requires")
    return secrets
