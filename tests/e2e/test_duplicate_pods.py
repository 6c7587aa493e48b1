"""The real Job controller creates two pods for one Job, because it gets no response for the first.

It reaches the API server through a proxy, which drops that response and delays its watch of pods. A crash of the API
server does the same by chance.
"""

import json
from contextlib import contextmanager

import pytest

from tests.cluster.components import Component
from tests.cluster.control_plane import commands, control_plane, kubeconfig
from tests.e2e.support.namespaces import temporary_namespace
from tests.e2e.support.proxy import DropResponse, Hold, Refuse, api_proxy
from tests.support.builds import CURRENT, LAST_CODE, extract_release
from tests.support.jobs import HeldJob
from tests.support.nodes import node

SECONDS = 90.0
NO_GATES = {"SlimFaas__GatePods": "false"}
OTHER_GATE = {"name": "example.com/other"}


@contextmanager
def proxied(plane, file):
    """A proxy, for which this kubeconfig is written."""
    with api_proxy(plane) as proxy:
        file.write_text(json.dumps(kubeconfig(plane.layout._replace(api_port=proxy.port), "admin")))
        yield proxy


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    folder, name = tmp_path_factory.mktemp("duplicates"), "kube-controller-manager"
    with control_plane(folder) as plane, proxied(plane, folder / "proxied") as proxy:
        plane.components[name].end()
        command = commands(plane.layout)[name]
        with (
            Component([*command, "--controllers=*,-job"], folder / "others.log"),
            Component([*command, "--controllers=job", f"--kubeconfig={folder}/proxied"], folder / "job.log"),
        ):
            yield plane, proxy


class Scene:
    """A namespace with a job that runs until `finish`. `controller` and `leader` are the proxies of the two."""

    def __init__(self, admin, namespace, folder, controller, leader):
        self.admin, self.namespace, self.folder = admin, namespace, folder
        self.controller, self.leader = controller, leader
        self.path = f"/api/v1/namespaces/{namespace}/pods"
        self.held = HeldJob(folder)

    def serve(self, settings=None, build=CURRENT, **keys):
        command = self.held.command("trap 'exit 0' TERM; hold")
        job = {"Image": "none", "Command": command, "BackoffLimit": 0, "TtlSecondsAfterFinished": 600}
        return node(
            self.folder / "node",
            {"work": job | keys},
            build=build,
            SlimFaas__Orchestrator="Kubernetes",
            SlimFaas__Namespace=self.namespace,
            SlimFaas__HttpHost="127.0.0.1",
            SlimFaas__TrustedNetworks="127.0.0.0/8",
            KUBECONFIG=str(self.folder / "proxied"),
            no_proxy="127.0.0.1",
            **(settings or {}),
        )

    @property
    def starts(self):
        return len(self.held.pids())

    def pods(self):
        return self.admin.get(self.path).body["items"]

    @contextmanager
    def duplicated(self, served):
        """Trigger a run, which gets a second pod once the first runs. The controller sees them after the block."""
        first = self.controller.rule(HoldAndDrop(), "POST", self.path)
        second = self.controller.rule(Hold(), "POST", self.path)
        run = served.trigger("work")
        assert first.matched.wait(SECONDS)
        silence = self.controller.silence_watches("/pods")
        try:
            first.release()
            served.until(lambda: self.starts and served.row("work", run)["Status"] == "Running", "a pod runs", SECONDS)
            second.release()
            served.until(lambda: len(self.pods()) == 2, "the Job has two pods", SECONDS)
            yield run
        finally:
            self.controller.resume_watches()
            silence.release()

    def delete_as_duplicate(self, pod):
        """Delete a pod as the controller does when its view of the two is stale."""
        path = f"{self.path}/{pod['metadata']['name']}"
        assert self.admin.request("PATCH", path, {"metadata": {"finalizers": None}}).status == 200
        assert self.admin.request("DELETE", path).status == 200

    def finish(self, served, run):
        self.held.release()
        served.until(lambda: served.row("work", run)["Status"] in ("Succeeded", "Failed"), "the run ends", SECONDS)
        return served.row("work", run)


class HoldAndDrop(Hold, DropResponse):
    """Once it is released, the request is carried out, and its response is lost."""


@pytest.fixture
def scene(cluster, tmp_path):
    plane, controller = cluster
    with temporary_namespace(plane.api("admin")) as namespace, proxied(plane, tmp_path / "proxied") as leader:
        yield Scene(plane.api("admin"), namespace, tmp_path, controller, leader)


def test_without_gates_both_pods_run_and_the_run_gets_a_warning(scene):
    with scene.serve(NO_GATES) as served:
        with scene.duplicated(served) as run:
            served.until(
                lambda: scene.starts == 2 and served.row("work", run).get("Warnings"), "both pods run", SECONDS
            )
        served.until(lambda: len(scene.pods()) == 1, "the controller deletes one", SECONDS)
        row = scene.finish(served, run)
        assert (row["Status"], ["ran twice" in each for each in row["Warnings"]]) == ("Succeeded", [True])
        assert served.get(f"/runs/{run}")["Warnings"] == row["Warnings"]


def test_by_default_the_second_pod_never_starts(scene):
    with scene.serve(BackoffLimit=1) as served, scene.duplicated(served) as run:
        served.kill()
        with scene.serve(BackoffLimit=1) as restarted:
            row = scene.finish(restarted, run)
        assert sum("schedulingGates" in pod["spec"] for pod in scene.pods()) == 1
    assert (row["Status"], row.get("Warnings"), scene.starts) == ("Succeeded", None, 1)


@pytest.mark.release_check
@pytest.mark.parametrize(("limit", "event", "reason"), [(0, "RunStopping", "BackoffLimitExceeded"), (1, None, "")])
def test_backoff_limit_decides_if_the_running_pod_is_deleted(scene, limit, event, reason):
    def is_decided():
        return scene.starts == 2 or any(each["Type"] == event for each in served.row("work", run)["Events"])

    with scene.serve(BackoffLimit=limit) as served:
        with scene.duplicated(served) as run:
            scene.delete_as_duplicate(next(pod for pod in scene.pods() if "nodeName" in pod["spec"]))
            served.until(is_decided, "the leader decides about the second pod", SECONDS)
        row = scene.finish(served, run)
        assert (row["Reason"], row.get("Warnings"), scene.starts) == (reason, None, limit + 1)


@pytest.mark.release_check
def test_pod_that_is_deleted_before_its_gate_is_lifted_costs_no_attempt(scene):
    late = scene.leader.rule(Hold(), "PATCH", scene.path)
    with scene.serve() as served:
        run = served.trigger("work")
        assert late.matched.wait(SECONDS)
        scene.delete_as_duplicate(*scene.pods())
        late.release()
        assert (scene.finish(served, run)["Status"], scene.starts, late.status) == ("Succeeded", 1, 404)


def test_only_our_gate_is_lifted_also_after_the_setting_is_switched_off(scene):
    scene.leader.rule(Refuse(403, times=1), "PATCH", scene.path)
    late = scene.leader.rule(Hold(), "PATCH", scene.path)
    with scene.serve(PodTemplate={"spec": {"schedulingGates": [OTHER_GATE]}}) as served:
        run = served.trigger("work")
        assert late.matched.wait(SECONDS)
        served.until(lambda: "cannot lift the scheduling gate" in str(served.row("work", run)["Why"]), "it says why")
    with scene.serve(NO_GATES) as served:
        served.until(lambda: scene.pods()[0]["spec"]["schedulingGates"] == [OTHER_GATE], "our gate is lifted", SECONDS)
        path = f"{scene.path}/{scene.pods()[0]['metadata']['name']}"
        assert scene.admin.request("PATCH", path, {"spec": {"schedulingGates": None}}).status == 200
        late.release()
        assert late.done.wait(SECONDS)
        assert (late.status, scene.finish(served, run)["Status"], scene.starts) == (200, "Succeeded", 1)


def test_runs_outlast_an_upgrade_from_the_last_release_and_a_rollback(scene, tmp_path):
    released = extract_release(tmp_path / "released", release=LAST_CODE)
    with scene.serve(NO_GATES, released, NumberParallelJob=2) as old:
        ungated = old.trigger("work")
        old.until_status("work", ungated, "Running")
    late = scene.leader.rule(Hold(), "PATCH", scene.path)
    with scene.serve({"SlimData__HoldEventLevel": "true"}, NumberParallelJob=2) as new:
        gated = new.trigger("work")
        assert late.matched.wait(SECONDS)
    with scene.serve(NO_GATES, released, NumberParallelJob=2) as old:
        assert [scene.finish(old, run)["Status"] for run in (ungated, gated)] == ["Succeeded"] * 2
    late.release()
    assert scene.starts == 2
