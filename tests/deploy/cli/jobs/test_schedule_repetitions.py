"""Cron mails whatever a command writes to stderr. So a repeated command that changes nothing does not warn again."""

import json

import pytest

from slimjobs.client import Client
from slimjobs.testing import Simulation
from tests.deploy.cli.support.commands import in_process, slimjobs_in_process
from tests.support.nodes import node

pytestmark = pytest.mark.slow

JOBS = {"report": {"Command": ["report"], "Parameters": {"DAY": {"Default": "1"}}}}
BURST = "* 3 * * *"
ADVICE = f"the schedule '{BURST}'"
WARNINGS = [
    (("set", "report/new", BURST), ADVICE),
    (("set", "--json", "--param", "DAY=2", "report/acme", BURST), ADVICE),
    (("set", "report/acme", "0 8 1 * *"), "that time has no run"),
    (("set", "--not-after", "2029-12-31", "report/acme", "@daily"), "has ended"),
    (("set", "--paused", "report/acme", "0 9 1 * *"), "still queued"),
    (("pause", "report/acme"), "still queued"),
    (("add", "--key", "once", "report", BURST), ADVICE),
]


@pytest.fixture
def simulation():
    """The schedule `report/acme` is due in half an hour, and has a queued run."""
    with Simulation({"Configurations": JOBS}, start="2030-01-01T08:30Z", tokens={"app": "operate"}) as running:
        running.client.set_schedule("report", "acme", "0 9 1 * *")
        running.client.pause_queue("report")
        running.client.run_schedule("report", "acme")
        yield running


def schedule(service, *arguments, **settings):
    done = slimjobs_in_process("schedule", *arguments, SLIMJOBS_URL=service.url, **settings)
    assert done.returncode == 0, done.stderr
    return done


@pytest.mark.parametrize("has_token", [False, True])
@pytest.mark.parametrize(("arguments", "warning"), WARNINGS)
def test_script_is_warned_only_the_first_time(simulation, arguments, warning, has_token):
    settings = {"SLIMJOBS_TOKEN": simulation.tokens["app"]} if has_token else {}
    first = schedule(simulation, *arguments, **settings)
    repeated = schedule(simulation, *arguments, **settings)
    assert warning in first.stderr
    assert repeated.stderr == ""
    assert repeated.stdout == first.stdout


@pytest.mark.parametrize(("arguments", "warning"), WARNINGS)
def test_terminal_is_warned_only_the_first_time_too(simulation, arguments, warning, monkeypatch, capfd):
    run = in_process(simulation.url, monkeypatch, capfd)
    monkeypatch.setattr("sys.stderr.isatty", lambda: True)
    assert run("schedule", arguments=arguments).err.count(warning) == 1
    assert run("schedule", arguments=arguments).err == ""


@pytest.mark.parametrize("edit", [("argument",), ("--time-zone", "Asia/Tokyo"), ("--param", "DAY=2")], ids=" ".join)
def test_script_is_warned_again_after_an_edit_and_after_its_undoing(simulation, edit):
    for more in ((), edit, ()):
        assert ADVICE in schedule(simulation, "set", "--replace", "report/acme", BURST, *more).stderr


def test_time_that_fires_during_the_command_is_no_change(simulation, monkeypatch):
    schedule(simulation, "set", "report/acme", BURST)
    edit_schedule = Client.edit_schedule

    def set_a_day_later(*arguments, **options):
        simulation.advance(86_400)
        return edit_schedule(*arguments, **options)

    monkeypatch.setattr(Client, "edit_schedule", set_a_day_later)
    repeated = schedule(simulation, "set", "--json", "report/acme", BURST)
    assert json.loads(repeated.stdout)["LastExecutionTimestamp"] > 0
    assert repeated.stderr == ""


@pytest.mark.parametrize(("expression", "exit_code"), [(BURST, 0), ("61 * * * *", 2)])
def test_ignored_token_is_reported_although_nothing_changes(tmp_path, expression, exit_code):
    with node(tmp_path / "data", JOBS) as served:
        schedule(served.ready(), "set", "report/acme", BURST)
        settings = {"SLIMJOBS_URL": served.url, "SLIMJOBS_TOKEN": "unknown"}
        done = slimjobs_in_process("schedule", "set", "report/acme", expression, **settings)
    assert done.returncode == exit_code
    assert done.stderr.count("did not accept the token") == 1
    assert ADVICE not in done.stderr
