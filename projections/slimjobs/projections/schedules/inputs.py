"""Compares the input of runs and schedules. Resources, priority and the like make no difference to the work."""

from __future__ import annotations

from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.runs import RunEnqueued


def input_of(overrides: Overrides) -> tuple[object, ...]:
    """The overrides that determine a run's work: arguments, image, variables and parameters."""
    return overrides.args, overrides.image or None, overrides.environments or None, overrides.parameters or None


def encoded_input(overrides: Overrides) -> bytes:
    """The input as the key of a dict."""
    return encode(input_of(overrides))


def has_input(scheduled: Overrides, run: RunEnqueued, default_args: tuple[str, ...]) -> bool:
    """Whether a run has the same input as a schedule. Omitted arguments count as the definition's `default_args`."""
    own = run.overrides
    if (default_args if scheduled.args is None else scheduled.args) != (default_args if own.args is None else own.args):
        return False
    return not run.path and input_of(scheduled)[1:] == input_of(own)[1:]


def is_by_hand(run: RunEnqueued) -> bool:
    """Whether a caller triggered this run to start now.

    Runs for a schedule's instant or for a later time do not count, nor do tries of `Requeue`.
    """
    is_for_later = run.overrides.not_before is not None and run.debounce_until is None
    return run.scheduled_at is None and not run.requeues and not is_for_later
