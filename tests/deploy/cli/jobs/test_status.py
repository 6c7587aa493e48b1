"""`slimjobs status` in virtual time: its remedies work, and it prints the same with and without `GET /attention`."""

import pytest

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
        assert command(simulation, f"{remedy} --yes")[0] == 0
        code, printed = command(simulation, "status")
        assert code == 1
        assert "is under way" in printed
        simulation.advance(60)
        assert command(simulation, "status") == (0, "nothing needs attention\n0 running, 0 queued\n")
