"""Pauses, delays, follow-ups and waiting triggers on real nodes, through the death of the leader."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.deploy.cluster.support.machines import cluster
from tests.support.processes import until

DEFINITIONS = {"first": {"Command": ["/bin/true"], "OnSuccess": ["second"]}, "second": {"Command": ["/bin/true"]}}


@pytest.mark.slow
def test_waiting_trigger_outlasts_the_leader(tmp_path):
    with cluster(tmp_path, DEFINITIONS) as running, ThreadPoolExecutor(1) as pool:
        leader = running.until_ready()
        one, other = running.followers()
        until(lambda: other.request("POST", "/queues/first/pause")[0] == 200, "the queue is paused")
        body = {"Priority": 3, "NotBefore": int(1000 * time.time()) + 1000}
        waiting = pool.submit(one.request, "POST", "/job/first?wait=60", body, 70)
        until(lambda: other.request("GET", "/job/first")[1], "the run is queued")

        leader.kill()
        until(lambda: all(each.request("GET", "/runs")[0] == 200 for each in (one, other)), "there is a leader")
        [row] = other.request("GET", "/job/first")[1]

        def reasons():
            return [why["Kind"] for why in other.request("GET", f"/job/first/{row['Id']}")[1]["Why"]]

        until(lambda: reasons() == ["Paused"], "the run is due")
        assert not waiting.done()
        assert other.request("POST", "/queues/first/resume")[0] == 200
        assert waiting.result(30)[:2] == (202, {"Id": row["Id"], "Status": "Succeeded", "Reason": ""})
        [follow_up] = other.request("GET", "/job/second")[1]
        assert other.request("GET", f"/runs/{follow_up['Id']}")[1]["Parent"] == row["Id"]
