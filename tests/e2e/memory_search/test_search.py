"""Fixed seeds of the search for requests that kill a node. `make memory-search` tries fresh ones for half an hour."""

import fcntl
import json
from contextlib import ExitStack
from functools import partial

import pytest

from tests.e2e.memory_search.support.clusters import kubernetes_cluster, process_cluster
from tests.e2e.memory_search.support.crowd import run_crowd
from tests.e2e.memory_search.support.episode import run_episode
from tests.e2e.memory_search.support.ordinary import REQUESTS, send_ordinary
from tests.e2e.support.cgroups import POD_MIB, memory_group
from tests.support.builds import CURRENT, FIFTH_CODE, FOURTH_CODE, extract_release
from tests.support.processes import until

SEED = 31
"""It draws the most arguments, with wide characters, for few slots."""
RUNS = 29
CROWD_SEED = 5
"""It draws the most followers."""
GROUP = "group of three columns"

pytestmark = pytest.mark.real_start


@pytest.mark.parametrize("size", [1, 3], ids=["own-runner", "shared-runner"])
def test_nodes_with_processes_survive(size, tmp_path):
    run_episode(SEED, tmp_path, partial(process_cluster, build=CURRENT, size=size))


def test_nodes_on_kubernetes_survive(quiet_plane, tmp_path):
    run_episode(SEED, tmp_path, partial(kubernetes_cluster, plane=quiet_plane))


@pytest.mark.parametrize(
    "size", [1, pytest.param(3, marks=pytest.mark.release_check)], ids=["own-runner", "shared-runner"]
)
def test_nodes_with_processes_survive_followers(size, tmp_path):
    run_crowd(CROWD_SEED, tmp_path, partial(process_cluster, build=CURRENT, size=size))


@pytest.mark.release_check
def test_nodes_on_kubernetes_survive_followers(quiet_plane, tmp_path):
    run_crowd(CROWD_SEED, tmp_path, partial(kubernetes_cluster, plane=quiet_plane))


@pytest.mark.release_check
def test_search_finds_that_followers_kill_release_0_5_0(tmp_path):
    open_cluster = partial(process_cluster, build=extract_release(tmp_path / "released", release=FIFTH_CODE), size=1)

    def search():
        for seed in range(CROWD_SEED, CROWD_SEED + 10):
            (directory := tmp_path / str(seed)).mkdir()
            run_crowd(seed, directory, open_cluster)

    with pytest.raises(AssertionError, match="was OOM-killed"):
        search()


@pytest.mark.parametrize(
    "name", [pytest.param(each, marks=[pytest.mark.release_check] * (each != GROUP)) for each in REQUESTS]
)
def test_idle_node_accepts_ordinary_request(name, tmp_path):
    send_ordinary(name, "leader", tmp_path, partial(process_cluster, build=CURRENT, size=1))


@pytest.mark.release_check
@pytest.mark.parametrize("receiver", ["leader", "follower"])
def test_idle_nodes_on_kubernetes_accept_a_large_group(receiver, quiet_plane, tmp_path):
    send_ordinary(GROUP, receiver, tmp_path, partial(kubernetes_cluster, plane=quiet_plane))


@pytest.mark.parametrize("size", [1, 3], ids=["own-runner", "shared-runner"])
def test_nodes_start_where_an_old_release_was_killed(size, tmp_path):
    script = f'flock --shared {tmp_path}/gate echo "$SLIMFAAS_JOB_ID $#" >> {tmp_path}/ledger'
    job = {"Command": ["sh", "-c", script, "sh"], "NumberParallelJob": RUNS, "BackoffLimit": 5}
    jobs = json.dumps({"Configurations": {"wide": job}})
    settings = {
        "SlimFaas__JobsConfiguration": jobs,
        "SlimFaas__BackoffSeconds": "0.5",
        "SlimData__ElectionMilliseconds": "3000",
    }
    body = json.dumps({"Args": ["\N{ROCKET}" + "a" * 250] * 1000}, ensure_ascii=False).encode()
    with ExitStack() as stack:
        fcntl.flock(gate := stack.enter_context((tmp_path / "gate").open("w")), fcntl.LOCK_EX)
        released = extract_release(tmp_path / "released", release=FOURTH_CODE)
        cluster = stack.enter_context(process_cluster(tmp_path, settings, released, size))
        first = cluster.nodes[0]

        def post(target, content=None, key="none"):
            def send():
                response = first.try_request("POST", target, content, headers={"Idempotency-Key": key})
                return response.status in (200, 202) and response.body

            return cluster.until(send, f"{target} is accepted")

        post("/queues/wide/pause")
        accepted = {post("/job/wide", body, str(number))["Id"] for number in range(RUNS)}
        cluster.check()
        first.try_request("POST", "/queues/wide/resume")
        until(lambda: any(node.cgroup.oom_kills for node in cluster), "the release is killed")

        for node in cluster:
            node.kill()
            node.build, node.cgroup = CURRENT, stack.enter_context(memory_group(POD_MIB))  # without a counted kill
        if size > 1:  # the new nodes refuse a runner of that release
            cluster.runner.stop()
            cluster.runner.build = CURRENT
        cluster.start().ready()
        post("/queues/wide/resume")  # the leader may have been killed before it had written that

        def count_running():
            return first.request("GET", "/job/wide").text.count('"Running"')

        cluster.until(lambda: count_running() == RUNS, "all runs are active")
        fcntl.flock(gate, fcntl.LOCK_UN)
        expected = sorted(f"{run} 1000" for run in accepted)
        cluster.until(lambda: sorted((tmp_path / "ledger").read_text().splitlines()) == expected, "each has run once")
