"""Finds the peers of a node: those in SlimData__Peers; else, in a pod, those of its StatefulSet; else none.

A node that wrongly finds no peers founds a cluster of its own. So a pod whose name ends in an ordinal does not start
until the API server has reported whether its StatefulSet exists.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

import structlog

from slimjobs.core.configuration.settings.setting_types import Peer
from slimjobs.core.configuration.settings.settings import Settings, conflicts
from slimjobs.core.configuration.settings.stateful_set import StatefulSet, parse_pod_name, peers_of, why_no_peers
from slimjobs.core.node.host import detect_environment
from slimjobs.core.surroundings import POD_VARIABLE
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.server.peering import RAFT_PORT
lazy from slimjobs.core.orchestrators.kubernetes.api_server.access import PodAccess
lazy from slimjobs.core.orchestrators.kubernetes.api_server.api import open_api
lazy from slimjobs.core.orchestrators.kubernetes.discovery.stateful_sets import (
    LookupTimeout,
    Timeouts,
    find_stateful_set,
)

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs")


class OwnPod(NamedTuple):
    """The node's own pod, as one of a StatefulSet."""

    stateful_set: StatefulSet
    ordinal: int


async def find_peers(
    settings: Settings,
    environment: Mapping[str, str],
    service_account: Path,
    timeouts: Timeouts | None = None,
) -> tuple[Settings, OwnPod | None]:
    """The settings, with peers from the StatefulSet if they name none and this pod belongs to one; and that pod.

    The pod's name is taken from SlimData__Name, and then from the host name if that differs. Raises `CommandError` if
    the peers cannot be determined, or if the settings contradict them.
    """
    if settings.peers or POD_VARIABLE not in environment:
        return settings, None
    detected = detect_environment(environment, service_account)
    lookup = _Lookup(service_account, environment, detected.namespace, timeouts)
    for name in dict.fromkeys((settings.node_name, detected.host_name)):
        parsed = parse_pod_name(name)
        stateful_set = None if parsed is None else await _stateful_set(parsed.name, settings, lookup)
        if parsed is not None and stateful_set is not None:
            pod = OwnPod(stateful_set, parsed.ordinal)
            return _with_peers_of(pod, settings), pod
    _log.info("running as a single node: the pod belongs to no StatefulSet, and SlimData__Peers is not set")
    return settings, None


def peers_in(pod: OwnPod, settings: Settings) -> tuple[Peer, ...]:
    """The expected nodes, including this pod."""
    return peers_of(pod.stateful_set, pod.ordinal, settings.raft_port or RAFT_PORT)


class _Lookup(NamedTuple):
    service_account: Path
    environment: Mapping[str, str]
    namespace: str | None
    timeouts: Timeouts | None


async def _stateful_set(name: str, settings: Settings, lookup: _Lookup) -> StatefulSet | None:
    service_account, environment, namespace, timeouts = lookup
    if namespace is None:
        raise _unknown_peers_error(
            settings, f"{service_account / 'namespace'}, which contains the namespace, cannot be read"
        )
    try:
        async with open_api(PodAccess(service_account, environment)) as api:
            return await find_stateful_set(api, namespace, name, timeouts)
    except LookupTimeout as error:
        raise _unknown_peers_error(
            settings,
            f"the API server did not answer whether the StatefulSet {name} exists in {namespace}: {error}",
            "Allow its service account to get statefulsets of the API group apps there (RBAC).",
        ) from None


def _with_peers_of(pod: OwnPod, settings: Settings) -> Settings:
    if reason := why_no_peers(pod.stateful_set):
        raise _unknown_peers_error(settings, reason)
    if settings.raft_port == 0:
        raise _unknown_peers_error(
            settings, "SlimData__Port is 0 (any free port), but the other pods must know the port"
        )
    peers = peers_in(pod, settings)
    found = dataclasses.replace(settings, peers=peers)
    if problems := [*conflicts(found)]:
        raise CommandError(
            ExitCode.USAGE, *problems, f"The peers are the pods of the StatefulSet {pod.stateful_set.name}."
        )
    _log.info(
        "using the pods of the StatefulSet as peers", name=pod.stateful_set.name, peers=[peer.name for peer in peers]
    )
    return found


def _unknown_peers_error(settings: Settings, reason: str, *advice: str) -> CommandError:
    return CommandError(
        ExitCode.USAGE,
        f"SlimData__Peers is not set, and the peers of {settings.node_name} cannot be determined: {reason}",
        *advice,
        f"Or set SlimData__Peers; for a single node: {settings.node_name}=127.0.0.1:{RAFT_PORT}. Nothing was started.",
    )
