"""`LastOutcome` in responses, the client and `schedule list`, with the real service in virtual time."""

from datetime import UTC, datetime

import pytest

from slimjobs.client import Client
from slimjobs.testing import AttemptOutcome, Simulation
from tests.deploy.cli.support.commands import in_process

pytestmark = pytest.mark.slow

HOUR = 3600
NINE = datetime(2030, 1, 7, 9, tzinfo=UTC)
PATH = "/job-schedules/report/acme"
JOBS = {"Configurations": {"report": {"Command": ["report"], "BackoffLimit": 0, "Visibility": "Public"}}}


@pytest.fixture
def simulation():
    """The report of 09:00 will fail."""
    tokens = {"viewer": "read", "web": "operate report"}
    with Simulation(JOBS, start="2030-01-07T00:00Z", tokens=tokens) as simulation:
        simulation.client.set_schedule("report", "acme", "0 9 * * *")
        simulation.job("report", behaviour=lambda attempt: AttemptOutcome(exit_code=3))
        yield simulation


def test_reader_follows_a_time_from_unknown_to_the_success_of_its_retry(simulation):
    client = Client(simulation.url, token=simulation.tokens["viewer"])
    assert client.request("GET", PATH).body["LastOutcome"] is None
    simulation.advance(10 * HOUR)
    [failed] = client.runs(job="report")
    expected = {"Status": "Failed", "ScheduledTimestamp": int(NINE.timestamp()) * 1000, "Id": failed.id}
    assert client.request("GET", PATH).body["LastOutcome"] == expected
    simulation.job("report", behaviour=lambda attempt: AttemptOutcome(exit_code=0))
    retry = simulation.client.retry(failed)
    simulation.advance(HOUR)
    [listed] = client.schedules("report")
    assert listed.last_outcome.status == "Succeeded"
    assert listed.last_outcome.scheduled_at == NINE
    assert listed.last_outcome.run_id == retry.id


def test_skipped_time_has_no_run(simulation):
    simulation.outage(10 * HOUR)
    simulation.advance(60)
    [listed] = simulation.client.schedules("report")
    assert (listed.last_outcome.status, listed.last_outcome.run_id) == ("Skipped", None)


def test_put_ignores_it(simulation):
    simulation.advance(10 * HOUR)
    client = Client(simulation.url, token=simulation.tokens["web"])
    read = client.request("GET", PATH).body
    forged = read | {"LastOutcome": read["LastOutcome"] | {"Status": "Succeeded"}}
    assert client.request("PUT", PATH, forged).body == read


def test_list_shows_it(simulation, monkeypatch, capfd):
    simulation.advance(10 * HOUR)
    command = in_process(simulation.url, monkeypatch, capfd)
    monkeypatch.setenv("SLIMJOBS_TOKEN", simulation.tokens["viewer"])
    assert " Failed " in command("schedule list report").out
