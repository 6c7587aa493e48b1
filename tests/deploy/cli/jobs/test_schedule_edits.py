"""`schedule set` and the client's `edit_schedule` change only what they name."""

import json

import pytest

from slimjobs.client import NotFound
from slimjobs.testing import Simulation
from tests.deploy.cli.support.commands import in_process

pytestmark = pytest.mark.slow

JOBS = {"report": {"Command": ["true"], "Args": ["--all-customers"], "Parameters": {"REGION": {}, "FORMAT": {}}}}
PATH = "/job-schedules/report/acme"
ACME = {
    "Schedule": "30 6 29 2 *",
    "TimeZone": "Asia/Tokyo",
    "NotBefore": "2020-01-01",
    "NotAfter": "2090-01-31",
    "ConcurrencyPolicy": "Forbid",
    "StartingDeadlineSeconds": 600,
    "Args": ["acme"],
    "Environments": [{"name": "KEY", "value": "hunter2"}],
    "Parameters": {"FORMAT": "pdf", "REGION": "jp"},
    "Priority": 2,
    "ConcurrencyKey": "acme",
}


@pytest.fixture
def simulation():
    with Simulation({"Configurations": JOBS}, start="2030-01-10T08:30Z") as running:
        running.client.request("PUT", PATH, ACME)
        yield running


@pytest.fixture
def run(simulation, monkeypatch, capfd):
    return in_process(simulation.url, monkeypatch, capfd)


def stored(service):
    schedule = service.client.request("GET", PATH).body
    return {key: schedule.get(key) for key in ACME}


@pytest.mark.parametrize(
    ("words", "changed"),
    [
        ("@daily", {"Schedule": "@daily"}),
        ("@daily globex", {"Schedule": "@daily", "Args": ["globex"]}),
        ("--not-after 2091-01-01 --priority 0", {"NotAfter": "2091-01-01", "Priority": 0}),
        ("--time-zone= --not-before= --not-after=", {"TimeZone": "UTC", "NotBefore": None, "NotAfter": None}),
        ("--concurrency-key= --priority=", {"ConcurrencyKey": None, "Priority": None}),
        ("--concurrency-policy= --starting-deadline=", {"ConcurrencyPolicy": "Allow", "StartingDeadlineSeconds": 200}),
        ("--param REGION=eu", {"Parameters": {"FORMAT": "pdf", "REGION": "eu"}}),
        ("--param REGION=", {"Parameters": {"FORMAT": "pdf", "REGION": ""}}),
        ("--param= --param REGION=eu", {"Parameters": {"REGION": "eu"}}),
        ("--param=", {"Parameters": None}),
    ],
)
def test_set_changes_only_what_it_names(simulation, run, words, changed):
    run(f"schedule set report/acme {words}")
    assert stored(simulation) == ACME | changed


def test_moved_schedule_runs_with_its_own_arguments(simulation, run):
    run("schedule set report/acme @daily")
    simulation.advance(24 * 3600)
    assert [list(each.args) for each in simulation.attempts] == [["acme"]]


def test_empty_options_of_a_new_schedule_mean_its_defaults(run):
    created = json.loads(run("schedule set --json --time-zone= --priority= --param= report/new @daily").out)
    assert created["TimeZone"] == "UTC"
    assert not created.keys() & {"Priority", "Parameters"}


@pytest.mark.parametrize(
    ("words", "code", "cause"),
    [
        ("set report/typo --not-after 2091-01-01", 1, "No schedule 'typo'"),
        ("set report/acme --replace --not-after 2091-01-01", 2, "Give an EXPRESSION to replace"),
        ("set report/acme --param REGION", 2, "'--param': 'REGION' is not NAME=VALUE"),
        ("set report/acme --priority 10", 2, "-9<=x<=9"),
        ("add report @daily --not-after=", 2, "is not a day"),
    ],
)
def test_refusal_names_its_cause_and_changes_nothing(simulation, run, words, code, cause):
    assert cause in run(f"schedule {words}", code=code).err
    assert len(list(simulation.client.schedules("report"))) == 1
    assert stored(simulation) == ACME


def test_terminal_is_told_what_was_kept(run, monkeypatch):
    monkeypatch.setattr("sys.stderr.isatty", lambda: True)
    lines = run(
        "schedule set report/acme @yearly --not-after= --concurrency-policy= --param FORMAT=pdf"
    ).err.splitlines()
    assert {line.removeprefix("slimjobs: ") for line in lines if "Owner" not in line} == {
        "changed Schedule: 30 6 29 2 * -> @yearly",
        "reset ConcurrencyPolicy: Forbid -> Allow",
        "reset NotAfter: 2090-01-31 -> (not set)",
        "kept TimeZone: Asia/Tokyo",
        "kept NotBefore: 2020-01-01",
        "kept StartingDeadlineSeconds: 600",
        "kept Args: acme",
        "kept Environments: KEY=...",
        "kept Parameters: REGION=jp",
        "kept Priority: 2",
        "kept ConcurrencyKey: acme",
    }


def test_client_changes_what_it_is_given_and_clears_with_none(simulation):
    client = simulation.client
    edited = client.edit_schedule("report", "acme", cron="@daily", args=None, env=None, parameters={"FORMAT": None})
    assert edited.alias == "acme"
    changed = {"Schedule": "@daily", "Args": None, "Environments": None, "Parameters": {"REGION": "jp"}}
    assert stored(simulation) == ACME | changed
    with pytest.raises(NotFound):
        client.edit_schedule("report", "typo", cron="@daily")
    with pytest.raises(TypeError, match="timezone"):
        client.edit_schedule("report", "acme", timezone="UTC")
