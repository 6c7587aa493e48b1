"""No request kills a node in its pod: not the densest body of any route, and no later use of what was accepted."""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from slimjobs.core.json.sizes import MAX_ERROR_BYTES
from tests.e2e.support import dense_bodies
from tests.e2e.support.dense_bodies import BATCH_BYTES, BODY_BYTES, Case, compact, filling
from tests.e2e.support.limit_filling import TIMEOUT_SECONDS
from tests.e2e.support.limited_pods import FOLLOWER, LEADER, SETTLE_SECONDS, limited_pods, take_peaks_mib
from tests.e2e.support.node_pods import PODS
from tests.support.hook_senders import SECRET
from tests.support.nodes import configuration

SHORT_OF_MEMORY = {429, 503}
UNKNOWN_OUTCOME = 504  # on a slow machine

pytestmark = pytest.mark.real_start


@pytest.fixture
def cluster(quiet_plane, tmp_path, record_property):
    settings = {"SlimFaas__JobsConfiguration": configuration(dense_bodies.JOBS), "HOOK_SECRET": SECRET}
    with limited_pods(quiet_plane, tmp_path, settings) as cluster:
        cluster.lead_with(cluster[LEADER], TIMEOUT_SECONDS)
        yield cluster
        record_property("MiB", max(take_peaks_mib(cluster)))


def send(cluster, name, case, method="POST"):
    # The densest invalid backup takes several seconds of processor time, and far longer on a busy machine.
    response = cluster[name].try_request(method, case.target, case.body, headers=case.headers, seconds=TIMEOUT_SECONDS)
    assert [node.cgroup.oom_kills for node in cluster] == [0, 0, 0], (name, case.label, case.target)
    return response


def restart(cluster):
    for node in cluster:
        node.kill()
    cluster.start().ready(TIMEOUT_SECONDS)
    cluster.lead_with(cluster[LEADER], TIMEOUT_SECONDS)
    cluster.settle(SETTLE_SECONDS)


def queued(cluster):
    return cluster[LEADER].client.pools()[0].queued


def test_invalid_bodies_get_short_errors(cluster):
    for size in (BODY_BYTES // 8, BODY_BYTES, BATCH_BYTES):
        for case in dense_bodies.invalid_cases(size):
            for name in (LEADER, FOLLOWER):
                response = send(cluster, name, case)
                assert response.status in ({400} if size < BODY_BYTES else {400, 503}), (case.label, response.text)
                assert len(response.content) < 2 * MAX_ERROR_BYTES, case.label

    paths = cluster[LEADER].client.request("GET", "/openapi.json").body["paths"]
    del paths["/hooks/{name}"]  # no JSON is invalid there
    junk = compact({"Args": filling(BODY_BYTES, 0, BODY_BYTES)})
    for path, operations in paths.items():
        target = re.sub(r"{\w+}", "a" * 16, path.replace("{name}", "w"))
        for method in operations.keys() & {"post", "put"}:
            for name in (LEADER, FOLLOWER):
                assert send(cluster, name, Case("zeros", target, junk), method.upper()).status in (400, 503), path


@pytest.mark.parametrize("name", [LEADER, FOLLOWER], ids=["leader", "follower"])
def test_valid_bodies_are_refused_or_survive_a_restart(cluster, name):
    statuses = set()
    for size in (BATCH_BYTES, BODY_BYTES):
        for case in dense_bodies.valid_cases(size):
            response = send(cluster, name, case)
            assert response.status in {200, 201, 202, UNKNOWN_OUTCOME, *SHORT_OF_MEMORY}, (case.label, response.text)
            statuses.add(response.status)
    assert {200, 201, 202, 503} <= statuses
    cluster.settle(SETTLE_SECONDS)
    before = queued(cluster)
    restart(cluster)
    assert queued(cluster) == before > 0


def test_hooks_accept_the_densest_bodies(cluster):
    cases = [(name, case) for case in dense_bodies.hook_cases() for name in (LEADER, FOLLOWER)]
    for name, case in cases:
        response = send(cluster, name, case)
        assert response.status in {202, UNKNOWN_OUTCOME}, (name, case.label, response.text)
    with ThreadPoolExecutor(len(cases)) as pool:
        statuses = {each.status for each in pool.map(lambda each: send(cluster, *each), cases)}
    assert statuses <= {202, UNKNOWN_OUTCOME, *SHORT_OF_MEMORY}
    cluster.settle(SETTLE_SECONDS)
    assert queued(cluster) > 0


def test_dense_bodies_at_all_nodes_at_once(cluster):
    cases = [case for size in (BODY_BYTES, 4000) for case in dense_bodies.valid_cases(size) if case.target == "/job/g"]
    with ThreadPoolExecutor(len(cases) * len(PODS)) as pool:
        responses = [pool.submit(send, cluster, name, case) for case in cases for name in PODS]
    assert {each.result().status for each in responses} <= {202, UNKNOWN_OUTCOME, *SHORT_OF_MEMORY}
    cluster.settle(SETTLE_SECONDS)
    assert queued(cluster) > 0


def test_leader_refuses_what_only_the_follower_has_memory_for(cluster):
    pod = cluster[LEADER].cgroup
    pod.set_limit(round(pod.anonymous_mib) + 8)  # as if other requests had taken the rest
    restart(cluster)
    items = compact({"Items": filling(BATCH_BYTES * 5 // 8, dense_bodies.OVERRIDES["arguments"])})
    # Each follower gets one such body. CPython keeps some of its arenas, so the follower itself might refuse a second.
    followers = [name for name in PODS if name != LEADER]
    for name, target in zip(followers, ("/job/g", "/dry-run/g"), strict=True):
        response = send(cluster, name, Case("arguments", target, items))
        assert (response.status, "the leader is short of memory" in response.text) == (503, True), response.text
    assert send(cluster, FOLLOWER, Case("short", "/job/w", b"{}")).status == 202
    assert queued(cluster) == 1


def test_many_dense_runs_are_listed_cancelled_and_retried(cluster):
    batch = Case("batch", "/jobs", compact([{"Name": "w", "Args": ["ab"] * 1000}] * 10))
    for _ in range(32):
        assert send(cluster, LEADER, batch).status == 202
    cluster.settle(SETTLE_SECONDS)
    for name in (FOLLOWER, LEADER):
        for target in ("/runs?limit=1000", "/runs?format=csv", "/events", "/job/w", "/jobs/status", "/log/records"):
            assert send(cluster, name, Case("read", target, None), "GET").status == 200
        assert len(list(cluster[name].client.runs())) == 320
    assert cluster[LEADER].client.cancel_runs(job="w") == 320
    cluster.settle(SETTLE_SECONDS)
    for name in (FOLLOWER, LEADER):
        response = send(cluster, name, Case("retry", "/runs/retry?reason=Cancelled", b""))
        assert (response.status, "short of memory" in response.text) == (503, True), response.text
    restart(cluster)
