"""`slimjobs serve`: runs a node until SIGTERM or SIGINT, and logs its address once it is ready."""

from __future__ import annotations

import os
import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Final

import structlog
import trio

from slimjobs.core.attention import AttentionEntry
from slimjobs.core.configuration.settings.settings import OrchestratorKind, Settings
from slimjobs.core.node.configuration.memory import reserve_at_start
from slimjobs.core.node.configuration.source import ConfigurationSource
from slimjobs.core.node.held_level import LevelTooOldToHold
from slimjobs.core.node.host import SERVICE_ACCOUNT, detect_environment
from slimjobs.core.node.program import LevelNotHeld, StateDiverged, VersionTooOld
from slimjobs.core.orchestrators.errors import AddressTaken, CgroupUnusable, DamagedObject, EngineAddressInvalid
from slimjobs.core.orchestrators.kubernetes.api_server.access import Access, AccessUnusable, PodAccess, find_access
from slimjobs.core.surroundings import POD_VARIABLE, in_container
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.server.assembly import RunningNode, run_node
from slimjobs.deploy.server.directory import DirectoryUnusable
from slimjobs.deploy.server.heap import memory_budget, release_free_memory, share_one_arena
from slimjobs.deploy.server.installation import with_installation
from slimjobs.deploy.server.log_messages import configure_logging
from slimjobs.deploy.server.peer_discovery import find_peers
from slimjobs.deploy.server.peering import PortUnavailable
from slimjobs.deploy.server.process import failures_as_exit_codes, stop_on_signal
from slimjobs.deploy.server.start_memory import exiting_before_a_kill
from slimjobs.deploy.server.threads import waiting_for_threads
from slimjobs.eventlog.storage.errors import DirectoryLocked, NewerFormat, StorageError
from slimjobs.eventlog.transport.tls import TlsUnusable
from slimjobs.http.server import AddressUnavailable, CertificateUnusable
from slimjobs.projections.fold import BrokenLog
from slimjobs.projections.snapshot import UnreadableSnapshot
lazy from slimjobs.deploy.server.volume import find_volume

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs")


def serve_until_stopped(
    settings: Settings, service_account: Path = SERVICE_ACCOUNT, *, lean_import_error: str = ""
) -> None:
    """Run a node until SIGTERM or SIGINT. Raises `CommandError` if it cannot start or go on."""
    share_one_arena()
    configure_logging(settings.log_level, settings.log_format)
    if lean_import_error:
        _log.warning(
            "this version of the web framework cannot be loaded in part, so the node needs about 9 MiB more memory",
            error=lean_import_error,
        )
    source = load_configuration(settings)
    access = load_access(settings, service_account)
    with failures_as_exit_codes(EXIT_CODES), waiting_for_threads(), exiting_before_a_kill(settings) as loaded:
        trio.run(_serve, settings, source, service_account, access, loaded)


def load_access(settings: Settings, service_account: Path) -> Access | None:
    """Access to Kubernetes, for a node whose jobs run there. Raises `CommandError` if it cannot work."""
    if settings.orchestrator is not OrchestratorKind.KUBERNETES:
        return None
    access = find_access(os.environ, service_account)
    try:
        access.load()
    except AccessUnusable as error:
        advice = "Set KUBECONFIG, run in a pod with a service account, or set SlimFaas__Orchestrator to Process."
        raise CommandError(ExitCode.USAGE, f"cannot access Kubernetes: {error}", advice) from None
    return access


def load_configuration(settings: Settings) -> ConfigurationSource:
    """Read the configuration that the settings name. Raises `CommandError` with all its problems."""
    source = ConfigurationSource.of(settings)
    source.load(reserve_at_start(memory_budget(settings)))
    if source.lacks_memory:
        raise CommandError(ExitCode.USAGE, *map(str, source.problems))
    if source.configuration is None:
        lines = ["the jobs configuration is invalid:", *map(str, source.problems)]
        if settings.jobs_configuration.strip().endswith((".json", ".yaml", ".yml")):
            lines.append(
                "SlimFaas__JobsConfiguration takes the JSON itself; to name a file, use "
                "SlimFaas__JobsConfigurationFile."
            )
        raise CommandError(ExitCode.USAGE, *lines)
    return source


# The first match counts, so subclasses of `StorageError` come before it.
EXIT_CODES: Final[Mapping[type[BaseException], ExitCode]] = {
    DirectoryLocked: ExitCode.IN_USE,
    AddressUnavailable: ExitCode.IN_USE,
    AddressTaken: ExitCode.IN_USE,
    PortUnavailable: ExitCode.IN_USE,
    CgroupUnusable: ExitCode.USAGE,
    EngineAddressInvalid: ExitCode.USAGE,
    TlsUnusable: ExitCode.USAGE,
    CertificateUnusable: ExitCode.USAGE,
    StateDiverged: ExitCode.DIVERGED,
    VersionTooOld: ExitCode.USAGE,
    DirectoryUnusable: ExitCode.USAGE,
    NewerFormat: ExitCode.USAGE,
    LevelTooOldToHold: ExitCode.USAGE,
    LevelNotHeld: ExitCode.USAGE,
    StorageError: ExitCode.DAMAGE,
    BrokenLog: ExitCode.DAMAGE,
    UnreadableSnapshot: ExitCode.DAMAGE,
    DamagedObject: ExitCode.DAMAGE,
}


async def _serve(
    settings: Settings,
    source: ConfigurationSource,
    service_account: Path,
    access: Access | None,
    loaded: threading.Event,
) -> None:
    stop, started = trio.Event(), trio.Event()
    async with trio.open_nursery() as nursery:
        await nursery.start(stop_on_signal, stop, started)
        nursery.start_soon(release_free_memory)
        settings, pod = await find_peers(settings, os.environ, service_account)
        watched_pod = pod if isinstance(access, PodAccess) else None  # otherwise Kubernetes may be another cluster
        in_pod = POD_VARIABLE in os.environ  # a pod need not mount a service account
        volume_faults: tuple[AttentionEntry, ...] = ()
        if in_pod:
            settings, volume_faults = await find_volume(settings, os.environ, service_account)
        in_pod |= settings.orchestrator is OrchestratorKind.DOCKER and in_container()
        if isinstance(access, PodAccess):
            settings = with_installation(settings, detect_environment(os.environ, service_account), pod)
        running: RunningNode = await nursery.start(
            run_node, settings, source, stop, access, watched_pod, in_pod, volume_faults
        )
        started.set()
        nursery.start_soon(_announce_when_ready, running, settings, loaded)
        await running.ended.wait()
        nursery.cancel_scope.cancel()


async def _announce_when_ready(running: RunningNode, settings: Settings, loaded: threading.Event) -> None:
    await running.ready.wait()
    loaded.set()
    _log.info(
        "ready",
        url=running.url,
        pid=os.getpid(),
        directory=str(settings.directory),
        orchestrator=str(settings.orchestrator),
    )
