"""Every view of a run has its deadline, and tells a late success from one in time."""

from datetime import timedelta
from urllib.parse import urlsplit

import pytest

from slimjobs.testing import Simulation
from tests.http.support.overviews import DAY, HOUR, MINUTE, START, call, lane, ms, row, simulation, trigger
from tests.support.http_requests import request
from tests.support.nodes import slimjobs

pytestmark = pytest.mark.slow

KEYS = ("DoneByTimestamp", "SucceededLate")


def views_of(sim, job, run):
    """What each route that has the run says about its deadline."""
    lists = (call(sim, "GET", path).json() for path in (f"/job/{job}", f"/runs?job={job}"))
    views = [next(each for each in rows if each["Id"] == run) for rows in lists]
    views += (call(sim, "GET", path).json() for path in (f"/job/{job}/{run}", f"/runs/{run}"))
    return [{key: view[key] for key in KEYS if key in view} for view in views]


def test_run_has_its_deadline_while_it_waits_and_runs_and_is_late_only_as_a_success():
    with simulation({"invoice": {"DoneBy": "15m", "TtlSecondsAfterFinished": DAY}, "other": {}}) as sim:
        sim.job("invoice", takes=10 * MINUTE, exit_codes=[0, 0, 1])
        in_time, late, failed = (trigger(sim, "invoice") for _ in range(3))
        without = trigger(sim, "other")
        deadline = {"DoneByTimestamp": ms(15 * MINUTE)}
        assert views_of(sim, "other", without) == [{}] * 4
        assert views_of(sim, "invoice", late) == [deadline] * 4
        sim.advance(16 * MINUTE)
        assert views_of(sim, "invoice", late) == [deadline] * 4
        sim.advance(5 * MINUTE)
        assert row(sim, "invoice")["LastRun"].items() >= (deadline | {"SucceededLate": True}).items()
        sim.advance(HOUR)
        assert views_of(sim, "invoice", in_time) == [deadline] * 4
        assert views_of(sim, "invoice", late) == [deadline | {"SucceededLate": True}] * 4
        assert views_of(sim, "invoice", failed) == [deadline] * 4


def test_success_at_the_very_deadline_is_in_time():
    with simulation({"invoice": {"DoneBy": "15m"}}) as sim:
        sim.job("invoice", takes=15 * MINUTE)
        run = sim.client.wait(sim.client.trigger("invoice"))
        assert run.finished_at == run.done_by
        assert not run.succeeded_late


def test_client_and_commands_show_a_late_success_after_it_has_expired_and_the_key_is_gone():
    with simulation({"export": {"DoneBy": "06:00"}}, {"export": "0 2 * * *"}) as sim:
        sim.job("export", takes=4 * HOUR + 12 * MINUTE)
        sim.advance(6 * HOUR + 12 * MINUTE)

        def printed(*arguments):
            result = slimjobs(*arguments, "--url", sim.url, SLIMJOBS_TOKEN=sim.tokens["admin"], TZ="UTC")
            assert result.returncode == 0, result.stderr
            return result.stdout

        assert "Succeeded late" in printed("list", "export")
        assert "Succeeded late" in printed("list")
        sim.reload({"Configurations": {"export": {"Command": ["work"]}}})
        sim.advance(DAY)
        [run] = sim.client.runs(job="export")
        assert run.succeeded_late
        assert run.done_by == START.replace(hour=6)
        shown = printed("show", "export").splitlines()
        assert shown[0] == f"{run.ref}  succeeded 12m00s after its deadline"
        assert "  deadline 2030-03-29 06:00:00 UTC" in shown
        assert "Succeeded late" in printed("history", "export")


def test_lane_has_the_deadlines_of_past_runs_and_marks_the_late_success():
    with simulation({"export": {"DoneBy": "06:00"}}, {"export": "0 2 * * *"}) as sim:
        sim.job("export", takes=5 * HOUR)
        sim.advance(DAY)
        sim.job("export", takes=HOUR)
        sim.advance(DAY)
        assert lane(sim, "export", (0, 2 * DAY)) == [
            ("Succeeded", 2 * HOUR, 7 * HOUR, 1),
            ("Deadline", 6 * HOUR, 6 * HOUR, 1),
            ("Succeeded", DAY + 2 * HOUR, DAY + 3 * HOUR, 1),
            ("Deadline", DAY + 6 * HOUR, DAY + 6 * HOUR, 1),
        ]
        assert [each.get("Late") for each in row(sim, "export", (0, 2 * DAY))["Lane"]] == [1, None, None, None]


@pytest.mark.parametrize("definition", ["sync", "Default"])
def test_one_late_success_among_many_is_not_lost_in_their_band(definition):
    with simulation({definition: {"DoneBy": "2m"}}, {"sync": "*/5 * * * *"}) as sim:
        sim.advance(6 * HOUR + 6 * MINUTE)
        sim.job("sync", takes=3 * MINUTE)
        sim.advance(5 * MINUTE)
        sim.job("sync", takes=1)
        sim.advance(6 * HOUR)
        marks = row(sim, definition.lower(), (0, DAY))["Lane"]
        [late] = (each for each in marks if each.get("Late"))
        assert late["Late"] == 1
        assert late["From"] <= ms(6 * HOUR + 13 * MINUTE) <= late["To"] <= late["From"] + 24 * MINUTE * 1000
        assert sum(each["Count"] for each in marks if each["Kind"] == "Succeeded") == len(sim.attempts)
        assert [each["Kind"] for each in marks].count("Deadline") == 1


def test_lane_has_the_deadlines_of_work_that_is_queued_or_waits_for_another_job():
    jobs = {"load": {"OnSuccess": ["report"]}, "report": {"DoneBy": "06:00"}, "invoice": {"DoneBy": "1h"}}
    with simulation(jobs, {"load": "0 2 * * *"}) as sim:
        sim.job("load", takes=DAY)
        sim.client.pause_queue("invoice")
        sim.advance(3 * HOUR)
        trigger(sim, "invoice")
        assert lane(sim, "report") == [("Deadline", 6 * HOUR, 6 * HOUR, 1)]
        assert lane(sim, "invoice") == [("Deadline", 4 * HOUR, 4 * HOUR, 1)]
        sim.advance(2 * HOUR)
        assert row(sim, "invoice")["PastDeadline"]
        assert not row(sim, "report")["PastDeadline"]


@pytest.mark.parametrize(("role", "is_shown"), [("read", True), ("trigger", False), ("read shop-*", False)])
def test_lane_has_no_deadline_of_work_that_the_caller_may_not_see(role, is_shown):
    configuration = {"Configurations": {"Default": {"Command": ["work"], "DoneBy": "1h"}}}
    with Simulation(configuration, start=START, tokens={"team": role}) as sim:
        sim.client.trigger("payroll", not_before=timedelta(hours=1))
        headers = {"Authorization": f"Bearer {sim.tokens['team']}"}
        jobs = request(urlsplit(sim.url).port, "GET", "/jobs/overview", headers=headers).json()["Jobs"]
        assert [mark["To"] for job in jobs for mark in job["Lane"]] == [ms(2 * HOUR)] * is_shown
