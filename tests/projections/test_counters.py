"""What is counted from the log: each thing once, and never decreasing."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from slimjobs.core.decide.decision import Limits
from slimjobs.core.orchestrators.ports import ObservedAttempt, Phase
from slimjobs.eventlog.events.definitions import Definition, Source, Visibility
from slimjobs.eventlog.events.runs import RunFailed
from slimjobs.eventlog.events.schedules import (
    Plan,
    ScheduleAdded,
    ScheduleFired,
    ScheduleId,
    ScheduleSkipped,
    SkipReason,
)
from slimjobs.projections.metrics.counters import HIDDEN, MAX_NAMED, OTHERS
from slimjobs.projections.metrics.gauges import DefinitionGauges, gauges_of
from slimjobs.projections.schedules.tables import LATE_MS
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.state import State
from tests.core.decide.support.log_builder import FIB, LogBuilder

PRIVATE = msgspec.structs.replace(FIB, visibility=Visibility.PRIVATE)
SMALL = Limits(queued_jobs=12, finished_jobs=2)
CONFIGURATIONS: tuple[Mapping[str, Definition], ...] = (
    {"fib": FIB, "web-job": PRIVATE},
    {"fib": PRIVATE, "web-job": FIB},
    {"web-job": PRIVATE},
    {"elsewhere": FIB},
    {},
)
STEPS = st.lists(st.tuples(st.integers(0, 15), st.integers(0, 20), st.integers(0, 20)), min_size=20, max_size=150)


def rows(state: State, *, internal: bool = True) -> dict[str, DefinitionGauges]:
    return {row.definition: row for row in gauges_of(state, internal=internal, problems=0).definitions}


def counters(row: DefinitionGauges) -> Iterator[tuple[str, int]]:
    """All values of a row that may only grow."""
    tally = row.tally
    yield "accepted", tally.accepted
    for name, histogram in (("waited", tally.waited), ("ran", tally.ran)):
        yield from ((f"{name} {place}", count) for place, count in enumerate(histogram.counts))
        yield name, histogram.total
    yield from tally.outcomes.items()
    yield from tally.instants.items()


def test_a_run_is_counted_when_it_comes_when_it_gets_its_slot_and_when_it_ends() -> None:
    chronicle = LogBuilder()
    chronicle.configure({"fib": msgspec.structs.replace(FIB, number_parallel_job=1)})
    first, second, third = (chronicle.enqueue("fib") for _ in range(3))
    chronicle.observe(first, Phase.SUSPENDED)
    chronicle.now += 7000
    chronicle.observe(first, Phase.SUCCEEDED, ObservedAttempt(1, 10, 20, 0))
    chronicle.delete("fib", third)
    chronicle.now += 400
    chronicle.reject(second)
    tally = rows(chronicle.state)["fib"].tally
    assert tally.accepted == 3
    assert tally.outcomes == {"Succeeded": 1, "Deleted": 1, "CreateRejected": 1}
    assert (sum(tally.waited.counts), tally.waited.total) == (2, 7000)
    assert (sum(tally.ran.counts), tally.ran.total) == (2, 7400)
    assert tally.ran.bounds[tally.ran.counts.index(1)] == 1000  # the one of 400 ms took at most a second


def test_deleting_what_has_ended_is_no_second_outcome() -> None:
    chronicle = LogBuilder()
    chronicle.configure({"fib": FIB})
    run = chronicle.enqueue("fib")
    chronicle.reject(run)
    chronicle.delete("fib", run)
    assert rows(chronicle.state)["fib"].tally.outcomes == {"CreateRejected": 1}


def test_reasons_that_nobody_foresaw_are_one() -> None:
    chronicle = LogBuilder()
    chronicle.configure({"fib": FIB})
    for reason in ("TheMoonIsFull", "BecauseOfMonday"):
        chronicle.append((RunFailed(chronicle.enqueue("fib"), reason),))
    assert rows(chronicle.state)["fib"].tally.outcomes == {"Other": 2}


def test_instants_are_counted_by_what_became_of_them() -> None:
    chronicle = LogBuilder()
    chronicle.configure({"fib": FIB})
    schedule, at = ScheduleId(b"s" * 10), chronicle.now
    chronicle.append((ScheduleAdded(schedule, "fib", Source.API, Plan("* * * * *", "UTC"), at),))
    for late_ms in (LATE_MS, LATE_MS + 1):
        fired = ScheduleFired(schedule, at - late_ms, chronicle.enqueue("fib"), at)
        chronicle.append((fired,))
    chronicle.append((ScheduleSkipped(schedule, at, at, 5, SkipReason.NO_LEADER, at),))
    assert rows(chronicle.state)["fib"].tally.instants == {"Fired": 1, "Late": 1, "NoLeader": 5}


def test_a_definition_that_goes_leaves_what_it_counted_in_the_sum() -> None:
    chronicle = LogBuilder()
    chronicle.configure({"secret": PRIVATE})
    chronicle.reject(chronicle.enqueue("secret"))
    before = dict(counters(rows(chronicle.state, internal=False)[HIDDEN]))
    chronicle.configure({})
    chronicle.wait(90_000)
    assert "secret" not in chronicle.state.queues
    assert dict(counters(rows(chronicle.state, internal=False)[HIDDEN])) == before


@settings(max_examples=100, deadline=None)
@given(STEPS)
def test_no_counter_ever_falls_for_whoever_reads_it(steps: list[tuple[int, int, int]]) -> None:
    chronicle = LogBuilder(SMALL)
    before: dict[tuple[bool, str], Counter[str]] = {}
    for kind, a, b in [(15, 0, 0), *steps]:
        if kind >= 14:
            chronicle.configure(CONFIGURATIONS[a % len(CONFIGURATIONS)])
        else:
            chronicle.run_steps([(kind, a, b)])
        now = {
            (internal, name): Counter(dict(counters(row)))
            for internal in (True, False)
            for name, row in rows(chronicle.state, internal=internal).items()
        }
        for reader, counted in now.items():
            fallen = before.get(reader, Counter()) - counted
            assert not fallen, (reader, fallen)
        before = now


@settings(max_examples=50, deadline=None)
@given(STEPS)
def test_as_long_as_no_definition_goes_everything_that_happened_is_counted(steps: list[tuple[int, int, int]]) -> None:
    chronicle = LogBuilder(SMALL)
    chronicle.configure({"fib": FIB, "web-job": PRIVATE, "elsewhere": FIB})
    chronicle.run_steps([step for step in steps if step[0] != 9])  # step 9 would configure something else
    chronicle.drain()
    for internal in (True, False):
        tallies = [row.tally for row in rows(chronicle.state, internal=internal).values()]
        assert sum(tally.accepted for tally in tallies) == len(chronicle.log_checker.enqueued)
        assert sum(sum(tally.outcomes.values()) for tally in tallies) == len(chronicle.log_checker.outcomes)


def test_definitions_beyond_a_hundred_share_one_tally_until_there_is_room() -> None:
    chronicle = LogBuilder()
    many = {f"job-{number:03}": FIB for number in range(MAX_NAMED + 5)}
    chronicle.configure(many)
    for name in many:
        chronicle.enqueue(name)
    told = rows(chronicle.state)
    assert len(told) == MAX_NAMED + 1
    assert told[OTHERS].tally.accepted == len(many) - (MAX_NAMED - 1)  # `default` has one of its own
    restored = restore(snapshot_frames(chronicle.state))
    assert rows(restored) == told
    restored.queues["job-104"].counters.accepted += 1
    assert rows(restored)[OTHERS].tally.accepted == told[OTHERS].tally.accepted + 1


@pytest.mark.parametrize("definition", [PRIVATE, None])
def test_outsiders_see_what_is_private_or_gone_under_one_name(definition: Definition | None) -> None:
    chronicle = LogBuilder()
    chronicle.configure({"fib": FIB, "secret": FIB})
    chronicle.enqueue("secret")
    assert rows(chronicle.state, internal=False)["secret"].tally.accepted == 1
    chronicle.configure({"fib": FIB} if definition is None else {"fib": FIB, "secret": definition})
    told = rows(chronicle.state, internal=False)
    assert set(told) == {"default", "fib", HIDDEN}
    assert told[HIDDEN].slots == 2
    assert told[HIDDEN].tally.accepted == 0  # what external callers have seen by name is not counted twice
    assert rows(chronicle.state)["secret"].tally.accepted == 1
