"""Reads the lane of a job from a store, and counts the work of a query."""

from slimjobs.eventlog.utc import DAY_MS, HOUR_MS
from slimjobs.projections.history.marks import Axis

NOW = 20_000 * DAY_MS
TODAY = Axis(NOW - DAY_MS, NOW + 6 * HOUR_MS, NOW)


def lane(history, name, axis=TODAY):
    return history.job_pasts({name: None}, axis).value[name].marks


def instructions(history, query):
    """SQLite's work for a query, in hundreds of instructions."""
    steps = []
    history.tables.connection.set_progress_handler(lambda: steps.append(1), 100)
    query(history)
    return len(steps)
