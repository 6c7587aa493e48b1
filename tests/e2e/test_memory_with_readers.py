"""A full queue fits the pod beside many readers of large pages, whose responses are shared and cached."""

from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.bench.bulk import BATCH, QUEUED
from tests.e2e.support.limited_pods import SETTLE_SECONDS, limited_node
from tests.support.jobs import ENDLESS
from tests.support.processes import until

JOB = {"Command": ENDLESS, "DependsOn": ["absent"]}
READERS, READS = 64, 4
PAGES = (
    "/runs?limit={}",
    "/job/export?limit={}",
    "/jobs/status?limit={}",
    "/jobs/overview?offset={}",
    "/runs?unresolved=all&limit={}",
)
ARGUMENTS = {
    "long": ["\N{ROCKET}" + "a" * 10_000] * 2,
    "longest": ["\N{ROCKET}" + "a" * 120_000] * 2,
    "many": ["ab"] * 500,
}

pytestmark = pytest.mark.real_start


def test_readers_of_large_pages_fit_the_pod(tmp_path, record_property):
    with limited_node(tmp_path, {"export": JOB}) as node:
        for _ in range(0, QUEUED, BATCH):
            node.client.request("POST", "/jobs", [{"Name": "export"}] * BATCH)
        node.settle(SETTLE_SECONDS)

        def read(number):
            """Half of the requests are equal to others."""
            target = PAGES[number % len(PAGES)].format(1000 - number % 2 * number)
            return node.try_request("GET", target).status

        with ThreadPoolExecutor(READERS) as pool:
            statuses = Counter(pool.map(read, range(READERS * READS)))
        record_property("MiB with readers", node.cgroup.take_peak_mib())
        assert {200} <= statuses.keys() <= {200, 503}, statuses
        assert (node.client.pools()[0].queued, node.cgroup.oom_kills, node.popen.poll()) == (QUEUED, 0, None)


@pytest.mark.parametrize("shape", ARGUMENTS)
def test_readers_of_large_schedules_fit_the_pod(shape, tmp_path, record_property):
    schedule = {"Schedule": "@yearly", "Args": ARGUMENTS[shape]}
    with limited_node(tmp_path, {"export": JOB}) as node:
        count = 0
        while (response := node.request("POST", "/job-schedules/export", schedule)).status == 201:
            count += 1
        assert "SlimFaas__MaxMemoryBytes" in response.text
        listed = {"/jobs/status": min(count, 100), "/status-jobs": min(count, 100), "/job-schedules/export": count}
        listed["/jobs/schedules?limit=100"] = min(count, 100)
        for target, expected in listed.items():
            with ThreadPoolExecutor(READERS) as pool:
                statuses = set(pool.map(lambda each: node.try_request("GET", each).status, [target] * 2 * READERS))
            assert node.cgroup.oom_kills == 0, target
            assert statuses <= {200, 503, None}  # a shortage can abort any response of the crowd
            alone = until(lambda target=target: read_whole(node, target), f"a single reader gets {target}")
            assert alone.count('"@yearly"') == expected
        record_property("MiB with readers of schedules", node.cgroup.take_peak_mib())


def read_whole(node, target):
    response = node.try_request("GET", target)
    return response.status == 200 and response.text
