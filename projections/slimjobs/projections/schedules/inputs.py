"""Compares the input of runs and schedules. Resources, priority and the like make no difference to the work."""

from __future__ import annotations

from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.runs import RunEnqueued


def input_of(overrides: Overrides) -> tuple[object, ...]:
    """Equal for overrides that ask for the same work."""
    return overrides.args, overrides.image or None, overrides.environments or None, overrides.parameters or None


def encoded_input(overrides: Overrides) -> bytes:
    """The input as the key of a dict."""
    return encode(input_of(overrides))


def has_input(scheduled: Overrides, run: RunEnqueued, default_args: tuple[str, ...]) -> bool:
    """Whether a run has a schedule's input. Either may inherit the definition's arguments, or repeat them."""
    own = run.overrides
    if (default_args if scheduled.args is None else scheduled.args) != (default_args if own.args is None else own.args):
        return False
    return not run.path and input_of(scheduled)[1:] == input_of(own)[1:]


def is_by_hand(run: RunEnqueued) -> bool:
    """Whether a caller wants this run now. One for a scheduled or a later time, or a requeue, does not count."""
    is_for_later = run.overrides.not_before is not None and run.debounce_until is None
    return run.scheduled_at is None and not run.requeues and not is_for_later
