"""Priorities and delays: admission, rights, listing, explanations and snapshots."""

import random

import msgspec
import pytest

from slimjobs.core.decide.commands import IdempotencyKey, RunRequest, Trigger
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.errors import Forbidden, Invalid, QueueFull
from slimjobs.core.decide.runs import delays
from slimjobs.core.decide.runs.trigger import MAX_LANES, decide_trigger
from slimjobs.core.machine.stepping import at_once
from slimjobs.core.ports import Phase
from slimjobs.eventlog.events.cluster import ClockReset, LevelRaised
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.record import Record, encode_record
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import RunAdmitted, RunDue, run_id_text
from slimjobs.eventlog.events.schedules import Author
from slimjobs.projections.fold import apply
from slimjobs.projections.metrics.gauges import gauges_of
from slimjobs.projections.runs.listing import detail_of_run, first_page, page_of_runs, parse_cursor
from slimjobs.projections.runs.why import why_queued
from slimjobs.projections.snapshot import restore, snapshot_frames, state_hash
from slimjobs.projections.views import RunStatus, Why, WhyKind
from tests.core.decide.support.index_checker import check_indexes
from tests.core.decide.support.log_builder import CONFIGURATIONS, FIB, LogBuilder, run_of

DAY_MS = 86_400_000


def builder_with(limits=None, **keys):
    builder = LogBuilder(limits or Limits())
    builder.append((LevelRaised(2),))
    builder.configure({"fib": msgspec.structs.replace(FIB, **{"number_parallel_job": 1, **keys})})
    return builder


@pytest.fixture
def builder():
    return builder_with()


def delayed(builder, milliseconds, **overrides):
    return builder.enqueue("fib", Overrides(not_before=builder.now + milliseconds, **overrides))


def queue(builder):
    rows = page_of_runs(
        builder.state, "fib", RunStatus.QUEUED, 1000, first_page(builder.state), viewer=ADMINISTRATOR
    ).rows
    assert [row.position_in_queue for row in rows] == list(range(1, len(rows) + 1))
    return [row.id for row in rows]


def admitted(builder):
    return [event.run for each in builder.log for event in each.record.events if type(event) is RunAdmitted]


def gauges(builder):
    return next(
        row
        for row in at_once(gauges_of(builder.state, viewer=ADMINISTRATOR, problems=0)).definitions
        if row.definition == "fib"
    )


def test_higher_priority_first_then_fifo(builder):
    first, *runs = (builder.enqueue("fib", Overrides(priority=each)) for each in (-9, None, -1, 9, 0, 9, 3))
    expected = [runs[at] for at in (2, 4, 5, 0, 3, 1)]
    assert queue(builder) == list(map(run_id_text, expected))
    ahead = why_queued(builder.state, runs[3], ())[0]
    assert ahead.detail == "4 runs are ahead in the queue, 3 with a higher priority."
    assert ahead.ids == tuple(map(run_id_text, expected[:4]))
    builder.drain()
    assert admitted(builder) == [first, *expected]


def test_urgent_items_of_a_batch_get_the_free_slots():
    builder = builder_with(number_parallel_job=2)
    runs = tuple(RunRequest(run_of(at), "fib", Overrides(priority=each)) for at, each in enumerate((0, 0, -1, 5)))
    decision = decide_trigger(builder.state, Trigger(runs, True), builder.limits, False, builder.now)
    builder.append(decision.events)
    assert decision.result.runs == tuple(each.run for each in runs)
    assert admitted(builder) == [run_of(3), run_of(0)]


def test_blocked_urgent_run_holds_back_no_other(builder):
    builder.enqueue("fib", Overrides(priority=9, depends_on=("db",)))
    assert builder.enqueue("fib", Overrides(priority=-9)) in builder.state.active


def test_delayed_run_starts_at_its_instant(builder):
    run = delayed(builder, 1500)
    detail = "It is not due before 2023-11-14T22:13:21.500+00:00."
    assert why_queued(builder.state, run, ()) == (Why(WhyKind.NOT_BEFORE, detail, builder.now),)
    assert delays.next_delay_end(builder.state) == builder.now + 1500
    builder.wait(1.499)
    assert run in builder.state.queued
    builder.wait(0.001)
    assert builder.log[-1].record.events == (RunDue(run), RunAdmitted(run))
    assert [event.type for event in detail_of_run(builder.state, run, ()).events] == [
        "RunEnqueued",
        "RunDue",
        "RunAdmitted",
    ]
    assert (delays.next_delay_end(builder.state), gauges(builder).counters.waited.total) == (None, 0)


@pytest.mark.parametrize("milliseconds", [0, -DAY_MS])
def test_past_instant_is_due_at_once(builder, milliseconds):
    assert delayed(builder, milliseconds) in builder.state.active


def test_delayed_run_holds_back_nothing_and_keeps_its_place(builder):
    late = delayed(builder, 5000, priority=0)
    running, behind = builder.enqueue("fib"), builder.enqueue("fib")
    assert running in builder.state.active
    assert [why.kind for why in why_queued(builder.state, behind, ())] == [WhyKind.CAP]
    builder.wait(5)
    assert [why.kind for why in why_queued(builder.state, behind, ())] == [WhyKind.AHEAD, WhyKind.CAP]
    builder.observe(running, Phase.SUCCEEDED)
    assert admitted(builder) == [running, late]


def test_delayed_run_needs_no_dependency_until_due(builder):
    run = delayed(builder, 5000, depends_on=("db",))
    assert (builder.state.needed, gauges(builder).waiting_for_dependencies) == ({}, 0)
    builder.wait(5)
    assert (builder.state.needed, gauges(builder).waiting_for_dependencies) == ({"db": 1}, 1)
    assert why_queued(builder.state, run, ()) == (Why(WhyKind.DEPENDENCY, "'db' does not exist.", builder.now),)


def test_wait_in_gauges_starts_when_due(builder):
    delayed(builder, 60_000)
    row = gauges(builder)
    assert (row.queued, row.delayed, row.startable, row.first_queued_at) == (1, 1, 0, -1)
    builder.enqueue("fib")
    builder.wait(10)
    oldest, since = builder.enqueue("fib", Overrides(priority=-1)), builder.now
    builder.wait(50)
    assert (gauges(builder).delayed, gauges(builder).first_queued_at) == (0, since)
    builder.delete("fib", oldest)
    assert gauges(builder).first_queued_at == builder.now


def test_delayed_runs_count_towards_limits():
    builder = builder_with(max_queued_jobs=1)
    delayed(builder, 5000)
    assert isinstance(builder.trigger("fib"), QueueFull)
    builder = builder_with(Limits(queued_bytes=30))
    delayed(builder, 5000)
    assert isinstance(builder.trigger("fib", overrides=Overrides(not_before=builder.now + 1)), QueueFull)
    builder = builder_with()
    for number in range(MAX_LANES):
        delayed(builder, 5000, depends_on=(f"service-{number}",))
    assert isinstance(builder.trigger("fib", overrides=Overrides(depends_on=("another",))), QueueFull)


def test_due_runs_are_recorded_in_bounded_records(monkeypatch):
    monkeypatch.setattr(delays, "MAX_DUE_PER_RECORD", 3)
    builder = builder_with()
    *_, urgent = (delayed(builder, 1000, priority=each) for each in (0, 0, 0, 0, 0, 1))
    other = builder.enqueue("other", Overrides(not_before=builder.now + 1000))
    before = len(builder.log)
    builder.wait(1)
    assert [sum(type(event) is RunDue for event in each.record.events) for each in builder.log[before:]] == [3, 3, 1]
    assert admitted(builder) == [urgent, other]


def test_repeat_after_the_instant_stays_a_repeat():
    builder = builder_with(max_delay_seconds=60)
    key, overrides = IdempotencyKey(bytes(16), bytes(16)), Overrides(not_before=builder.now + 60_000)
    first = builder.trigger("fib", overrides=overrides, key=key, internal=False)
    builder.wait(120)
    again = builder.trigger("fib", overrides=overrides, key=key, internal=False)
    assert (again.result.runs, again.result.replayed, again.events) == (first.result.runs, True, ())


@pytest.mark.parametrize(
    ("priority", "delay_ms", "internal", "outcome"),
    [
        (3, 60_000, False, Decision),
        (-9, -DAY_MS, False, Decision),
        (4, 0, False, Forbidden),
        (0, 60_001, False, Forbidden),
        (9, 366 * DAY_MS, True, Decision),
        (0, 366 * DAY_MS + 1, True, Invalid),
        (10, 0, True, Invalid),
    ],
)
def test_limits_depend_on_the_caller(priority, delay_ms, internal, outcome):
    builder = builder_with(max_priority=3, max_delay_seconds=60)
    overrides = Overrides(priority=priority, not_before=builder.now + delay_ms)
    assert type(builder.trigger("fib", overrides=overrides, internal=internal)) is outcome


@pytest.mark.parametrize(("author", "outcome"), [(Author.INTERNAL, Decision), (Author.EXTERNAL, Forbidden)])
def test_priority_of_a_schedule_needs_its_authors_rights(builder, author, outcome):
    command = Trigger((RunRequest(run_of(1), "fib", Overrides(priority=1)),), internal=author is Author.EXTERNAL)
    assert type(decide_trigger(builder.state, command, Limits(), False, builder.now, author=author)) is outcome


def test_log_that_is_ahead_makes_no_run_due(builder):
    builder.now += DAY_MS
    builder.enqueue("other")
    builder.now -= DAY_MS
    run = delayed(builder, 60_000)
    builder.wait(59)
    assert run in builder.state.queued
    builder.wait(1)
    assert run in builder.state.active


def test_clock_reset_delays_early_runs_again(builder):
    present, running = builder.now, builder.enqueue("fib")
    soon, tomorrow = delayed(builder, 1000), delayed(builder, DAY_MS, depends_on=("db",))
    builder.wait(2 * 86_400)
    builder.now = present + 2000
    record = Record(builder.now, "test", (ClockReset(builder.state.at, builder.now),))
    apply(builder.state, builder.state.index + 1, encode_record(record), record)
    builder.log_checker.read(record, ())
    check_indexes(builder.state)
    assert (builder.state.needed, gauges(builder).first_queued_at) == ({}, builder.now)
    builder.state = restore(snapshot_frames(builder.state))
    assert delays.next_delay_end(builder.state) == present + DAY_MS
    builder.depend("db", True)
    builder.observe(running, Phase.SUCCEEDED)
    builder.observe(soon, Phase.SUCCEEDED)
    assert tomorrow in builder.state.queued
    builder.wait(86_400)
    assert tomorrow in builder.state.active


def test_cursor_of_priority_0_has_the_released_form(builder):
    runs = [builder.enqueue("fib") for _ in range(4)]
    assert (
        page_of_runs(builder.state, "fib", None, 2, first_page(builder.state), viewer=ADMINISTRATOR).next_cursor
        == "2-2-0-3-fib"
    )
    assert page_of_runs(builder.state, "fib", None, 1, parse_cursor("2-2-0-3-fib"), viewer=ADMINISTRATOR).rows[
        0
    ].id == run_id_text(runs[3])


def random_step(builder, rng):
    if rng.random() < 0.4:
        not_before = rng.choice([None, None, builder.now, builder.now + 500, builder.now + 60_000])
        depends_on = rng.choice([None, None, ("db",)])
        builder.trigger(
            "fib", overrides=Overrides(depends_on=depends_on, priority=rng.randint(-2, 2), not_before=not_before)
        )
    else:
        builder.run_steps([(rng.randrange(14), rng.randrange(21), rng.randrange(21))])


@pytest.mark.slow_after(2)
@pytest.mark.parametrize("seed", range(25))
def test_random_priorities_and_delays_keep_the_rules(seed):
    builder, rng = builder_with(), random.Random(seed)
    for step in range(120):
        random_step(builder, rng)
        assert not list(builder.log_checker.idle_slots(builder.observed))
        builder.log_checker.assert_matches(builder.state)
        if step % 20 == 0:
            check_indexes(builder.state)
            builder.state = restore(snapshot_frames(builder.state))
    replayed = type(builder.state)()
    for each in builder.log:
        apply(replayed, each.index, each.payload, each.record)
    assert state_hash(replayed) == state_hash(builder.state)
    builder.drain()
    assert not builder.state.queued


@pytest.mark.slow_after(8)
@pytest.mark.parametrize("seed", range(40))
def test_paging_with_priorities_shows_each_run_once(seed):
    builder, rng = builder_with(), random.Random(seed)
    builder.configure(CONFIGURATIONS[0])
    for _ in range(60):
        random_step(builder, rng)

    def listed():
        return {
            row.id
            for row in page_of_runs(
                builder.state, "fib", None, 1000, first_page(builder.state), viewer=ADMINISTRATOR
            ).rows
        }

    there, shown, cursor = listed(), [], first_page(builder.state)
    while cursor is not None:
        page = page_of_runs(builder.state, "fib", None, 3, cursor, viewer=ADMINISTRATOR)
        shown += [row.id for row in page.rows]
        cursor = page.next_cursor and parse_cursor(page.next_cursor)
        for _ in range(3):
            random_step(builder, rng)
    assert len(shown) == len(set(shown))
    assert there & listed() <= set(shown)
