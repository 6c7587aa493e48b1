"""Queries on a store that was written from a real log."""

import itertools
from contextlib import closing

import msgspec
import pytest

from slimjobs.core.node.history.api import HistoryTimeout, HistoryTooLarge, HistoryUnavailable
from slimjobs.core.node.history.live import public_jobs
from slimjobs.core.node.history.queries import overview
from slimjobs.core.node.history.queries import reader as reader_module
from slimjobs.core.node.history.rendering import AttemptJson, PercentilesJson
from slimjobs.core.ports import Phase
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.cluster import ClockReset, LevelRaised, MemberDropped, MemberNamed
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides, Resources, Source, Visibility
from slimjobs.eventlog.events.record import Record, encode_record
from slimjobs.eventlog.events.runs import OutputKept, run_id_text
from slimjobs.eventlog.events.schedules import Plan, ScheduleAdded, ScheduleFired, SchedulePaused, ScheduleRemoved
from slimjobs.eventlog.utc import DAY_MS, HOUR_MS
from slimjobs.projections.fold import apply
from slimjobs.projections.history import views
from tests.core.decide.support.log_builder import FIB, LogBuilder, WrittenRecord
from tests.core.node.history.support.logs import ONE_SLOT, LoggedDirectory, finish
from tests.core.node.history.support.oracle import all_pages, ids_of

ALICE = Actor(ActorKind.INTERNAL, "10.0.0.1", "request-1", "api-0", user="Alice")
SCHEDULE = b"schedule-1"
PRIVATE = msgspec.structs.replace(FIB, visibility=Visibility.PRIVATE)


@pytest.fixture
def builder():
    builder = LogBuilder()
    builder.append((LevelRaised(2),))
    builder.configure({"fib": FIB})
    return builder


@pytest.fixture
def log(tmp_path, builder):
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        yield log


def amend(builder, *events, actor=None):
    """Add events or an actor to the last record."""
    last = builder.log.pop()
    record = Record(last.record.at, "internal", last.record.events + events, ((0, actor),) if actor else ())
    builder.log.append(WrittenRecord(last.index, encode_record(record), record))


def reset_clock(builder, at):
    record = Record(at, "internal", (ClockReset(builder.state.at, at),))
    builder.log.append(WrittenRecord(builder.state.index + 1, encode_record(record), record))
    apply(builder.state, builder.state.index + 1, encode_record(record), record)
    builder.now = at


def found(history, **conditions):
    return ids_of(all_pages(history.runs, views.RunFilter(**conditions), 1))


def test_filters_select_runs_newest_first(log, builder):
    failed = builder.enqueue("fib", Overrides(args=("Straße",)))
    amend(builder, actor=ALICE)
    finish(builder, failed, Phase.FAILED)
    fired = builder.enqueue("other")
    amend(builder, ScheduleFired(SCHEDULE, 5, fired, 6))
    finish(builder, fired)
    deleted = builder.enqueue("fib")
    builder.delete("fib", deleted)
    builder.wait(100)
    with log.history() as history:
        assert found(history) == [deleted, fired, failed]
        assert found(history, job="fib") == [deleted, failed]
        assert found(history, statuses=(views.HistoryStatus.FAILED, views.HistoryStatus.DELETED)) == [deleted, failed]
        assert found(history, statuses=(views.HistoryStatus.SUCCEEDED, views.HistoryStatus.DELETED)) == [deleted, fired]
        assert found(history, reason=history.run(failed).value.reason) == [failed]
        assert found(history, schedule=SCHEDULE) == [fired]
        assert found(history, text="STRASSE") == [failed]
        for name in ("alice", "10.0.0.1", "api-0"):
            assert found(history, caller=name) == [failed]
        assert found(history, caller="Internal") == [fired, failed]
        assert found(history, caller="10.0.0") == []
        assert history.row(failed).value.actor == ALICE
        assert {name: row.id for name, row in history.last_ended().value.items()} == {"fib": failed, "default": fired}


def test_no_filter_needs_an_unbounded_sort(log, builder):
    run = builder.enqueue("fib", Overrides(args=("x",)))
    amend(builder, ScheduleFired(SCHEDULE, 5, run, 6), actor=ALICE)
    began = builder.now
    finish(builder, run, Phase.FAILED)
    builder.wait(100)
    with log.history() as history:
        conditions = {"job": "fib", "statuses": (views.HistoryStatus.FAILED,), "schedule": SCHEDULE, "caller": "alice"}
        conditions |= {"reason": history.run(run).value.reason, "text": "x", "active_at": began}
        statements = set()
        history.tables.connection.set_trace_callback(statements.add)
        for count in range(len(conditions) + 1):
            for chosen in map(dict, itertools.combinations(conditions.items(), count)):
                assert found(history, **chosen) == [run], chosen
        for step in (60_000, HOUR_MS):
            assert history.stats(views.StatsFilter(0, 1 << 50, step)).value
        history.tables.connection.set_trace_callback(None)
        for statement in (each for each in statements if each.startswith("SELECT")):
            plan = history.tables.connection.execute(f"EXPLAIN QUERY PLAN {statement}").fetchall()
            assert "LIMIT" in statement or not any("TEMP B-TREE" in step[3] for step in plan), statement
    with log.history(scope=public_jobs(builder.state)) as history:
        for name, value in conditions.items():
            assert found(history, **{name: value, "caller": "alice"}) == []


@pytest.mark.parametrize("text", ["%", "_", "\\", "'; DROP TABLE runs; --", '"', "?"])
def test_text_is_literal(log, builder, text):
    builder.enqueue("fib", Overrides(args=("plain",)))
    special = builder.enqueue("fib", Overrides(args=("a", f"b{text}c")))
    with log.history() as history:
        assert found(history, text=text) == [special]


def test_values_that_sqlite_cannot_take_match_nothing(log, builder):
    run = builder.enqueue("fib", Overrides(args=("x",)))
    with log.history() as history:
        for name in ("text", "caller", "job", "reason"):
            assert found(history, **{name: "\ud800"}) == found(history, **{name: "\0"}) == []
        assert found(history, from_ms=-(10**30), to_ms=10**30) == [run]
        assert history.runs(views.RunFilter(), 10**30, -(10**30)).value == []
        assert history.output(run, 10**30).value is None
        assert history.stats(views.StatsFilter(-(10**30), 10**30, 10**30)).value == []


def test_time_range_overlaps_the_life_of_a_run(log, builder):
    began = builder.now
    long = builder.enqueue("fib")
    builder.wait(3600)
    short = finish(builder, builder.enqueue("fib"))
    finish(builder, long, seconds=7200)
    running = builder.enqueue("other")
    queued = builder.enqueue("other")
    with log.history() as history:
        assert found(history, to_ms=began + HOUR_MS) == [long]
        assert found(history, from_ms=began + HOUR_MS, to_ms=began + 2 * HOUR_MS) == [short, long]
        assert found(history, from_ms=began + 2 * HOUR_MS) == [queued, running, long]
        assert found(history, active_at=began + HOUR_MS + 999) == [short, long]
        assert found(history, active_at=began + HOUR_MS + 1000) == [long]
        assert found(history, active_at=builder.now) == [running]


def test_clock_reset_keeps_order_and_durations(log, builder):
    builder.configure({"fib": ONE_SLOT})
    now = builder.now
    builder.wait(365 * 86_400)
    ahead = finish(builder, builder.enqueue("fib"))
    across, waiting = builder.enqueue("fib"), builder.enqueue("fib")
    reset_clock(builder, now)
    finish(builder, across)
    with log.history() as history:
        assert found(history) == [waiting, across, ahead]
        assert found(history, from_ms=now, to_ms=now + HOUR_MS) == [waiting, across]
        detail = history.run(waiting).value
        assert [each.type for each in detail.events] == ["RunEnqueued", "ClockReset", "RunAdmitted"]
        assert [(wait.since, wait.until) for wait in detail.waits] == [(now, now + 1000)]
        assert history.stats(views.StatsFilter(now, now + 2000, HOUR_MS)).value[0].run_milliseconds.max == 0


def test_page_of_large_rows_is_short(log, builder):
    runs = [builder.enqueue("fib", Overrides(args=("x" * 200_000,))) for _ in range(5)]
    with log.history() as history:
        assert len(history.runs(views.RunFilter(), 100).value) == 3
        assert ids_of(all_pages(history.runs, views.RunFilter(), 100)) == runs[::-1]


def test_without_memory_lists_stay_complete_and_other_results_are_refused(log, builder):
    runs = [builder.enqueue("fib", Overrides(args=args)) for args in (("a",), None, ("b",))]
    for run in runs:
        finish(builder, run)
    with log.history(take_memory=lambda _: False) as history:
        assert len(history.runs(views.RunFilter(), 100).value) == 1
        assert ids_of(all_pages(history.runs, views.RunFilter(), 100)) == runs[::-1]
        with pytest.raises(HistoryUnavailable, match="short of memory"):
            history.retry_sources(views.RunFilter(), views.RetrySkips(), 100, 1 << 20)
        with pytest.raises(HistoryUnavailable, match="short of memory"):
            history.stats(views.StatsFilter(0, builder.now + 1, 3_600_000))


def test_waits_name_the_dependency_the_queue_and_the_holder(log, builder):
    builder.configure({"fib": ONE_SLOT})
    began = builder.now
    holder, second, third = (builder.enqueue("fib") for _ in range(3))
    dependent = builder.enqueue("fib", Overrides(depends_on=("db",)))
    builder.wait(1)
    builder.depend("db", ready=False)
    finish(builder, holder)
    finish(builder, second)
    builder.wait(1)
    builder.depend("db", ready=True)
    with log.history() as history:

        def waits(run):
            return [
                (each.detail, each.ids, each.since - began, each.until - began) for each in history.run(run).value.waits
            ]

        held = "The only slot of 'fib' is held.", (run_id_text(holder),)
        assert waits(holder) == []
        assert waits(second) == [(*held, 0, 2000)]
        assert waits(third) == [("1 run is ahead in the queue.", (), 0, 3000), (*held, 0, 3000)]
        assert waits(dependent) == [
            ("'db' does not exist.", (), 0, 1000),
            ("'db' is not ready: 0 of 1 replicas", (), 1000, 4000),
            ("All slots of 'fib' are held.", (run_id_text(third),), 4000, -1 - began),
        ]


def test_first_readable_output_is_kept_even_after_expiry(log, builder):
    run = finish(builder, builder.enqueue("fib"), Phase.FAILED)
    builder.wait(100)
    builder.append((OutputKept(run, "fib", 1, b"", error="no answer"),))
    with log.history() as history:
        assert history.output(run).value == views.HistoryOutput(1, b"", error="no answer")
    builder.append((OutputKept(run, "fib", 1, b"before the stop"),))
    builder.append((OutputKept(run, "fib", 1, b"\xffboom", True), OutputKept(run, "fib", 1, b"", error="it is gone")))
    with log.history() as history:
        assert history.output(run).value == history.output(run, 1).value == views.HistoryOutput(1, b"\xffboom", True)
        assert history.output(run, 2).value is None
        assert history.run(run).value.attempt_list == [AttemptJson(1, 10, 20, 3, "Error", output_kept=True)]


@pytest.mark.parametrize("step", [50 * 60_000, 2 * HOUR_MS, DAY_MS])
def test_stats_have_percentiles_for_any_step(log, builder, step):
    builder.now = start = -(-builder.now // (5 * DAY_MS)) * 5 * DAY_MS
    for number in range(1, 51):
        finish(builder, builder.enqueue("fib"), Phase.FAILED if number % 10 == 0 else Phase.SUCCEEDED, number)
    with log.history() as history:
        (stats,) = history.stats(views.StatsFilter(start + 5, start + 6, step, "fib")).value
        assert (stats.from_ms, stats.to_ms, stats.succeeded, stats.failed) == (start, start + step, 45, 5)
        assert stats.wait_milliseconds == PercentilesJson(0, 0, 0, 0)
        assert stats.run_milliseconds == PercentilesJson(25_000, 45_000, 50_000, 50_000)
        assert history.stats(views.StatsFilter(start, start + 6, step, "other")).value == []


def test_stats_with_too_many_rows_are_refused(log, builder, monkeypatch):
    monkeypatch.setattr(overview, "MAX_STATS_ROWS", 2)
    for _ in range(3):
        finish(builder, builder.enqueue("fib"))
    with log.history() as history, pytest.raises(HistoryTooLarge, match="longer step"):
        history.stats(views.StatsFilter(0, builder.now + 1, 1000))


def test_cancelled_query_is_interrupted_inside_sqlite(log, builder, monkeypatch):
    monkeypatch.setattr(reader_module, "_CHECK_STEPS", 100)
    builder.trigger(*["fib"] * 100)
    with log.history(is_cancelled=lambda: True) as history, pytest.raises(HistoryTimeout, match="took too long"):
        history.runs(views.RunFilter(text="nothing"), 10)


def test_change_from_or_to_an_empty_list_shows_only_its_items(log, builder):
    with_variable = msgspec.structs.replace(FIB, environments=(EnvironmentVariable("MODE", "fast"),))
    for definition in (FIB, with_variable, FIB):
        builder.configure({"fib": definition})
    with log.history() as history:
        removed, added = history.changes(views.ChangeFilter(job="fib"), 2).value
    assert [(f.field, f.before, f.after) for f in added.fields] == [("Environments.MODE.value", None, "fast")]
    assert [(f.field, f.before, f.after) for f in removed.fields] == [("Environments.MODE.value", "fast", None)]


def test_changes_are_listed_field_by_field(log, builder):
    variables = EnvironmentVariable("MODE", "fast"), EnvironmentVariable("SAME", "1")
    builder.configure({"fib": msgspec.structs.replace(FIB, environments=variables)})
    changed = msgspec.structs.replace(
        FIB, environments=(EnvironmentVariable("MODE", "slow"), variables[1]), resources=Resources(limits={"cpu": "1"})
    )
    builder.wait(1)
    builder.configure({"fib": changed})
    amend(builder, actor=ALICE)
    builder.append((ScheduleAdded(SCHEDULE, "fib", Source.API, Plan("0 * * * *", "UTC"), builder.now + 1),))
    builder.append((SchedulePaused(SCHEDULE, "fib"), ScheduleRemoved(SCHEDULE, "fib")))
    builder.append((MemberNamed("b", 7), MemberDropped("b")))
    with log.history() as history:

        def changes(**conditions):
            found = all_pages(history.changes, views.ChangeFilter(**conditions), 2)
            return [(each.action, {f.field: (f.before, f.after) for f in each.fields}) for each in found]

        fields = {"Environments.MODE.value": ("fast", "slow"), "Resources.Limits.cpu": (None, "1")}
        assert changes(caller="alice") == [("Changed", fields)]
        assert changes(kind=views.ChangeTopic.DEFINITION, from_ms=builder.now) == [("Changed", fields)]
        removed, paused, added = changes(kind=views.ChangeTopic.SCHEDULE, job="fib")
        assert (removed[1]["Expression"], added[1]["Expression"]) == (("0 * * * *", None), (None, "0 * * * *"))
        assert paused == ("Paused", {"Paused": (False, True)})
        assert changes(kind=views.ChangeTopic.MEMBER) == [
            ("Removed", {"Node": (7, None)}),
            ("Added", {"Node": (None, 7)}),
        ]
    with log.history(scope=public_jobs(builder.state)) as history:
        shown = all_pages(history.changes, views.ChangeFilter())
        assert {each.kind for each in shown} == {views.ChangeTopic.DEFINITION, views.ChangeTopic.SCHEDULE}
        assert not any(text in repr(shown) for text in ("slow", "fast", "Alice"))


def test_external_callers_see_nothing_private(log, builder):
    templated = msgspec.structs.replace(FIB, args=("token",), pod_template=b"{}")
    builder.configure({"fib": templated, "secret": PRIVATE, "former": PRIVATE, "later": FIB})
    public = builder.enqueue("fib")
    amend(builder, actor=ALICE)
    hidden = [builder.enqueue(job) for job in ("secret", "former", "later")]
    for run in (public, *hidden):
        finish(builder, run, Phase.FAILED)
        builder.append((OutputKept(run, "", 1, b"boom"),))
    builder.wait(100)
    builder.configure({"fib": templated, "secret": PRIVATE, "later": PRIVATE})
    with log.history() as history:
        assert found(history, text="token") == [public]
    with log.history(scope=public_jobs(builder.state)) as history:
        assert found(history) == [public]
        assert found(history, text="token") == []
        assert [(history.run(run).value, history.output(run).value) for run in hidden] == [(None, None)] * 3
        assert [history.row(run).value for run in hidden] == [None] * 3
        assert history.run(public).value.args == ()
        assert "Alice" not in repr(history.run(public))
        assert list(history.last_ended().value) == ["fib"]
        for step in (1000, HOUR_MS):
            assert [each.job for each in history.stats(views.StatsFilter(0, builder.now, step)).value] == ["fib"]
        assert {each.job for each in all_pages(history.changes, views.ChangeFilter())} == {"fib", "default"}


@pytest.mark.parametrize("later", [{}, {"payroll": FIB}], ids=["removed", "public"])
@pytest.mark.parametrize("from_snapshot", [False, True])
@pytest.mark.parametrize("action", ["Removed", "Paused", "Changed"])
def test_schedule_of_formerly_private_job_is_hidden(log, builder, later, from_snapshot, action):
    def added(job, argument):
        plan = Plan("0 * * * *", "UTC", overrides=Overrides(args=(argument,)))
        return ScheduleAdded(SCHEDULE, job, Source.API, plan, builder.now + 1)

    builder.configure({"fib": FIB, "payroll": PRIVATE})
    builder.append((added("payroll", "hunter2"),))
    if from_snapshot:
        log.drop_before(log.snapshot() + 1)
    builder.configure({"fib": FIB, **later})
    events = {"Removed": ScheduleRemoved, "Paused": SchedulePaused}
    builder.append((events[action](SCHEDULE, "payroll") if action in events else added("payroll", "other"),))
    schedules = views.ChangeFilter(kind=views.ChangeTopic.SCHEDULE)
    with log.history() as history:
        assert history.changes(schedules, 1).value[0].action == action
    with log.history(scope=public_jobs(builder.state)) as history:
        assert history.changes(schedules, 10).value == []


def test_caller_filter_matches_kind_without_actor(log, builder):
    run = builder.enqueue("fib")
    amend(builder)
    builder.configure({"fib": ONE_SLOT})
    amend(builder)
    with log.history() as history:
        assert (found(history, caller="Internal"), found(history, caller="External")) == ([run], [])
        assert history.changes(views.ChangeFilter(caller="internal"), 1).value[0].index == builder.state.index


def test_run_with_dropped_events_is_partial(log, builder, monkeypatch):
    monkeypatch.setattr("slimjobs.projections.history.rows.EVENTS_HEAD", 1)
    monkeypatch.setattr("slimjobs.projections.history.rows.EVENTS_TAIL", 1)
    long, short = finish(builder, builder.enqueue("fib")), builder.enqueue("fib")
    with log.history() as history:
        assert [history.run(run).value.partial for run in (long, short)] == [True, False]
