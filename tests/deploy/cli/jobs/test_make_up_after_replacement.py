"""A backfill of one customer's schedule, after it was replaced or another customer's was removed."""

import json

import pytest

from slimjobs.testing import Simulation
from tests.deploy.cli.support.commands import slimjobs_in_process

pytestmark = pytest.mark.slow

JOB = {"Command": ["report"], "BackoffLimit": 0, "Parameters": {"TO": {}}, "AllowedOverrides": ["Parameters"]}
DAY = "2030-01-01"


@pytest.fixture
def simulation():
    with Simulation({"Configurations": {"report": JOB}}, start=f"{DAY}T00:30Z", tokens={"app": "operate"}) as running:
        running.client.set_schedule("report", "acme", "0 1 * * *", parameters={"TO": "old"})
        yield running


def make_up(simulation, schedule, code=0):
    """The state of the day's time. Its caller cannot see the parameter."""
    period = "--from", DAY, "--to", DAY, "--yes", "--json"
    settings = {"SLIMJOBS_URL": simulation.url, "SLIMJOBS_TOKEN": simulation.tokens["app"]}
    done = slimjobs_in_process("schedule", "run", f"report/{schedule}", *period, **settings)
    assert done.returncode == code, done.stderr
    simulation.advance(600)
    return json.loads(done.stdout)["State"]


def sent(simulation):
    return [each.parameters["TO"] for each in simulation.attempts]


def test_failure_from_before_a_replacement_gets_the_new_input(simulation):
    simulation.job("report", exit_codes=[1, 1, 0])
    simulation.advance(3600)
    simulation.client.set_schedule("report", "acme", "0 1 * * *", parameters={"TO": "new"})
    simulation.advance(1)
    assert [make_up(simulation, "acme") for _ in range(3)] == ["Missed", "Failed", "Succeeded"]
    assert sent(simulation) == ["old", "new", "new"]


def test_day_that_succeeded_at_the_former_time_is_not_repeated(simulation):
    simulation.advance(4 * 3600)
    simulation.client.set_schedule("report", "acme", "0 2 * * *", parameters={"TO": "old"})
    assert (make_up(simulation, "acme"), sent(simulation)) == ("Succeeded", ["old"])


@pytest.mark.parametrize(
    ("method", "path"), [("PUT", "/job-schedules/report/globex"), ("POST", "/job-schedules/report")]
)
def test_run_of_a_removed_customer_does_not_count(simulation, method, path):
    simulation.advance(3600)
    simulation.client.remove_schedule("report", "acme")
    added = simulation.client.request(method, path, {"Schedule": "0 1 * * *", "Parameters": {"TO": "other"}})
    assert (make_up(simulation, added.body["Id"]), sent(simulation)) == ("Missed", ["old", "other"])
