"""A scheduled run's day: lists show it, and `--day` selects by it. The service starts on 2030-01-01 at 00:00 UTC."""

import csv
import json
from collections import Counter
from datetime import UTC, date, datetime

import pytest

from slimjobs.client import InvalidArgument, RequestInvalid, RequestRefused
from slimjobs.testing import AttemptOutcome, Simulation
from tests.deploy.cli.support.commands import in_process
from tests.deploy.cli.support.customers import DAY, HOUR, Customers, starting_services

pytestmark = pytest.mark.slow

DAYS = TUESDAY, WEDNESDAY, THURSDAY = "2030-01-01", "2030-01-02", "2030-01-03"


@pytest.fixture
def start(monkeypatch, capfd):
    with starting_services(monkeypatch, capfd) as started:
        yield lambda **keys: started(CatchUpSeconds=7 * DAY, TtlSecondsAfterFinished=DAY, **keys)


def caught_up(app):
    """Three days of two customers, all queued at once. In UTC, a day of `east` is due on the day before."""
    app.subscribe("east", "0 12 * * *", TimeZone="Pacific/Kiritimati")  # at 22:00 UTC
    app.subscribe("west", "0 19 * * *", TimeZone="America/Los_Angeles")  # at 03:00 UTC
    app.outage(3 * DAY + 4 * HOUR)
    return app


def sent(app, day):
    """How often each customer has got the report of this day."""
    app.advance(600)
    runs = (run for run in app.client.runs(status="Succeeded") if run.raw.get("ScheduledDate") == day)
    return Counter(run.parameters["CUSTOMER"] for run in runs)


def listed(app, line):
    return json.loads(app.command(f"{line} --json").out)


def test_day_is_that_of_each_schedules_zone(start):
    app = caught_up(start())
    runs = list(app.client.runs(day=date(2030, 1, 2)))
    due = {
        run.parameters["CUSTOMER"]: datetime.fromtimestamp(run.raw["ScheduledTimestamp"] / 1000, UTC) for run in runs
    }
    assert due == {"east": datetime(2030, 1, 1, 22, tzinfo=UTC), "west": datetime(2030, 1, 3, 3, tzinfo=UTC)}
    assert [run.scheduled_date for run in runs] == [date(2030, 1, 2)] * 2
    ids = {run.id for run in runs}
    assert {run.id for run in app.client.current_runs("report", day=WEDNESDAY)} == ids
    for command in ("list report", "history"):
        assert {row["Id"] for row in listed(app, f"{command} --day {WEDNESDAY}")} == ids


def test_lists_show_the_day(start):
    app = caught_up(start())
    by_hand = app.client.trigger("report", parameters={"CUSTOMER": WEDNESDAY, "TO": "x"})
    days = {run.id: run.raw.get("ScheduledDate", "") for run in app.client.runs()}
    assert days.pop(by_hand.id) == ""
    assert app.client.get(by_hand).scheduled_date is None
    for command in ("list report", "history"):
        lines = app.command(command).out.splitlines()
        for run, day in days.items():
            assert next(line for line in lines if run in line).endswith(f"day {day}")
    export = csv.DictReader(app.command("history --csv --all-columns").out.splitlines())
    assert {row["Id"]: row["ScheduledDate"] for row in export} == {**days, by_hand.id: ""}
    assert f"filters: --day {WEDNESDAY};" in app.command(f"history --csv --day {WEDNESDAY}").err


def test_each_retry_of_a_day_sends_it_once_more(start):
    app = caught_up(start())
    for times in (2, 3, 4):
        assert app.command(f"retry report --day {WEDNESDAY} --yes").out == "2 runs retried\n"
        assert sent(app, WEDNESDAY) == {"east": times, "west": times}
    assert sent(app, THURSDAY) == {"east": 1, "west": 1}
    assert app.client.retry_runs(day=WEDNESDAY, include_retried=True, dry_run=True) == 8


def test_day_is_not_sent_again_while_its_retries_wait(start):
    app = caught_up(start())
    app.client.pause_queue("report")
    assert app.client.retry_runs(day=WEDNESDAY) == 2
    again = app.client.retry_runs(day=WEDNESDAY)
    assert again == 0
    assert again.skipped_retried == 2


def test_two_retries_of_one_success_count_as_one(start):
    app = caught_up(start())
    original = next(app.client.runs(day=WEDNESDAY, parameters={"CUSTOMER": "east"}))
    app.client.retry(original)
    app.client.retry(original)
    app.advance(600)
    app.client.retry_runs(day=WEDNESDAY)
    assert sent(app, WEDNESDAY) == {"east": 4, "west": 2}


def test_key_belongs_to_one_day(start):
    app = caught_up(start())
    for _ in range(2):
        app.command(f"retry report --day {WEDNESDAY} --yes --key ticket")
        assert sent(app, WEDNESDAY) == {"east": 2, "west": 2}
    with pytest.raises(RequestRefused, match="Key was already used"):
        app.client.retry_runs(job="report", day=THURSDAY, key="ticket")


def test_tries_have_the_day_and_only_the_last_is_retried(start):
    app = start(BackoffLimit=None, Requeue={"Times": 1, "DelaySeconds": 10})
    app.fail("west")
    caught_up(app).fail()
    assert len(listed(app, f"history --failed --day {WEDNESDAY}")) == 2
    assert app.command(f"retry report --failed --day {WEDNESDAY} --yes").out == "1 run retried\n"
    assert sent(app, WEDNESDAY) == {"east": 1, "west": 1}
    assert sent(app, THURSDAY) == {"east": 1}


@pytest.mark.parametrize("action", ["cancel", "delete"])
@pytest.mark.parametrize(("flags", "count"), [("", 2), ("--schedule report/east", 1)], ids=["state", "history"])
def test_only_the_queued_runs_of_the_day_are_stopped(start, action, flags, count):
    app = caught_up(start())
    app.client.pause_queue("report")
    app.advance(2 * DAY)
    before = Counter(run.raw["ScheduledDate"] for run in app.client.current_runs("report", status="Queued"))
    app.command(f"{action} report --day 2030-01-05 {flags} --yes")
    after = Counter(run.raw["ScheduledDate"] for run in app.client.current_runs("report", status="Queued"))
    assert before - after == {"2030-01-05": count}
    assert after


def test_ended_runs_of_the_day_are_deleted(start):
    app = caught_up(start())
    assert app.client.delete_runs(day=WEDNESDAY) == 2
    assert WEDNESDAY not in {row["ScheduledDate"] for row in listed(app, "list report")}


def test_follow_ups_and_items_have_the_day(monkeypatch, capfd):
    jobs = {
        "all": {"GroupOf": ["part", "other"], "OnSuccess": ["mail"]},
        "other": {"Command": ["other"]},
        "part": {"Command": ["part"], "BackoffLimit": 0},
        "mail": {"Command": ["mail"]},
    }
    with Simulation({"Configurations": jobs, "Schedules": {"all": [{"Schedule": "0 6 * * *"}]}}) as simulation:
        app = Customers(simulation, in_process(simulation.url, monkeypatch, capfd))

        def jobs_of(day):
            app.advance(600)
            return Counter(run.job for run in app.client.runs(day=day))

        app.advance(DAY)
        simulation.job("part", behaviour=lambda _: AttemptOutcome(exit_code=1))
        app.advance(2 * DAY)
        simulation.job("part", behaviour=lambda _: AttemptOutcome())
        assert jobs_of(TUESDAY) == {"all": 1, "part": 1, "other": 1, "mail": 1}
        assert app.client.retry_runs(job="part", day=TUESDAY) == 1
        assert jobs_of(TUESDAY) == {"all": 1, "part": 2, "other": 1, "mail": 1}
        assert app.client.retry_runs(status="Failed", day=WEDNESDAY) == 1
        assert jobs_of(WEDNESDAY) == {"all": 2, "part": 2, "other": 1, "mail": 1}
        assert jobs_of(THURSDAY) == {"all": 1, "part": 1, "other": 1}


def test_invalid_day_selects_nothing(start):
    app = caught_up(start())
    for text in ("", "wednesday", "2030-02-30", "2030-1-2", "2030-01-02T00:00Z", "1d", "0000-01-01"):
        for command in ("list report", "history", "retry report --yes", "cancel report --yes", "delete report --yes"):
            assert "--day" in app.command(command, code=2, arguments=("--day", text)).err
        for select in (app.client.retry_runs, app.client.cancel_runs, app.client.delete_runs):
            with pytest.raises(RequestInvalid, match="day"):
                select(job="report", day=text)
    with pytest.raises(InvalidArgument, match="day"):
        app.client.retry_runs(day=datetime(2030, 1, 2, tzinfo=UTC))
    assert "history --day" in app.command(f"list --day {WEDNESDAY}", code=2).err
    assert list(app.client.runs(day=date.min)) == list(app.client.runs(day=date.max)) == []
    assert sent(app, WEDNESDAY) == {"east": 1, "west": 1}
