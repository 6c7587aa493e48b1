"""A full queue in which every run has another concurrency key, of the greatest length, fits the pod."""

import pytest

from tests.bench.bulk import BATCH, QUEUED
from tests.e2e.support.limited_pods import SETTLE_SECONDS, limited_node
from tests.support.jobs import ENDLESS

JOB = {"Command": ENDLESS, "NumberParallelJob": 2, "NumberParallelPerKey": 1, "DependsOn": ["absent"]}

pytestmark = pytest.mark.real_start


def test_different_keys_fit_the_pod(tmp_path, record_property):
    with limited_node(tmp_path, {"export": JOB}) as node:
        for first in range(0, QUEUED, BATCH):
            keys = (f"customer-{number:0119}" for number in range(first, first + BATCH))
            node.client.request("POST", "/jobs", [{"Name": "export", "ConcurrencyKey": key} for key in keys])
        node.settle(SETTLE_SECONDS)
        record_property("MiB with different keys", node.cgroup.take_peak_mib())
        assert (node.client.pools()[0].queued, node.cgroup.oom_kills, node.popen.poll()) == (QUEUED, 0, None)
