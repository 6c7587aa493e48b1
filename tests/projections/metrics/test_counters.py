"""What is counted from the log: each thing once, and never decreasing."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from slimjobs.core.decide.decision import Limits
from slimjobs.core.machine.stepping import at_once
from slimjobs.core.ports import ObservedAttempt, Phase
from slimjobs.eventlog.events import schedules
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Definition, Source, Visibility
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL, Rights
from slimjobs.eventlog.events.runs import RunFailed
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


def rows(state: State, *, viewer: Rights = ADMINISTRATOR) -> dict[str, DefinitionGauges]:
    return {row.definition: row for row in at_once(gauges_of(state, viewer=viewer, problems=0)).definitions}


def counters(row: DefinitionGauges) -> Iterator[tuple[str, int]]:
    """All values of a row that may only grow."""
    totals = row.counters
    yield "accepted", totals.accepted
    for name, histogram in (("waited", totals.waited), ("ran", totals.ran)):
        yield from ((f"{name} {position}", count) for position, count in enumerate(histogram.counts))
        yield name, histogram.total
    yield from totals.outcomes.items()
    yield from totals.instants.items()


def test_run_is_counted_at_enqueue_admit_and_end() -> None:
    builder = LogBuilder()
    builder.configure({"fib": msgspec.structs.replace(FIB, number_parallel_job=1)})
    first, second, third = (builder.enqueue("fib") for _ in range(3))
    builder.observe(first, Phase.SUSPENDED)
    builder.now += 7000
    builder.observe(first, Phase.SUCCEEDED, ObservedAttempt(1, 10, 20, 0))
    builder.delete("fib", third)
    builder.now += 400
    builder.reject(second)
    totals = rows(builder.state)["fib"].counters
    assert totals.accepted == 3
    assert totals.outcomes == {"Succeeded": 1, "Deleted": 1, "CreateRejected": 1}
    assert (sum(totals.waited.counts), totals.waited.total) == (2, 7000)
    assert (sum(totals.ran.counts), totals.ran.total) == (2, 7400)
    assert totals.ran.bounds[totals.ran.counts.index(1)] == 1000  # the one of 400 ms took at most a second


def test_deleting_ended_run_counts_no_outcome() -> None:
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    run = builder.enqueue("fib")
    builder.reject(run)
    builder.delete("fib", run)
    assert rows(builder.state)["fib"].counters.outcomes == {"CreateRejected": 1}


def test_unknown_reasons_count_as_other() -> None:
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    for reason in ("TheMoonIsFull", "BecauseOfMonday"):
        builder.append((RunFailed(builder.enqueue("fib"), reason),))
    assert rows(builder.state)["fib"].counters.outcomes == {"Other": 2}


@pytest.mark.parametrize(("level", "outcome"), [(11, "Other"), (12, "BackgroundKilled")])
def test_new_reason_is_counted_from_its_level_on(level: int, outcome: str) -> None:
    builder = LogBuilder()
    builder.state.level = level
    builder.configure({"fib": FIB})
    builder.append((RunFailed(builder.enqueue("fib"), "BackgroundKilled"),))
    assert rows(builder.state)["fib"].counters.outcomes == {outcome: 1}


def test_instants_are_counted_by_outcome() -> None:
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    schedule, at = schedules.ScheduleId(b"s" * 10), builder.now
    builder.append((schedules.ScheduleAdded(schedule, "fib", Source.API, schedules.Plan("* * * * *", "UTC"), at),))
    for late_ms in (LATE_MS, LATE_MS + 1):
        fired = schedules.ScheduleFired(schedule, at - late_ms, builder.enqueue("fib"), at)
        builder.append((fired,))
    builder.append((schedules.ScheduleSkipped(schedule, at, at, 5, schedules.SkipReason.NO_LEADER, at),))
    assert rows(builder.state)["fib"].counters.instants == {"Fired": 1, "Late": 1, "NoLeader": 5}


def test_removed_definition_stays_in_the_sum() -> None:
    builder = LogBuilder()
    builder.configure({"secret": PRIVATE})
    builder.reject(builder.enqueue("secret"))
    before = dict(counters(rows(builder.state, viewer=EXTERNAL)[HIDDEN]))
    builder.configure({})
    builder.wait(90_000)
    assert "secret" not in builder.state.queues
    assert dict(counters(rows(builder.state, viewer=EXTERNAL)[HIDDEN])) == before


@pytest.mark.slow
@settings(max_examples=100, deadline=None)
@given(STEPS)
def test_counters_never_decrease(steps: list[tuple[int, int, int]]) -> None:
    builder = LogBuilder(SMALL)
    before: dict[tuple[bool, str], Counter[str]] = {}
    for kind, a, b in [(15, 0, 0), *steps]:
        if kind >= 14:
            builder.configure(CONFIGURATIONS[a % len(CONFIGURATIONS)])
        else:
            builder.run_steps([(kind, a, b)])
        now = {
            (viewer, name): Counter(dict(counters(row)))
            for viewer in (ADMINISTRATOR, EXTERNAL)
            for name, row in rows(builder.state, viewer=viewer).items()
        }
        for reader, counted in now.items():
            fallen = before.get(reader, Counter()) - counted
            assert not fallen, (reader, fallen)
        before = now


@pytest.mark.slow
@settings(max_examples=50, deadline=None)
@given(STEPS)
def test_counters_are_complete_without_removals(steps: list[tuple[int, int, int]]) -> None:
    builder = LogBuilder(SMALL)
    builder.configure({"fib": FIB, "web-job": PRIVATE, "elsewhere": FIB})
    builder.run_steps([step for step in steps if step[0] != 9])  # step 9 would configure something else
    builder.drain()
    for viewer in (ADMINISTRATOR, EXTERNAL):
        table = [row.counters for row in rows(builder.state, viewer=viewer).values()]
        assert sum(totals.accepted for totals in table) == len(builder.log_checker.enqueued)
        assert sum(sum(totals.outcomes.values()) for totals in table) == len(builder.log_checker.outcomes)


def test_definitions_beyond_100_share_counters() -> None:
    builder = LogBuilder()
    many = {f"job-{number:03}": FIB for number in range(MAX_NAMED + 5)}
    builder.configure(many)
    for name in many:
        builder.enqueue(name)
    gauges = rows(builder.state)
    assert len(gauges) == MAX_NAMED + 1
    assert gauges[OTHERS].counters.accepted == len(many) - (MAX_NAMED - 1)  # `default` has one of its own
    restored = restore(snapshot_frames(builder.state))
    assert rows(restored) == gauges
    restored.queues["job-104"].counters.accepted += 1
    assert rows(restored)[OTHERS].counters.accepted == gauges[OTHERS].counters.accepted + 1


@pytest.mark.parametrize(("viewer", "label"), [(ADMINISTRATOR, OTHERS), (EXTERNAL, HIDDEN)])
def test_successes_of_other_jobs_do_not_hide_failures_in_a_row(viewer: Rights, label: str) -> None:
    builder = LogBuilder()
    builder.append((LevelRaised(6),))
    builder.configure({f"job-{number:03}": FIB for number in range(MAX_NAMED + 5)})

    def after(job: str, phase: Phase) -> int:
        builder.observe(run := builder.enqueue(job), Phase.SUSPENDED)
        builder.observe(run, phase, ObservedAttempt(1, 10, 20, int(phase is Phase.FAILED)))
        return rows(restore(snapshot_frames(builder.state)), viewer=viewer)[label].failures_in_a_row

    assert after("job-102", Phase.FAILED) == 1
    for count in (1, 2, 3):
        assert after("job-103", Phase.FAILED) == after("job-104", Phase.SUCCEEDED) == count
    builder.cancel(builder.enqueue("job-103"))
    builder.append((schedules.JobDismissed("job-103"),))
    assert rows(builder.state, viewer=viewer)[label].failures_in_a_row == 1
    assert after("job-103", Phase.FAILED) == 4
    assert after("job-103", Phase.SUCCEEDED) == 1
    assert after("job-102", Phase.SUCCEEDED) == 0


@pytest.mark.parametrize("definition", [PRIVATE, None])
def test_external_callers_see_private_jobs_as_one_row(definition: Definition | None) -> None:
    builder = LogBuilder()
    builder.configure({"fib": FIB, "secret": FIB})
    builder.enqueue("secret")
    assert rows(builder.state, viewer=EXTERNAL)["secret"].counters.accepted == 1
    builder.configure({"fib": FIB} if definition is None else {"fib": FIB, "secret": definition})
    gauges = rows(builder.state, viewer=EXTERNAL)
    assert set(gauges) == {"default", "fib", HIDDEN}
    assert gauges[HIDDEN].slots == 2
    assert gauges[HIDDEN].counters.accepted == 0  # what external callers have seen by name is not counted twice
    assert rows(builder.state)["secret"].counters.accepted == 1
