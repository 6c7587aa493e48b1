"""A full queue fits the pod beside many readers of large pages, whose responses are shared and cached."""

from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.bench.bulk import BATCH, QUEUED
from tests.e2e.support.limited_pods import SETTLE_SECONDS, limited_node
from tests.support.jobs import ENDLESS

JOB = {"Command": ENDLESS, "DependsOn": ["absent"]}
READERS, READS = 64, 4
PAGES = ("/runs?limit={}", "/job/export?limit={}", "/jobs/status?limit={}")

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
