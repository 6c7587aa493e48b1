"""`GET /jobs/overview` after an outage: a job with a missing time is not healthy, and lanes keep their skips."""

from urllib.parse import urlsplit

import pytest

from slimjobs.testing import Simulation
from tests.http.support.overviews import (
    DAY,
    HOUR,
    MINUTE,
    ONCE,
    START,
    add_schedule,
    call,
    lane,
    ms,
    names,
    row,
    simulation,
    trigger,
)
from tests.support.http_requests import request

pytestmark = pytest.mark.slow

CATCHES_UP = {"CatchUpSeconds": 7 * DAY}


def skips(sim, job, period):
    """Each mark of skipped times: its times in seconds after the start, its count, and how many were made up."""
    marks = [mark for mark in row(sim, job, period)["Lane"] if mark["Kind"] == "Skipped"]
    return [
        ((mark["From"] - ms(0)) // 1000, (mark["To"] - ms(0)) // 1000, mark["Count"], mark.get("MadeUp", 0))
        for mark in marks
    ]


def make_up(sim, job, schedule, seconds):
    call(sim, "POST", f"/job-schedules/{job}/{schedule}/run?for={ms(seconds)}")


def test_job_with_a_skipped_time_comes_first_until_a_run_has_succeeded():
    with simulation({"backup": {}, "renew": {}}, {"backup": "0 5 * * *", "renew": "15 2 * * *"}) as sim:
        sim.job("renew", takes=10 * MINUTE)
        sim.advance(DAY + HOUR)
        sim.outage(3 * HOUR)
        assert names(sim) == ["renew", "backup"]
        renew = row(sim, "renew")
        assert renew["LastRun"]["Status"] == "Succeeded"
        assert renew["Missing"] == {
            "Job": "renew",
            "Schedule": renew["Schedule"]["Id"],
            "ScheduledTimestamp": ms(DAY + 135 * MINUTE),
            "Skipped": True,
            "Schedules": 1,
            "Times": 1,
            "InProgress": False,
        }
        make_up(sim, "renew", renew["Schedule"]["Id"], DAY + 135 * MINUTE)
        assert row(sim, "renew")["Missing"]["InProgress"]
        sim.advance(11 * MINUTE)
        assert row(sim, "renew")["Missing"] is None
        assert names(sim) == ["backup", "renew"]


def test_skips_of_a_schedule_that_does_not_catch_up_are_one_item():
    with simulation({"renew": {}}, {"renew": "15 2 * * *"}) as sim:
        sim.outage(3 * DAY + 8 * HOUR)
        assert row(sim, "renew")["Missing"]["Times"] is None
        assert row(sim, "renew")["MissingItems"]["Total"] == 1


def test_failed_time_of_a_job_that_catches_up_is_missing_after_later_successes():
    with simulation({"backup": {}, "report": CATCHES_UP}, {"report": "0 2 * * *"}) as sim:
        sim.job("report", exit_codes=[1, 1, 0])
        sim.advance(3 * DAY)
        report = row(sim, "report")
        assert report["LastRun"]["Status"] == "Succeeded"
        assert report["Missing"]["Times"] == 2
        assert report["Missing"]["ScheduledTimestamp"] == ms(DAY + 2 * HOUR)
        assert not report["Missing"]["Skipped"]
        assert names(sim) == ["report", "backup"]


def test_paused_schedule_and_times_that_forbid_skips_are_not_missing():
    with simulation({"paused": {}, "slow": {}}) as sim:
        paused = add_schedule(sim, "paused", "0 1 * * *")
        sim.outage(3 * HOUR)
        call(sim, "POST", f"/job-schedules/paused/{paused}/pause")
        sim.job("slow", takes=DAY)
        add_schedule(sim, "slow", "30 * * * *", ConcurrencyPolicy="Forbid")
        sim.advance(2 * HOUR)
        assert row(sim, "paused")["Missing"] is None
        assert row(sim, "slow")["Missing"] is None
        assert skips(sim, "slow", (0, DAY)) == [(270 * MINUTE, 270 * MINUTE, 1, 0)]


def test_dismissed_failure_is_not_on_top_but_the_next_failure_is():
    with simulation({"backup": {}, "dump": {}}) as sim:
        sim.job("dump", exit_codes=[1])
        trigger(sim, "dump")
        sim.advance(MINUTE)
        call(sim, "POST", "/queues/dump/dismiss")
        assert names(sim) == ["backup", "dump"]
        assert row(sim, "dump")["LastRun"]["Status"] == "Failed"
        assert row(sim, "dump")["Dismissed"]
        trigger(sim, "dump")
        sim.advance(MINUTE)
        assert names(sim) == ["dump", "backup"]
        assert not row(sim, "dump")["Dismissed"]


def test_failure_between_successes_is_on_top_until_its_retry_has_succeeded():
    with simulation({"backup": {}, "invoice": {}}) as sim:
        sim.job("invoice", exit_codes=[0, 1, 0])
        for customer in ("acme", "bolt", "cask"):
            sim.client.trigger("invoice", [customer])
            sim.advance(MINUTE)
        failed = sim.attempts[1].run_id
        assert names(sim) == ["invoice", "backup"]
        assert row(sim, "invoice")["Missing"] is None
        assert row(sim, "invoice")["MissingItems"]["Run"] == failed
        call(sim, "POST", f"/runs/{failed}/retry")
        assert row(sim, "invoice")["MissingItems"]["UnderWay"] == 1
        sim.advance(MINUTE)
        assert names(sim) == ["backup", "invoice"]


def test_missing_time_is_described_behind_newer_triggered_failures():
    with simulation({"dump": {}}, {"dump": "0 2 * * *"}) as sim:
        sim.outage(5 * HOUR)
        sim.job("dump", exit_codes=[1])
        for customer in "abcd":
            sim.client.trigger("dump", [customer])
        sim.advance(MINUTE)
        assert row(sim, "dump")["MissingItems"]["Total"] == 5
        assert row(sim, "dump")["Missing"]["ScheduledTimestamp"] == ms(2 * HOUR)


def test_lane_keeps_skips_that_the_schedule_has_forgotten():
    with simulation({"poll": {}}, {"poll": "*/5 * * * *"}) as sim:
        sim.advance(52 * MINUTE)
        sim.outage(3 * HOUR)
        sim.advance(4 * HOUR)
        assert skips(sim, "poll", (0, DAY)) == [(55 * MINUTE, 225 * MINUTE, 35, 0)]


def test_only_a_success_for_its_own_time_marks_a_skip_as_made_up():
    with simulation({"dump": {}}) as sim:
        schedule = add_schedule(sim, "dump", "0 */3 * * *")
        sim.outage(11 * HOUR)
        sim.job("dump", exit_codes=[1, 0])
        for hour in (3, 6):
            make_up(sim, "dump", schedule, hour * HOUR)
            sim.advance(MINUTE)
        sim.advance(2 * HOUR)
        assert skips(sim, "dump", (0, DAY)) == [(hour * HOUR, hour * HOUR, 1, hour == 6) for hour in (3, 6, 9)]
        call(sim, "POST", f"/runs/{sim.attempts[0].run_id}/retry")
        sim.advance(MINUTE)
        assert skips(sim, "dump", (0, DAY)) == [(hour * HOUR, hour * HOUR, 1, hour < 9) for hour in (3, 6, 9)]


def test_band_ends_where_the_make_ups_begin():
    with simulation({"poll": {"CatchUpSeconds": 2 * HOUR}}, {"poll": "*/10 * * * *"}) as sim:
        sim.outage(6 * HOUR + 5 * MINUTE)
        sim.advance(4 * MINUTE)
        assert skips(sim, "poll", (0, 12 * HOUR)) == [
            (10 * MINUTE, 4 * HOUR, 24, 0),
            (250 * MINUTE, 6 * HOUR, 12, 12),
        ]
        assert row(sim, "poll")["Missing"]["Times"] == 24


def test_range_from_before_an_edit_stays_whole_and_is_made_up_under_the_new_id():
    def configuration(expression):
        return {"Configurations": {"dump": ONCE}, "Schedules": {"dump": [{"Schedule": expression}]}}

    with simulation({"dump": {}}, {"dump": "0 */3 * * *"}) as sim:
        sim.outage(11 * HOUR)
        sim.reload(configuration("0 * * * *"))
        make_up(sim, "dump", row(sim, "dump")["Schedule"]["Id"], 9 * HOUR)
        sim.advance(MINUTE)
        assert skips(sim, "dump", (0, DAY)) == [(3 * HOUR, 9 * HOUR, 3, 1)]


def test_skips_of_a_name_without_a_definition_are_those_of_default():
    with simulation({"Default": {}, "dump": {}}, {"dump": "0 2 * * *"}) as sim:
        add_schedule(sim, "nightly", "0 1 * * *")
        sim.outage(5 * HOUR)
        assert lane(sim, "default", (0, DAY)) == [("Skipped", HOUR, HOUR, 1)]
        assert lane(sim, "dump", (0, DAY)) == [("Skipped", 2 * HOUR, 2 * HOUR, 1)]
        assert row(sim, "default")["Missing"]["Job"] == "nightly"


def test_callers_see_only_the_skips_that_their_rights_cover():
    def configuration(visibility):
        jobs = {"report": ONCE | CATCHES_UP | {"Visibility": visibility}}
        return {"Configurations": jobs, "Schedules": {"report": [{"Schedule": "0 1 * * *"}]}}

    def report(role):
        headers = {"Authorization": f"Bearer {sim.tokens[role]}"} if role else {}
        target = f"/jobs/overview?from={ms(0)}&to={ms(DAY)}"
        return request(urlsplit(sim.url).port, "GET", target, headers=headers).json()["Jobs"][0]

    tokens = {role: role for role in ("admin", "read", "trigger")}
    settings = {"SlimFaas__TrustedNetworks": "192.0.2.0/24"}
    with Simulation(configuration("Private"), start=START, tokens=tokens, settings=settings) as sim:
        sim.outage(8 * DAY + 3 * HOUR)
        sim.advance(HOUR)
        sim.reload(configuration("Public"))
        assert [mark["Kind"] for mark in report("read")["Lane"]] == ["Skipped"]
        assert report("read")["Missing"]["Times"] == 2
        assert report("trigger")["Lane"] == []
        assert report("trigger")["Missing"] is None
        assert report(None)["Lane"] == []
        assert report(None)["Missing"]["Times"] is None  # `GET /attention` tells this caller of the skip, too


@pytest.mark.parametrize("minute", [0, 5])
def test_made_up_time_does_not_cover_another_customers_missing_one(minute):
    with simulation({"report": {}}) as sim:
        add_schedule(sim, "report", "0 2 * * *", Args=["acme"])
        birch = add_schedule(sim, "report", f"{minute} 2 * * *", Args=["birch"])
        sim.outage(5 * HOUR)
        make_up(sim, "report", birch, 2 * HOUR + minute * MINUTE)
        sim.advance(MINUTE)
        assert skips(sim, "report", (0, DAY)) == [(2 * HOUR, 2 * HOUR + minute * MINUTE, 2, 1)]


def test_absent_job_has_its_own_row_while_work_is_missing_or_a_schedule_is_left():
    public_default = {"Configurations": {"Default": ONCE | {"Visibility": "Public"}}}
    jobs = {"Configurations": {"invoice": ONCE, "sync": ONCE}}
    settings = {"SlimFaas__TrustedNetworks": "192.0.2.0/24"}
    with Simulation(jobs, start=START, tokens={"admin": "admin"}, settings=settings) as sim:
        sim.job("invoice", exit_codes=[1])
        trigger(sim, "invoice")
        add_schedule(sim, "sync", "0 2 * * *")
        sim.advance(1)
        sim.reload(public_default)
        for _ in ("while the state has the run", "after it has expired"):
            assert names(sim) == ["invoice", "default", "sync"]
            assert row(sim, "invoice")["MissingItems"]["Total"] == 1
            assert row(sim, "invoice")["Removed"]
            assert not row(sim, "invoice")["CanTrigger"]
            assert row(sim, "sync")["CannotRun"]
            assert row(sim, "default")["MissingItems"] is None
            assert row(sim, "default")["ScheduleCount"] == 0
            sim.advance(30 * MINUTE)
        assert names(sim, jobs="sync") == ["sync"]
        external = request(urlsplit(sim.url).port, "GET", "/jobs/overview")
        assert [each["Name"] for each in external.json()["Jobs"]] == ["default"]
        call(sim, "POST", "/queues/invoice/dismiss")
        assert names(sim) == ["default", "sync"]
