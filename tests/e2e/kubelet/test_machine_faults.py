"""The guarantees on three machines that are drained, lost and cut off, judged by the ledger that the jobs write.

During each fault, callers trigger and delete runs and groups that share a pool, and a schedule fires every minute.
"""

import time

import pytest

from slimjobs.eventlog.events.levels import EVENT_LEVEL
from tests.e2e.kubelet.support.cluster import RealCluster
from tests.e2e.kubelet.support.images import RELEASED_NODE, released_tree
from tests.e2e.kubelet.support.installation import eventually
from tests.e2e.kubelet.support.scene import new_scene
from tests.e2e.kubelet.support.workload import chart_values

NO_GATES = {"SlimFaas__GatePods": "false"}
OUTAGE_SECONDS = 5
# The outcomes of `Scene.finish`, for the jobs `retried`, `once` and `exits-zero`.
UNDISTURBED = [("Succeeded", "", ["finished"])] * 3
EVICTED = [
    ("Succeeded", "", ["stopped", "finished"]),
    ("Failed", "BackoffLimitExceeded", ["stopped"]),
    ("Failed", "Interrupted", ["stopped"]),
]


def assert_lost(outcomes):
    """The first attempts have died without a last word."""
    retried, *others = outcomes
    assert retried == ("Succeeded", "", ["working", "finished"])
    assert others == [("Failed", "BackoffLimitExceeded", ["working"])] * 2


def test_each_machine_is_drained_in_turn(cluster, tmp_path):
    with new_scene(cluster, tmp_path, {}) as scene:
        with scene.workload.running():
            for machine in sorted(cluster.machines, key=scene.machine_of_leader().__ne__):
                runs = scene.start_long_runs(machine)
                cluster.drain(machine)
                scene.nodes.until_ready(3)
                scene.until_retried(runs)
                assert scene.finish(runs) == EVICTED
                cluster.repair()
        assert scene.violations() == {}


def test_machine_of_leader_dies_and_boots_again(cluster, tmp_path):
    with new_scene(cluster, tmp_path, {}) as scene:
        with scene.workload.running():
            machine = scene.machine_of_leader()
            runs = scene.start_long_runs(machine)
            cluster.switch_off(machine)
            cluster.until_evicted(machine)
            scene.assert_runs_job()
            cluster.repair()
            scene.until_retried(runs)
            assert_lost(scene.finish(runs))
            scene.nodes.until_ready(3)
        assert scene.violations() == {}


def test_api_server_is_killed_while_gated_pods_are_created(cluster, tmp_path):
    with new_scene(cluster, tmp_path, {}) as scene:
        with scene.workload.running():
            runs = scene.start_long_runs(scene.machine_of_leader())
            for _ in range(3):
                probes = [scene.workload.trigger("probe") for _ in range(5)]
                cluster.kill_api_server()
                time.sleep(OUTAGE_SECONDS)
                probes.append(scene.workload.trigger("probe"))
                cluster.start_api_server()
                for row in map(scene.workload.result, probes):
                    assert "PodChosen" in [each["Type"] for each in row["LogEvents"]]
            assert scene.finish(runs) == UNDISTURBED
        assert scene.violations() == {}


def test_machine_of_leader_is_cut_off_and_healed(cluster, tmp_path):
    with new_scene(cluster, tmp_path, {}) as scene:
        with scene.workload.running():
            machine = scene.machine_of_leader()
            runs = scene.start_long_runs(machine)
            cluster.cut_off(machine)
            scene.assert_stuck(runs)
            cluster.repair()
            scene.until_retried(runs)
            assert scene.finish(runs) == EVICTED, "they have run until the machine learned of their eviction"
            scene.nodes.until_ready(3)
        assert scene.violations() == {}


@pytest.mark.parametrize(
    ("remedy", "settings"),
    [(RealCluster.delete_node, {}), (RealCluster.taint_out_of_service, NO_GATES)],
    ids=["delete_node", "taint_without_gates"],
)
def test_remedy_frees_runs_of_machine_that_is_off(cluster, tmp_path, remedy, settings):
    with new_scene(cluster, tmp_path, settings) as scene:
        with scene.workload.running():
            machine = scene.machine_of_leader()
            runs = scene.start_long_runs(machine)
            cluster.switch_off(machine)
            scene.assert_stuck(runs)
            remedy(cluster, machine)
            scene.until_retried(runs)
            assert_lost(scene.finish(runs))
            scene.nodes.until_ready(3)
            assert machine not in scene.placement().values()
        assert scene.violations() == {}


def test_remedy_runs_job_twice_if_machine_is_only_cut_off(cluster, tmp_path):
    """This is why the manual says to switch it off first. It also shows that the judge sees a real violation."""
    with new_scene(cluster, tmp_path, {}) as scene:
        machine = scene.machine_of_leader()
        runs = scene.start_long_runs(machine)
        cluster.cut_off(machine)
        cluster.until_evicted(machine)
        cluster.taint_out_of_service(machine)
        scene.until_retried(runs)
        second = scene.ledger.attempts(runs.retried)[1]
        eventually(
            lambda: all(scene.ledger.attempts(run)[0].last > second.first for run in runs.active),
            "the first attempts work on",
        )
        cluster.switch_off(machine)
        assert_lost(scene.finish(runs))
        assert scene.violations().keys() == {
            f"{runs.retried} has one pod at a time",
            "the job retried keeps its limit",
            "the pool long keeps its limit",
        }


def test_release_is_upgraded(cluster, tmp_path):
    chart = released_tree(tmp_path / "release") / "deploy" / "chart"
    with new_scene(cluster, tmp_path, {}, chart=chart, node_image=RELEASED_NODE) as scene:
        with scene.workload.running():
            runs = scene.start_long_runs(scene.machine_of_leader())
            old = scene.nodes.pods()
            scene.nodes.upgrade_chart(**chart_values(scene.ledger))
            scene.nodes.until_ready(3, without=old)
            eventually(
                lambda: scene.workload.get("/cluster")["EventLevel"] == EVENT_LEVEL, "this version's event level"
            )
            assert scene.finish(runs) == UNDISTURBED
        assert scene.violations() == {}
        assert [row for row in scene.workload.runs() if row["Status"] == "Failed"] == []
