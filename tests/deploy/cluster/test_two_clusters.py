"""The first node loses its data and starts alone, so it founds a second cluster. Then its old peers return."""

import shutil

import pytest

from slimjobs.core.machine.cluster.other_clusters import REMEDY
from tests.support.clusters import cluster
from tests.support.nodes import slimjobs


def problems(member):
    """The node's problems, or why it cannot show them."""
    response = member.request("GET", "/jobs/status")
    return " ".join(response.body["Problems"]) if response.status == 200 else response.body["detail"]


@pytest.mark.slow
def test_all_nodes_name_the_way_out_and_it_works(tmp_path):
    with cluster(tmp_path, {"true": {"Command": ["/bin/true"], "TtlSecondsAfterFinished": 3600}}) as running:
        first, *others = running
        old = running.view()["ClusterId"]
        running.until(lambda: all(row["Voter"] for row in running.members().values()), "all nodes vote")
        run = running.trigger("true")
        running.settle()
        running.stop()
        shutil.rmtree(first.directory)
        first.start(SlimData__Peers=first.settings["SlimData__Peers"].split(",")[0])
        running.ready()
        new = first.get("/cluster")["ClusterId"]
        first.stop()
        running.start()
        first.until(lambda: first.try_request("GET", "/health").status == 200, "it listens")

        running.until(lambda: all(member.is_ready for member in others), "the old cluster serves")
        expected = {first: f"node-0 belongs to {new}, but node-1 and node-2 to {old}"}
        expected |= {member: f"{member.name} belongs to {old}, but node-0 to {new}" for member in others}
        for member, text in expected.items():
            member.expect_log("no connection from", REMEDY)
            problem = f"There are two clusters: {text}. {REMEDY}"
            running.until(lambda member=member, problem=problem: problem in problems(member), problem)
        for member in running:
            status = slimjobs("cluster", "status", "--url", member.url)
            assert (status.returncode, "There are two clusters" in status.stderr) == (1, True)

        first.stop()
        shutil.rmtree(first.directory)
        first.start()
        running.ready()
        assert first.request("GET", f"/job/true/{run}").status == 200
        running.until(lambda: not any("two clusters" in problems(each) for each in running), "the problem is gone")
        running.until(lambda: first.get("/cluster")["Problems"] == [], "the cluster has no problem")
        assert first.get("/cluster")["ClusterId"] == old
