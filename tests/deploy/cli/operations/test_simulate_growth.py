"""Each further job in a pool costs `slimjobs simulate` the same, and its wait is explained as a node would."""

from functools import partial

import pytest

from slimjobs.core.node.history.queries.conditions import ALL_ROWS
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.deploy.simulation import forecast, waits
from slimjobs.eventlog.events.runs import parse_run_id
from tests.deploy.cli.support.forecasts import configuration, report
from tests.support.work import lines_of


def simulate_night(count):
    jobs = [f"job-{number:03}" for number in range(count)]
    schedules, pooled = {job: {"Schedule": "0 1 * * *"} for job in jobs}, {job: {"Pool": "db"} for job in jobs}
    found = report(configuration(schedules, {"db": {"Slots": 1}}, **pooled), "--for 2h")["Jobs"]
    causes = [each["LongestWait"]["Detail"] for each in found if each["LongestWait"]]
    assert causes == ["The only slot of the pool 'db' is held."] * (count - 1)


@pytest.mark.slow
def test_each_further_job_costs_the_same(monkeypatch):
    steps = []

    def count_steps(tables, *arguments):
        steps.append(0)
        tables.connection.set_progress_handler(lambda: steps.append(steps.pop() + 1), 1)
        return waits.longest_waits(tables, *arguments)

    simulate_night(2)  # fills the caches
    monkeypatch.setattr(forecast, "longest_waits", count_steps)
    lines = [lines_of(partial(simulate_night, count)) for count in (4, 22, 40)]
    for few, more, most in (lines, steps):
        assert most - more < 1.02 * (more - few)


@pytest.mark.slow
@pytest.mark.parametrize("hold_seconds", [0, 900])
def test_waits_are_those_that_a_node_reports(hold_seconds, monkeypatch):
    kinds = set()

    def compare(tables, runs_by_job, end):
        usage, reader = waits._WholeUsage(tables), HistoryReader(tables.connection, ALL_ROWS)
        for run in (parse_run_id(run.id) for runs in runs_by_job.values() for run in runs):
            found = [(each.kind, each.detail, each.since, each.until) for each in usage.waits_of(run)]
            assert found == [(each.kind, each.detail, each.since, each.until) for each in reader.run(run).value.waits]
            kinds.update(kind for kind, *_ in found)
        return {}

    monkeypatch.setattr(forecast, "longest_waits", compare)
    given = configuration(
        {"a": {"Schedule": "*/15 * * * *", "ConcurrencyKey": "k"}, "b": {"Schedule": "*/20 * * * *"}},
        {"db": {"Slots": 2, **({"MinHoldSeconds": hold_seconds} if hold_seconds else {})}},
        a={"Pool": "db", "NumberParallelJob": 2, "NumberParallelPerKey": 1},
        b={"Pool": "db"},
    )
    report(given, "--takes a=5m..30m --takes b=5m..40m --for 5h")
    assert kinds >= {"Pool", "Key", "Cap"}
