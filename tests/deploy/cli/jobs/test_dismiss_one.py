"""`slimjobs dismiss JOB/ID`, and what the history and the make-up command make of it and of `CatchUpSeconds`."""

import json
from datetime import date

import pytest

from slimjobs.client import AccessDenied, Client, Conflict, NotFound
from slimjobs.core.work import job_plan
from slimjobs.core.work.job_make_up import make_up_job
from slimjobs.deploy.cli.jobs.schedule.job_make_up_requests import RemoteJob
from tests.deploy.cli.support.customers import DAY, HOUR, JOB, configuration, starting_services

pytestmark = pytest.mark.slow

WEEK = 7 * DAY


@pytest.fixture
def start(monkeypatch, capfd):
    with starting_services(monkeypatch, capfd) as started:
        yield started


def failing(app, *customers, days=1):
    for customer in customers:
        app.subscribe(customer)
    app.fail(*customers)
    app.advance((days - 1) * DAY + 7 * HOUR)
    app.fail()
    return app


def rows(app, query=""):
    """The runs by their customer and day. Of several, the oldest."""
    listed = app.client.request("GET", f"/runs?limit=500&{query}").body
    return {
        (row["Parameters"]["CUSTOMER"], row.get("ScheduledTimestamp", 0) // 1000 // DAY - 21914): row for row in listed
    }


def unresolved(app):
    return sorted(rows(app, "unresolved=all"))


def faults(app):
    return [each.raw for each in app.client.attention() if each.raw["Severity"] == "Fault"]


def detail(app, run):
    return app.client.request("GET", f"/runs/{run}").body


def triggered(app, customer):
    run = app.client.trigger("report", parameters={"CUSTOMER": customer, "TO": "a"})
    app.advance(60)
    return run


@pytest.mark.parametrize("keys", [{}, {"CatchUpSeconds": WEEK}])
@pytest.mark.parametrize("by_run", [False, True])
@pytest.mark.parametrize("order", ["ab", "ba"])
def test_other_customers_failure_stays(start, keys, by_run, order):
    app = failing(start(**keys), "a", "b")
    first, second = order
    runs = {customer: rows(app)[customer, 1]["Id"] for customer in order}
    app.command(f"dismiss report/{runs[first] if by_run else first} --reason OPS-1")
    assert unresolved(app) == [(second, 1)]
    assert {each["Subject"] for each in faults(app)} == {runs[second]}
    dismissed = detail(app, runs[first])
    assert dismissed["Dismissal"]["Reason"] == "OPS-1"
    assert dismissed["Dismissal"]["Of"] == ("Run" if by_run else "Schedule")
    assert dismissed["DismissedWhileOpen"] is True
    assert detail(app, runs[second])["Dismissal"] is None
    assert app.states("--dry-run") == [(second, 1, "Failed")]
    assert "left out 1 dismissed time" in app.printed.err

    app.command(f"dismiss report/{runs[second] if by_run else second}")
    assert faults(app) == []
    assert unresolved(app) == []


def test_triggered_failures_are_dismissed_one_by_one(start):
    app = start()
    app.fail("old", "a", "b")
    old = triggered(app, "old")
    triggered(app, "fine")
    a = triggered(app, "a")
    b = triggered(app, "b")
    app.client.retry(b)
    app.advance(60)
    assert app.command(f"dismiss {b}").out == f"the failure of {b} is dismissed\n"
    assert [each["Subject"] for each in faults(app)] == [a.id]
    app.client.dismiss_run(a.id)
    assert [each["Subject"] for each in faults(app)] == [old.id]
    assert [customer for customer, _ in unresolved(app)] == ["old"]


def test_without_the_key_the_item_outlasts_the_dismissal_of_earlier_days(start):
    app = failing(start(), "a", days=4)
    for day in (2, 1, 3):
        app.client.dismiss_run(rows(app)["a", day]["Id"])
        assert faults(app)
    assert app.states("--dry-run", last=4) == [("a", 4, "Failed")]
    app.client.dismiss_run(rows(app)["a", 4]["Id"])
    assert faults(app) == []
    assert unresolved(app) == []


def test_dismissal_of_the_last_failed_day_covers_the_earlier_ones(start):
    app = failing(start(), "a", days=3)
    app.command(f"dismiss report/{rows(app)['a', 3]['Id']} --reason OPS-1")
    assert faults(app) == []
    assert [detail(app, rows(app)["a", day]["Id"])["DismissedWhileOpen"] for day in (1, 2, 3)] == [True] * 3
    assert app.states("--dry-run", last=3) == []


def items(app, job="report"):
    return [each["Id"] for each in app.client.request("GET", f"/missing?job={job}").body["Items"]]


def test_skipped_time_is_dismissed_by_its_id_and_gets_no_run(start):
    app = start(CatchUpSeconds=WEEK)
    app.subscribe("a")
    app.client.pause_queue("report")
    app.outage(3 * DAY)
    first, second, third = items(app)
    printed = app.command(f"dismiss report/{second} --json")
    assert json.loads(printed.out) == {"Name": "report", "Item": second, "DroppedTimes": 1}
    assert items(app) == [first, third]
    assert "has no missing item" in app.command(f"dismiss report/{second}", code=1).err
    app.client.resume_queue("report")
    app.advance(HOUR)
    assert faults(app) == []
    app.states(last=3)
    assert "left out 1 dismissed time" in app.printed.err
    assert app.served() == [("a", 1), ("a", 3)]


def test_dismissal_of_a_failed_time_covers_no_other_day(start):
    app = failing(start(CatchUpSeconds=WEEK), "a", days=2)
    app.client.dismiss_item("report", items(app)[1], reason="OPS-1")
    assert unresolved(app) == [("a", 1)]
    dismissed = detail(app, rows(app)["a", 2]["Id"])
    assert dismissed["Dismissal"]["Reason"] == "OPS-1"
    assert dismissed["DismissedWhileOpen"] is True
    assert app.states("--dry-run", last=2) == [("a", 1, "Failed")]


def test_schedule_without_the_key_is_dismissed_as_one_item(start):
    app = failing(start(), "a", "b", days=2)
    first, second = items(app)
    app.client.dismiss_item("report", first)
    assert items(app) == [second]


def test_dropped_follow_up_and_name_under_default_are_dismissed_by_their_ids(start):
    app = start()
    job = {"Command": ["work"], "BackoffLimit": 0}
    jobs = {"dump": job | {"OnSuccess": ["mail"]}, "mail": job | {"MaxQueuedJobs": 1}, "Default": job}
    app.simulation.reload({"Configurations": jobs})
    app.simulation.job("thumbs", exit_codes=[1])
    app.client.pause_queue("mail")
    for name in ("mail", "dump"):
        app.client.trigger(name)
    failed = app.client.trigger("thumbs")
    app.advance(60)
    [dropped] = items(app, "mail")
    assert app.command(f"dismiss mail/{dropped}").out == f"the missing work mail/{dropped} is dismissed\n"
    assert items(app, "mail") == []
    with pytest.raises(NotFound):
        app.client.dismiss_item("mail", dropped)
    app.command(f"dismiss default/{failed.id}")
    assert items(app, "default") == []
    assert detail(app, failed.id)["DismissedWhileOpen"] is True


def test_run_that_has_left_the_state_is_dismissed_with_all_its_tries(start):
    app = start()
    changed = configuration(CatchUpSeconds=WEEK, TtlSecondsAfterFinished=60, Requeue={"Times": 2, "DelaySeconds": 1})
    del changed["Configurations"]["report"]["BackoffLimit"]
    app.simulation.reload(changed)
    failing(app, "a")
    app.advance(2 * DAY)
    app.command(f"dismiss report/{rows(app)['a', 1]['Id']}")
    assert faults(app) == []
    assert unresolved(app) == []


def test_time_that_fails_again_after_its_dismissal_is_missing_again(start):
    app = failing(start(CatchUpSeconds=WEEK), "a")
    app.command("dismiss report/a")
    app.fail("a")
    app.client.retry(rows(app)["a", 1]["Id"])
    app.advance(60)
    app.fail()
    assert unresolved(app) == [("a", 1)]
    assert app.states() == [("a", 1, "Failed")]
    app.advance(60)
    assert faults(app) == []


def test_dismissal_covers_the_runs_from_before_a_declared_schedule_was_edited(start):
    def declared(expression):
        return [{"Schedule": expression, "Parameters": {"CUSTOMER": "a", "TO": "a"}}]

    app = start(declared("0 6 * * *"))
    app.fail("a")
    app.advance(7 * HOUR)
    app.simulation.reload(configuration(declared("0 5 * * *")))
    (schedule,) = app.client.schedules("report")
    app.client.dismiss_schedule("report", schedule.id)
    assert faults(app) == []
    assert unresolved(app) == []


def test_waiting_times_are_dropped_counted_and_not_made_up(start):
    app = start(CatchUpSeconds=WEEK, MaxQueuedJobs=2)
    for customer in "abc":
        app.subscribe(customer)
    app.client.pause_queue("report")
    blocking = [triggered(app, "blocks") for _ in range(2)]
    app.outage(3 * DAY)
    printed = app.command("dismiss report/a --json")
    assert json.loads(printed.out) == {"Name": "report", "Schedule": "a", "DroppedTimes": 3}
    printed = app.command("dismiss report")
    assert printed.out == "the missing work of report is dismissed: 6 items\n"
    assert printed.err == "slimjobs: dropped 6 waiting times, which slimjobs will not make up\n"
    app.client.resume_queue("report")
    assert app.states(last=3) == []
    assert "left out 9 dismissed times" in app.printed.err
    assert app.served() == []
    assert len(app.simulation.attempts) == len(blocking)


def test_refusals_name_their_cause_and_dismiss_nothing(start, monkeypatch):
    app = failing(start(), "a")
    failed = rows(app)["a", 1]["Id"]
    with pytest.raises(Conflict, match="is Succeeded; only a run that has failed"):
        app.client.dismiss_run(triggered(app, "fine"))
    with pytest.raises(NotFound, match="No schedule 'b'"):
        app.client.dismiss_schedule("report", "b")
    reader = Client(app.simulation.url, token=app.simulation.tokens["eye"])
    with pytest.raises(AccessDenied):
        reader.dismiss_run(failed)
    with pytest.raises(AccessDenied):
        reader.dismiss_schedule("report", "a")
    monkeypatch.setenv("SLIMJOBS_TOKEN", app.simulation.tokens["web"])
    assert "is not JOB, JOB/SCHEDULE or JOB/RUN" in app.command("dismiss report/", code=2).err
    assert "'operate' for job 'other'" in app.command(f"dismiss other/{failed}", code=1).err
    monkeypatch.setenv("SLIMJOBS_TOKEN", app.simulation.tokens["ops"])
    assert f"write JOB/{failed}" in app.command(f"dismiss {failed}", code=1).err
    assert "'other' has no schedule or run" in app.command(f"dismiss other/{failed}", code=1).err
    assert unresolved(app) == [("a", 1)]


def test_changes_events_and_show_have_the_reason(start):
    app = failing(start(), "a", "b")
    run = rows(app)["a", 1]["Id"]
    app.command(f"dismiss report/{run} --reason OPS-1")
    app.command("dismiss report/b --reason OPS-2")
    for line in ("changes", "events"):
        printed = app.command(line).out
        assert "OPS-1" in printed
        assert "OPS-2" in printed
    assert "the run was dismissed at" in app.command(f"show report/{run}").out


def test_with_the_key_only_a_run_for_its_own_time_resolves_a_failure(start):
    app = failing(start(CatchUpSeconds=WEEK), "a", days=2)
    app.advance(DAY)
    app.client.run_schedule("report", "a")
    app.client.retry(rows(app)["a", 2]["Id"])
    app.advance(60)
    assert unresolved(app) == [("a", 1)]
    app.subscribe("a", to="new")
    assert app.states(last=3) == [("a", 1, "Missed")]
    assert unresolved(app) == []
    app.advance(60)
    assert faults(app) == []


def test_with_the_key_a_failure_is_open_at_its_dismissal_despite_later_successes(start):
    app = failing(start(CatchUpSeconds=WEEK), "a")
    app.advance(DAY)
    app.client.trigger("report", parameters={"CUSTOMER": "a", "TO": "old"})
    app.advance(60)
    app.command("dismiss report")
    assert detail(app, rows(app)["a", 1]["Id"])["DismissedWhileOpen"] is True


def test_key_counts_as_it_was_at_each_success(start):
    app = failing(start(), "a")
    app.advance(DAY)
    app.fail("a")
    app.advance(DAY)
    app.fail()
    app.simulation.reload(configuration(CatchUpSeconds=WEEK))
    app.advance(DAY)
    assert unresolved(app) == [("a", 3)]
    app.simulation.reload(configuration())
    assert unresolved(app) == [("a", 3)]
    assert faults(app)
    app.advance(DAY)
    assert unresolved(app) == []
    assert faults(app) == []


def test_key_does_not_apply_to_replace(start):
    app = failing(start(CatchUpSeconds=WEEK), "a")
    app.subscribe("a", ConcurrencyPolicy="Replace")
    app.advance(DAY)
    assert unresolved(app) == []


@pytest.mark.parametrize("is_skipped", [False, True])
def test_failure_stays_unresolved_after_the_new_time_of_its_day(start, is_skipped):
    app = failing(start(CatchUpSeconds=WEEK), "a")
    app.subscribe("a", "0 9 * * *")
    assert unresolved(app) == [("a", 1)]
    (app.outage if is_skipped else app.advance)(3 * HOUR)
    assert unresolved(app) == [("a", 1)]
    assert app.served() == []


def test_advised_command_ends_the_fault_while_the_leader_catches_up(start):
    app = failing(start(CatchUpSeconds=3 * DAY, MaxQueuedJobs=8, NumberParallelJob=1), "a", "b")
    app.simulation.job("report", takes=1000)
    app.outage(5 * DAY)
    service = RemoteJob(app.client, "report", {})
    service.wait_for_room = lambda _: app.advance(1000)
    plan = job_plan.plan_job(service, date(2030, 1, 1), date(2030, 1, 6))
    app.advance(1500)
    assert [outcome.error for _, outcome in make_up_job(service, plan) if outcome.error] == []
    app.advance(5 * HOUR)
    assert app.served() == [(customer, day) for customer in "ab" for day in range(1, 7)]
    assert faults(app) == []


def test_schedule_that_is_dismissed_during_the_make_up_gets_no_run(start):
    app = failing(start(), "a", "b")
    service = RemoteJob(app.client, "report", {})
    plan = job_plan.plan_job(service, date(2030, 1, 1), date(2030, 1, 1))
    app.client.dismiss_schedule("report", "a")
    assert {time.schedule.alias: outcome.left_out for time, outcome in make_up_job(service, plan)} == {
        "a": "dismissed",
        "b": None,
    }
    assert app.served() == [("b", 1)]


def test_times_that_are_only_counted_need_a_dismissal(start):
    app = start(CatchUpSeconds=1)
    schedule = app.subscribe("a", "* * * * *", NotAfter="2030-01-02")
    app.outage(3 * DAY)
    printed = app.make_up("--dry-run", last=2)
    assert "2,879 runs would be queued" in printed.err
    assert "no success settles 380 missing times that the service only counts" in printed.err
    assert printed.err.endswith(f"end the fault: slimjobs dismiss report/{schedule}\n")


def test_with_the_key_the_dismissal_of_default_covers_the_times_of_its_names(start):
    app = start()
    app.simulation.reload({"Configurations": {"Default": JOB | {"CatchUpSeconds": WEEK}}})
    app.simulation.job("report", exit_codes=[1, 1])
    for customer in "ab":
        app.subscribe(customer)
    app.advance(7 * HOUR)
    app.command("dismiss report/b")
    assert app.states("--dry-run") == [("a", 1, "Failed")]
    assert {each["Subject"] for each in faults(app)} == {rows(app)["a", 1]["Id"]}
    app.command("dismiss default")
    assert app.states("--dry-run") == []


def test_with_the_key_a_cancelled_time_gets_a_run(start):
    app = start(CatchUpSeconds=WEEK)
    app.subscribe("a")
    app.client.pause_queue("report")
    app.advance(7 * HOUR)
    cancelled = rows(app)["a", 1]
    app.client.cancel(cancelled["Id"])
    app.client.resume_queue("report")
    assert app.states() == [("a", 1, "Failed")]
    assert app.served() == [("a", 1)]


def test_group_and_its_item_are_dismissed_separately(start):
    app = start()
    group_job = {"GroupOf": ["item"], "CatchUpSeconds": WEEK}
    app.simulation.reload({"Configurations": {"item": {"Command": ["work"], "BackoffLimit": 0}, "all": group_job}})
    app.simulation.job("item", exit_codes=[1, 0])
    app.client.set_schedule("all", "a", "0 6 * * *")
    app.advance(DAY + 7 * HOUR)
    (item,) = app.client.runs(job="item", status="Failed")
    (group,) = app.client.runs(job="all", status="Failed")
    app.client.dismiss_run(item)
    assert [each["Subject"] for each in faults(app)] == [group.id]
    assert [row["Id"] for row in app.client.request("GET", "/runs?unresolved=all").body] == [group.id]
    app.client.dismiss_run(group)
    assert faults(app) == []
