"""A pause or a removal leaves a schedule's queued runs. The commands say how to cancel exactly these."""

import json
import re

import pytest

from slimjobs.deploy.cli.jobs.schedule.queued_runs import MAX_NAMED_RUNS
from slimjobs.testing import Simulation
from tests.client.support.proxy import recording_proxy
from tests.client.support.relay import problem
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.support.nodes import node

pytestmark = pytest.mark.slow

HOUR = 3600
JOBS = {
    "report": {"Command": ["report"], "BackoffLimit": 0},
    "requeued": {"Command": ["report"], "Requeue": {"Times": 3, "DelaySeconds": HOUR}},
}
DAILY = "0 1 * * *"
STOPS = [
    ("pause", "Report/acme"),
    ("remove", "report/acme"),
    ("remove", "--owner", "app"),
    ("set", "--paused", "report/acme", DAILY),
]


@pytest.fixture
def simulation():
    tokens = {"app": "operate"}
    with Simulation({"Configurations": JOBS}, start="2030-01-01T00:30Z", tokens=tokens) as running:
        succeed(running, "schedule", "set", "report/acme", DAILY, token="app")
        yield running


def succeed(simulation, *arguments, token=None):
    settings = {} if token is None else {"SLIMJOBS_TOKEN": simulation.tokens[token]}
    done = slimjobs_in_process(*arguments, SLIMJOBS_URL=simulation.url, **settings)
    assert done.returncode == 0, done.stderr
    return done


def follow_advice(simulation, stderr, token=None):
    """Run the commands that were printed. Returns how many there were."""
    commands = re.findall(r": slimjobs (cancel .*)", stderr)
    for command in commands:
        succeed(simulation, *command.split(), "--yes", token=token)
    return len(commands)


def queued(simulation):
    return [run.ref for run in simulation.client.runs(status="Queued")]


@pytest.mark.parametrize("stop", STOPS, ids=" ".join)
def test_command_cancels_only_the_queued_run_of_the_schedule(simulation, stop):
    client = simulation.client
    simulation.job("report", takes=30 * HOUR)
    simulation.advance(25 * HOUR)
    client.set_schedule("report", "globex", DAILY)
    other = client.run_schedule("report", "globex")
    done = succeed(simulation, "schedule", *stop)
    assert "queued" not in done.stdout
    assert follow_advice(simulation, done.stderr) == 1
    assert queued(simulation) == [other]
    assert len(list(client.runs(status="Running"))) == 1


@pytest.mark.parametrize("stop", STOPS, ids=" ".join)
def test_nothing_is_said_without_a_queued_run(simulation, stop):
    simulation.job("report", takes=2 * HOUR)
    simulation.advance(HOUR)
    simulation.client.trigger("report")
    assert succeed(simulation, "schedule", *stop).stderr == ""


@pytest.mark.parametrize(
    "change", [("resume", "report/acme"), ("set", "report/acme", DAILY), ("remove", "--owner", "app", "--dry-run")]
)
def test_nothing_is_said_if_the_schedule_goes_on(simulation, change):
    simulation.client.pause_queue("report")
    simulation.advance(HOUR)
    assert succeed(simulation, "schedule", *change).stderr == ""


@pytest.mark.parametrize("stop", STOPS, ids=" ".join)
def test_nothing_is_said_with_json(simulation, stop):
    schedule = simulation.client.get_schedule("report", "acme")
    simulation.client.pause_queue("report")
    simulation.advance(HOUR)
    done = succeed(simulation, "schedule", *stop, "--json")
    printed = json.loads(done.stdout)
    [row] = printed if "--owner" in stop else [printed]
    assert row["Id"] == schedule.id
    assert len(queued(simulation)) == 1
    assert done.stderr == ""


def test_try_that_waits_is_named(simulation):
    simulation.client.set_schedule("requeued", "acme", DAILY)
    simulation.job("requeued", exit_codes=[1])
    simulation.advance(HOUR)
    done = succeed(simulation, "schedule", "remove", "requeued/acme", token="app")
    assert follow_advice(simulation, done.stderr, token="app") == 1
    assert queued(simulation) == []


def test_many_runs_get_one_command_and_a_retry_gets_its_own(simulation):
    client = simulation.client
    simulation.job("report", exit_codes=[1])
    simulation.advance(HOUR)
    client.pause_queue("report")
    [failed] = client.runs(job="report")
    client.retry(failed)
    other = client.trigger("report")
    simulation.advance((MAX_NAMED_RUNS + 1) * 24 * HOUR)
    done = succeed(simulation, "schedule", "remove", "report/acme", token="app")
    assert f"{MAX_NAMED_RUNS + 1} runs of the schedule are still queued" in done.stderr
    assert follow_advice(simulation, done.stderr, token="app") == 2
    assert queued(simulation) == [other]


@pytest.mark.parametrize("refusal", [problem(400, "invalid"), problem(403, "forbidden"), problem(503, "unavailable")])
@pytest.mark.usefixtures("pauses")
def test_pause_succeeds_if_the_schedule_and_its_runs_cannot_be_read(tmp_path, refusal):
    with node(tmp_path, JOBS) as served:
        served.ready()
        slimjobs_in_process("schedule", "set", "report/acme", "0 0 29 2 *", SLIMJOBS_URL=served.url)
        with recording_proxy(served) as refusing:
            refusing.replace = lambda request: refusal if request.method == "GET" else None
            done = slimjobs_in_process("schedule", "pause", "report/acme", SLIMJOBS_URL=refusing.url)
    assert [each.method for each in refusing.requests][-3:] == ["GET", "POST", "GET"]
    assert done.returncode == 0
    assert done.stdout == "report/acme is paused\n"
    assert done.stderr == ""
