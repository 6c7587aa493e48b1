"""The runs in the lanes of the overview and the last runs of jobs, compared with arithmetic, and what they cost."""

from collections import Counter
from random import Random

import pytest

from slimjobs.core.node.history.queries import lanes
from slimjobs.core.node.history.queries.conditions import ALL_ROWS, Scope
from slimjobs.eventlog.events.roles import EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.utc import DAY_MS, HOUR_MS
from slimjobs.projections.history.marks import Axis, Mark, MarkKind
from tests.core.node.history.support.lanes import NOW, TODAY, instructions, lane
from tests.core.node.history.support.stored_runs import PastRun, id_at, store_of

MINUTE_MS = 60_000
MONTH = Axis(NOW - 30 * DAY_MS, NOW + 7 * DAY_MS, NOW)


def role(name, *jobs):
    return Scope(Rights(False, Grant(Role(name), "ci", jobs)))


VIEWERS = {
    "admin": (ALL_ROWS, lambda run: True),
    "external": (
        Scope(EXTERNAL, frozenset({"secret"}), inverted=True),
        lambda run: not run.private and run.job != "secret",
    ),
    "some jobs": (role("read", "d*"), lambda run: run.job.startswith("d")),
    "trigger": (role("trigger"), lambda run: run.owner == "ci"),
}


def random_runs(seed):
    """Runs of three days, of which some wait long, take long or never start."""
    choice = Random(seed)
    jobs = (("dump", ""), ("sync", ""), ("draft", "default"), ("secret", "default"))
    runs = []
    for enqueued in sorted(choice.randrange(NOW - 3 * DAY_MS, NOW) for _ in range(choice.choice((40, 500)))):
        outcome = choice.choice(("Succeeded", "Succeeded", "Succeeded", "Failed", "Cancelled", "Deleted"))
        start = enqueued + choice.choice((0, 0, 1000, 9 * HOUR_MS))
        end = start + choice.choice((0, 1000, 1000, MINUTE_MS, choice.randrange(3 * HOUR_MS), choice.randrange(DAY_MS)))
        if end > NOW:
            outcome, start, end = ("Queued", -1, -1) if start > NOW else ("Running", start, -1)
        elif outcome != "Succeeded" and choice.random() < 0.2:
            start = -1
        job, queue = choice.choice(jobs)
        details = choice.randint(1, 3), queue, choice.random() < 0.3, choice.choice(("", "ci", "other"))
        runs.append(PastRun(job, outcome, enqueued, start, end, *details))
    return runs


def expected_lane(runs, is_shown, name, axis):
    """It merges the single runs one by one, and knows nothing of slices."""
    singles = []
    for position, run in enumerate(runs):
        start = run.end if run.start < 0 else run.start
        end = NOW if run.end < 0 else run.end
        is_on_axis = run.outcome != "Queued" and end >= axis.from_ms and start < axis.to_ms
        if is_on_axis and is_shown(run) and (run.queue or run.job) == name:
            singles.append([run.outcome.replace("Deleted", "Cancelled"), start, end, 1, id_at(position)])
    marks = []
    for kind, start, end, count, run_id in sorted(singles):
        if marks and marks[-1][0] == kind and 60 * (start - marks[-1][2]) < axis.to_ms - axis.from_ms:
            marks[-1][2:] = max(end, marks[-1][2]), marks[-1][3] + 1, ""
        else:
            marks.append([kind, start, end, count, run_id])
    return sorted((Mark(MarkKind(kind), *rest) for kind, *rest in marks), key=lambda mark: (mark.from_ms, mark.kind))


@pytest.mark.slow_after(2)
@pytest.mark.parametrize("seed", range(12))
def test_lanes_and_last_runs_equal_arithmetic_for_each_kind_of_caller(tmp_path, monkeypatch, seed):
    monkeypatch.setattr(lanes, "CHUNK_ROWS", 7)
    runs = random_runs(seed)
    axes = (
        TODAY,
        Axis(NOW - 2 * DAY_MS - 17, NOW - DAY_MS + 5, NOW),
        Axis(NOW - HOUR_MS, NOW, NOW),
        Axis(runs[9].enqueued, runs[9].enqueued + 1, NOW),
        Axis(NOW + 1, NOW + DAY_MS, NOW),
    )
    with store_of(tmp_path, runs) as reader:
        for viewer, (scope, is_shown) in VIEWERS.items():
            names = [name for name in ("default", "dump", "sync") if scope.includes(name)]
            for axis in axes:
                for page in (names, names[1:]):
                    pasts = reader(scope).job_pasts(dict.fromkeys(page), axis).value
                    for name in page:
                        assert pasts[name].marks == expected_lane(runs, is_shown, name, axis), (viewer, name, axis)
            outcomes = [run for run in runs if run.outcome in ("Succeeded", "Failed") and is_shown(run)]
            last = {run.queue or run.job: run for run in sorted(outcomes, key=lambda run: run.end)}
            found = {name: (end.at, end.has_failed) for name, end in reader(scope).last_ends().items()}
            assert found == {name: (run.end, run.outcome == "Failed") for name, run in last.items()}, viewer


@pytest.mark.parametrize("viewer", VIEWERS)
@pytest.mark.parametrize("hours", [3, 24, 240])
def test_failure_rates_count_the_runs_of_each_definition_that_the_caller_may_see(tmp_path, viewer, hours):
    scope, is_shown = VIEWERS[viewer]
    runs, since = random_runs(5), NOW - hours * HOUR_MS
    counts = Counter((run.queue or run.job, run.outcome) for run in runs if run.end >= since and is_shown(run))
    failed = {name: count for (name, outcome), count in counts.items() if outcome == "Failed"}
    with store_of(tmp_path, runs) as reader:
        rates = reader(scope).failure_rates(since, NOW + 1)
    assert rates == pytest.approx({name: count / (count + counts[name, "Succeeded"]) for name, count in failed.items()})


def evenly(count, axis, outcome=lambda number: "Succeeded", **details):
    """Runs of `sync` from the start of the axis until now. Each takes 10 ms."""
    step = (NOW - axis.from_ms) // count
    starts = range(axis.from_ms, axis.from_ms + count * step, step)
    return [PastRun("sync", outcome(number), at, at, at + 10, **details) for number, at in enumerate(starts)]


def test_failure_among_thousands_of_successes_is_a_mark_of_its_own(tmp_path):
    runs = evenly(5000, MONTH, lambda number: "Failed" if number == 3141 else "Succeeded")
    with store_of(tmp_path, runs) as reader:
        assert lane(reader(), "sync", MONTH) == [
            Mark(MarkKind.SUCCEEDED, runs[0].start, runs[-1].end, 4999),
            Mark(MarkKind.FAILED, runs[3141].start, runs[3141].end, 1, id_at(3141)),
        ]


def test_job_with_too_many_failures_has_them_by_hours_and_loses_none(tmp_path, monkeypatch):
    monkeypatch.setattr(lanes, "MAX_READ_RUNS", 100)
    monkeypatch.setattr(lanes, "MIN_READ_RUNS_PER_JOB", 10)
    monkeypatch.setattr(lanes, "CHUNK_ROWS", 50)
    early = NOW - 20 * HOUR_MS
    runs = [
        PastRun("sync", "Failed", early - 3 * HOUR_MS, early - 3 * HOUR_MS, early - 3 * HOUR_MS, private=True),
        PastRun("dump", "Failed", early, early, early + 5),
        PastRun("sync", "Failed", early, early, early + 5),
        PastRun("sync", "Running", early, early, -1),
        *evenly(600, Axis(NOW - 2 * HOUR_MS, NOW, NOW), lambda number: "Failed" if number % 6 else "Succeeded"),
    ]
    with store_of(tmp_path, runs) as reader:
        pasts = reader(VIEWERS["external"][0]).job_pasts({"dump": None, "sync": None}, TODAY).value
    assert pasts["dump"].marks == [Mark(MarkKind.FAILED, early, early + 5, 1, id_at(1))]
    assert pasts["sync"].marks == [
        Mark(MarkKind.FAILED, early, early + HOUR_MS - 1, 1),
        Mark(MarkKind.RUNNING, early, NOW, 1, id_at(3)),
        Mark(MarkKind.FAILED, NOW - 2 * HOUR_MS, NOW - 1, 500),
        Mark(MarkKind.SUCCEEDED, NOW - 2 * HOUR_MS, NOW - 1, 100),
    ]


def test_lane_with_too_many_marks_merges_over_a_longer_distance(tmp_path):
    outcomes = ("Succeeded", "Failed", "Cancelled")
    axis = Axis(NOW - DAY_MS, NOW, NOW)
    runs = evenly(3 * 40, axis, lambda number: outcomes[number % 3])
    with store_of(tmp_path, runs) as reader:
        assert [(mark.kind, mark.count) for mark in lane(reader(), "sync", axis)] == [(each, 40) for each in outcomes]


@pytest.mark.slow
@pytest.mark.parametrize("outcome", ["Succeeded", "Failed"])
def test_further_runs_cost_at_most_a_step_in_an_index(tmp_path, monkeypatch, outcome):
    """Such a step takes about ten instructions. Adding a row to a lane takes over a hundred."""
    monkeypatch.setattr(lanes, "MAX_READ_RUNS", 2000)
    work = []
    for count in (5000, 25_000):
        (directory := tmp_path / str(count)).mkdir()
        with store_of(directory, evenly(count, MONTH, lambda _: outcome, schedule=bytes(10))) as reader:
            work.append(instructions(reader(), lambda history: history.job_pasts(history.last_ends(), MONTH)))
    assert 100 * (work[1] - work[0]) < 20 * 20_000


def test_usual_duration_is_that_of_the_schedule_and_of_visible_runs(tmp_path):
    def run(number, took, **details):
        at = NOW - DAY_MS + number * MINUTE_MS
        return PastRun("dump", "Succeeded", at, at, at + took, **details)

    small, large = bytes(10), bytes([1] * 10)
    runs = [
        run(0, 9000, schedule=large),
        *(run(number, 100, schedule=small) for number in range(1, 30)),
        run(30, 7000, schedule=large, private=True),
        run(31, 8000, schedule=large, private=True),
        run(32, 50_000, schedule=large),
    ]
    with store_of(tmp_path, runs) as reader:
        for viewer, usual in (("admin", 8000), ("external", 9000)):
            history = reader(VIEWERS[viewer][0])
            past = history.job_pasts(history.last_ends(), TODAY).value["dump"]
            assert past.last_run.id == id_at(32)
            assert past.usual_ms == usual
