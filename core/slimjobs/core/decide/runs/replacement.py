"""Decides which queued runs a trigger replaces, in a job with `ReplaceQueued`.

    RunEnqueued ...                      all runs of the trigger
    RunFailed(Cancelled, replaced_by)    for each replaced run; the fold gives its place to the new one

A new run cancels the queued runs and tries that it `replaces`, also earlier ones of its own batch. The first run of a
series sets `debounce_until`. Each replacement inherits that, and is not delayed beyond it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from slimjobs.core.decide.commands import Trigger
from slimjobs.core.decide.decision import Limits
from slimjobs.core.decide.errors import FieldError, Invalid
from slimjobs.core.decide.runs.eviction import with_cancellation_evictions
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import CANCELLED, RunDue, RunEnqueued, RunFailed, RunId
from slimjobs.projections.queues.lanes import replaceable_runs
from slimjobs.projections.runs.replacement import replaces
from slimjobs.projections.state import State, queued_numbers, unpack_queued

DEBOUNCE_FACTOR: Final = 10
"""A series of replacements postpones the work by at most this many times the delay of its first run."""

MAX_REPLACED: Final = 1000
"""For one request. A record is applied at once, and ten times as many would stall every node for seconds."""


def with_replacements(
    state: State, command: Trigger, events: list[Event], limits: Limits, wall_ms: int
) -> tuple[list[Event], Sequence[RunId]] | Invalid:
    """The trigger's events with the replacements, and the runs that these remove from the present queues."""
    new = {event.run: event for event in events if type(event) is RunEnqueued and _may_replace(state, event)}
    if not new:
        return events, ()
    queued: dict[tuple[str, str], list[RunEnqueued]] = {}
    cancelled: list[tuple[str, RunFailed]] = []
    leaving: list[RunId] = []
    for event in (new[each.run] for each in command.runs if each.run in new):  # the last of a batch wins
        subject = event.job, event.overrides.concurrency_key or ""
        earlier = queued.get(subject) or list(_queued_runs(state, event.definition, *subject))
        replaced = [each for each in earlier if replaces(event, each)]
        new[event.run] = _debounced(event, replaced, wall_ms)
        queued[subject] = [*(each for each in earlier if each not in replaced), new[event.run]]
        queue = state.versions[event.definition].name
        cancelled += ((queue, RunFailed(each.run, CANCELLED, replaced_by=event.run)) for each in replaced)
        leaving += (each.run for each in replaced if each.run not in new)
        if len(cancelled) > MAX_REPLACED:
            return Invalid(
                (FieldError("", f"a request may replace at most {MAX_REPLACED} runs; send smaller batches"),)
            )
    decided: list[Event] = []
    for each in events:
        if type(each) is RunEnqueued and (final := new.get(each.run)) is not None:
            is_now_due = (final.overrides.not_before or 0) <= wall_ms < (each.overrides.not_before or 0)
            decided += (final, RunDue(each.run)) if is_now_due else (final,)
        else:
            decided.append(each)
    return [*decided, *with_cancellation_evictions(state, cancelled, limits)], leaving


def _may_replace(state: State, event: RunEnqueued) -> bool:
    """Whether a run replaces others, and may be replaced itself. Follow-ups have no key; items are added later."""
    if event.overrides.concurrency_key is None or event.retry_of is not None:
        return False
    definition = state.versions[event.definition].definition
    return definition.replace_queued and not definition.group_of


def _queued_runs(state: State, definition: int, job: str, key: str) -> Iterator[RunEnqueued]:
    """The queued runs that may be replaced.

    Their input is dropped except for the concurrency key, since it can take 20 times its stored size once decoded.
    """
    for run in replaceable_runs(state.queue_of(definition), job, key):
        queued = unpack_queued(packed := state.queued[run])
        queued.overrides, queued.path = Overrides(concurrency_key=queued.overrides.concurrency_key), ""
        yield queued.enqueued(run, queued_numbers(packed).definition)


# A run inherits `debounce_until` only from a replaced run of the same owner. Otherwise an external caller could shorten
# an administrator's delay. A try passes on nothing, since its series ended when its first run started.
def _debounced(event: RunEnqueued, replaced: Sequence[RunEnqueued], wall_ms: int) -> RunEnqueued:
    not_before = event.overrides.not_before or 0
    until = next((each.debounce_until for each in replaced if each.owner == event.owner and not each.requeues), None)
    if until is None:
        until = not_before + (DEBOUNCE_FACTOR - 1) * max(not_before - wall_ms, 0)
    if not_before > (latest := max(until, wall_ms)):
        event = replace(event, overrides=replace(event.overrides, not_before=latest))
    return replace(event, debounce_until=until)
