"""A full queue in which every run has another concurrency key, of the greatest length, fits the pod."""

from tests.bench.bulk import BATCH, QUEUED, until_history_is_current
from tests.e2e.support.cgroups import POD_MIB, memory_group
from tests.support.nodes import SLIMJOBS, Node, configuration

JOB = {"Command": ["/bin/sleep", "600"], "NumberParallelJob": 2, "NumberParallelPerKey": 1, "DependsOn": ["absent"]}


def test_different_keys_fit_the_pod(tmp_path, record_property):
    settings = {
        "SlimData__Directory": str(tmp_path),
        "SlimFaas__JobsConfiguration": configuration({"export": JOB}),
        "MALLOC_ARENA_MAX": "2",
    }
    with memory_group(POD_MIB) as pod, Node(settings, program=(*pod.launcher, *SLIMJOBS)) as node:
        for first in range(0, QUEUED, BATCH):
            keys = (f"customer-{number:0119}" for number in range(first, first + BATCH))
            node.client.request("POST", "/jobs", [{"Name": "export", "ConcurrencyKey": key} for key in keys])
        until_history_is_current(node.client)
        record_property("MiB with different keys", pod.take_peak_mib())
        assert (node.client.pools()[0].queued, pod.oom_kills, node.popen.poll()) == (QUEUED, 0, None)
