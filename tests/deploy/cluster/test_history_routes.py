"""The history of a cluster of real processes, read from followers and after the leader was killed."""

import csv
import io

import pytest

from tests.support.clusters import cluster
from tests.support.jobs import ENDLESS
from tests.support.nodes import slimjobs

DEFINITIONS = {
    "broken": {
        "Command": ["/bin/sh", "-c", "echo no such table; exit 3"],
        "BackoffLimit": 0,
        "TtlSecondsAfterFinished": 0,
    },
    "held": {"Command": ENDLESS, "NumberParallelJob": 1},
}


@pytest.mark.slow
def test_history_on_followers_and_after_failover(tmp_path):
    with cluster(tmp_path, DEFINITIONS) as running:
        leader, one, other = running.leader_first()
        running.until(lambda: leader.get("/cluster")["EventLevel"] >= 2, "actors and output are recorded")

        failed = running.trigger("broken", via=one)
        running.until(lambda: other.request("GET", f"/job/broken/{failed}").status == 404, "the run has expired")
        running.until(lambda: other.get(f"/runs/{failed}")["AttemptList"][0]["OutputKept"], "its output is kept")

        held = []
        for _ in range(10):  # a follower shows at once what another node has acknowledged
            held.insert(0, running.trigger("held", via=leader))
            assert [each["Id"] for each in other.get("/runs?job=held")] == held
        first_page = leader.request("GET", "/runs?limit=4")
        before = leader.get(f"/runs/{failed}")

        leader.kill()
        running.until(
            lambda: all(each.request("GET", "/runs").status == 200 for each in (one, other)), "there is a new leader"
        )
        for member in (one, other):
            assert member.get(f"/runs/{failed}") == before
            assert member.get(f"/runs/{failed}/logs") == "no such table\n"
            second_page = member.get(first_page.headers["link"][1:].partition(">")[0])
            assert [each["Id"] for each in first_page.body + second_page] == held[:8]
            [row] = csv.DictReader(io.StringIO(member.get("/runs?status=Failed&format=csv")))
            assert (row["Id"], row["ExitCode"], row["CallerAddress"]) == (failed, "3", "127.0.0.1")
        assert "Failed" in slimjobs("list", "--url", one.url).stdout

        one.kill()  # without a majority, only stale reads are answered
        assert other.request("GET", "/runs", seconds=10).status == 503
        assert other.get(f"/runs/{failed}?consistency=stale") == before
