"""Watches Kubernetes' events, which alone say why a pod is not created or placed, does not start, or was stopped.

Both watches are optional, since an older Role does not allow them.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import aclosing, suppress
from typing import Final
from urllib.parse import urlencode

import msgspec
import structlog
import trio

from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.api_server import watch
from slimjobs.core.orchestrators.kubernetes.api_server.api import Api, NoResponse
from slimjobs.core.orchestrators.kubernetes.api_server.pump import Send
from slimjobs.core.orchestrators.kubernetes.objects import WarningEvent
from slimjobs.core.orchestrators.kubernetes.status import stop_warnings
from slimjobs.core.orchestrators.kubernetes.status.attempts import ms
from slimjobs.core.orchestrators.kubernetes.status.object_cache import ObjectCache
from slimjobs.core.orchestrators.kubernetes.status.scheduler_events import FAILED_SCHEDULING
from slimjobs.core.orchestrators.kubernetes.status.wait_events import PULLING, SETUP_REASONS
from slimjobs.core.ports import Changed

RETRY_SECONDS: Final = 60.0
"""The pause after events could not be read."""

POD_RETRY_SECONDS: Final = 5.0

EXPIRY_CHECK_SECONDS: Final = 5.0

_OF_A_RUN: Final = "-slimfaas-job-"
"""Part of the name of every run's Job and pod."""

type _Selected = WarningEvent | str
"""An event to apply, or the uid of an object to report because the cache has taken its event already."""

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.kubernetes")


class EventWatches:
    """Watches Kubernetes' events, applies them to the cache, and sends the changes. The cache must be listed first."""

    def __init__(self, api: Api, namespace: str, cache: ObjectCache, send: Send[Changed]) -> None:
        self._api = api
        self._namespace = namespace
        self._cache = cache
        self._send = send
        self._mount_failed = trio.Event()

    async def run(self) -> None:
        """Watch until cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._watch, objects.FAILED_CREATE_EVENTS, lambda event: event)
            nursery.start_soon(self._watch, objects.POD_EVENTS, self._relevant_to_a_pod)
            nursery.start_soon(self._expire)

    async def _expire(self) -> None:
        while True:
            uids = self._cache.with_expiring_events()
            if not uids:
                self._mount_failed = trio.Event()
                await self._mount_failed.wait()
            for uid in uids:
                if (changed := self._cache.expire_events(uid, _now_ms())) is not None:
                    await self._send(changed)
            await trio.sleep(EXPIRY_CHECK_SECONDS)

    async def _watch(self, fields: str, select: Callable[[WarningEvent], _Selected | None]) -> None:
        kind, logged = watch.ResourceKind(objects.events_path(self._namespace), WarningEvent, fields=fields), ""
        async with aclosing(watch.list_and_watch_reduced(self._api, kind, select)) as changes:
            async for change in changes:
                match change:
                    case watch.Relisting(detail) if detail:
                        if detail != logged:
                            _log.info("cannot watch the events that say why pods do not start, or stop", reason=detail)
                        logged = detail
                        await trio.sleep(RETRY_SECONDS)
                    case watch.FullList():
                        await self._apply(change.items)
                    case watch.Put(item):
                        await self._apply([item])
                del change  # may be a whole list: freed before waiting

    async def _apply(self, selected: Sequence[_Selected]) -> None:
        for uid in {item for item in selected if isinstance(item, str)}:
            if (changed := self._cache.report(uid)) is not None:
                await self._send(changed)
        for event in sorted((item for item in selected if isinstance(item, WarningEvent)), key=_order):
            uid = event.involved_object.uid
            at_ms = _last_ms(event)
            if event.reason in SETUP_REASONS:
                changed = self._cache.on_setup_event(event, at_ms, _now_ms())
                self._mount_failed.set()
            elif stop_warnings.reports_stop(event):
                changed = await self._apply_stop(event, at_ms)
            else:
                changed = self._cache.on_pod_rejected(uid, event.message, ms(event.first_timestamp) or at_ms, at_ms)
            if changed is not None:
                await self._send(changed)

    def _relevant_to_a_pod(self, event: WarningEvent) -> _Selected | None:
        is_of_a_run = _OF_A_RUN in event.involved_object.name
        if event.reason == FAILED_SCHEDULING:  # a list may have dozens for each pod, and the cache keeps only one
            return self._cache.note_scheduler_event(event, _last_ms(event)) if is_of_a_run else None
        if event.reason == PULLING:  # a list may have thousands of these
            return event if self._cache.setting_up(event.involved_object.uid) else None
        is_stop = stop_warnings.reports_stop(event) and is_of_a_run
        return event if is_stop or event.reason in SETUP_REASONS else None

    # The cache forgets the pods of a Job that has ended. Stops are rare, so the pod is read again.
    async def _apply_stop(self, event: WarningEvent, at_ms: int) -> Changed | None:
        pod = await self._read_pod(event.involved_object)
        if pod is None or not (warning := stop_warnings.in_event(event, pod)):
            return None
        return self._cache.on_pod_stopped(pod.metadata.labels.owner_uid, warning, at_ms)

    async def _read_pod(self, wanted: objects.InvolvedObject) -> objects.PodObject | None:
        """Fetch the pod; None if it is gone. This lists by name, so the Role needs no further right."""
        path = f"{objects.pods_path(self._namespace)}?{urlencode({'fieldSelector': f'metadata.name={wanted.name}'})}"
        while True:
            with suppress(NoResponse, msgspec.DecodeError):
                response = await self._api.get(path)
                if response.status == 400:  # no pod can have this name
                    return None
                pods = msgspec.json.decode(response.body, type=objects.PodList).items
                return next((pod for pod in pods if pod.metadata.uid == wanted.uid), None)
            await trio.sleep(POD_RETRY_SECONDS)


def _last_ms(event: WarningEvent) -> int:
    return ms(event.last_timestamp) or _now_ms()


def _now_ms() -> int:
    return time.time_ns() // 1_000_000


def _order(event: WarningEvent) -> tuple[int, bool]:
    """Times are whole seconds, and a pull comes after the warnings of its second."""
    return _last_ms(event), event.reason == PULLING
