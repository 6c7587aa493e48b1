"""Reads what a definition sets on its Kubernetes Jobs rather than on their pods: metadata and a pod failure policy."""

from __future__ import annotations

import re
from typing import Final

import msgspec

from slimjobs.core.configuration import readers
from slimjobs.core.json.tree import JsonLocation, printable
from slimjobs.eventlog.events.definitions import Definition, RestartPolicy

KUEUE_QUEUE: Final = "kueue.x-k8s.io/queue-name"
"""Kueue starts a Job with this label or annotation by clearing `spec.suspend`, possibly before its run is bound."""

TRACKING_LABELS: Final = ("app.kubernetes.io/instance", "argocd.argoproj.io/instance")
"""Argo CD prunes an object without an owner if such a label names an application. Our Jobs have no owner, so they
inherit these labels neither from a CronJob nor from their pods.
"""

_KINDS: Final = readers.known_keys("labels", "annotations")
_NAME: Final = "[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?"
_PREFIX: Final = r"(?=[^/]{1,253}/)[a-z0-9]+((-+|\.)[a-z0-9]+)*"
_OWN_LABELS: Final = ("slimfaas-job-name", "slimfaas-job-element-id", "slimfaas-cluster", "slimfaas-installation")


def metadata_error(kind: str, key: str, value: str) -> str:
    """Why a Job cannot have this entry of `labels` or `annotations`; empty if it can."""
    if key == KUEUE_QUEUE:
        return "Kueue would write spec.suspend, which decides when a run may start; limit runs with NumberParallelJob"
    if key.startswith("SlimFaas/"):
        return "on a Job, names that begin with SlimFaas/ are reserved"
    if kind == "labels" and key in _OWN_LABELS:
        return "this label is reserved, since it says which run and installation a Job belongs to"
    if not re.fullmatch(f"({_PREFIX}/)?{_NAME}", key if kind == "labels" else key.lower()):
        return "Kubernetes accepts names of at most 63 letters, digits, '-', '_' and '.', after an optional 'domain/'"
    if kind == "labels" and not re.fullmatch(f"({_NAME})?", value):
        return "Kubernetes accepts values of at most 63 letters, digits, '-', '_' and '.', with none of these at an end"
    if "\0" in value or len(value.encode()) > readers.MAX_TEXT_BYTES:
        return f"a value has at most {readers.MAX_TEXT_BYTES} bytes, and no NUL character"
    return ""


def read_job_metadata(location: JsonLocation) -> bytes | None:
    """Labels and annotations as canonical JSON; None if there are none."""
    metadata: dict[str, dict[str, str]] = {}
    for kind, entries in readers.JsonObject(location, _KINDS).members.items():
        for key, member in () if entries.value is None else entries.members():
            if (value := readers.read_string(member)) is None:
                continue
            if error := metadata_error(kind, key, value):
                member.error(f"a Job cannot have '{printable(key)}': {error}")
            else:
                metadata.setdefault(kind, {})[key] = value
    return msgspec.json.encode(metadata, order="sorted") if metadata else None


class _ExitCodes(msgspec.Struct, rename="camel"):
    container_name: str | None = None


class _Rule(msgspec.Struct, rename="camel"):
    on_exit_codes: _ExitCodes | None = None


class _Policy(msgspec.Struct):
    rules: list[_Rule] | None = None


class _Container(msgspec.Struct, rename="camel"):
    name: str = ""
    restart_policy: str | None = None


class _PodSpec(msgspec.Struct, rename="camel"):
    containers: list[_Container] | None = None
    init_containers: list[_Container] | None = None


class _PodTemplate(msgspec.Struct):
    spec: _PodSpec | None = None


def read_pod_failure_policy(location: JsonLocation) -> bytes | None:
    """A PodFailurePolicy as canonical JSON. The API server validates its content."""
    if (policy := readers.read_kubernetes_object(location, "PodFailurePolicy")) is None:
        return None
    try:
        msgspec.convert(policy, _Policy)
    except msgspec.ValidationError as error:
        location.error(f"not a Kubernetes PodFailurePolicy: {error}")
        return None
    return msgspec.json.encode(policy, order="sorted")


def pod_failure_policy_error(definition: Definition) -> str:
    """Why the definition's pod failure policy contradicts its other fields; empty if it does not."""
    if definition.pod_failure_policy is None:
        return ""
    if not definition.stop_sidecars:  # which implies Never
        is_never = definition.restart_policy is RestartPolicy.NEVER
        return "" if is_never else "Kubernetes accepts it only with the restart policy Never"
    rules = msgspec.json.decode(definition.pod_failure_policy, type=_Policy).rules or ()
    named = {rule.on_exit_codes.container_name or "" for rule in rules if rule.on_exit_codes}
    if named.isdisjoint({"", *_sidecars(definition.pod_template)}):
        return ""
    # A stopped sidecar's exit code could match a rule with the action `Ignore`. Kubernetes would then replace the pod
    # although its main container has succeeded.
    return "with StopSidecars, each onExitCodes needs a containerName that is no sidecar's, or stopping it would match"


def _sidecars(pod_template: bytes | None) -> list[str]:
    """The containers that are stopped when the first one has ended."""
    try:
        spec = msgspec.json.decode(pod_template or b"{}", type=_PodTemplate).spec or _PodSpec()
    except msgspec.ValidationError:
        return []  # no Job is created from such a template
    native = (each for each in spec.init_containers or () if each.restart_policy == "Always")
    return [each.name for each in (*(spec.containers or ())[1:], *native)]
