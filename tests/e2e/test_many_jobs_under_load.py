"""Three nodes with the chart's processor limit keep their leader while people use 2,800 scheduled jobs.

It needs root. `tests/core/machine/test_many_jobs.py` checks the leader's turns by counted work.
"""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial

import pytest

from tests.bench.many_jobs.installation import DUE_MS, Receiver, configuration
from tests.e2e.support.cgroups import processor_limit
from tests.e2e.support.image_environment import image_environment
from tests.support.clocks import MovableClock
from tests.support.clusters import Cluster
from tests.support.mock_server import MockServer
from tests.support.nodes import slimjobs

JOBS = 2800
MILLICORES = 400
SECONDS_BEFORE_DUE = 30
SECONDS_OF_USE = 45
READS = ("/jobs/overview", "/attention", "/pools", "/jobs/schedules", "/runs", "/jobs/status?job=job-1", "/metrics")
"""Those of the dashboard, and of Prometheus."""

pytestmark = [pytest.mark.real_start, pytest.mark.release_check]


def run_commands(node, file):
    for arguments in (["status"], ["list"], ["schedule", "list"], ["diff", str(file)]):
        result = slimjobs(*arguments, SLIMJOBS_URL=node.url)
        assert result.returncode in ((0, 1) if arguments == ["status"] else (0,)), result.stderr
        assert result.stdout or arguments[0] == "diff", result.stderr


def read_and_trigger(node):
    for target in READS:
        node.get(target)
        node.trigger("job-1")


def test_people_cause_no_election_also_while_all_schedules_fire(tmp_path):
    clock = MovableClock(tmp_path)
    clock.set(DUE_MS / 1000 - 3600)
    file = tmp_path / "jobs.json"
    settings = {
        "SlimFaas__JobsConfigurationFile": file,
        "SlimData__ElectionMilliseconds": "",  # the default
        **image_environment(),
        **clock.environment,
    }
    with ExitStack() as stack:
        receiver = stack.enter_context(MockServer(Receiver).running())
        file.write_text(json.dumps(configuration(JOBS, receiver.url)))
        nodes = stack.enter_context(Cluster(tmp_path, settings))
        nodes.start().ready().stop()  # a leader whose clock jumps would hand over
        clock.set(DUE_MS / 1000 - SECONDS_BEFORE_DUE)
        nodes.start().ready()
        for each in nodes:
            stack.enter_context(processor_limit(each.pid, MILLICORES))
        term = nodes.view()["Term"]
        leader, follower, _ = nodes.leader_first()
        until = time.monotonic() + SECONDS_OF_USE

        def repeat(use):
            while time.monotonic() < until:
                use()

        users = [partial(run_commands, leader, file), partial(run_commands, follower, file)]
        users += [partial(read_and_trigger, leader), partial(read_and_trigger, follower)]
        with ThreadPoolExecutor(len(users)) as threads:
            list(threads.map(repeat, users))

        assert nodes.view()["Term"] == term
        schedules = [row for job in leader.get("/jobs/status?rows=0")["Definitions"] for row in job["Schedules"]]
        assert [row["LastExecutionTimestamp"] for row in schedules] == [DUE_MS] * JOBS
