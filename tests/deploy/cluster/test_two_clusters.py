"""The first node loses its data and starts alone, so it founds a second cluster. Then its old peers return."""

import shutil

import pytest

from slimjobs.core.machine.cluster.other_clusters import REMEDY
from tests.deploy.cluster.support.machines import cluster
from tests.support.nodes import slimjobs
from tests.support.processes import until


def problems(machine):
    """The node's problems, or why it cannot show them."""
    status, body, _ = machine.request("GET", "/jobs/status")
    return " ".join(body["Problems"]) if status == 200 else body["detail"]


@pytest.mark.slow
def test_all_nodes_name_the_way_out_and_it_works(tmp_path):
    with cluster(tmp_path, {"true": {"Command": ["/bin/true"], "TtlSecondsAfterFinished": 3600}}) as running:
        first, *others = running.machines
        old = running.until_ready().cluster()["ClusterId"]
        until(lambda: all(row["Voter"] for row in running.rows().values()), "all nodes vote")
        run = first.request("POST", "/job/true")[1]["Id"]
        running.until_caught_up()
        running.stop_all()
        shutil.rmtree(first.directory)
        first.start(SlimData__Peers=first.settings["SlimData__Peers"].split(",")[0])
        until(lambda: first.is_ready, "it has founded a cluster")
        new = first.cluster()["ClusterId"]
        first.stop()
        for machine in running.machines:
            machine.start()

        until(lambda: all(machine.is_ready for machine in others), "the old cluster serves")
        expected = {first: f"node-0 belongs to {new}, but node-1 and node-2 to {old}"}
        expected |= {machine: f"{machine.name} belongs to {old}, but node-0 to {new}" for machine in others}
        for machine, text in expected.items():
            until(lambda machine=machine: machine.logged("no connection from"), "it rejects a peer")
            problem = f"There are two clusters: {text}. {REMEDY}"
            until(lambda machine=machine, problem=problem: problem in problems(machine), problem)
            assert any(REMEDY in each["event"] for each in machine.logged("no connection from"))
            status = slimjobs("cluster", "status", "--url", f"http://127.0.0.1:{machine.port}")
            assert (status.returncode, "There are two clusters" in status.stderr) == (1, True)

        first.stop()
        shutil.rmtree(first.directory)
        first.start()
        running.until_ready()
        assert first.request("GET", f"/job/true/{run}")[0] == 200
        until(lambda: not any("two clusters" in problems(each) for each in running.machines), "the problem is gone")
        assert (first.cluster()["ClusterId"], first.cluster()["Problems"]) == (old, [])
