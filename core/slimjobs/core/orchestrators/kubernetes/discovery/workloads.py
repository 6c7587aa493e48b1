"""Deployments and StatefulSets as services: runs may depend on them, and they may be scaled to zero."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final
from urllib.parse import quote

import msgspec

from slimjobs.core.orchestrators.kubernetes.annotations import is_true, parse_integer, parse_list
from slimjobs.core.orchestrators.kubernetes.api_server.server_messages import WithMessage
from slimjobs.core.orchestrators.kubernetes.objects import object_path
from slimjobs.core.ports import ObservedService, Scaling

DEPENDS_ON: Final = "SlimFaas/DependsOn"
FUNCTION: Final = "SlimFaas/Function"
REPLICAS_MIN: Final = "SlimFaas/ReplicasMin"
REPLICAS_AT_START: Final = "SlimFaas/ReplicasAtStart"
SLEEP_AFTER: Final = "SlimFaas/TimeoutSecondBeforeSetReplicasMin"

MAX_VALUE: Final = 2**31 - 1


def deployments_path(namespace: str, name: str = "") -> str:
    """The path of a namespace's Deployments, or of one of them."""
    return object_path(f"/apis/apps/v1/namespaces/{quote(namespace, '')}/deployments", name)


def stateful_sets_path(namespace: str, name: str = "") -> str:
    """The path of a namespace's StatefulSets, or of one of them."""
    return object_path(f"/apis/apps/v1/namespaces/{quote(namespace, '')}/statefulsets", name)


class WorkloadMeta(msgspec.Struct, frozen=True, rename="camel"):
    name: str = ""
    annotations: Mapping[str, str] = {}
    generation: int = 0
    resource_version: str = ""


class PodMeta(msgspec.Struct, frozen=True):
    annotations: Mapping[str, str] = {}


class WorkloadTemplate(msgspec.Struct, frozen=True):
    metadata: PodMeta = PodMeta()


class WorkloadSpec(msgspec.Struct, frozen=True):
    replicas: int = 1
    template: WorkloadTemplate = WorkloadTemplate()


class WorkloadCondition(WithMessage, frozen=True):
    type: str
    status: str


class WorkloadStatus(msgspec.Struct, frozen=True, rename="camel"):
    observed_generation: int = 0
    ready_replicas: int = 0
    conditions: tuple[WorkloadCondition, ...] = ()


class Workload(msgspec.Struct, frozen=True):
    """The parts that are read of a Deployment or a StatefulSet. Both have these fields."""

    metadata: WorkloadMeta
    spec: WorkloadSpec = WorkloadSpec()
    status: WorkloadStatus = WorkloadStatus()


def observed_service(workload: Workload) -> ObservedService:
    """Convert a workload to an `ObservedService`.

    Only a workload that may be scaled gets a `version`, because resource versions change often.
    """
    replicas, ready = workload.spec.replicas, workload.status.ready_replicas
    minimum, error = _integer_annotation(workload, REPLICAS_MIN, 0)
    scaling, scaling_error = _scaling(workload, minimum)
    error = error or scaling_error
    is_current = workload.status.observed_generation >= workload.metadata.generation
    is_ready = is_current and min(replicas, ready) >= max(1, minimum)
    reason = "" if is_ready else _unready_reason(replicas, workload.status, max(1, minimum), is_current)
    if error:
        reason = f"{reason}; {error}" if reason else ""
        scaling = None
    version = workload.metadata.resource_version if scaling is not None else ""
    depends_on = tuple(dict.fromkeys(parse_list(_annotation(workload, DEPENDS_ON))))
    return ObservedService(workload.metadata.name, is_ready, reason, replicas, version, scaling, depends_on)


def _unready_reason(replicas: int, status: WorkloadStatus, minimum: int, is_current: bool) -> str:
    if not is_current:
        return "Kubernetes has not processed its newest version yet"
    if replicas == 0:
        return "it has no replicas"
    reason = f"{status.ready_replicas} of {max(replicas, minimum)} replicas are ready"
    failures = (each.message for each in status.conditions if each.type == "ReplicaFailure" and each.status == "True")
    return ": ".join([reason, *failures])


def _scaling(workload: Workload, minimum: int) -> tuple[Scaling | None, str]:
    """How the workload is scaled, if its annotations declare that, and an error if they are invalid."""
    if not is_true(_annotation(workload, FUNCTION)):
        return None, ""
    at_start, first = _integer_annotation(workload, REPLICAS_AT_START, 1)
    sleep_after, second = _integer_annotation(workload, SLEEP_AFTER, 300)
    return Scaling(at_start, minimum, sleep_after), first or second


def _integer_annotation(workload: Workload, name: str, default: int) -> tuple[int, str]:
    """The integer in an annotation, and an error if it is invalid. The default replaces an invalid one."""
    text = _annotation(workload, name)
    if not text.strip():
        return default, ""
    if (number := parse_integer(text)) is not None and number <= MAX_VALUE:
        return number, ""
    return default, f"its annotation {name} must be a whole number, not '{text[:40]}', so it is not scaled"


def _annotation(workload: Workload, name: str) -> str:
    """An annotation of the pod template, where SlimFaas has them, or else of the object itself. Empty if absent."""
    template = workload.spec.template.metadata.annotations
    return template.get(name, workload.metadata.annotations.get(name, ""))
