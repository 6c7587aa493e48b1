"""One seed of the search for requests that kill a node. `make memory-search` tries fresh ones for half an hour."""

import fcntl
import json
from contextlib import ExitStack
from functools import partial

import pytest

from tests.e2e.memory_search.support.clusters import ProcessCluster, kubernetes_cluster
from tests.e2e.memory_search.support.episode import run_episode
from tests.support.builds import CURRENT, FOURTH_CODE, extract_release
from tests.support.http_requests import request, try_request
from tests.support.processes import until

SEED = 31
"""It draws the most arguments, with wide characters, for few slots."""
RUNS = 29


@pytest.mark.parametrize("size", [1, 3], ids=["own-runner", "shared-runner"])
def test_nodes_with_processes_survive(size, tmp_path):
    run_episode(SEED, tmp_path, partial(ProcessCluster, build=CURRENT, size=size))


def test_nodes_on_kubernetes_survive(quiet_plane, tmp_path):
    run_episode(SEED, tmp_path, partial(kubernetes_cluster, plane=quiet_plane))


@pytest.mark.parametrize("size", [1, 3], ids=["own-runner", "shared-runner"])
def test_nodes_start_where_the_last_release_was_killed(size, tmp_path):
    script = f'flock --shared {tmp_path}/gate echo "$SLIMFAAS_JOB_ID $#" >> {tmp_path}/ledger'
    job = {"Command": ["sh", "-c", script, "sh"], "NumberParallelJob": RUNS, "BackoffLimit": 5}
    jobs = json.dumps({"Configurations": {"wide": job}})
    settings = {"SlimFaas__JobsConfiguration": jobs, "SlimFaas__BackoffSeconds": "0.5"}
    body = json.dumps({"Args": ["\N{ROCKET}" + "a" * 250] * 1000}, ensure_ascii=False).encode()
    with ExitStack() as stack:
        fcntl.flock(gate := stack.enter_context((tmp_path / "gate").open("w")), fcntl.LOCK_EX)
        released = extract_release(tmp_path / "released", release=FOURTH_CODE)
        cluster = ProcessCluster(tmp_path, stack, settings | {"SlimData__ElectionMilliseconds": "3000"}, released, size)

        def post(target, content=None, key="none"):
            def send():
                port = cluster.nodes["slimfaas-0"].port
                response = try_request(port, "POST", target, content, headers={"Idempotency-Key": key})
                return response.status in (200, 202) and response.body

            return until(send, f"{target} is accepted", pause=0.1)

        post("/queues/wide/pause")
        accepted = {post("/job/wide", body, str(number))["Id"] for number in range(RUNS)}
        cluster.check_alive()
        try_request(cluster.nodes["slimfaas-0"].port, "POST", "/queues/wide/resume")
        until(lambda: any(group.oom_kills for group in cluster.groups.values()), "the release is killed")

        cluster.upgrade(CURRENT)
        post("/queues/wide/resume")  # the leader may have been killed before it had written that

        def count_running():
            return request(cluster.nodes["slimfaas-0"].port, "GET", "/job/wide").text.count('"Running"')

        cluster.wait(lambda: count_running() == RUNS, "all runs are active")
        fcntl.flock(gate, fcntl.LOCK_UN)
        expected = sorted(f"{run} 1000" for run in accepted)
        cluster.wait(lambda: sorted((tmp_path / "ledger").read_text().splitlines()) == expected, "each has run once")
