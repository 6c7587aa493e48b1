"""Finds a StatefulSet, or that there is none, and can then follow its changes.

Only a 404 that names the StatefulSet means "there is none". A node that mistook another error for that would believe
that it is alone, and create a second cluster beside its own.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import aclosing

import msgspec
import structlog
import trio

from slimjobs.core.configuration.settings.stateful_set import StatefulSet
from slimjobs.core.json.relaxed import shortened
from slimjobs.core.orchestrators.kubernetes.api_server.api import Api, ApiResponse, NoResponse
from slimjobs.core.orchestrators.kubernetes.api_server.server_messages import WithMessage
from slimjobs.core.orchestrators.kubernetes.api_server.watch import (
    FullList,
    Put,
    Relisting,
    ResourceKind,
    list_and_watch,
)
from slimjobs.core.orchestrators.kubernetes.discovery.workloads import stateful_sets_path

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.kubernetes")


class LookupTimeout(Exception):
    """No valid response arrived before the timeout. The message has the last error."""


class Timeouts(msgspec.Struct, frozen=True):
    """The total timeout, that of one request, and the retry delay. A pod may start before its network is up."""

    total_seconds: float = 30.0
    attempt_seconds: float = 5.0
    pause_seconds: float = 1.0


class _Ordinals(msgspec.Struct):
    start: int = 0


class _Spec(msgspec.Struct, rename="camel"):
    service_name: str = ""
    replicas: int = 1
    pod_management_policy: str = ""
    ordinals: _Ordinals = msgspec.field(default_factory=_Ordinals)


class _StatefulSetObject(msgspec.Struct, tag_field="kind", tag="StatefulSet"):
    spec: _Spec

    def to_stateful_set(self, namespace: str, name: str) -> StatefulSet:
        spec, is_ordered = self.spec, self.spec.pod_management_policy == "OrderedReady"
        return StatefulSet(name, namespace, spec.service_name, spec.replicas, spec.ordinals.start, is_ordered)


class _Details(msgspec.Struct):
    name: str = ""


class _Status(WithMessage, frozen=True, tag_field="kind", tag="Status"):
    reason: str = ""
    details: _Details = msgspec.field(default_factory=_Details)


_RESPONSES = msgspec.json.Decoder(_StatefulSetObject | _Status)


async def find_stateful_set(
    api: Api, namespace: str, name: str, timeouts: Timeouts | None = None
) -> StatefulSet | None:
    """The StatefulSet of this name, or None if there is none. Raises `LookupTimeout` when the time is over."""
    timeouts = timeouts or Timeouts()
    deadline = trio.current_time() + timeouts.total_seconds
    path, logged = stateful_sets_path(namespace, name), ""
    while True:
        try:
            response = await api.call("GET", path, timeout_seconds=timeouts.attempt_seconds)
            return parse_response(response, namespace, name)
        except NoResponse as error:
            reason = str(error)
        if trio.current_time() + timeouts.pause_seconds >= deadline:
            raise LookupTimeout(reason)
        if reason != logged:
            _log.warning("cannot read the StatefulSet; retrying", name=name, namespace=namespace, reason=reason)
            logged = reason
        await trio.sleep(timeouts.pause_seconds)


def parse_response(response: ApiResponse, namespace: str, name: str) -> StatefulSet | None:
    """Interpret a response. Raises `NoResponse` unless it is this StatefulSet, or says that there is none."""
    try:
        body = _RESPONSES.decode(response.body)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        start = shortened(response.body[:200].decode(errors="replace"))
        raise NoResponse(f"status {response.status} with {start!r}, which is not an API response: {error}") from None
    if response.status == 200 and isinstance(body, _StatefulSetObject):
        return body.to_stateful_set(namespace, name)
    if isinstance(body, _StatefulSetObject):
        raise NoResponse(f"status {response.status} with a StatefulSet")
    # A server that does not serve this kind yet also says "Not found", but without the object's name.
    if response.status == 404 and body.reason == "NotFound" and body.details.name == name:
        return None
    raise NoResponse(f"status {response.status}: {body.message or body.reason or 'no reason given'}")


async def follow_stateful_set(api: Api, namespace: str, name: str, on_change: Callable[[StatefulSet], None]) -> None:
    """Pass the StatefulSet of this name to `on_change`, now and after every change, until cancelled.

    While there is none, or no response, the last state stays in use.
    """
    kind, logged = ResourceKind(stateful_sets_path(namespace), _StatefulSetObject, fields=f"metadata.name={name}"), ""
    async with aclosing(list_and_watch(api, kind)) as events:
        async for event in events:
            match event:
                case Relisting(detail):
                    if detail and detail != logged:
                        _log.warning(
                            "cannot watch the StatefulSet; changes of its replicas are not noticed", reason=detail
                        )
                    logged = detail
                case FullList(items):
                    for found in items:
                        on_change(found.to_stateful_set(namespace, name))
                case Put(item):
                    on_change(item.to_stateful_set(namespace, name))
