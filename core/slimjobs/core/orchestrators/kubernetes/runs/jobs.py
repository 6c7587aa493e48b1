"""Runs jobs on Kubernetes: the port `Orchestrator`, with a Job for each run.

Every request names the uid of its object, and is harmless however late it arrives. So there are no locks, and a
request without a response can simply be repeated.
"""

from __future__ import annotations

import weakref
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from functools import partial
from typing import Final
from urllib.parse import urlencode

import msgspec
import trio

from slimjobs.core import ports
from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.api_server.api import MERGE_PATCH, Api, ApiResponse, NoResponse, api_error
from slimjobs.core.orchestrators.kubernetes.runs.fencing import JobFencer, may_start
from slimjobs.core.orchestrators.kubernetes.runs.manifest import TemplateUnusable, manifest
from slimjobs.core.orchestrators.kubernetes.runs.observer import Observations
from slimjobs.core.orchestrators.kubernetes.runs.outcomes import (
    create_outcome,
    lookup_outcome,
    rejection_message,
    update_outcome,
)
from slimjobs.core.orchestrators.kubernetes.runs.outputs import (
    MAX_CONCURRENT_STREAMS,
    OutputRequest,
    OutputSource,
    PodOutput,
)
from slimjobs.core.orchestrators.kubernetes.runs.patch_right import PatchRight
from slimjobs.core.orchestrators.kubernetes.runs.sidecars import sidecar_patches
from slimjobs.core.orchestrators.kubernetes.runs.stripped_gates import StrippedGates
from slimjobs.core.orchestrators.kubernetes.status.attempts import TERMINAL_PHASES
from slimjobs.core.orchestrators.kubernetes.status.numbering import NO_STARTS, AttemptLookup, without_log
from slimjobs.core.orchestrators.kubernetes.status.ownership import Ownership
from slimjobs.core.ports.output import OutputBytes, OutputItem, OutputQuery
from slimjobs.eventlog.events.runs import parse_run_id

GIVE_UP_PATCH: Final = {"activeDeadlineSeconds": 1}
"""Gives a Job a deadline of 1 s, which has passed. The Job then removes its pods and fails with `DeadlineExceeded`."""

_STRATEGIC_PATCH: Final = "application/strategic-merge-patch+json"
"""Unlike a merge patch, it can remove one member of a list and leave the others."""

_UNTRACKED: Final[Mapping[str, object]] = {"managedFields": [{}]}
"""Metadata that makes the API server drop the Job's managed fields and stop tracking them. Every later write of the Job
then takes 1 ms less of its processor time.
"""


class KubernetesJobs:
    """The port `Orchestrator` for the Jobs of a namespace. Made by `open_jobs`."""

    def __init__(
        self,
        api: Api,
        namespace: str,
        nursery: trio.Nursery,
        ownership: Callable[[], Ownership],
        attempt_starts: AttemptLookup,
    ) -> None:
        self.patch_right = PatchRight(api, namespace)
        self.stripped_gates = StrippedGates(api, namespace)
        self._attempt_starts = attempt_starts
        self._ownership = ownership
        self._api = api
        self._namespace = namespace
        self._nursery = nursery
        self._fencer = JobFencer(api, namespace)
        self._output_readers = trio.Semaphore(MAX_CONCURRENT_STREAMS)
        self._latest_watch: Callable[[], Observations | None] = lambda: None

    async def carry_out(self, effect: ports.Effect) -> ports.Outcome:
        """See the port. The effect is requested only once: `Unavailable` if there is no response."""
        try:
            match effect:
                case ports.Create(job=job):
                    return await self._create(job)
                case ports.Release():
                    return await self._patch(
                        effect, {"suspend": False}, annotations={objects.RELEASED: "true"}, **_UNTRACKED
                    )
                case ports.LiftGate():
                    return await self._lift_gate(effect)
                case ports.Expire(ttl_seconds=seconds):
                    return await self._patch(effect, {"ttlSecondsAfterFinished": min(seconds, objects.MAX_TTL_SECONDS)})
                case ports.GiveUp():
                    return await self._patch(effect, GIVE_UP_PATCH)
                case ports.Delete():
                    return await self._delete(effect)
                case ports.Stop(run, name, uid):  # failing the Job instead would also delete its pods and their output
                    return await self._delete(ports.Delete(run, name, uid))
                case ports.StopSidecars():
                    return await self._stop_sidecars(effect)
        except NoResponse as error:
            return ports.Unavailable(str(error))

    def observe(self) -> AsyncIterator[ports.Observation]:
        """See the port. The watch stops when the last reference to the iterator is dropped."""
        watch = Observations(
            self._api, self._namespace, self._nursery, self._ownership(), self._attempt_starts, self.stripped_gates
        )
        self._latest_watch = weakref.ref(watch)
        return watch

    def output(
        self, name: str, uid: str, attempt: int | None, tail_lines: int | None, follow: bool
    ) -> AsyncIterator[bytes]:
        """The output as the kubelet keeps it. Errors are raised while reading. See the port.

        Only the node uses this method, to save output, and it limits its own streams. They do not count against
        `MAX_CONCURRENT_STREAMS`, so callers cannot use them up.
        """
        request = self._output_request(OutputQuery(name, uid, attempt, tail_lines, follow))
        source = OutputSource(self._api, self._namespace, request, partial(self._running_container, uid, attempt))
        return OutputBytes(PodOutput(self._nursery, source.stream))

    def _running_container(self, uid: str, attempt: int | None) -> tuple[str, str] | None:
        watch = self._latest_watch()
        return None if watch is None else watch.cache.running_container(uid, attempt)

    def read_output(self, query: OutputQuery) -> AsyncIterator[OutputItem]:
        """See `OutputPort`."""
        if query.selection.stored:
            raise ports.OutputMissing("on Kubernetes, no output is stored")
        source = OutputSource(self._api, self._namespace, self._output_request(query))
        return PodOutput(self._nursery, partial(source.stream_as_reader, self._output_readers))

    def _output_request(self, query: OutputQuery) -> OutputRequest:
        run = parse_run_id(query.name.rpartition("-")[2])
        starts = NO_STARTS if run is None else self._attempt_starts(run)
        return OutputRequest(
            query.name, query.uid, query.attempt, query.tail_lines, query.follow, starts, query.selection
        )

    async def delete_output(self, uid: str) -> None:
        """Nothing is stored: the output goes with the pod."""

    async def _create(self, job: ports.Job) -> ports.Outcome:
        if from_file := next((each.name for each in job.definition.environments if each.file), ""):
            return ports.Rejected(f"Kubernetes cannot take the variable {from_file!r} from a file; use secretKeyRef")
        if job.gates_pods and not await self.patch_right.is_granted():
            job = msgspec.structs.replace(job, gates_pods=False)
        try:
            body = manifest(job, self._ownership().installation, may_lose_gate=self.stripped_gates.are_found)
        except TemplateUnusable as error:
            return ports.Rejected(str(error))
        response = await self._api.call("POST", objects.jobs_path(self._namespace), body)
        outcome = create_outcome(job.name, response.status, response.body)
        if isinstance(outcome, ports.Rejected):
            return rejection_message(outcome, len(msgspec.json.encode(body)))
        if outcome is not None:
            return _with_retry_after(outcome, response)
        existing = await self._api.get(objects.jobs_path(self._namespace, job.name))
        return lookup_outcome(job.name, existing.status, existing.body)

    async def _patch(
        self, effect: ports.Release | ports.Expire | ports.GiveUp, spec: Mapping[str, object], **metadata: object
    ) -> ports.Outcome:
        body = {"metadata": {"uid": effect.uid, **metadata}, "spec": spec}
        path = objects.jobs_path(self._namespace, effect.name)
        return await self._update_outcome(effect, await self._api.call("PATCH", path, body, content_type=MERGE_PATCH))

    async def _lift_gate(self, effect: ports.LiftGate) -> ports.Outcome:
        spec = {"schedulingGates": [{"name": objects.GATE, "$patch": "delete"}]}
        path, body = objects.pods_path(self._namespace, effect.pod_name), {"metadata": {"uid": effect.pod_uid}}
        response = await self._api.call("PATCH", path, {**body, "spec": spec}, content_type=_STRATEGIC_PATCH)
        if response.status == 403:  # if the right was taken away, further Jobs must get no gate
            await self.patch_right.review()
        outcome = update_outcome(effect.pod_name, response.status, response.body)
        if isinstance(outcome, ports.Rejected | ports.Unavailable):
            return ports.Unavailable(f"cannot lift the scheduling gate: {outcome.detail}", response.retry_after or 0.0)
        return ports.Accepted()

    async def _delete(self, effect: ports.Delete) -> ports.Outcome:
        if (unavailable := await self._fencer.fence(effect.name, effect.uid)) is not None:
            return unavailable
        options = {
            "apiVersion": "v1",
            "kind": "DeleteOptions",
            "propagationPolicy": "Foreground",
            "preconditions": {"uid": effect.uid},
        }
        response = await self._api.call("DELETE", objects.jobs_path(self._namespace, effect.name), options)
        outcome = await self._update_outcome(effect, response)
        del response  # it has the whole Job
        if not isinstance(outcome, ports.Accepted) or effect.has_expired:  # no caller waits for an expiry
            return outcome
        pods = await self._pods_of(effect)
        return outcome if isinstance(pods, list) and not any(map(may_start, pods)) else ports.MayStillStart()

    # A Job or pod that has disappeared meanwhile is not reported as this effect's outcome. The watch reports it.
    async def _stop_sidecars(self, effect: ports.StopSidecars) -> ports.Outcome:
        query = urlencode({"labelSelector": f"{objects.OWNER_UID}={effect.uid}"})
        job = await self._api.get(objects.jobs_path(self._namespace, effect.name))
        pods = await self._api.get(f"{objects.pods_path(self._namespace)}?{query}")
        if failed := next((response for response in (job, pods) if response.status != 200), None):
            return _sidecar_error(failed)
        try:
            found = msgspec.json.decode(job.body, type=objects.JobObject)
            items = msgspec.json.decode(pods.body, type=objects.PodList).items
        except msgspec.DecodeError as error:
            return ports.Unavailable(f"the API server's response cannot be read: {error}")
        for path, patch in sidecar_patches(self._namespace, found, items if found.metadata.uid == effect.uid else ()):
            response = await self._api.call("PATCH", path, patch, content_type=MERGE_PATCH)
            if response.status != 200:
                return _sidecar_error(response)
        return ports.Accepted()

    async def _update_outcome(
        self, effect: ports.Release | ports.Expire | ports.GiveUp | ports.Delete, response: ApiResponse
    ) -> ports.Outcome:
        outcome = update_outcome(effect.name, response.status, response.body)
        if isinstance(outcome, ports.Missing) and not isinstance(effect, ports.Expire):
            return await self._outcome_without_job(effect)
        return _with_retry_after(outcome, response)

    # By default, a Job that is deleted with kubectl is gone before its pods are.
    async def _outcome_without_job(self, effect: ports.Release | ports.GiveUp | ports.Delete) -> ports.Outcome:
        """The outcome for an object that does not exist: it is `Missing` only if nothing of it runs any more."""
        pods = await self._pods_of(effect)
        if not isinstance(pods, list):
            return pods
        running = [pod.metadata for pod in pods if pod.status.phase not in TERMINAL_PHASES]
        if not running:
            return ports.Missing()
        if not isinstance(effect, ports.Delete):
            return ports.Unavailable(f"{effect.name} is gone, but its pods still run")
        # Pods are deleted with their Job, unless that was done with `--cascade=orphan`. We may not delete pods.
        orphans = [pod.name for pod in running if pod.deletion_timestamp is None and not pod.owner_references]
        message = f"{effect.name} was deleted without its pods; delete them by hand: {' and '.join(orphans)}"
        return ports.Unavailable(message) if orphans else ports.Accepted()

    async def _pods_of(
        self, effect: ports.Release | ports.GiveUp | ports.Delete
    ) -> list[objects.PodObject] | ports.Outcome:
        """The pods of the effect's Job, or its outcome if they cannot be listed."""
        query = urlencode({"labelSelector": f"{objects.OWNER_UID}={effect.uid}"})
        response = await self._api.get(f"{objects.pods_path(self._namespace)}?{query}")
        if response.status != 200:
            return update_outcome(effect.name, response.status, response.body)
        try:
            return [*msgspec.json.decode(response.body, type=objects.PodList).items]
        except msgspec.DecodeError as error:
            return ports.Unavailable(f"the API server's response cannot be read: {error}")


def _sidecar_error(response: ApiResponse) -> ports.Unavailable:
    return ports.Unavailable(f"cannot stop the sidecars: {api_error(response)}", response.retry_after or 0.0)


def _with_retry_after(outcome: ports.Outcome, response: ApiResponse) -> ports.Outcome:
    """The outcome, with the response's `Retry-After` if the failure is transient."""
    return (
        ports.Unavailable(outcome.detail, response.retry_after or 0.0)
        if isinstance(outcome, ports.Unavailable)
        else outcome
    )


@asynccontextmanager
async def open_jobs(
    api: Api,
    namespace: str,
    ownership: Callable[[], Ownership] = Ownership,
    attempt_starts: AttemptLookup = without_log,
) -> AsyncIterator[KubernetesJobs]:
    """Open the Jobs of this namespace. The API server need not be reachable yet.

    `ownership` is called when a watch begins or a Job is created, since the cluster may not be founded before.
    `attempt_starts` looks up the attempts of a run in the log, so that its pods keep their numbers.
    """
    async with trio.open_nursery() as nursery:
        yield KubernetesJobs(api, namespace, nursery, ownership, attempt_starts)
        nursery.cancel_scope.cancel()
