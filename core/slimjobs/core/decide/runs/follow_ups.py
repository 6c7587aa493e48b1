"""Decides the follow-ups of the runs that end in a record: each is enqueued in that record, or recorded as dropped.

    RunSucceeded | RunFailed
    RunEnqueued, FollowUpEnqueued   for each follow-up that is accepted, then its items if it is a group
    FollowUpDropped                 for each of the others

A run ends once, so its follow-ups are decided once. Their names come from the definition that accepted the parent, and
the targets are checked as they are now.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.configuration.fields.follow_ups import visibility_error
from slimjobs.core.decide.commands import RunRequest, Trigger
from slimjobs.core.decide.decision import Decision
from slimjobs.core.decide.errors import Refusal, cause_of
from slimjobs.core.decide.runs.group_items import GroupItems
from slimjobs.core.decide.runs.inheritance import inherit
from slimjobs.core.decide.runs.trigger import enqueue_items, recorded_external
from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Overrides, Visibility
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.roles import EXTERNAL_OWNER
from slimjobs.projections.runs.follow_ups import PARENT_VARIABLE, follow_up_id
from slimjobs.projections.state import Run, State

MAX_DETAIL_LENGTH: Final = 300

TriggerDecider = Callable[[Trigger, bool], Decision | Refusal]
"""Decides a trigger by the rules for callers. The flag lets it use the share reserved for internal callers."""


class DueFollowUp(NamedTuple):
    """A job to start after a run of this definition."""

    parent: runs.RunId
    definition: Definition
    target: str


def due_follow_ups(state: State, events: Sequence[Event]) -> list[DueFollowUp]:
    """The follow-ups of the runs that these events end. Cancelled and requeued runs have none."""
    due: list[DueFollowUp] = []
    for event in events:
        if type(event) is runs.RunSucceeded or (
            type(event) is runs.RunFailed and event.reason != runs.CANCELLED and event.requeued_as is None
        ):
            definition = state.versions[state.active[event.run].definition].definition
            targets = definition.on_success if type(event) is runs.RunSucceeded else definition.on_failure
            due += (DueFollowUp(event.run, definition, target) for target in targets)
    return due


def decide_follow_ups(state: State, events: Sequence[Event], decide: TriggerDecider) -> tuple[Event, ...]:
    """What to append to a record that ends runs. `events` are not applied yet."""
    decided: list[Event] = []
    accepted: list[RunRequest] = []
    for due in due_follow_ups(state, events):
        parent = state.with_input(state.active[due.parent])
        request = RunRequest(follow_up_id(state.cluster, due.parent, due.target), due.target)
        if due.target in state.current:
            target = state.versions[state.current[due.target]].definition
            request = as_follow_up(request, target, parent, due.definition)
        accepted.append(msgspec.structs.replace(request, owner=""))
        if error := _refusal(state, due, tuple(accepted), decide):
            decided.append(runs.FollowUpDropped(due.parent, due.target, error[:MAX_DETAIL_LENGTH]))
            accepted.pop()
            continue
        enqueued, *items = enqueue_follow_up(state, request, is_external=bool(parent.external))
        decided += (enqueued, runs.FollowUpEnqueued(due.parent, due.target, request.run), *items)
    return tuple(decided)


def as_follow_up(
    request: RunRequest, target: Definition, parent: Run | RunRequest, parent_definition: Definition
) -> RunRequest:
    """The request with all that it takes from its parent.

    A follow-up that inherits a caller's values gets that caller as its owner, so that its pod is untrusted.
    """
    overrides = Overrides(environments=(EnvironmentVariable(PARENT_VARIABLE, runs.run_id_text(parent.run)),))
    request = inherit(msgspec.structs.replace(request, overrides=overrides), target, parent, parent_definition)
    given = {each.name for each in parent.overrides.parameters or ()}
    if parent.declared or not any(each.name in given for each in request.overrides.parameters or ()):
        return request
    owner = parent.owner or (EXTERNAL_OWNER if parent_definition.visibility is Visibility.PUBLIC else "")
    return msgspec.structs.replace(request, owner=owner)


def enqueue_follow_up(state: State, request: RunRequest, *, is_external: bool) -> list[Event]:
    """Its `RunEnqueued`, and then the events of its items if it is a group."""
    version = state.versions[state.current[request.job]]
    enqueued = runs.RunEnqueued(
        request.run,
        request.job,
        version.number,
        request.overrides,
        scheduled_at=request.scheduled_at,
        scheduled_date=request.scheduled_date,
        owner=request.owner,
        external=recorded_external(version, is_external=is_external),
    )
    items = GroupItems(state, [(request, version)], (), is_trusted=True)
    return [enqueued, *enqueue_items(items, state.at, is_external=is_external)]


def _refusal(state: State, due: DueFollowUp, requests: tuple[RunRequest, ...], decide: TriggerDecider) -> str:
    """Why the last request is refused; empty if it is not. The earlier ones count towards the limits."""
    if due.target not in state.current:
        return f"'{due.target}' is not defined any more"
    if state.run_state(requests[-1].run) is not None:
        return f"the run {runs.run_id_text(requests[-1].run)} exists already"
    if error := visibility_error(due.definition, due.target, state.versions[state.current[due.target]].definition):
        return error
    decision = decide(Trigger(requests, internal=True), due.definition.visibility is Visibility.PRIVATE)
    return "" if isinstance(decision, Decision) else cause_of(decision)
