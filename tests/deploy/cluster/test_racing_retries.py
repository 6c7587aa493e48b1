"""The same bulk retry at all nodes of a real cluster at once."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.deploy.cluster.support.machines import cluster
from tests.support.processes import until

DEFINITIONS = {"waiting": {"Command": ["/bin/true"], "DependsOn": ["absent"]}}
RUNS = 300


@pytest.mark.slow
def test_each_run_is_retried_once(tmp_path):
    with cluster(tmp_path, DEFINITIONS) as nodes:
        nodes.until_ready()
        members = [nodes.leader(), *nodes.followers()]
        until(lambda: members[0].request("GET", "/cluster")[1]["EventLevel"] >= 3, "the level has risen")
        assert members[0].request("POST", "/jobs", [{"Name": "waiting"}] * RUNS)[0] == 202
        assert members[1].request("POST", "/runs/cancel?job=waiting")[1] == {"Count": RUNS}
        with ThreadPoolExecutor(len(members)) as pool:
            bodies = pool.map(lambda node: node.request("POST", "/runs/retry?reason=Cancelled")[1], members)
            counts = sorted((body["Count"], body["SkippedRetried"]) for body in bodies)
        assert counts == [(0, RUNS), (0, RUNS), (RUNS, 0)]
        assert len(members[2].request("GET", "/job/waiting?status=Queued")[1]) == RUNS
