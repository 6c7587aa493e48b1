"""Pauses, delays, follow-ups and waiting triggers on real nodes, through the death of the leader."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.clusters import cluster

DEFINITIONS = {"first": {"Command": ["/bin/true"], "OnSuccess": ["second"]}, "second": {"Command": ["/bin/true"]}}


@pytest.mark.slow
def test_waiting_trigger_outlasts_the_leader(tmp_path):
    with cluster(tmp_path, DEFINITIONS) as running, ThreadPoolExecutor(1) as pool:
        leader, one, other = running.leader_first()
        running.until(lambda: other.request("POST", "/queues/first/pause").status == 200, "the queue is paused")
        body = {"Priority": 3, "NotBefore": int(1000 * time.time()) + 1000}
        waiting = pool.submit(one.request, "POST", "/job/first?wait=60", body, seconds=70)
        running.until(lambda: other.get("/job/first"), "the run is queued")

        leader.kill()
        running.until(
            lambda: all(each.request("GET", "/runs").status == 200 for each in (one, other)), "there is a leader"
        )
        [row] = other.get("/job/first")

        def reasons():
            return [why["Kind"] for why in other.get(f"/job/first/{row['Id']}")["Why"]]

        running.until(lambda: reasons() == ["Paused"], "the run is due")
        assert not waiting.done()
        assert other.request("POST", "/queues/first/resume").status == 200
        response = waiting.result(30)
        assert (response.status, response.body) == (202, {"Id": row["Id"], "Status": "Succeeded", "Reason": ""})
        [follow_up] = other.get("/job/second")
        assert other.get(f"/runs/{follow_up['Id']}")["Parent"] == row["Id"]
