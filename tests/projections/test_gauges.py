"""The measures of the present state."""

from __future__ import annotations

import msgspec

from slimjobs.core.orchestrators.ports import ObservedAttempt, Phase
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.projections.metrics.gauges import Gauges, gauges_of
from tests.core.decide.support.log_builder import FIB, LogBuilder


def measures(chronicle: LogBuilder) -> Gauges:
    return gauges_of(chronicle.state, internal=True, problems=3)


def test_a_definition_tells_who_waits_how_long_for_what_and_who_holds_its_slots() -> None:
    chronicle = LogBuilder()
    chronicle.configure({"fib": msgspec.structs.replace(FIB, number_parallel_job=3, max_queued_jobs=10)})
    running, pending, deleted = (chronicle.enqueue("fib") for _ in range(3))
    for run in (running, deleted):
        chronicle.observe(run, Phase.SUSPENDED)
    chronicle.observe(running, Phase.RUNNING, ObservedAttempt(1, 10))
    chronicle.delete("fib", deleted)
    chronicle.now += 1000
    first_waits_since = chronicle.now
    chronicle.enqueue("fib", Overrides(depends_on=("db",)))
    chronicle.now += 1000
    chronicle.enqueue("fib")
    [row] = [row for row in measures(chronicle).definitions if row.definition == "fib"]
    assert (row.queued, row.waiting_for_dependencies, row.first_queued_at) == (2, 1, first_waits_since)
    assert (row.slots, row.holders) == (3, {"Running": 1, "Pending": 1, "Ending": 1})
    assert pending in chronicle.state.active


def test_limits_tell_how_far_they_are_used() -> None:
    chronicle = LogBuilder()
    wide, narrow = (msgspec.structs.replace(FIB, max_queued_jobs=limit) for limit in (100, 4))
    chronicle.configure({"wide": wide, "narrow": narrow})
    for name, count in (("wide", 12), ("narrow", 4)):
        for _ in range(count):
            chronicle.enqueue(name, Overrides(args=("1",)))
    told = measures(chronicle)
    assert (told.queued_jobs, told.most_queued) == (12, (2, 4))
    assert told.queued_bytes == chronicle.state.queued_bytes > 0
    assert (told.finished_jobs, told.problems) == (0, 3)
    for run in list(chronicle.state.active):
        chronicle.reject(run)
    assert measures(chronicle).finished_jobs == 2
