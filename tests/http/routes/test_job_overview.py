"""`GET /jobs/overview` in virtual time: its lanes, compared with arithmetic, and its rows, orders and totals."""

import pytest

from tests.http.support.overviews import (
    DAY,
    HOUR,
    MINUTE,
    ONCE,
    add_schedule,
    call,
    lane,
    ms,
    names,
    overview,
    row,
    simulation,
    trigger,
)

pytestmark = pytest.mark.slow


def test_runs_reach_beyond_the_axis_and_go_on():
    with simulation({"dump": {}}, {"dump": "0 2 * * *"}) as sim:
        sim.job("dump", takes=3 * HOUR, exit_codes=[0, 1, 0])
        sim.advance(2 * DAY + 4 * HOUR)
        assert lane(sim, "dump") == [
            ("Failed", DAY + 2 * HOUR, DAY + 5 * HOUR, 1),
            ("Running", 2 * DAY + 2 * HOUR, 2 * DAY + 4 * HOUR, 1),
        ]
        assert lane(sim, "dump", (3 * HOUR, 4 * HOUR)) == [("Succeeded", 2 * HOUR, 5 * HOUR, 1)]
        assert lane(sim, "dump", (6 * HOUR, DAY + 2 * HOUR)) == []
        assert lane(sim, "dump", (2 * DAY + 5 * HOUR, 4 * DAY)) == [("Coming", *[3 * DAY + 2 * HOUR] * 2, 1)]
        ids = [each["Id"] for each in row(sim, "dump", (0, 3 * DAY))["Lane"]]
        assert ids == [attempt.run_id for attempt in sim.attempts]


def test_each_try_is_a_mark_and_so_is_a_run_that_never_started():
    jobs = {"flaky": {"Command": ["work"], "Requeue": {"Times": 2, "DelaySeconds": HOUR}}, "late": ONCE}
    with simulation({}, Configurations=jobs) as sim:
        sim.job("flaky", takes=MINUTE, exit_codes=[1, 0])
        trigger(sim, "flaky")
        waiting = trigger(sim, "late", {"NotBefore": "2030-03-30T00:00:00Z"})
        sim.advance(2 * HOUR)
        call(sim, "POST", f"/runs/{waiting}/cancel")
        first, second = row(sim, "flaky", (0, 3 * HOUR))["Lane"]
        assert (first["Kind"], second["Kind"]) == ("Failed", "Succeeded")
        assert [first["Id"], second["Id"]] == [attempt.run_id for attempt in sim.attempts]
        assert lane(sim, "late") == [("Cancelled", 2 * HOUR, 2 * HOUR, 1)]
        assert row(sim, "late")["LastRun"] is None


def test_names_without_a_definition_share_the_row_of_default():
    with simulation({"Default": {}, "dump": {}}) as sim:
        schedule = add_schedule(sim, "nightly", "0 5 * * *")
        sim.job("adhoc", takes=MINUTE, exit_codes=[3])
        run = trigger(sim, "adhoc")
        sim.advance(HOUR)
        assert names(sim) == ["default", "dump"]
        assert lane(sim, "default") == [("Failed", 0, MINUTE, 1), ("Coming", 5 * HOUR, 5 * HOUR, 1)]
        default = row(sim, "default")
        assert default["Schedule"]["Id"] == schedule
        assert default["LastRun"] == {
            "Id": run,
            "Job": "adhoc",
            "Status": "Failed",
            "Reason": "BackoffLimitExceeded",
            "StartTimestamp": default["Lane"][0]["From"],
            "FinishTimestamp": default["Lane"][0]["To"],
            "ExitCode": 3,
        }


def test_group_and_its_items_have_their_own_lanes_and_counts():
    jobs = {"resize": ONCE | {"NumberParallelJob": 2}, "album": {"GroupOf": ["resize"]}}
    with simulation({}, Configurations=jobs) as sim:
        sim.job("resize", takes=HOUR)
        trigger(sim, "album", {"Items": [{}, {}, {}]})
        sim.advance(30 * MINUTE)
        totals = overview(sim)["Totals"]
        assert [totals[key] for key in ("Jobs", "Occupied", "Slots", "Groups", "Queued")] == [2, 2, 2, 1, 1]
        assert lane(sim, "resize") == [("Running", 0, 30 * MINUTE, 2)]
        sim.advance(3 * HOUR)
        assert lane(sim, "album") == [("Succeeded", 0, 2 * HOUR, 1)]
        assert lane(sim, "resize") == [("Succeeded", 0, 2 * HOUR, 3)]


def test_skipped_ranges_are_split_into_their_times_and_cut_at_the_axis():
    with simulation({"often": {}, "rare": {}}, {"often": "*/5 * * * *", "rare": "0 */3 * * *"}) as sim:
        sim.outage(10 * HOUR + 4 * MINUTE)
        assert lane(sim, "rare", (0, 10 * HOUR)) == [("Skipped", at * HOUR, at * HOUR, 1) for at in (3, 6, 9)]
        assert lane(sim, "often", (0, 10 * HOUR + 1)) == [("Skipped", 5 * MINUTE, 10 * HOUR, 120)]
        assert lane(sim, "often", (HOUR + 1, 9 * HOUR)) == [("Skipped", 65 * MINUTE, 9 * HOUR - 5 * MINUTE, 95)]
        rare = row(sim, "rare")
        assert {mark["Id"] for mark in rare["Lane"]} == {rare["Schedule"]["Id"]}


def test_coming_times_follow_the_zone_and_the_bounds_of_each_schedule():
    with simulation({"paris": {}, "season": {}, "paused": {}, "ended": {}}) as sim:
        add_schedule(sim, "paris", "30 2 * * *", TimeZone="Europe/Paris")
        add_schedule(sim, "season", "0 12 * * *", NotBefore="2030-03-30", NotAfter="2030-03-31")
        add_schedule(sim, "ended", "1 0 * * *", NotAfter="2030-03-29")
        paused = add_schedule(sim, "paused", "0 * * * *")
        call(sim, "POST", f"/job-schedules/paused/{paused}/pause")
        sim.advance(10 * MINUTE)
        expected = {
            "paris": [90 * MINUTE, DAY + 90 * MINUTE, 2 * DAY + HOUR, 3 * DAY + 30 * MINUTE],
            "season": [DAY + 12 * HOUR, 2 * DAY + 12 * HOUR],
            "paused": [],
            "ended": [],
        }
        for job, coming in expected.items():
            assert lane(sim, job, (5 * MINUTE, 4 * DAY)) == [("Coming", at, at, 1) for at in coming]
            assert row(sim, job)["NextTimestamp"] == (ms(coming[0]) if coming else None)
        assert names(sim, sort="next") == ["paris", "season", "ended", "paused"]
        assert row(sim, "paused")["Schedule"]["Paused"]
        assert row(sim, "ended")["Schedule"]["Ended"]


def test_next_time_is_that_of_all_schedules_and_a_single_one_has_no_overrides():
    with simulation({"many": {}, "one": {}}) as sim:
        for number in range(101):
            add_schedule(sim, "many", "0 9 * * *" if number < 100 else "0 8 * * *", Args=[str(number)])
        add_schedule(sim, "one", "0 9 * * *", Args=["x" * 10_000])
        many = row(sim, "many")
        assert (many["ScheduleCount"], many["Schedule"], many["NextTimestamp"]) == (101, None, ms(8 * HOUR))
        assert row(sim, "one")["Schedule"]["Args"] is None


def test_usual_duration_is_the_one_of_the_runs_page():
    with simulation({"dump": {"TtlSecondsAfterFinished": 1}, "keyed": {}}, {"dump": "0 * * * *"}) as sim:
        sim.job("dump", takes=(MINUTE, 10 * MINUTE))
        for key, takes in (("big", HOUR), ("small", 1), ("small", 1), ("small", 1), ("big", 2 * HOUR)):
            sim.job("keyed", takes=takes)
            trigger(sim, "keyed", {"ConcurrencyKey": key})
            sim.advance(5 * HOUR + 10 * MINUTE)
        for job in ("dump", "keyed"):
            found = row(sim, job)
            compared = call(sim, "GET", f"/runs/{found['LastRun']['Id']}/comparison").json()
            assert found["UsualMilliseconds"] == compared["RunMilliseconds"]["Usual"]
        assert row(sim, "keyed")["UsualMilliseconds"] // 1000 == HOUR


def test_orders_search_pages_and_totals():
    jobs = {
        "a-idle": {"Description": "Mails the STRASSE report"},
        "b-flaky": {},
        "c-broken": {},
        "d-busy": {"NumberParallelJob": 5, "Pool": "db"},
        "e-waiting": {"Pool": "db"},
        "f-overdue": {"ExpectSuccessSeconds": 60},
    }
    with simulation(jobs, Pools={"db": {"Slots": 4}}) as sim:
        sim.job("b-flaky", exit_codes=[1, 1, 0])
        sim.job("c-broken", exit_codes=[0, 1])
        for job in ("c-broken", "c-broken", "b-flaky", "b-flaky", "b-flaky"):
            trigger(sim, job)
            sim.advance(MINUTE)
        sim.job("d-busy", takes=DAY)
        call(sim, "POST", "/queues/e-waiting/pause")
        active = [trigger(sim, "d-busy") for _ in range(2)]
        queued = [trigger(sim, "e-waiting") for _ in range(9)]
        sim.advance(MINUTE)
        orders = {"failing": "cfabde", "name": "abcdef", "failed": "bcadef", "running": "dabcef", "queued": "eabcdf"}
        for order, expected in (orders | {"ended": "bcadef"}).items():
            assert "".join(name[0] for name in names(sim, sort=order)) == expected, order
        assert names(sim, offset=1, limit=2) == ["f-overdue", "a-idle"]
        assert names(sim, q=" straße ") == ["a-idle"]
        assert names(sim, q="%") == []
        found = overview(sim, q="Y", offset=9)
        assert (found["Total"], found["Jobs"]) == (2, [])
        assert found["Totals"] == {
            "Started": 2,
            "Unstarted": 0,
            "Jobs": 6,
            "Occupied": 2,
            "Slots": 8,
            "Groups": 0,
            "Queued": 9,
            "OldestQueuedTimestamp": found["Queue"][0]["InQueueTimestamp"],
        }
        assert [(each["Job"], each["Id"]) for each in found["Active"]] == [("d-busy", run) for run in active]
        assert [(each["Job"], each["Id"]) for each in found["Queue"]] == [("e-waiting", run) for run in queued[:8]]


def test_removed_job_is_listed_until_its_runs_have_ended():
    with simulation({"old": {}}) as sim:
        sim.job("old", takes=HOUR)
        trigger(sim, "old")
        sim.reload({"Configurations": {"new": ONCE}})
        old = row(sim, "old")
        assert old["Removed"]
        assert not old["CanTrigger"]
        assert row(sim, "new")["CanTrigger"]
        sim.advance(2 * HOUR)
        assert names(sim) == ["new"]


def test_fullest_page_of_1000_jobs_has_under_180_kb():
    """The first jobs have as many marks as a lane can have, each with an id."""
    jobs = {f"a-job-with-a-rather-long-name-{number:04}": {"Description": "word " * 99} for number in range(1000)}
    with simulation(jobs) as sim:
        for job in list(jobs)[:20]:
            sim.job(job, exit_codes=[0, 1] * 40)
            add_schedule(sim, job, "*/20 * * * *", NotAfter="2030-03-30T02:40:00Z")
        sim.advance(27 * HOUR)
        response = call(sim, "GET", f"/jobs/overview?from={ms(0)}&to={ms(30 * HOUR)}")
        assert response.json()["Total"] == 1000
        assert [len(each["Lane"]) for each in response.json()["Jobs"]] == [80] * 20
        assert len(response.content) < 180_000
