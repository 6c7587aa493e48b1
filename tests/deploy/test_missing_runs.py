"""The outage of the manual's page on missing work happens as described, in virtual time."""

import re
import time
from datetime import UTC, datetime, timedelta

import pytest

from slimjobs.testing import Simulation
from tests.support.clocks import shifted_clock
from tests.support.documents import blocks, read
from tests.support.shell import run_in_shell
from tests.support.transcripts import Transcript

pytestmark = [pytest.mark.slow, pytest.mark.dated]

PAGE = "docs/reference/missing-work.md"
_, JOBS = blocks(PAGE, "yaml")
MONDAY_NOON = datetime(2027, 3, 1, 12, tzinfo=UTC)
THURSDAY_MORNING = datetime(2027, 3, 4, 9, tzinfo=UTC)


def simulate(directory, configuration=JOBS):
    jobs = directory / "jobs.yaml"
    jobs.write_text(configuration)
    return Simulation(jobs, start="2027-03-01T01:00Z", tokens={"ada": "admin"})


def play_outage(simulation, start=MONDAY_NOON, end=THURSDAY_MORNING):
    simulation.job("dump", takes=timedelta(minutes=5))
    simulation.job("report", takes=timedelta(minutes=10))
    simulation.advance(start - simulation.now)
    simulation.outage(end - start)
    simulation.advance(timedelta(minutes=1))


def times_run(simulation, job):
    return [f"{attempt.scheduled_at:%a %H:%M}" for attempt in simulation.attempts if attempt.job == job]


def faults(simulation):
    return [entry.job for entry in simulation.client.attention() if entry.is_fault]


def test_commands_print_what_the_page_shows(tmp_path):
    def type_commands(console, failing=()):
        transcript = Transcript(PAGE, console)
        settings = {"SLIMJOBS_URL": simulation.url, "SLIMJOBS_TOKEN": simulation.tokens["ada"]}
        clock = shifted_clock(simulation.now.timestamp() - time.time())
        transcript.check(run_in_shell(transcript.script, tmp_path, {}, **settings, **clock), failing)

    *_, first_status, extra_run, last_status = blocks(PAGE, "console")
    with simulate(tmp_path) as simulation:
        play_outage(simulation)
        type_commands(first_status, failing=["slimjobs status"])
        type_commands(extra_run)
        simulation.advance(timedelta(hours=1))
        type_commands(last_status)


def test_each_report_is_made_up_and_the_dump_waits_for_friday(tmp_path):
    with simulate(tmp_path) as simulation:
        play_outage(simulation)
        simulation.advance(timedelta(hours=17))
        assert times_run(simulation, "report") == ["Mon 06:00", "Tue 06:00", "Wed 06:00", "Thu 06:00"]
        assert faults(simulation) == ["dump"]
        simulation.advance(timedelta(hours=1))
        assert times_run(simulation, "dump") == ["Mon 02:30", "Fri 02:30"]
        assert faults(simulation) == []


def test_longer_starting_deadline_starts_the_dump_once(tmp_path):
    [schedule] = re.findall(r"^    (dump: .*StartingDeadlineSeconds.*)$", read(PAGE), re.M)
    configuration = re.sub(r"dump: \[.*", schedule, JOBS)
    with simulate(tmp_path, configuration) as simulation:
        play_outage(simulation)
        simulation.advance(timedelta(hours=1))
        assert times_run(simulation, "dump") == ["Mon 02:30", "Thu 02:30"]
        assert faults(simulation) == []


@pytest.mark.parametrize(("seconds_late", "dumps"), [(190, ["Mon 02:30"]), (210, [])])
def test_run_starts_if_a_reboot_ends_within_200_seconds_of_its_time(tmp_path, seconds_late, dumps):
    due = datetime(2027, 3, 1, 2, 30, tzinfo=UTC)
    with simulate(tmp_path) as simulation:
        play_outage(simulation, due - timedelta(minutes=1), due + timedelta(seconds=seconds_late))
        assert times_run(simulation, "dump") == dumps
