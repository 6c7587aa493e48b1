"""Decides the run of a job that receives a notification. It is imported only when a webhook has `Job`.

    NotificationDelivered, RunEnqueued    then the run's items, if it is a group

Both events are in one record, and a notification ends only once. So it starts one run, whichever nodes lead. That run
has the notification's id.

The run's owner makes its pod untrusted, since a notification may quote the output of any job. Its variables are
overrides, so they are literal, and its requeues and retries repeat them.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from slimjobs.core.configuration.receivers import receiver_error
from slimjobs.core.decide.access import is_public
from slimjobs.core.decide.commands import RunRequest, Trigger
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.errors import QueueFull, Refusal
from slimjobs.core.decide.runs.group_items import GroupItems
from slimjobs.core.decide.runs.requeue import Limiter
from slimjobs.core.decide.runs.trigger import decide_trigger, validate_runs
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Overrides
from slimjobs.eventlog.events.notifications import NotificationDelivered
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.roles import NOTIFICATION_OWNER
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunEnqueued, RunId
from slimjobs.projections.runs.visibility import is_private_run
from slimjobs.projections.state import State

OWNER_LEVEL: Final = 3
"""The event level that added `RunEnqueued.owner`."""

_UNUSABLE: Final = "its job cannot receive notifications"


class DeliveryRefused(NamedTuple):
    """A failed delivery."""

    error: str
    """It names no job, because everyone who sees the notifying run may read it in `NotificationGivenUp`."""
    affects_all: bool = True
    """False if the webhook would take the notifications of other jobs."""


def decide_delivery(
    state: State,
    delivered: NotificationDelivered,
    variables: tuple[EnvironmentVariable, ...],
    receivers: Mapping[str, str],
    limiter: Limiter,
    image_required: bool,
    wall_ms: int,
) -> tuple[Event, ...] | DeliveryRefused:
    """The record that ends a pending notification with `delivered`. `receivers`: the job of each webhook with one."""
    job = receivers.get(delivered.webhook)
    if job is None or why_unusable(state, job, receivers, image_required):
        return DeliveryRefused(_UNUSABLE)
    has_public_sender = _has_public_sender(state, delivered)
    if has_public_sender and not state.versions[state.current[job]].definition.allow_public_parents:
        return DeliveryRefused("its job needs AllowPublicParents to be notified by a public job", affects_all=False)
    request = RunRequest(RunId(delivered.notification), job, Overrides(environments=variables))

    def decide(limits: Limits) -> Decision | Refusal:
        share = limits.of(may_use_reserve=not has_public_sender)
        return decide_trigger(state, Trigger((request,), internal=True), share, image_required, wall_ms)

    decision = limiter(decide)
    if isinstance(decision, QueueFull):
        return DeliveryRefused("memory is short" if decision.memory else "the queue of its job is full")
    if not isinstance(decision, Decision):
        return DeliveryRefused(_UNUSABLE)
    owned = (replace(each, owner=NOTIFICATION_OWNER) if type(each) is RunEnqueued else each for each in decision.events)
    return delivered, *owned


def why_unusable(state: State, job: str, receivers: Mapping[str, str], image_required: bool) -> str:
    """Why this job can receive no notification now, for administrators; empty if it can."""
    if state.level < OWNER_LEVEL:
        return f"that needs event level {OWNER_LEVEL}, and the cluster is at level {state.level}"
    if error := receiver_error(job, partial(_definition_in_force, state), receivers):
        return error
    run = RunRequest(RunId(bytes(RUN_ID_BYTES)), job), state.versions[state.current[job]]
    items = GroupItems(state, [run], (), is_trusted=True)
    refusal = validate_runs([run, *items], items.problems, image_required, (), is_trusted=True)
    return "" if refusal is None else refusal.detail


def _definition_in_force(state: State, job: str) -> Definition | None:
    return state.versions[state.current[job]].definition if job in state.current else None


def _has_public_sender(state: State, delivered: NotificationDelivered) -> bool:
    """Whether an external caller may have caused the notification. A run is as public as when it was accepted."""
    run = delivered.run
    if run is not None and (run in state.finished or run in state.tombstones):
        return not is_private_run(state, run)
    return is_public(state, delivered.job)
