"""The manual's night with three failures happens as it is told, in virtual time.

missing-work.md has the jobs and Ada's commands, and notifications.md the webhook and its messages.
"""

import re
import time
from datetime import UTC, datetime, timedelta

import pytest

from slimjobs.testing import Simulation
from tests.support.clocks import shifted_clock
from tests.support.documents import blocks
from tests.support.shell import run_in_shell
from tests.support.transcripts import Transcript, matches

pytestmark = [pytest.mark.slow, pytest.mark.dated]

STORY = "docs/reference/missing-work.md"
NOTIFICATIONS = "docs/reference/notifications.md"
RUN = re.compile(r"(?P<job>\w+)/[a-z2-7]{16}\b")
MINUTE = 60


def advance_to(simulation, hour, minute):
    simulation.advance(datetime(2027, 3, 2, hour, minute, tzinfo=UTC) - simulation.now)


def mend_jobs(simulation):
    simulation.job("dump", takes=5 * MINUTE)
    simulation.job("sync", takes=2 * MINUTE)
    simulation.job("invoice")


@pytest.fixture
def morning(tmp_path):
    """The service at 08:30, after a healthy day and the night."""
    jobs = tmp_path / "jobs.yaml"
    jobs.write_text(next(blocks(NOTIFICATIONS, "yaml")) + next(blocks(STORY, "yaml")))
    with Simulation(jobs, start="2027-03-01T01:00Z", tokens={"ada": "admin"}) as simulation:
        mend_jobs(simulation)
        advance_to(simulation, 2, 20)
        simulation.job("dump", takes=2, exit_codes=[7], output="the database refused the connection\n")
        simulation.job("sync", takes=timedelta(days=30))
        advance_to(simulation, 4, 0)
        simulation.job("invoice", exit_codes=[3], output="acme has no address\n")
        simulation.client.trigger("invoice", args=["acme"])
        advance_to(simulation, 4, 30)
        simulation.job("invoice")
        simulation.client.trigger("invoice", args=["globex"])
        advance_to(simulation, 8, 30)
        mend_jobs(simulation)
        yield simulation


def type_commands(simulation, console, directory, failing=()):
    """Run a `console` block with the ids of the night's runs, and compare the output with the block's."""
    troubled = {attempt.job: attempt.run_id for attempt in simulation.attempts if attempt.exit_code != 0}
    console = RUN.sub(lambda run: f"{run['job']}/{troubled[run['job']]}", console)
    transcript = Transcript(STORY, console)
    settings = {"SLIMJOBS_URL": simulation.url, "SLIMJOBS_TOKEN": simulation.tokens["ada"]}
    clock = shifted_clock(simulation.now.timestamp() - time.time())
    transcript.check(run_in_shell(transcript.script, directory, {}, **settings, **clock), failing)


def messages_by_time(simulation):
    return {f"{sent.at:%H:%M}": sent.body["text"] for sent in simulation.notifications}


def test_commands_print_what_the_page_shows(morning, tmp_path):
    first_status, repairs, last_status, *_ = blocks(STORY, "console")
    type_commands(morning, first_status, tmp_path, failing=["slimjobs status"])
    type_commands(morning, repairs, tmp_path)
    morning.advance(20 * MINUTE)
    type_commands(morning, last_status, tmp_path)
    assert "Resolved: dump" in morning.notifications[-1].body["text"]


def test_webhook_gets_the_messages_that_the_page_shows(morning):
    failed_dump, _, closed_invoice, _ = blocks(NOTIFICATIONS, "text")
    [acme] = {attempt.run_id for attempt in morning.attempts if attempt.job == "invoice" and attempt.exit_code}
    morning.client.dismiss_run(f"invoice/{acme}")
    morning.advance(61 * MINUTE)
    messages = messages_by_time(morning)
    assert matches(failed_dump, messages["02:30"]), messages
    assert matches(f"{closed_invoice}...\n", messages["09:30"]), messages
    assert messages["06:00"].startswith("Fault: sync: "), messages


def test_webhook_gets_the_notice_of_an_outage_that_the_page_shows(tmp_path):
    _, notice, *_ = blocks(NOTIFICATIONS, "text")
    jobs = tmp_path / "jobs.yaml"
    with_poll = next(blocks(STORY, "yaml")).replace("sync", "poll").replace("0 * * * *", "*/5 * * * *")
    jobs.write_text(next(blocks(NOTIFICATIONS, "yaml")) + with_poll)
    with Simulation(jobs, start="2027-03-02T02:12:00Z") as simulation:
        simulation.outage(timedelta(hours=1, minutes=49, seconds=12))
        simulation.advance(2 * MINUTE)
        assert simulation.notifications[0].body["text"].startswith(notice)
