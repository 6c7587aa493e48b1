"""`slimjobs status` in virtual time: its remedies work, and it prints the same with and without `GET /attention`."""

from datetime import timedelta

import pytest

from slimjobs.client import Client, ServerTooOld
from slimjobs.testing import Simulation
from tests.deploy.cli.support.commands import slimjobs_in_process

JOB = {"Command": ["true"], "BackoffLimit": 0, "NumberParallelJob": 2}
TOKENS = {"admin": "admin", "reader": "read late", "shop": "trigger"}

pytestmark = pytest.mark.slow


def command(simulation, line, caller="admin"):
    done = slimjobs_in_process(*line.split(), SLIMJOBS_URL=simulation.url, SLIMJOBS_TOKEN=simulation.tokens[caller])
    return done.returncode, done.stdout


def test_skipped_dump_fails_status_until_its_remedy_is_used():
    jobs = {"Configurations": {"dump": JOB}, "Schedules": {"dump": [{"Schedule": "0 3 * * *"}]}}
    with Simulation(jobs, start="2020-01-01T02:55Z", tokens=TOKENS) as simulation:
        simulation.outage(600)
        code, printed = command(simulation, "status")
        fault, remedy = printed.splitlines()[0].split("; slimjobs ")
        assert (code, fault.startswith("dump: its run for "), "+00:00" in fault) == (1, True, False)
        assert command(simulation, remedy)[0] == 0
        assert command(simulation, "status") == (0, "nothing needs attention\n1 running, 0 queued\n")


def test_released_lines_are_those_of_an_older_node(monkeypatch):
    def too_old(client, outage):
        raise ServerTooOld(client.url, "attention")

    jobs = {"late": {**JOB, "ExpectSuccessSeconds": 60}, "slow": JOB}
    with Simulation({"Configurations": {**jobs, "gone": JOB}}, tokens=TOKENS) as simulation:
        client = simulation.client
        simulation.job("late", exit_codes=[1])
        client.trigger("late")
        simulation.advance(100)
        client.pause_queue("gone")
        simulation.reload({"Configurations": jobs})
        client.pause_queue("late", until=timedelta(days=2), reason="since 2030-01-01T00:00:00+00:00")
        client.limit_queue("slow", 1)
        client.pause_pool("all", until=timedelta(days=1))
        cases = [(line, caller) for line in ("status", "status --json") for caller in TOKENS]
        printed = [command(simulation, *case) for case in cases]
        assert len(printed[0][1].splitlines()) == 7
        monkeypatch.setattr(Client, "attention", too_old)
        assert [command(simulation, *case) for case in cases] == printed
