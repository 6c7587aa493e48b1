"""A full queue fits the pod beside many readers of large pages, whose responses are shared and cached."""

from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from tests.bench.bulk import BATCH, QUEUED, until_history_is_current
from tests.e2e.support.cgroups import POD_MIB, memory_group
from tests.support.http_requests import try_request
from tests.support.nodes import SLIMJOBS, Node, configuration

JOB = {"Command": ["/bin/sleep", "600"], "DependsOn": ["absent"]}
READERS, READS = 64, 4
PAGES = ("/runs?limit={}", "/job/export?limit={}", "/jobs/status?limit={}")


def test_readers_of_large_pages_fit_the_pod(tmp_path, record_property):
    settings = {
        "SlimData__Directory": str(tmp_path),
        "SlimFaas__JobsConfiguration": configuration({"export": JOB}),
        "MALLOC_ARENA_MAX": "2",
    }
    with memory_group(POD_MIB) as pod, Node(settings, program=(*pod.launcher, *SLIMJOBS)) as node:
        for _ in range(0, QUEUED, BATCH):
            node.client.request("POST", "/jobs", [{"Name": "export"}] * BATCH)
        until_history_is_current(node.client)

        def read(number):
            """Half of the requests are equal to others."""
            target = PAGES[number % len(PAGES)].format(1000 - number % 2 * number)
            return try_request(node.port, "GET", target).status

        with ThreadPoolExecutor(READERS) as pool:
            statuses = Counter(pool.map(read, range(READERS * READS)))
        record_property("MiB with readers", pod.take_peak_mib())
        assert {200} <= statuses.keys() <= {200, 503}, statuses
        assert (node.client.pools()[0].queued, pod.oom_kills, node.popen.poll()) == (QUEUED, 0, None)
