"""Pods that exit with 0 when they are evicted, against the real API server and Job controller."""

import pytest
import yaml

from tests.e2e.support.namespaces import temporary_namespace
from tests.support.documents import blocks
from tests.support.jobs import HeldJob
from tests.support.nodes import node
from tests.support.processes import until

NO_GATES = {"SlimFaas__GatePods": "false"}
IGNORE_DISRUPTIONS = {"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]}


class Scene:
    """A namespace whose jobs wait for SIGTERM and then exit with 0. If they run a second time, they end at once."""

    def __init__(self, plane, admin, namespace, folder):
        self.plane, self.admin, self.namespace, self.folder = plane, admin, namespace, folder
        self.pods, self.jobs = f"/api/v1/namespaces/{namespace}/pods", f"/apis/batch/v1/namespaces/{namespace}/jobs"
        self.held = HeldJob(folder)

    def command(self, name, on_stop="exit 0"):
        mark = self.folder / name
        return self.held.command(f"trap '{on_stop}' TERM; mkdir {mark} || exit 0; hold {name}")

    def serve(self, settings=None, **jobs):
        kept = {"Image": "none", "TtlSecondsAfterFinished": 600}
        definitions = {name: {**kept, "Command": self.command(name), **keys} for name, keys in jobs.items()}
        return node(
            self.folder / "node",
            definitions | {name: {**kept, "Command": ["true"]} for name in ("next", "mend")},
            SlimFaas__Orchestrator="Kubernetes",
            SlimFaas__Namespace=self.namespace,
            SlimFaas__HttpHost="127.0.0.1",
            SlimFaas__TrustedNetworks="127.0.0.0/8",
            KUBECONFIG=str(self.plane.kubeconfig("admin")),
            no_proxy="127.0.0.1",
            **(settings or {}),
        )

    def running_pod(self, job):
        self.held.ready(job)
        names = (each["metadata"]["name"] for each in self.admin.get(self.pods).body["items"])
        return next(name for name in names if name.startswith(f"{job}-"))

    def evict(self, job):
        name = self.running_pod(job)
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        assert self.admin.post(f"{self.pods}/{name}/eviction", eviction).status == 201


@pytest.fixture
def scene(plane, admin, tmp_path):
    with temporary_namespace(admin) as namespace:
        yield Scene(plane, admin, namespace, tmp_path)


def end_of(served, job, run):
    served.until(lambda: served.row(job, run)["Status"] in ("Succeeded", "Failed"), f"{job} ends")
    return served.row(job, run)


def test_without_gates_a_stopped_pod_fails_its_run_where_a_plain_job_is_retried(scene, admin):
    # Kubernetes fails a plain Job's pod only if the controller sees it terminate, so that pod waits for this.
    command = scene.command("plain", "hold stopping; exit 0")
    pod = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "none", "command": command}]}
    assert admin.post(scene.jobs, {"metadata": {"name": "plain"}, "spec": {"template": {"spec": pod}}}).status == 201
    jobs = {
        "evicted": {"OnSuccess": ["next"], "OnFailure": ["mend"], "PodFailurePolicy": IGNORE_DISRUPTIONS},
        "requeued": {"Requeue": {"Times": 1, "DelaySeconds": 1}},
        "finishes": {"FinishesOnStop": True},
        "annotated": {"PodTemplate": {"metadata": {"annotations": {"SlimFaas/FinishesOnStop": "true"}}}},
        "deleted": {"StopSidecars": True},
    }
    with scene.serve(NO_GATES, **jobs) as served:
        runs = {job: served.trigger(job) for job in jobs}
        for job in ("plain", "evicted", "requeued", "finishes", "annotated"):
            scene.evict(job)
        assert admin.request("DELETE", f"{scene.pods}/{scene.running_pod('deleted')}").status == 200
        rows = {job: end_of(served, job, run) for job, run in runs.items()}
        assert [row["Reason"] for row in rows.values()] == ["Interrupted", "Interrupted", "", "", "Interrupted"]
        assert not any(row.get("Warnings") for row in rows.values())
        assert [each["Job"] for each in rows["evicted"]["FollowUps"]] == ["mend"]
        assert any("stopped (EvictionByEvictionAPI)" in each["Detail"] for each in rows["evicted"]["Events"])
        assert end_of(served, "requeued", rows["requeued"]["RequeuedAs"])["Status"] == "Succeeded"
    until(lambda: admin.get(f"{scene.jobs}/plain").body["status"].get("failed"), "the plain Job fails a pod", pause=0.1)
    until(lambda: admin.get(f"{scene.jobs}/plain").body["status"].get("succeeded"), "its next pod ends", pause=0.1)
    scene.held.release("stopping")


def test_by_default_an_evicted_pod_is_replaced_once_it_has_ended(scene, admin):
    def pods():
        return admin.get(scene.pods).body["items"]

    job = {"Command": scene.command("drained", "hold stopping; exit 0"), "BackoffLimit": 1, "OnSuccess": ["next"]}
    template = {"spec": {"terminationGracePeriodSeconds": 300}}
    with scene.serve(drained={**job, "PodTemplate": template}) as served:
        run = served.trigger("drained")
        scene.evict("drained")
        served.until(lambda: len(pods()) == 2, "the Job creates a replacement", 90)
        waiting = served.trigger("drained")
        assert [served.row("drained", each)["Status"] for each in (run, waiting)] == ["Running", "Queued"]
        assert sum("schedulingGates" in each["spec"] for each in pods()) == 1
        scene.held.release("stopping")
        row = end_of(served, "drained", run)
        ends = [each["Detail"] for each in row["Events"] if each["Type"] == "AttemptEnded"]
        assert (row["Status"], row.get("Warnings"), len(row["FollowUps"])) == ("Succeeded", None, 1)
        assert ["Interrupted" in each for each in ends] == [True, False]


def test_event_of_the_kubelet_adds_a_warning_to_a_run_that_has_ended(scene, admin):
    with scene.serve() as served:
        run = served.trigger("next")
        assert end_of(served, "next", run).get("Warnings") is None
        (pod,) = admin.get(scene.pods).body["items"]
        about = {"kind": "Pod", **{key: pod["metadata"][key] for key in ("namespace", "name", "uid")}}
        event = {"metadata": {"generateName": "e-"}, "involvedObject": about, "reason": "Evicted"}
        assert admin.post(f"/api/v1/namespaces/{scene.namespace}/events", event).status == 201
        served.until(lambda: served.row("next", run).get("Warnings"), "the run gets a warning")
        assert ["was evicted" in each for each in served.get(f"/runs/{run}")["Warnings"]] == [True]
        assert "was evicted" in str(served.get("/attention"))


@pytest.mark.release_check
def test_recipes_job_outlasts_the_evictions_that_fail_a_default_one(scene):
    render = yaml.safe_load(next(blocks("docs/recipes/evictions.md", "yaml")))["Configurations"]["render"]
    jobs = {"render": {**render, "Image": "none"}, "plain": {}}
    jobs = {name: {**keys, "Command": scene.command(name, "exit 143")} for name, keys in jobs.items()}
    with scene.serve(**jobs) as served:
        runs = {job: served.trigger(job) for job in jobs}
        for job in jobs:
            scene.held.ready(job)
            (scene.folder / job).rmdir()
            scene.evict(job)
        for job in jobs:
            scene.held.ready(job, times=2)
            scene.evict(job)
        assert [end_of(served, job, run)["Reason"] for job, run in runs.items()] == ["", "BackoffLimitExceeded"]


def test_pod_that_is_evicted_while_no_node_runs_leaves_a_warning(scene, admin):
    with scene.serve(unseen={"BackoffLimit": 0}) as served:
        run = served.trigger("unseen")
        served.until_status("unseen", run, "Running")
    scene.evict("unseen")
    until(lambda: not admin.get(scene.pods).body["items"], "the pod is gone", pause=0.1)
    with scene.serve(unseen={"BackoffLimit": 0}) as served:
        row = end_of(served, "unseen", run)
        assert row["Status"] == "Succeeded"
        assert ["was not observed" in each for each in row["Warnings"]] == [True]
