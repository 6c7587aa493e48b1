"""Notices pods that have lost our scheduling gate, and keeps Jobs from relying on it meanwhile.

An admission webhook that rewrites pods with the types of an old Kubernetes drops `schedulingGates`. With
`podReplacementPolicy: TerminatingOrFailed`, the replacement of an evicted pod would then run beside that pod.

    09:00  a pod of `report` is first seen without its gate,   the fault `PodsNotGated` begins, and the pod's Job
           although the log has not chosen it                   is changed to `Failed`
    09:05  a run of any job is created                          its Job has `Failed`, and still asks for a gate
    09:20  somebody updates the webhook
    10:00  the next pod of `report` has its gate                the fault ends

A webhook may select pods by their labels, so the fault lasts until each affected job has kept its gate or was removed.
Nothing is stored: a new leader finds out again from the pods that it sees.
"""

from __future__ import annotations

import math
from contextlib import suppress
from typing import Final

import structlog
import trio

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.api_server.api import MERGE_PATCH, Api, NoResponse
from slimjobs.core.orchestrators.kubernetes.runs.outcomes import update_outcome
from slimjobs.core.orchestrators.kubernetes.runs.patch_right import ReportFaults
from slimjobs.core.orchestrators.kubernetes.status.ownership import Ownership
from slimjobs.core.orchestrators.kubernetes.status.summaries import JobSummary, Owner, PodSummary
from slimjobs.core.ports import PodState, Unavailable

RETRY_SECONDS: Final = 5.0

_FAULT: Final = AttentionEntry(
    AttentionKind.PODS_NOT_GATED,
    AttentionSeverity.FAULT,
    "Something removes the scheduling gate from new pods, so Kubernetes can start two pods for one run",
    "update the admission webhook that drops `schedulingGates`, and run the jobs that the leader's log names again",
)

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.kubernetes")


class StrippedGates:
    """What this node has found out about the gates of a namespace since it began to lead."""

    def __init__(self, api: Api, namespace: str) -> None:
        self._api = api
        self._namespace = namespace
        self._affected: set[str] = set()
        """The definitions whose latest pod has lost its gate."""
        self._unsafe: dict[str, Owner] = {}
        """The Jobs that have such a pod, and still have `TerminatingOrFailed`, by uid."""
        self._has_unsafe = trio.Event()
        self._report: ReportFaults = lambda _: None

    @property
    def are_found(self) -> bool:
        return bool(self._affected)

    def report_to(self, report: ReportFaults) -> None:
        """Report the fault now, and whenever it begins or ends."""
        self._report = report
        self._report_fault()

    # Only a pod's first state counts. A former leader may still be watching when its successor lifts a gate.
    def check(self, ownership: Ownership, job: JobSummary, pod: PodSummary) -> None:
        """Judge the state in which a pod was first seen."""
        were_found = self.are_found
        name = ownership.definition_of(job.owner.run)
        relies_on_gate = job.has_gate or job.counts_stops  # a webhook may have stripped the Job's template too
        if pod.state is PodState.GATED:
            self._affected = set(filter(ownership.is_declared, self._affected - {name}))
        elif name and relies_on_gate and pod.state is PodState.ACTIVE and ownership.has_not_chosen(pod):
            if name not in self._affected:
                _log.warning("a pod of this Job has lost its scheduling gate", name=job.owner.name)
                self._affected.add(name)
            if job.counts_stops:
                self._unsafe[job.owner.uid] = job.owner
                self._has_unsafe.set()
        if self.are_found != were_found:
            self._report_fault()

    async def guard(self) -> None:
        """Change the policy of unsafe Jobs until cancelled. The fault then ends, since no further pod is seen."""
        try:
            while True:
                with trio.move_on_after(RETRY_SECONDS if self._unsafe else math.inf):
                    await self._has_unsafe.wait()
                self._has_unsafe = trio.Event()
                for job in list(self._unsafe.values()):
                    with suppress(NoResponse):
                        await self._change_policy(job)
        finally:
            self._unsafe.clear()
            self._affected.clear()
            self._report_fault()

    async def _change_policy(self, job: Owner) -> None:
        patch = {"metadata": {"uid": job.uid}, "spec": {"podReplacementPolicy": objects.REPLACE_FAILED}}
        path = objects.jobs_path(self._namespace, job.name)
        response = await self._api.call("PATCH", path, patch, content_type=MERGE_PATCH)
        if not isinstance(update_outcome(job.name, response.status, response.body), Unavailable):
            self._unsafe.pop(job.uid, None)

    def _report_fault(self) -> None:
        self._report((_FAULT,) if self._affected else ())
