"""Opens what executes a node's runs: Kubernetes, a shared runner, or the node's own runner."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from typing import NamedTuple

import trio

from slimjobs.core.configuration.settings.settings import OrchestratorKind, Settings
from slimjobs.core.machine.machine import Machine
from slimjobs.core.node.declared_services import Declaration, DeclaredServices
from slimjobs.core.node.startup import OpenedNode
from slimjobs.core.orchestrators.kubernetes.api_server.access import Access
from slimjobs.core.ports import Authenticator, Discovery, NullAuthenticator, Orchestrator
from slimjobs.deploy.server.directory import RUNNER_FOLDER, lock_directory
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.histogram import Histogram
lazy from slimjobs.core.orchestrators.abilities import CONTAINERS
lazy from slimjobs.core.orchestrators.kubernetes.api_server.api import Api, open_api
lazy from slimjobs.core.orchestrators.kubernetes.callers.authenticator import open_authenticator
lazy from slimjobs.core.orchestrators.kubernetes.discovery.discovery import open_discovery
lazy from slimjobs.core.orchestrators.kubernetes.runs.jobs import open_jobs
lazy from slimjobs.core.orchestrators.kubernetes.runs.patch_right import PatchRight
lazy from slimjobs.core.orchestrators.kubernetes.runs.stripped_gates import StrippedGates
lazy from slimjobs.core.orchestrators.kubernetes.status.ownership import Ownership
lazy from slimjobs.core.orchestrators.shared import claim_runner, open_remote
lazy from slimjobs.deploy.server.runner import open_own_runner


class Backend(NamedTuple):
    """A node's orchestrator, service discovery and authenticator, and on Kubernetes their API client."""

    orchestrator: Orchestrator
    discovery: Discovery
    authenticator: Authenticator
    api: Api | None = None
    patch_right: PatchRight | None = None
    stripped_gates: StrippedGates | None = None
    reviews_tokens: Callable[[], Awaitable[bool]] | None = None
    """Whether the authenticator can check the token of a service account."""
    identify_runner: Callable[[Callable[[str], None]], None] = lambda _: None
    """Calls its argument with the id of the shared runner, now and whenever that changes."""
    enforces_resources: Callable[[], bool] = lambda: False
    """Whether the runner has `SlimFaas__EnforceResources`."""

    @property
    def calls(self) -> Mapping[tuple[str, str], Histogram]:
        """Durations of calls to the API server."""
        return {} if self.api is None else self.api.durations


@asynccontextmanager
async def open_kubernetes(
    access: Access, namespace: str, installation: str, machine: Machine
) -> AsyncIterator[Backend]:
    """The backend for one namespace of a Kubernetes cluster."""

    def chosen_pod(run: RunId) -> str | None:
        if (active := machine.state.active.get(run)) is None:
            return None
        return "" if active.chosen_pod is None else active.chosen_pod.uid

    def definition_of(run: RunId) -> str | None:
        active = machine.state.active.get(run)
        return None if active is None else machine.state.versions[active.definition].name

    def ownership() -> Ownership:
        return Ownership(
            machine.state.cluster,
            installation,
            has_finished=lambda run: run in machine.state.finished,
            chosen_pod=chosen_pod,
            definition_of=definition_of,
            is_declared=lambda name: name in machine.state.current,
        )

    async with (
        open_api(access) as api,
        open_jobs(api, namespace, ownership, machine.attempt_starts) as jobs,
        open_discovery(api, namespace) as discovery,
        open_authenticator(api, namespace) as authenticator,
    ):
        yield Backend(
            jobs, discovery, authenticator, api, jobs.patch_right, jobs.stripped_gates, authenticator.reviews_tokens
        )


@asynccontextmanager
async def open_backend(
    settings: Settings, opened: OpenedNode, declaration: Declaration, access: Access | None, stop: trio.Event
) -> AsyncIterator[Backend]:
    """Open Kubernetes if `access` is given, else the shared runner, else the node's own.

    The node's own runner locks its folder in the node's directory, so that no `slimjobs runner` can use that.
    """
    if access is not None:
        async with open_kubernetes(access, settings.namespace, settings.installation or "", opened.machine) as backend:
            yield backend
        return

    if settings.runner is not None:
        required = (CONTAINERS,) if settings.orchestrator is OrchestratorKind.DOCKER else ()
        with claim_runner(settings.runner, opened.incarnation):
            async with open_remote(
                settings.runner, required=required, refuses_container_jobs=settings.refuses_container_jobs
            ) as remote:
                yield Backend(
                    remote,
                    DeclaredServices(remote, declaration),
                    NullAuthenticator(),
                    identify_runner=remote.identify,
                    enforces_resources=remote.enforces_resources,
                )
    else:
        runner_directory = settings.directory / RUNNER_FOLDER
        async with (
            lock_directory(runner_directory),
            open_own_runner(
                runner_directory, settings, lock_fd=opened.lock_fd, volume=opened.volume, closing=stop
            ) as runner,
        ):
            yield Backend(
                runner,
                DeclaredServices(runner, declaration),
                NullAuthenticator(),
                enforces_resources=lambda: settings.enforce_resources,
            )
