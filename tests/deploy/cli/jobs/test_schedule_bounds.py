"""The commands for a schedule with a start or an end, and for an edit that passes over a time."""

import json
import re
from urllib.parse import urlencode

import pytest

from slimjobs.testing import Simulation
from tests.deploy.cli.support.commands import in_process, slimjobs_in_process

pytestmark = pytest.mark.slow

HOUR = 3600
JOBS = {"report": {"Command": ["true"]}}


@pytest.fixture
def simulation():
    with Simulation({"Configurations": JOBS}, start="2030-01-10T08:30Z") as running:
        yield running


@pytest.fixture
def run(simulation, monkeypatch, capfd):
    return in_process(simulation.url, monkeypatch, capfd)


def days(simulation):
    return [each.scheduled_at.day for each in simulation.attempts]


@pytest.mark.parametrize("command", ["add report", "set report/trial"])
def test_schedule_runs_only_within_its_bounds(simulation, run, command):
    printed = run(f"schedule {command} @daily --not-before 2030-01-12 --not-after 2030-01-14T01:00+01:00")
    assert printed.err == ""
    simulation.advance(7 * 24 * HOUR)
    assert days(simulation) == [12, 13, 14]


@pytest.mark.parametrize("command", ["add report", "set report/trial"])
def test_end_in_the_past_gets_one_warning(run, command):
    assert run(f"schedule {command} @daily --not-after 2030-01-09").err.count("has ended") == 1


@pytest.mark.parametrize(
    ("bounds", "cause"),
    [
        ("--not-after=soon", "is not a day"),
        ("--not-after 2030-02-01T08:00", "has no offset"),
        ("--not-before 2030-02-02 --not-after 2030-02-01", "is before NotBefore"),
    ],
)
def test_invalid_bound_adds_no_schedule(simulation, run, bounds, cause):
    assert cause in run(f"schedule set report/trial @daily {bounds}", code=2).err
    assert list(simulation.client.schedules("report")) == []


def test_ended_schedule_is_extended_without_a_warning(simulation, run):
    run("schedule set report/trial @daily --not-before 2030-01-01 --not-after 2030-01-05")
    assert run("schedule set report/trial --not-after=").err == ""
    simulation.advance(24 * HOUR)
    assert days(simulation) == [11]


def test_list_says_ended_and_shows_the_bounds(run):
    run("schedule set report/trial @daily --not-before 2030-01-01 --not-after 2030-01-05")
    assert re.search(r"@daily from 2030-01-01 through 2030-01-05 +ended", run("schedule list report").out)


def test_period_of_an_ended_schedule_has_only_the_times_within_its_bounds(simulation, run):
    run("schedule set report/trial @daily --not-before 2030-01-03 --not-after 2030-01-05")
    run("schedule run report/trial --from 2030-01-01 --to 2030-01-31 --yes")
    simulation.advance(HOUR)
    assert days(simulation) == [3, 4, 5]


def test_period_before_the_start_has_no_time(run):
    run("schedule set report/trial @daily --not-before 2030-01-20")
    assert "no scheduled time" in run("schedule run report/trial --from 2030-01-01 --to 2030-01-31 --yes").err


def test_run_from_beyond_the_bounds_does_not_count_for_a_time_within(simulation, run):
    run("schedule set report/trial @daily")
    simulation.advance(24 * HOUR)
    run("schedule set report/trial @daily --not-after 2030-01-09")
    printed = run("schedule run report/trial --from 2030-01-09 --to 2030-01-31 --dry-run --json")
    assert json.loads(printed.out)["State"] == "Missed"


def test_set_prints_the_command_for_a_passed_over_time_once(simulation, run):
    simulation.client.set_schedule("report", "acme", "0 9 * * *")
    moved = slimjobs_in_process("schedule", "set", "report/acme", "0 8 * * *", SLIMJOBS_URL=simulation.url)
    assert moved.returncode == 0
    [warning] = moved.stderr.splitlines()
    run(warning.rpartition(": slimjobs ")[2])
    simulation.advance(HOUR)
    assert [f"{each.scheduled_at:%d %H:%M}" for each in simulation.attempts] == ["10 08:00"]


def test_moving_a_schedule_back_gets_no_warning(simulation):
    simulation.client.set_schedule("report", "acme", "0 9 * * *")
    simulation.client.set_schedule("report", "acme", "0 8 * * *")
    assert slimjobs_in_process("schedule", "set", "report/acme", "0 9 * * *", SLIMJOBS_URL=simulation.url).stderr == ""


def test_service_normalizes_a_spaced_offset_from_every_source():
    written = {
        "Schedule": "0 8 * * *",
        "NotBefore": "2030-03-11 08:00:00 UTC",
        "NotAfter": "2030-03-12 09:00:00 +01:00",
    }
    with Simulation({"Configurations": JOBS, "Schedules": {"report": [written]}}, start="2030-01-10T08:30Z") as running:
        running.client.request("PUT", "/job-schedules/report/trial", written)
        stored = running.client.request("GET", "/job-schedules/report").body
        query = urlencode({key[0].lower() + key[1:]: value for key, value in written.items()})
        preview = running.client.request("GET", f"/schedule-preview?{query}").body
    assert [each["NotBefore"] for each in stored] == ["2030-03-11T08:00:00Z"] * 2
    assert [each["NotAfter"] for each in stored] == ["2030-03-12T09:00:00+01:00"] * 2
    assert len(preview["Instants"]) == 2


def test_terminal_is_told_each_value_that_set_has_changed(simulation, run, monkeypatch):
    settings = {"time_zone": "America/New_York", "not_after": "2099-01-31", "env": {"KEY": "hunter2"}, "paused": True}
    simulation.client.set_schedule("report", "trial", "15 9 * * *", ["a b", "\x1b[2J"], **settings)
    monkeypatch.setattr("sys.stderr.isatty", lambda: True)
    arguments = ("set", "--replace", "report/trial", "30 9 * * *", "--concurrency-policy", "Forbid")
    lines = run("schedule", arguments=arguments).err.splitlines()
    assert [line.removeprefix("slimjobs: ") for line in lines if " -> " in line] == [
        "changed Schedule: 15 9 * * * -> 30 9 * * *",
        "reset TimeZone: America/New_York -> UTC",
        "changed ConcurrencyPolicy: Allow -> Forbid",
        "reset Args: 'a b' '\\u001b[2J' -> (not set)",
        "reset NotAfter: 2099-01-31 -> (not set)",
        "reset Environments: KEY=... -> (not set)",
        "changed Owner: simulation -> (not set)",
    ]
    assert run("schedule", arguments=arguments).err == "slimjobs: kept Paused: true\n"
    assert run("schedule set report/new @daily").err == ""


def test_script_is_not_told_the_changed_values(simulation, run):
    simulation.client.set_schedule("report", "trial", "15 9 * * *", not_after="2099-01-31")
    assert run("schedule", arguments=("set", "report/trial", "30 9 * * *")).err == ""
