"""Recent outcomes and the queues at a past moment, from a store that was written from a real log."""

from collections import Counter
from contextlib import closing
from random import Random

import msgspec
import pytest

from slimjobs.core.node.history.api import HistoryTooLarge
from slimjobs.core.node.history.live import public_jobs
from slimjobs.core.node.history.queries import overview
from slimjobs.core.node.history.queries.conditions import ALL_ROWS
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.core.ports import ObservedAttempt, Phase
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.runs import CANCELLED, RunFailed
from slimjobs.eventlog.utc import DAY_MS, HOUR_MS
from slimjobs.projections.history.views import HistoryStatus, JobLoad, RunFilter, StatsFilter, SummedOver
from tests.core.decide.support.log_builder import FIB, LogBuilder
from tests.core.node.history.support.logs import LoggedDirectory
from tests.core.node.history.support.oracle import all_pages, fold_runs, ids_of

ONE_SLOT = msgspec.structs.replace(FIB, number_parallel_job=1)
PRIVATE = msgspec.structs.replace(ONE_SLOT, visibility=Visibility.PRIVATE)


@pytest.fixture
def builder():
    builder = LogBuilder()
    builder.append((LevelRaised(2),))
    builder.configure({"fib": ONE_SLOT})
    return builder


@pytest.fixture
def log(tmp_path, builder):
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        yield log


def ended(builder, job, exit_code=0, scheduled_at=None):
    run = builder.enqueue(job, scheduled_at=scheduled_at)
    builder.wait(1)
    builder.observe(run, Phase.FAILED if exit_code else Phase.SUCCEEDED, ObservedAttempt(1, 10, 20, exit_code))
    return run


def recent(history, limit):
    return {each.job: each.runs for each in history.recent(limit).value}


def recent_ids(history, limit):
    return {name: ids_of(runs) for name, runs in recent(history, limit).items()}


def test_recent_spans_versions_of_a_definition(log, builder, monkeypatch):
    oldest, failed, other = ended(builder, "fib"), ended(builder, "fib", 3), ended(builder, "other")
    builder.configure({"fib": msgspec.structs.replace(ONE_SLOT, args=("new",))})
    last = ended(builder, "fib")
    _, deleted, cancelled = (builder.enqueue("fib") for _ in range(3))
    builder.delete("fib", deleted)
    builder.append((RunFailed(cancelled, CANCELLED, ""),))
    with log.history() as history:
        assert recent_ids(history, 9) == {"default": [other], "fib": [last, failed, oldest]}
        assert [run.status for run in recent(history, 2)["fib"]] == [HistoryStatus.SUCCEEDED, HistoryStatus.FAILED]
        monkeypatch.setattr(overview, "MAX_OUTCOMES", 2)
        assert recent_ids(history, 9) == {"default": [other], "fib": [last]}


@pytest.mark.parametrize(("older_code", "newer_code"), [(0, 0), (0, 1), (1, 0)])
def test_overlapping_run_hides_no_failure(log, builder, older_code, newer_code):
    builder.configure({"fib": msgspec.structs.replace(FIB, number_parallel_job=2)})
    ended(builder, "fib", 1)
    older, newer = builder.enqueue("fib"), ended(builder, "fib", newer_code)
    builder.wait(1)
    builder.observe(older, Phase.FAILED if older_code else Phase.SUCCEEDED, ObservedAttempt(1, 10, 20, older_code))
    with log.history() as history:
        assert ids_of(history.last_failures().values()) == [older] * older_code + [newer] * newer_code


@pytest.mark.parametrize(
    ("runs", "listed"),
    [
        ([("today", 1), ("yesterday", 0)], [0]),
        ([("yesterday", 1), ("today", 1), ("today", 1), ("yesterday", 0)], [2]),
        ([("yesterday", 1), ("today", 0)], []),
        ([("today", 1), ("today", 0), ("yesterday", 0)], []),
        ([("today", 1), ("by hand", 0), ("yesterday", 0)], []),
        ([("by hand", 1), ("today", 0)], []),
    ],
)
def test_success_for_an_earlier_time_hides_no_failure(log, builder, runs, listed):
    instants = {"yesterday": builder.now - 86_400_000, "today": builder.now - 1000, "by hand": None}
    ids = [ended(builder, "fib", exit_code, instants[day]) for day, exit_code in runs]
    with log.history() as history:
        assert ids_of(history.last_failures().values()) == [ids[each] for each in listed]
        assert history.last_failures(except_for=history.last_failures().keys()) == {}


def test_external_caller_sees_no_private_outcomes_or_loads(log, builder):
    builder.configure({"fib": PRIVATE, "secret": PRIVATE})
    ended(builder, "fib"), ended(builder, "secret")
    builder.configure({"fib": ONE_SLOT, "secret": PRIVATE})
    public = ended(builder, "fib")
    builder.enqueue("fib"), builder.enqueue("secret")
    with log.history(scope=public_jobs(builder.state)) as history:
        assert recent_ids(history, 9) == {"fib": [public]}
        assert history.loads(builder.now).value == [JobLoad("fib", 0, 1)]


def test_recent_reads_few_rows_of_a_long_history(log, builder):
    builder.configure({"fib": PRIVATE})
    ended(builder, "fib")
    builder.configure({"fib": ONE_SLOT})
    ended(builder, "fib")
    log.store.catch_up(log.write())
    log.store.writer.tables.connection.execute(
        """WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000)
        INSERT INTO runs (seq, id, job, definition, status, ended_at, private)
        SELECT seq + i, id, job, definition, status, ended_at + i, private FROM runs, n"""
    )
    with log.store.reading() as reader:
        connection, steps = reader.tables.connection, []
        for scope in (ALL_ROWS, public_jobs(builder.state)):
            history = HistoryReader(connection, scope)
            connection.set_progress_handler(lambda: steps.append(100), 100)
            assert len(recent(history, 5)["fib"]) == 5
        assert sum(steps) < 5000


def test_outcomes_of_ten_times_the_jobs_take_ten_times_the_steps(log, builder):
    def steps_for(jobs):
        names = [f"job-{jobs}-{number}" for number in range(jobs)]
        for version in range(10):
            builder.configure(dict.fromkeys(names, msgspec.structs.replace(FIB, args=(str(version),))))
        for name in names:
            ended(builder, name, exit_code=1)
        with log.history() as history:
            steps = []
            history.tables.connection.set_progress_handler(lambda: steps.append(10), 10)
            assert history.last_failures().keys() == recent(history, 5).keys() >= set(names)
        return sum(steps)

    small = steps_for(5)
    assert steps_for(45) < 15 * small  # the history still has the first five


@pytest.mark.parametrize("step", [60_000, 2 * HOUR_MS, DAY_MS])
def test_sums_count_what_the_caller_may_see(log, builder, step, monkeypatch):
    monkeypatch.setattr(overview, "MAX_STATS_ROWS", 3)
    builder.configure({"fib": ONE_SLOT, "other": ONE_SLOT, "secret": PRIVATE})
    builder.now = start = -(-builder.now // DAY_MS) * DAY_MS
    ended(builder, "fib"), ended(builder, "secret", 1)
    builder.now += 2 * step
    ended(builder, "fib", 1), ended(builder, "other"), ended(builder, "other")
    builder.delete("fib", builder.enqueue("fib"))

    def rows(history, summed_over, job=None):
        found = history.stats(StatsFilter(0, 1 << 50, step, job, summed_over)).value
        assert {(each.wait_milliseconds, each.run_milliseconds) for each in found} == {(None, None)}
        return [
            (each.job, (each.from_ms - start) / step, (each.to_ms - start) / step, *msgspec.structs.astuple(each)[3:6])
            for each in found
        ]

    public_by_job = [("fib", 0, 3, 1, 1, 1), ("other", 2, 3, 2, 0, 0)]
    with log.history() as history:
        with pytest.raises(HistoryTooLarge, match="sum=jobs"):
            rows(history, None)
        assert rows(history, SummedOver.JOBS) == [("", 0, 1, 1, 1, 0), ("", 2, 3, 2, 1, 1)]
        assert rows(history, SummedOver.JOBS, "other") == [("", 2, 3, 2, 0, 0)]
        assert rows(history, SummedOver.STEPS) == [*public_by_job, ("secret", 0, 1, 0, 1, 0)]
        monkeypatch.setattr(overview, "MAX_STATS_ROWS", 2)
        with pytest.raises(HistoryTooLarge, match="Choose a shorter range or one job"):
            rows(history, SummedOver.STEPS)
    with log.history(scope=public_jobs(builder.state)) as history:
        assert rows(history, SummedOver.JOBS) == [("", 0, 1, 1, 0, 0), ("", 2, 3, 2, 1, 1)]
        assert rows(history, SummedOver.STEPS) == public_by_job


@pytest.mark.parametrize("seed", range(3))
def test_loads_and_queued_runs_match_the_fold(log, builder, seed, monkeypatch):
    monkeypatch.setattr(overview, "CHUNK_ROWS", 2)
    rng = Random(seed)
    builder.run_steps([(rng.randrange(1000), rng.randrange(1000), rng.randrange(1000)) for _ in range(150)])
    runs, _ = fold_runs(log.records)
    moments = {run[key] + shift for run in runs.values() for key in ("enqueued_at", "ended_at") for shift in (-1, 0)}
    most_queued = 0
    with log.history() as history:
        for at in moments - {-1, -2}:
            live = {id: run for id, run in runs.items() if run["enqueued_at"] <= at and not 0 <= run["ended_at"] <= at}
            queued = {id for id, run in live.items() if not 0 <= run["admitted_at"] <= at}
            counts = Counter((run["job"], id in queued) for id, run in live.items())
            expected = [JobLoad(job, counts[job, True], counts[job, False]) for job in sorted({j for j, _ in counts})]
            assert history.loads(at).value == expected
            assert history.loads(at, "fib").value == [each for each in expected if each.job == "fib"]
            assert set(ids_of(all_pages(history.runs, RunFilter(queued_at=at)))) == queued
            most_queued = max(most_queued, len(queued))
        started = set(ids_of(all_pages(history.runs, RunFilter(started=True))))
        assert started == {id for id, run in runs.items() if run["admitted_at"] >= 0} != runs.keys()
    assert most_queued > 2


def test_loads_of_too_many_jobs_are_refused(log, builder, monkeypatch):
    monkeypatch.setattr(overview, "MAX_JOBS", 1)
    builder.enqueue("fib"), builder.enqueue("other")
    with log.history() as history, pytest.raises(HistoryTooLarge, match="Choose one job"):
        history.loads(builder.now)
