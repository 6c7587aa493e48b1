"""Short ways to write Jobs and pods like the API server does. Times are seconds after midnight."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, Final

import msgspec

from slimjobs.core.orchestrators.kubernetes.objects import JobObject, PodObject, WarningEvent
from slimjobs.core.orchestrators.kubernetes.status.phases import summarize_job, summarize_pod
from slimjobs.core.orchestrators.kubernetes.status.summaries import JobSummary, PodSummary
from slimjobs.eventlog.events.runs import RunId, job_object_name, run_id_text

Json = Mapping[str, object]

MIDNIGHT: Final = datetime(2026, 11, 25, tzinfo=UTC)
RUN: Final = RunId(b"0123456789")
NAME: Final = job_object_name("fibonacci", RUN)
UID: Final = "job-uid"
CLUSTER: Final = "c1"
LABELS: Final = {
    "slimfaas-job-name": "fibonacci",
    "slimfaas-job-element-id": run_id_text(RUN),
    "slimfaas-cluster": CLUSTER,
}


def at(seconds: float) -> str:
    return (MIDNIGHT + timedelta(seconds=seconds)).strftime("%Y-%m-%dT%H:%M:%SZ")


def ms(seconds: float) -> int:
    return round((MIDNIGHT + timedelta(seconds=seconds)).timestamp() * 1000)


def condition(kind: str, reason: str = "", message: str = "", status: str = "True") -> Json:
    return {"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": at(50)}


def job_json(
    *conditions: Json,
    uid: str = UID,
    suspend: bool = False,
    ending: bool = False,
    released: bool = False,
    kueue_queue: str = "",
    parallelism: int = 1,
    retries: int = 6,
    **status: object,
) -> Json:
    meta: dict[str, object] = {"name": NAME, "uid": uid, "creationTimestamp": at(0), "labels": LABELS}
    if kueue_queue:
        meta["labels"] = {**LABELS, "kueue.x-k8s.io/queue-name": kueue_queue}
    if released:
        meta["annotations"] = {"SlimFaas/Released": "true"}
    if ending:
        meta["deletionTimestamp"] = at(60)
    started: Json = {} if suspend else {"startTime": at(1)}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": meta,
        "spec": {
            "suspend": suspend,
            "parallelism": parallelism,
            "backoffLimit": retries,
            "template": {"spec": {"containers": []}},
        },
        "status": {**started, "conditions": list(conditions), **status},
    }


def job(*conditions: Json, **more: Any) -> JobSummary:
    """Such a Job, as it is seen."""
    written = job_json(*conditions, **more)
    seen = summarize_job(msgspec.json.decode(msgspec.json.encode(written), type=JobObject))
    assert seen is not None
    return seen


def running(since: float = 2) -> Json:
    return {"running": {"startedAt": at(since)}}


def waiting(reason: str, message: str = "") -> Json:
    return {"waiting": {"reason": reason, "message": message}}


def ended(code: int = 0, since: float = 2, until: float = 9, reason: str = "") -> Json:
    exit_reason = reason or ("Error" if code else "Completed")
    return {"terminated": {"exitCode": code, "reason": exit_reason, "startedAt": at(since), "finishedAt": at(until)}}


def container(state: Json, last: Json | None = None, restarts: int = 0, name: str = "main") -> Json:
    return {"name": name, "restartCount": restarts, "state": state, "lastState": last or {}}


def pod_json(
    phase: str = "Pending",
    *containers: Json,
    uid: str = "pod-1",
    created: float = 1,
    restart_policy: str = "Never",
    deleted: tuple[float, int] | None = None,
    **status: object,
) -> Json:
    """A pod. `deleted`: when its deletion was requested, and its grace period in seconds."""
    owned = {"batch.kubernetes.io/controller-uid": UID, "batch.kubernetes.io/job-name": NAME}
    meta: dict[str, object] = {"name": uid, "uid": uid, "creationTimestamp": at(created), "labels": {**LABELS, **owned}}
    meta["ownerReferences"] = [{"kind": "Job", "name": NAME, "uid": UID}]
    if deleted is not None:
        meta |= {"deletionTimestamp": at(sum(deleted)), "deletionGracePeriodSeconds": deleted[1]}
    names = [str(each["name"]) for each in containers] or ["main"]
    # A node does not report the containers in the order of the spec.
    reported = sorted(containers, key=lambda each: str(each["name"]))
    return {
        "metadata": meta,
        "spec": {"containers": [{"name": each, "image": "none"} for each in names], "restartPolicy": restart_policy},
        "status": {"phase": phase, "containerStatuses": reported, **status},
    }


def pod_object(
    phase: str = "Pending",
    *containers: Json,
    uid: str = "pod-1",
    created: float = 1,
    restart_policy: str = "Never",
    deleted: tuple[float, int] | None = None,
    **status: object,
) -> PodObject:
    """Such a pod, decoded."""
    written = pod_json(
        phase, *containers, uid=uid, created=created, restart_policy=restart_policy, deleted=deleted, **status
    )
    return msgspec.json.decode(msgspec.json.encode(written), type=PodObject)


def pod(
    phase: str = "Pending",
    *containers: Json,
    uid: str = "pod-1",
    created: float = 1,
    restart_policy: str = "Never",
    deleted: tuple[float, int] | None = None,
    **status: object,
) -> PodSummary:
    """Such a pod, as it is seen."""
    read = pod_object(
        phase, *containers, uid=uid, created=created, restart_policy=restart_policy, deleted=deleted, **status
    )
    seen = summarize_pod(read)
    assert seen is not None
    return seen


def status(reason: str, message: str, name: str = NAME, *fields: str) -> bytes:
    """A Status. `fields` are those that its causes name."""
    causes = [{"reason": "FieldValueInvalid", "message": "field is immutable", "field": field} for field in fields]
    details = {"name": name, "group": "batch", "kind": "jobs", "causes": causes}
    return msgspec.json.encode(
        {"kind": "Status", "status": "Failure", "reason": reason, "message": message, "details": details}
    )


def event(reason: str, message: str = "", first: float = 0, count: int = 1, about: str = "pod-1") -> WarningEvent:
    written = {"involvedObject": {"uid": about}, "reason": reason, "message": message, "firstTimestamp": at(first)}
    return msgspec.convert({**written, "count": count, "metadata": {"name": message}}, WarningEvent)
