"""A node cancels a full queue, and retries runs of it, within the memory of its pod."""

import pytest

from tests.bench.bulk import QUEUED, fill
from tests.e2e.support.cgroups import processor_limit
from tests.e2e.support.limited_pods import SETTLE_SECONDS, limited_node

pytestmark = pytest.mark.real_start


def test_bulk_actions_fit_the_pod(tmp_path, record_property):
    with limited_node(tmp_path, {"waiting": {"Command": ["/bin/true"], "DependsOn": ["absent"]}}) as node:
        fill(node.client, "waiting", QUEUED)
        record_property("MiB with a full queue", node.cgroup.take_peak_mib())
        assert node.client.cancel_runs(job="waiting") == QUEUED
        node.settle(SETTLE_SECONDS)
        record_property("MiB while cancelling", node.cgroup.take_peak_mib())
        with processor_limit(node.pid, 1000):  # its query has 5 s, of which other tests must not take most
            assert node.client.retry_runs(reason="Cancelled", search="777") == 10_000
        record_property("MiB while retrying", node.cgroup.take_peak_mib())
        assert (node.cgroup.oom_kills, node.popen.poll()) == (0, None)
