"""Lists and watches Jobs and pods together, and turns both into the observations of the port.

    Unobserved -> (taken) -> both are listed -> Listed -> Changed, Vanished ... -> one watch is lost -> Unobserved

When either watch is lost, both begin again: an object is known not to exist only if both lists lack it, and both began
after the consumer received `Unobserved`. `events.py` adds what only Kubernetes' events show.

While many runs are under way, their changes are batched: they share one loop iteration of the node and one fsync. A
change that follows a silence is still delivered at once (docs/development/decisions/job-writes.md).
"""

from __future__ import annotations

import random
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing
from functools import partial
from typing import Final, NamedTuple

import trio

from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.api_server import watch
from slimjobs.core.orchestrators.kubernetes.api_server.api import Api
from slimjobs.core.orchestrators.kubernetes.api_server.pump import Pump, Send
from slimjobs.core.orchestrators.kubernetes.runs.events import EventWatches
from slimjobs.core.orchestrators.kubernetes.runs.stripped_gates import StrippedGates
from slimjobs.core.orchestrators.kubernetes.status.numbering import AttemptLookup
from slimjobs.core.orchestrators.kubernetes.status.object_cache import ObjectCache, Update
from slimjobs.core.orchestrators.kubernetes.status.ownership import Ownership
from slimjobs.core.orchestrators.kubernetes.status.summaries import JobSummary, PodSummary
from slimjobs.core.ports import Listed, Observation, ObservedJob, Unobserved

INITIAL_BACKOFF_SECONDS: Final = 0.1
MAX_BACKOFF_SECONDS: Final = 10.0

GATHER_FROM_RUNS: Final = 10
GATHER_SECONDS_EACH, MAX_GATHER_SECONDS = 0.002, 0.1

BUFFER_SIZE: Final = 64
"""How many changes may be buffered for the consumer."""

POD_WAIT_SECONDS: Final = 10.0
"""How long an ended Job waits for its pod to be reported. Jobs share one timer, so it can take up to twice as long."""

_ReducedJob = JobSummary | ObservedJob
_JobEvent = watch.FullList[_ReducedJob] | watch.Put[_ReducedJob] | watch.Removal[_ReducedJob]


class _WatchLost(NamedTuple):
    """One of the watches is lost, or lags too far behind the other. In the latter case there is no detail."""

    detail: str


class Observations(AsyncIterator[Observation]):
    """The objects of a namespace, except those of other installations, for ever.

    It needs no closing: it ends with its last reference. Its watches run in `nursery`.
    """

    def __init__(
        self,
        api: Api,
        namespace: str,
        nursery: trio.Nursery,
        ownership: Ownership,
        attempt_starts: AttemptLookup,
        stripped_gates: StrippedGates,
    ) -> None:
        self._ownership = ownership
        self._api = api
        self._namespace = namespace
        self._nursery = nursery
        self.cache = ObjectCache(attempt_starts, partial(stripped_gates.check, ownership))
        self._gate_guard = Pump[None](nursery, lambda _: stripped_gates.guard())  # it outlasts a lost watch
        self._watches: Pump[Observation | _WatchLost] | None = None
        self._error: str | None = ""
        self._is_reported = False
        self._backoff_seconds = 0.0

    async def __anext__(self) -> Observation:
        while True:
            if self._error is not None:
                return await self._report_error(self._error)
            if self._watches is None:
                source = _Watches(self._api, self._namespace, self.cache, self._ownership).run
                self._watches = Pump(self._nursery, source, buffer_size=BUFFER_SIZE)
            item = await self._watches.next()
            if not isinstance(item, _WatchLost):
                self._backoff_seconds = 0.0
                return item
            self._watches.close()
            self._watches, self._error = None, item.detail

    # With a back-off, `Unobserved` is returned twice: before the pause to report the error, and after it to mark the
    # start of the new lists. They will lack any object that was created and deleted during the pause.
    async def _report_error(self, error: str) -> Unobserved:
        if self._backoff_seconds and not self._is_reported:
            self._is_reported = True
            await trio.lowlevel.checkpoint()
            return Unobserved(error)
        await trio.sleep(self._backoff_seconds * random.uniform(0.5, 1))
        longer = min(2 * self._backoff_seconds, MAX_BACKOFF_SECONDS)
        self._backoff_seconds = max(INITIAL_BACKOFF_SECONDS, longer)
        self._error, self._is_reported = None, False
        return Unobserved(error)


# A run causes about fifteen changes of its Job and pod, but only three or four change its `ObservedJob`. Updating the
# cache here lets us send only those to the consumer.
class _Watches:
    """Both watches, from the beginning of their lists. Nothing is reported before both lists are complete."""

    def __init__(self, api: Api, namespace: str, cache: ObjectCache, ownership: Ownership) -> None:
        self._ownership = ownership
        self._api = api
        self._namespace = namespace
        self._cache = cache
        self._listed: set[type[JobSummary | PodSummary]] = set()
        self._both_were_listed = trio.Event()
        self._awaiting_pods: set[str] = set()
        self._job_awaits_pod = trio.Event()

    async def run(self, send: Send[Observation | _WatchLost]) -> None:
        """Report what is observed, until one of the watches is lost."""
        jobs = watch.ResourceKind(
            objects.jobs_path(self._namespace), objects.JobObject
        )  # without a selector, since labels may have been removed
        pods = watch.ResourceKind(objects.pods_path(self._namespace), objects.PodObject, objects.CLUSTER)
        job_changes: AsyncGenerator[watch.Relisting | _JobEvent] = self._changes(jobs, self._reduce_job)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._watch, job_changes, self._apply_jobs, send)
            nursery.start_soon(self._watch, self._changes(pods, self._reduce_pod), self._apply_pods, send)
            nursery.start_soon(self._relist_if_pod_is_missing, send)
            await self._both_were_listed.wait()
            await EventWatches(self._api, self._namespace, self._cache, send).run()

    def _reduce_job(self, job: objects.JobObject) -> _ReducedJob | None:
        if JobSummary in self._listed:
            return self._ownership.job(job)
        reduced = self._ownership.listed_job(job)
        return self._cache.deduplicate(reduced) if isinstance(reduced, ObservedJob) else reduced

    def _reduce_pod(self, pod: objects.PodObject) -> PodSummary | None:
        return self._ownership.pod(pod) if PodSummary in self._listed else self._ownership.listed_pod(pod)

    def _changes[T, S](
        self, kind: watch.ResourceKind[T], reduce: Callable[[T], S | None]
    ) -> AsyncGenerator[watch.Relisting | watch.FullList[S] | watch.Put[S] | watch.Removal[S]]:
        return watch.list_and_watch_reduced(
            self._api, kind, reduce, gather_seconds=lambda: gather_seconds(self._cache.live)
        )

    async def _watch[S](
        self,
        source: AsyncGenerator[watch.Relisting | watch.FullList[S] | watch.Put[S] | watch.Removal[S]],
        apply: Callable[[watch.FullList[S] | watch.Put[S] | watch.Removal[S]], Observation | _WatchLost | None],
        send: Send[Observation | _WatchLost],
    ) -> None:
        started = False
        async with aclosing(source) as events:
            async for event in events:
                if not isinstance(event, watch.Relisting):
                    update = apply(event)
                    del event  # may be a whole list: freed before waiting
                    if update is not None:
                        await send(update)
                        del update
                elif started:
                    await send(_WatchLost(event.detail))
                    return
                started = True

    async def _relist_if_pod_is_missing(self, send: Send[Observation | _WatchLost]) -> None:
        """End both watches if a Job has waited too long for its pod. The new lists end that wait.

        The watch never reports a pod that was deleted before the list of pods, or that lacks our label.
        """
        await self._both_were_listed.wait()
        uids: set[str] = set()
        while not any(map(self._cache.awaits_pod, uids)):
            await self._job_awaits_pod.wait()
            uids, self._awaiting_pods, self._job_awaits_pod = self._awaiting_pods, set(), trio.Event()
            await trio.sleep(POD_WAIT_SECONDS)
        await send(_WatchLost(""))

    def _apply_jobs(self, event: _JobEvent) -> Observation | _WatchLost | None:
        match event:
            case watch.FullList(jobs):
                self._cache.replace_jobs(jobs)
                return self._both_listed(JobSummary)
            case watch.Put(JobSummary() as job):
                update = self._cache.put_job(job)
                if self._cache.awaits_pod(job.owner.uid):
                    self._awaiting_pods.add(job.owner.uid)
                    self._job_awaits_pod.set()
                return self._once_listed(update)
            case watch.Removal(JobSummary() as job):
                return self._once_listed(self._cache.remove_job(job))
        raise AssertionError("only a list has Jobs in their final form")

    def _apply_pods(
        self, event: watch.FullList[PodSummary] | watch.Put[PodSummary] | watch.Removal[PodSummary]
    ) -> Observation | _WatchLost | None:
        match event:
            case watch.FullList(pods):
                self._cache.replace_pods(pods, _now_ms())
                return self._both_listed(PodSummary)
            case watch.Put(pod):
                return self._once_listed(self._cache.put_pod(pod))
            case watch.Removal(pod):
                return self._once_listed(self._cache.remove_pod(pod, _now_ms()))

    def _both_listed(self, kind: type[JobSummary | PodSummary]) -> Listed | None:
        self._listed.add(kind)
        if len(self._listed) < 2:
            return None
        self._both_were_listed.set()
        return self._cache.listed()

    def _once_listed(self, update: Update) -> Observation | _WatchLost | None:
        if len(self._listed) < 2:
            return None
        return _WatchLost(update.detail) if isinstance(update, Unobserved) else update


# Batching saves little when few runs are active, so the delay grows with their number.
def gather_seconds(live: int) -> float:
    """The pause between two reads of a watch, during which changes accumulate. `live` counts unfinished objects."""
    return 0.0 if live < GATHER_FROM_RUNS else min(live * GATHER_SECONDS_EACH, MAX_GATHER_SECONDS)


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
