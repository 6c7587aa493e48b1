"""Lists and watches Jobs and pods together, and turns both into the observations of the port.

    Unobserved -> (taken) -> both are listed -> Listed -> Changed, Vanished ... -> one watch is lost -> Unobserved

When either watch is lost, both begin again: only two lists that began after `Unobserved` was taken show together what
does not exist. Two optional watches of events report why pods are not created, and why they do not start.

While many runs are under way, their changes are taken together: they share one turn of the node and one fsync. A change
that follows a silence is still taken at once (docs/decisions/job-writes.md).
"""

from __future__ import annotations

import random
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing
from typing import Final, NamedTuple, TypeVar

import structlog
import trio

from slimjobs.core.orchestrators.kubernetes.api import Api
from slimjobs.core.orchestrators.kubernetes.attempts import ms
from slimjobs.core.orchestrators.kubernetes.objects import (
    CLUSTER,
    PODS_REFUSED,
    VOLUMES_MISSING,
    HeldUp,
    JobObject,
    PodObject,
    events_path,
    jobs_path,
    pods_path,
)
from slimjobs.core.orchestrators.kubernetes.ownership import Ownership
from slimjobs.core.orchestrators.kubernetes.phases import SeenJob, SeenPod
from slimjobs.core.orchestrators.kubernetes.pumping import Pump, Send
from slimjobs.core.orchestrators.kubernetes.view import Told, View
from slimjobs.core.orchestrators.kubernetes.watching import (
    All,
    Beginning,
    Gone,
    Kind,
    Put,
    list_and_watch,
    list_and_watch_reduced,
)
from slimjobs.core.orchestrators.ports import Changed, Listed, Observation, ObservedJob, Unobserved

FIRST_PAUSE_SECONDS: Final = 0.1
LONGEST_PAUSE_SECONDS: Final = 10.0

GATHER_FROM_RUNS: Final = 10
GATHER_SECONDS_EACH, LONGEST_GATHER_SECONDS = 0.002, 0.1

CHANGES_AHEAD: Final = 64
"""How many changes may wait to be taken."""

UNTOLD_SECONDS: Final = 60.0
"""The pause after the events of refused pods could not be read: an older Role does not allow that."""

T = TypeVar("T")
S = TypeVar("S")
_ReducedJob = SeenJob | ObservedJob
_JobEvent = All[_ReducedJob] | Put[_ReducedJob] | Gone[_ReducedJob]

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.kubernetes")


class _Lost(NamedTuple):
    """One of the watches is lost, or lags too far behind the other. In the latter case there is no detail."""

    detail: str


class Observations(AsyncIterator[Observation]):
    """The objects of a namespace, except those of other installations, for ever.

    It needs no closing: it ends with its last reference. Its watches run in `nursery`.
    """

    def __init__(self, api: Api, namespace: str, nursery: trio.Nursery, ownership: Ownership) -> None:
        self._ownership = ownership
        self._api = api
        self._namespace = namespace
        self._nursery = nursery
        self._view = View()
        self._watches: Pump[Observation | _Lost] | None = None
        self._trouble: str | None = ""
        self._is_told = False
        self._pause_seconds = 0.0

    async def __anext__(self) -> Observation:
        while True:
            if self._trouble is not None:
                return await self._tell_trouble(self._trouble)
            if self._watches is None:
                source = _Watches(self._api, self._namespace, self._view, self._ownership).run
                self._watches = Pump(self._nursery, source, ahead=CHANGES_AHEAD)
            heard = await self._watches.next()
            if not isinstance(heard, _Lost):
                self._pause_seconds = 0.0
                return heard
            self._watches.close()
            self._watches, self._trouble = None, heard.detail

    # Sent at once, and if that is followed by a pause, again right before the lists begin: what came and went during
    # the pause is in none of them. The pause grows while the lists keep failing.
    async def _tell_trouble(self, trouble: str) -> Unobserved:
        if self._pause_seconds and not self._is_told:
            self._is_told = True
            await trio.lowlevel.checkpoint()
            return Unobserved(trouble)
        await trio.sleep(self._pause_seconds * random.uniform(0.5, 1))
        longer = min(2 * self._pause_seconds, LONGEST_PAUSE_SECONDS)
        self._pause_seconds = max(FIRST_PAUSE_SECONDS, longer)
        self._trouble, self._is_told = None, False
        return Unobserved(trouble)


# Of the changes of a run's Job and pod, three or four change what the port shows, and a dozen do not. So the view is
# here, and only the former are handed over.
class _Watches:
    """Both watches, from the beginning of their lists. Nothing is reported before both lists are complete."""

    def __init__(self, api: Api, namespace: str, view: View, ownership: Ownership) -> None:
        self._ownership = ownership
        self._api = api
        self._namespace = namespace
        self._view = view
        self._listed: set[type[SeenJob | SeenPod]] = set()
        self._both_were_listed = trio.Event()

    async def run(self, send: Send[Observation | _Lost]) -> None:
        """Report what is observed, until one of the watches is lost."""
        jobs = Kind(jobs_path(self._namespace), JobObject)  # without a selector, since labels may have been removed
        pods = Kind(pods_path(self._namespace), PodObject, CLUSTER)
        job_changes: AsyncGenerator[Beginning | _JobEvent, None] = self._changes(jobs, self._reduce_job)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._watch, job_changes, self._take_jobs, send)
            nursery.start_soon(self._watch, self._changes(pods, self._reduce_pod), self._take_pods, send)
            nursery.start_soon(self._heed, PODS_REFUSED, self._view.pod_is_refused, send)
            nursery.start_soon(self._heed, VOLUMES_MISSING, self._view.pod_does_not_start, send)

    def _reduce_job(self, job: JobObject) -> _ReducedJob | None:
        if SeenJob in self._listed:
            return self._ownership.job(job)
        reduced = self._ownership.listed_job(job)
        return self._view.shared(reduced) if isinstance(reduced, ObservedJob) else reduced

    def _reduce_pod(self, pod: PodObject) -> SeenPod | None:
        return self._ownership.pod(pod) if SeenPod in self._listed else self._ownership.listed_pod(pod)

    def _changes(
        self, kind: Kind[T], reduce: Callable[[T], S | None]
    ) -> AsyncGenerator[Beginning | All[S] | Put[S] | Gone[S], None]:
        return list_and_watch_reduced(self._api, kind, reduce, gather_seconds=lambda: gather_seconds(self._view.live))

    async def _watch(
        self,
        seen: AsyncGenerator[Beginning | All[S] | Put[S] | Gone[S], None],
        take: Callable[[All[S] | Put[S] | Gone[S]], Observation | _Lost | None],
        send: Send[Observation | _Lost],
    ) -> None:
        begun = False
        async with aclosing(seen) as events:
            async for event in events:
                if not isinstance(event, Beginning):
                    news = take(event)
                    del event  # may be a whole list: freed before waiting
                    if news is not None:
                        await send(news)
                        del news
                elif begun:
                    await send(_Lost(event.detail))
                    return
                begun = True

    async def _heed(
        self, fields: str, take: Callable[[str, str, int], Changed | None], send: Send[Observation | _Lost]
    ) -> None:
        await self._both_were_listed.wait()
        kind, told = Kind(events_path(self._namespace), HeldUp, fields=fields), ""
        async with aclosing(list_and_watch(self._api, kind)) as events:
            async for event in events:
                if isinstance(event, Beginning) and event.detail:
                    if event.detail != told:
                        _log.info(
                            "cannot watch the events that say why pods are not created, or do not start",
                            reason=event.detail,
                        )
                    told = event.detail
                    await trio.sleep(UNTOLD_SECONDS)
                said = event.items if isinstance(event, All) else (event.item,) if isinstance(event, Put) else ()
                del event  # may be a whole list: freed before waiting
                for each in said:
                    said_at_ms = ms(each.last_timestamp) or _now_ms()
                    news = take(each.involved_object.uid, each.message, said_at_ms)
                    if news is not None:
                        await send(news)

    def _take_jobs(self, event: _JobEvent) -> Observation | _Lost | None:
        match event:
            case All(jobs):
                self._view.jobs_are(jobs)
                return self._both_listed(SeenJob)
            case Put(SeenJob() as job):
                return self._once_listed(self._view.job_is(job))
            case Gone(SeenJob() as job):
                return self._once_listed(self._view.job_is_gone(job))
        raise AssertionError("only a list has Jobs in their final form")

    def _take_pods(self, event: All[SeenPod] | Put[SeenPod] | Gone[SeenPod]) -> Observation | _Lost | None:
        match event:
            case All(pods):
                self._view.pods_are(pods, _now_ms())
                return self._both_listed(SeenPod)
            case Put(pod):
                return self._once_listed(self._view.pod_is(pod))
            case Gone(pod):
                return self._once_listed(self._view.pod_is_gone(pod, _now_ms()))

    def _both_listed(self, kind: type[SeenJob | SeenPod]) -> Listed | None:
        self._listed.add(kind)
        if len(self._listed) < 2:
            return None
        self._both_were_listed.set()
        return self._view.listed()

    def _once_listed(self, told: Told) -> Observation | _Lost | None:
        if len(self._listed) < 2:
            return None
        return _Lost(told.detail) if isinstance(told, Unobserved) else told


# The pause grows with the number of runs that share it, so that few runs do not wait long for a small saving.
def gather_seconds(live: int) -> float:
    """How long changes gather after a read of a watch, while this many objects may still change."""
    return 0.0 if live < GATHER_FROM_RUNS else min(live * GATHER_SECONDS_EACH, LONGEST_GATHER_SECONDS)


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
