"""The gauges of the present state."""

from __future__ import annotations

import msgspec

from slimjobs.core.machine.stepping import at_once
from slimjobs.core.ports import ObservedAttempt, Phase
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.projections.metrics.gauges import Gauges, gauges_of
from tests.core.decide.support.log_builder import FIB, LogBuilder


def gauges(builder: LogBuilder) -> Gauges:
    return at_once(gauges_of(builder.state, viewer=ADMINISTRATOR, problems=3))


def test_gauges_show_queue_and_slot_holders() -> None:
    builder = LogBuilder()
    builder.configure({"fib": msgspec.structs.replace(FIB, number_parallel_job=3, max_queued_jobs=10)})
    running, pending, deleted = (builder.enqueue("fib") for _ in range(3))
    for run in (running, deleted):
        builder.observe(run, Phase.SUSPENDED)
    builder.observe(running, Phase.RUNNING, ObservedAttempt(1, 10))
    builder.delete("fib", deleted)
    builder.now += 1000
    first_waits_since = builder.now
    builder.enqueue("fib", Overrides(depends_on=("db",)))
    builder.now += 1000
    builder.enqueue("fib")
    [row] = [row for row in gauges(builder).definitions if row.definition == "fib"]
    assert (row.queued, row.waiting_for_dependencies, row.first_queued_at) == (2, 1, first_waits_since)
    assert (row.slots, row.holders) == (3, {"Running": 1, "Pending": 1, "Ending": 1})
    assert pending in builder.state.active


def test_gauges_show_limit_usage() -> None:
    builder = LogBuilder()
    wide, narrow = (msgspec.structs.replace(FIB, max_queued_jobs=limit) for limit in (100, 4))
    builder.configure({"wide": wide, "narrow": narrow})
    for name, count in (("wide", 12), ("narrow", 4)):
        for _ in range(count):
            builder.enqueue(name, Overrides(args=("1",)))
    result = gauges(builder)
    assert (result.queued_jobs, result.most_queued) == (12, (2, 4))
    assert result.queued_bytes == builder.state.queued_bytes > 0
    assert (result.finished_jobs, result.problems) == (0, 3)
    for run in list(builder.state.active):
        builder.reject(run)
    assert gauges(builder).finished_jobs == 2
