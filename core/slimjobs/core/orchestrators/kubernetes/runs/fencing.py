"""Stops a Job from creating pods, before it is deleted (docs/development/decisions/job-fencing.md).

Kubernetes deletes a Job without asking its controller, which may be creating a pod at that moment. That pod would start
after the Job is gone. So the Job first gets a deadline that has already passed. Its controller works on a Job one pass
at a time: when it reports the failure, it has deleted every pod that it created, and creates no other.

A kubelet can still start the containers of a deleted pod until it learns of the deletion. See `may_start`.
"""

from __future__ import annotations

from contextlib import aclosing
from typing import Final

import msgspec
import structlog
import trio

from slimjobs.core.orchestrators.kubernetes.api_server.api import MERGE_PATCH, Api, ApiResponse, api_error
from slimjobs.core.orchestrators.kubernetes.api_server.watch import (
    FullList,
    Put,
    Relisting,
    Removal,
    ResourceKind,
    list_and_watch,
)
from slimjobs.core.orchestrators.kubernetes.objects import JOB_CONTROLLER, JobObject, PodObject, jobs_path
from slimjobs.core.orchestrators.kubernetes.runs.outcomes import PERMANENT_STATUSES, update_outcome
from slimjobs.core.orchestrators.kubernetes.status.attempts import TERMINAL_PHASES
from slimjobs.core.ports import Missing, Unavailable

CONFIRMATION_SECONDS: Final = 5.0
"""How long one try waits for the controller."""

MAX_CONCURRENT_WAITS: Final = 8
"""How many deletions wait for the controller at once. Others retry later, so that they do not block other effects."""

FENCED: Final = "SlimFaas/FencedAtVersion"
"""An annotation whose value changes with each try.

The change makes the controller reconcile the Job again, which it otherwise does not once it has deferred its report.
"""

_FINAL_CONDITIONS: Final = frozenset({"FailureTarget", "Failed", "SuccessCriteriaMet", "Complete"})

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.kubernetes")


class JobFencer:
    """Fences the Jobs of a namespace."""

    def __init__(self, api: Api, namespace: str) -> None:
        self._api = api
        self._namespace = namespace
        self._waits = trio.Semaphore(MAX_CONCURRENT_WAITS)

    async def fence(self, name: str, uid: str) -> Unavailable | None:
        """Make sure that this Job creates no more pods. Returns why it must not be deleted yet, or None if it may be.

        Also None if the Job does not exist, or if an admission policy rejects or overrides the deadline: it must be
        possible to stop a run even then. Raises `NoResponse`.
        """
        path = jobs_path(self._namespace, name)
        job = _decode_job(await self._api.call("GET", path))
        if job is not None and (job.metadata.uid != uid or _has_ended(job)):
            return None
        # A suspended Job gets the deadline too, since a release may still be on its way.
        annotations = {FENCED: "" if job is None else job.metadata.resource_version}
        patch = {"metadata": {"uid": uid, "annotations": annotations}, "spec": {"activeDeadlineSeconds": 0}}
        response = await self._api.call("PATCH", path, patch, content_type=MERGE_PATCH)
        if (job := _decode_job(response)) is None:
            return _on_patch_error(name, response)
        del response  # it has the whole Job
        if job.spec.active_deadline_seconds != 0:
            _warn(name, "a policy has overridden its deadline")
            return None
        return await self._await_controller(name, uid) if _is_awaited(job, uid) else None

    async def _await_controller(self, name: str, uid: str) -> Unavailable | None:
        if self._waits.value > 0:
            with trio.move_on_after(CONFIRMATION_SECONDS):
                async with self._waits:
                    return await self._watch(name, uid)
        return Unavailable(f"the Job controller has not yet confirmed that {name} creates no more pods")

    async def _watch(self, name: str, uid: str) -> Unavailable | None:
        kind = ResourceKind(jobs_path(self._namespace), JobObject, fields=f"metadata.name={name}")
        async with aclosing(list_and_watch(self._api, kind)) as events:
            while True:
                match await anext(events):
                    case Relisting(detail) if detail:
                        return Unavailable(detail)
                    case FullList(jobs) if not any(_is_awaited(job, uid) for job in jobs):
                        return None
                    case Put(job) if not _is_awaited(job, uid):
                        return None
                    case Removal():
                        return None


def may_start(pod: PodObject) -> bool:
    """Whether a container of this pod may yet be started or restarted, although its Job is deleted."""
    if pod.metadata.deletion_timestamp is not None and not pod.spec.node_name:
        return False  # the API server binds no pod that is being deleted
    phase = pod.status.phase
    return phase not in TERMINAL_PHASES and (phase != "Running" or pod.spec.restart_policy == "OnFailure")


def _on_patch_error(name: str, response: ApiResponse) -> Unavailable | None:
    if isinstance(update_outcome(name, response.status, response.body), Missing):
        return None
    reason = str(api_error(response))
    if response.status in PERMANENT_STATUSES | {403} or "failed calling webhook" in reason:
        _warn(name, reason)
        return None
    return Unavailable(reason, response.retry_after or 0.0)


def _warn(name: str, reason: str) -> None:
    _log.warning("cannot stop a Job from creating pods before it is deleted", name=name, reason=reason)


def _is_awaited(job: JobObject, uid: str) -> bool:
    """Whether the Job controller has yet to act on the deadline. It ignores the deadline of a suspended Job."""
    is_reconciled = job.spec.managed_by == JOB_CONTROLLER and not job.spec.suspend
    return job.metadata.uid == uid and is_reconciled and not _has_ended(job)


def _has_ended(job: JobObject) -> bool:
    return any(each.status == "True" and each.type in _FINAL_CONDITIONS for each in job.status.conditions)


def _decode_job(response: ApiResponse) -> JobObject | None:
    try:
        return msgspec.json.decode(response.body, type=JobObject) if response.status == 200 else None
    except msgspec.DecodeError, UnicodeDecodeError:
        return None
