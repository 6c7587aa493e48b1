"""The history of a cluster of real processes, read from followers and after the leader was killed."""

import csv
import io
import urllib.request

import pytest

from tests.deploy.cluster.support.machines import cluster
from tests.support.nodes import slimjobs
from tests.support.processes import until
from tests.timing import HANG_SECONDS

DEFINITIONS = {
    "broken": {
        "Command": ["/bin/sh", "-c", "echo no such table; exit 3"],
        "BackoffLimit": 0,
        "TtlSecondsAfterFinished": 0,
    },
    "held": {"Command": ["/bin/sleep", "1000"], "NumberParallelJob": 1},
}


def text_of(machine, path):
    with urllib.request.urlopen(f"http://127.0.0.1:{machine.port}{path}", timeout=HANG_SECONDS) as response:
        return response.read().decode()


@pytest.mark.slow
def test_history_on_followers_and_after_failover(tmp_path):
    with cluster(tmp_path, DEFINITIONS) as running:
        leader = running.until_ready()
        one, other = running.followers()
        until(lambda: leader.cluster()["EventLevel"] >= 2, "actors and output are recorded")

        failed = one.request("POST", "/job/broken")[1]["Id"]
        until(lambda: other.request("GET", f"/job/broken/{failed}")[0] == 404, "the run has expired")
        until(lambda: other.request("GET", f"/runs/{failed}")[1]["AttemptList"][0]["OutputKept"], "its output is kept")

        held = []
        for _ in range(10):  # a follower shows at once what another node has acknowledged
            held.insert(0, leader.request("POST", "/job/held")[1]["Id"])
            assert [each["Id"] for each in other.request("GET", "/runs?job=held")[1]] == held
        _, first_page, headers = leader.request("GET", "/runs?limit=4")
        before = leader.request("GET", f"/runs/{failed}")[1]

        leader.kill()
        until(lambda: all(each.request("GET", "/runs")[0] == 200 for each in (one, other)), "there is a new leader")
        for machine in (one, other):
            assert machine.request("GET", f"/runs/{failed}")[1] == before
            assert text_of(machine, f"/runs/{failed}/logs") == "no such table\n"
            second_page = machine.request("GET", headers["link"][1:].partition(">")[0])[1]
            assert [each["Id"] for each in first_page + second_page] == held[:8]
            [row] = csv.DictReader(io.StringIO(text_of(machine, "/runs?status=Failed&format=csv")))
            assert (row["Id"], row["ExitCode"], row["CallerAddress"]) == (failed, "3", "127.0.0.1")
        assert "Failed" in slimjobs("list", "--url", f"http://127.0.0.1:{one.port}").stdout

        one.kill()  # without a majority, only stale reads are answered
        assert other.request("GET", "/runs")[0] == 503
        assert other.request("GET", f"/runs/{failed}?consistency=stale")[1] == before
