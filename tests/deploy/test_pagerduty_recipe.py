"""The recipe's script opens and closes one incident for each fault, in whatever order its runs come."""

import json
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import permutations
from pathlib import Path

import pytest
import yaml

from slimjobs.client import Client
from slimjobs.core.configuration.readers import MAX_TEXT_BYTES
from slimjobs.testing import Simulation
from tests.support.mock_server import MockHandler, MockServer
from tests.support.nodes import node
from tests.support.pagerduty import ROUTING_KEY, PagerDuty
from tests.support.processes import environment, until
from tests.support.transcripts import saved_files
from tests.timing import HANG_SECONDS

pytestmark = pytest.mark.slow

FILES = saved_files("docs/recipes/alert-by-pagerduty.md")
HOUR, DAY = 3600, 86_400
PROGRAM = {"Command": ["false"], "BackoffLimit": 0}


@pytest.fixture
def pagerduty():
    with PagerDuty().running() as server:
        yield server


@pytest.fixture
def page(tmp_path, pagerduty):
    """Runs the script with a message, and returns whether it has succeeded."""
    script = tmp_path / "page.py"
    script.write_text(FILES["page.py"])

    def run(message, directory="paged"):
        variables = {
            "SLIMFAAS_NOTIFICATION": message,
            "EVENTS_URL": pagerduty.events_url,
            "ROUTING_KEY": f"{ROUTING_KEY}\n",
            "PAGED_DIRECTORY": str(tmp_path / directory),
        }
        command = [sys.executable, script]
        return not subprocess.run(command, env=environment(variables), capture_output=True, check=False).returncode

    return run


def simulation_of(jobs, **keys):
    webhooks = {"pager": {"Job": "page", "Faults": True, **keys}}
    return Simulation({"Webhooks": webhooks, "Configurations": {"page": PROGRAM, **dict.fromkeys(jobs, PROGRAM)}})


def messages_of(simulation):
    return [each.content.decode() for each in simulation.notifications]


@pytest.fixture(scope="module")
def story():
    """The messages about a fault that begins, is repeated after a day, ends, and returns days later."""
    with simulation_of(["dump"]) as simulation:
        simulation.job("dump", exit_codes=[1, 0, 1])
        for seconds in (DAY + HOUR, 3 * DAY, HOUR):
            simulation.client.trigger("dump")
            simulation.advance(seconds)
        began, daily, ended, returned = messages_of(simulation)
    return {"began": began, "daily": daily, "ended": ended, "returned": returned}


@pytest.mark.parametrize("order", list(permutations(["began", "daily", "ended"])), ids="-".join)
def test_late_or_repeated_message_reopens_nothing(page, pagerduty, story, order):
    for name in (*order, "returned", *order):
        assert page(story[name])
    first = [] if order[0] == "ended" else [("dump", False)]
    assert pagerduty.jobs() == [*first, ("dump", True)]


def test_incident_that_a_person_has_resolved_stays_resolved(page, pagerduty, story):
    assert page(story["began"])
    pagerduty.incidents[0].is_open = False
    assert page(story["daily"])
    assert page(story["began"])
    assert pagerduty.jobs() == [("dump", False)]


def test_trigger_whose_response_is_lost_is_closed_and_not_repeated(page, pagerduty, story):
    pagerduty.before_event = lambda event: pagerduty.take(event) and 502
    assert not page(story["began"])
    pagerduty.before_event = lambda event: 500
    assert not page(story["ended"])
    pagerduty.before_event = lambda event: None
    assert page(story["ended"])
    assert page(story["began"])
    assert pagerduty.jobs() == [("dump", False)]


def test_end_waits_for_a_beginning_that_is_being_sent(page, pagerduty, story, tmp_path):
    is_held, may_go_on = threading.Event(), threading.Event()

    def hold_trigger(event):
        if event["event_action"] == "trigger":
            is_held.set()
            may_go_on.wait(HANG_SECONDS)

    def waits_for_lock():
        inode = f":{(tmp_path / 'paged/lock').stat().st_ino} "
        return any("->" in line and inode in line for line in Path("/proc/locks").read_text().splitlines())

    pagerduty.before_event = hold_trigger
    with ThreadPoolExecutor() as pool:
        began = pool.submit(page, story["began"])
        assert is_held.wait(HANG_SECONDS)
        ended = pool.submit(page, story["ended"])
        until(lambda: ended.done() or waits_for_lock(), "the second run has ended or waits")
        may_go_on.set()
        assert began.result()
        assert ended.result()
    assert pagerduty.jobs() == [("dump", False)]


def test_each_of_many_large_faults_gets_its_incident_despite_the_rate_limit(page, pagerduty):
    jobs = [f"{'job-' * 12}{number}" for number in range(75)]

    def pass_on(messages):
        failed = [each for each in messages if not page(each)]
        pagerduty.next_minute()
        assert failed
        assert all(map(page, failed))
        pagerduty.next_minute()

    with simulation_of(jobs, OutputLines=100) as simulation:
        client = simulation.client
        for job in jobs:
            simulation.job(job, exit_codes=[1, 0], output="🔥" * 4000)
            client.trigger(job)
        simulation.advance(60)
        for job in jobs:
            client.pause_queue(job, reason="🔥" * 256)
        simulation.advance(2 * HOUR)
        beginnings = messages_of(simulation)
        for job in jobs:
            client.resume_queue(job)
            client.trigger(job)
        simulation.advance(2 * HOUR)
        messages = messages_of(simulation)
    assert max(len(each.encode()) for each in messages) <= MAX_TEXT_BYTES
    pass_on(beginnings)
    assert sorted(pagerduty.jobs()) == sorted((job, True) for job in jobs * 2)
    pass_on(messages[len(beginnings) :])
    assert sorted(pagerduty.jobs()) == sorted((job, False) for job in jobs * 2)
    assert set(pagerduty.statuses) == {202, 429}


def test_real_node_closes_its_incident_and_a_late_retry_reopens_nothing(tmp_path, pagerduty):
    """PagerDuty refuses the first try with 429. It takes the trigger of the second, but that response is lost."""
    texts = []

    class Slack(MockHandler):
        def do_POST(self):
            texts.append(json.loads(self.read_body())["text"])
            self.respond(200)

    refusals = iter([lambda event: 429, lambda event: pagerduty.take(event) and 502])
    pagerduty.before_event = lambda event: next(refusals, lambda event: None)(event)
    (tmp_path / "page.py").write_text(FILES["page.py"])
    (tmp_path / "routing-key").write_text(f"{ROUTING_KEY}\n")
    recipe = FILES["jobs.yaml"].replace("/tmp/", "TEST_DIRECTORY/").replace("http://127.0.0.1:5001", pagerduty.url)
    configuration = json.loads(json.dumps(yaml.safe_load(recipe)).replace("TEST_DIRECTORY", str(tmp_path)))
    jobs = configuration["Configurations"]
    jobs["dump"]["Command"] = ["test", "-e", str(tmp_path / "repaired")]
    jobs["page"]["Command"][0] = sys.executable
    jobs["page"] |= {"WorkingDirectory": str(tmp_path), "Requeue": {"Times": 1, "DelaySeconds": 1}}
    with (
        MockServer(Slack).running() as slack,
        node(tmp_path / "data", SlimFaas__JobsConfiguration=json.dumps(configuration), SLACK_URL=slack.url) as served,
    ):
        client = Client(served.url)
        failed = client.wait(client.trigger("dump"))
        until(lambda: client.missing(job="page"), "both tries have failed")
        assert pagerduty.jobs() == [("dump", True)]

        (tmp_path / "repaired").touch()
        client.wait(client.retry(failed))
        until(lambda: pagerduty.jobs() == [("dump", False)], "the incident is closed", seconds=3 * HANG_SECONDS)
        until(lambda: any("Fault: page:" in each for each in texts), "Slack hears that the job has failed")

        client.retry_missing(job="page")
        until(lambda: not client.missing(job="page"), "the late retry has succeeded")
    assert pagerduty.jobs() == [("dump", False)]
    assert pagerduty.statuses == [429, 502, 202]
