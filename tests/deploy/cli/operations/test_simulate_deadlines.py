"""`slimjobs simulate` and `Simulation` report every deadline that is missed, and never "none" without knowing."""

from datetime import UTC, datetime, timedelta

import pytest

from slimjobs.testing import MissedDeadline, Simulation
from tests.deploy.cli.support.forecasts import HOURLY, MINUTE, START, configuration, report, run

HOUR = 60 * MINUTE
NIGHTLY = {"Schedule": "0 2 * * *"}
BY_SIX = {"DoneBy": "06:00"}
DB, IN_DB = {"db": {"Slots": 1}}, {"Pool": "db"}
EXPORT = configuration({"export": NIGHTLY}, export=BY_SIX)
CHAIN = configuration({"load": NIGHTLY}, load={"OnSuccess": ["export"]}, export=BY_SIX)
SHARED = configuration({"dump": {"Schedule": "0 1 * * *"}, "export": NIGHTLY}, DB, dump=IN_DB, export=IN_DB | BY_SIX)
GROUP = configuration({"export": NIGHTLY}, DB, a=IN_DB, b=IN_DB)
GROUP["Configurations"]["export"] = {"GroupOf": ["a", "b"], **BY_SIX}


def late(given, options):
    findings = report(given, options)["Findings"]
    return [(each["Job"], each["Count"], each["FirstAt"] - START) for each in findings if each["Kind"] == "WorkLate"]


MISSED = {
    "by a second": (EXPORT, "--takes export=4h1s"),
    "by a failure": (EXPORT, "--fail export"),
    "by a run that outlasts the period": (EXPORT, "--takes export=30h"),
    "only after the period": (EXPORT, "--takes export=5h --for 3h"),
    "behind another job": (SHARED, "--takes dump=4h30m --takes export=1h"),
    "by a follow-up that has not started": (CHAIN, "--takes load=20h"),
    "by a follow-up that never starts": (CHAIN, "--fail load --for 3h"),
    "by a group": (GROUP, "--takes export=150m"),
}


@pytest.mark.parametrize(("given", "options"), MISSED.values(), ids=MISSED)
def test_missed(given, options):
    assert late(given, options) == [("export", 1, 6 * HOUR)]


MET = {
    "to the second": (EXPORT, "--takes export=4h"),
    "after the period": (EXPORT, "--takes export=3h --for 3h"),
    "behind another job": (SHARED, "--takes dump=3h --takes export=1h"),
    "by a follow-up": (CHAIN, "--takes load=2h --takes export=1h"),
    "by a group": (GROUP, "--takes export=1h"),
}


@pytest.mark.parametrize(("given", "options"), MET.values(), ids=MET)
def test_met(given, options):
    code, output = run(given, f"{options} --strict")
    assert code == 0, output
    assert "DoneBy" not in output


def test_strict_refuses_and_the_text_counts_the_nights():
    code, output = run(EXPORT, "--takes export=5h --for 3d --strict")
    assert code == 1
    assert "- export missed its deadline 3 times, first at 2030-01-01T06:00:00Z (DoneBy 06:00)\n" in output


def test_skipped_time_misses_its_deadline_although_it_has_no_run():
    schedule = {"Schedule": "0 1,2 * * *", "ConcurrencyPolicy": "Forbid"}
    given = configuration({"sync": schedule}, sync={"DoneBy": "30m"})
    assert late(given, "--takes sync=2h") == [("sync", 2, 90 * MINUTE)]


@pytest.mark.parametrize(
    ("given", "options", "unknown"),
    [
        (EXPORT, "", "export"),
        (CHAIN, "--takes export=1h", "load"),
        (SHARED, "--takes export=1h", "dump"),
        (GROUP, "--takes a=1h", "b"),
    ],
)
def test_deadline_is_not_met_by_an_assumed_duration(given, options, unknown):
    code, output = run(given, f"{options} --strict")
    assert code == 1
    assert f"- export has a deadline that cannot be judged (give --takes for {unknown})\n" in output


def test_duration_of_an_unrelated_job_is_not_needed():
    export = {"OnSuccess": ["mail"], **BY_SIX}
    given = configuration({"export": NIGHTLY, "other": HOURLY}, export=export, other={}, mail={})
    assert run(given, "--takes export=1h --strict")[0] == 0


def test_deadline_that_no_schedule_reaches_is_named_as_not_tested(capfd):
    code, _ = run(configuration({"a": HOURLY}, a={}, invoice={"DoneBy": "15m"}), "--strict")
    assert code == 0
    assert "no schedule starts invoice in this period, so DoneBy was not tested" in capfd.readouterr().err


def january(day, hour, minute=0):
    return datetime(2030, 1, day, hour, minute, tzinfo=UTC)


@pytest.mark.slow
def test_failure_that_a_later_success_covers_in_time_is_no_miss():
    with Simulation(configuration({"sync": HOURLY}, sync={"DoneBy": "90m", "BackoffLimit": 0})) as simulation:
        simulation.job("sync", exit_codes=[1, 0, 1, 1, 0])
        simulation.advance(timedelta(hours=8))
        assert simulation.missed_deadlines == [MissedDeadline("sync", january(1, 4, 30))]


@pytest.mark.slow
def test_simulation_counts_triggered_runs_and_keeps_them_after_their_success():
    with Simulation(configuration({}, invoice={"DoneBy": "15m"})) as simulation:
        simulation.job("invoice", takes=timedelta(minutes=10))
        for customer in "abc":
            simulation.client.trigger("invoice", [customer])
        simulation.advance(timedelta(minutes=14))
        assert simulation.missed_deadlines == []
        simulation.advance(timedelta(minutes=1))
        assert simulation.missed_deadlines == [MissedDeadline("invoice", january(1, 0, 15), 2)]
        simulation.advance(timedelta(days=1))
        assert simulation.missed_deadlines == [MissedDeadline("invoice", january(1, 0, 15), 2)]


@pytest.mark.slow
@pytest.mark.parametrize("keys", [{}, {"CatchUpSeconds": 604_800}])
def test_simulation_reports_the_deadlines_within_an_outage(keys):
    with Simulation(configuration({"export": NIGHTLY}, export=BY_SIX | keys)) as simulation:
        simulation.advance(timedelta(days=1))
        simulation.outage(timedelta(hours=36))
        simulation.advance(timedelta(days=2))
        assert simulation.missed_deadlines == [MissedDeadline("export", january(day, 6)) for day in (2, 3)]


@pytest.mark.slow
def test_simulation_judges_the_failure_of_an_older_run_by_the_added_key():
    with Simulation(configuration({"sync": HOURLY}, sync={"BackoffLimit": 0})) as simulation:
        simulation.job("sync", takes=timedelta(minutes=10), exit_codes=[1, 0])
        simulation.advance(timedelta(minutes=61))
        simulation.reload(configuration({"sync": HOURLY}, sync={"BackoffLimit": 0, "DoneBy": "30m"}))
        simulation.advance(timedelta(hours=3))
        assert simulation.missed_deadlines == [MissedDeadline("sync", january(1, 1, 30))]


@pytest.mark.slow
def test_job_that_falls_ever_further_behind_has_every_miss_counted():
    """Run n is due at minute n, and ends at minute 2n + 1. So all but the first four are late."""
    given = configuration({"sync": {"Schedule": "* * * * *"}}, sync={"DoneBy": "5m"})
    assert late(given, "--takes sync=2m --for 4h") == [("sync", 240 - 4, 10 * MINUTE)]
