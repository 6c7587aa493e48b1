"""Runs like those that a cluster has left from below event level 11."""

from slimjobs.eventlog.events.runs import RunEnqueued
from tests.support.next_level import added_at_next_level


def with_open_runs():
    """The runs do not record who has triggered them, so external callers can read and end those of the operator.

    It is a context manager, and can also decorate a test.
    """
    return added_at_next_level((RunEnqueued, "external"))
