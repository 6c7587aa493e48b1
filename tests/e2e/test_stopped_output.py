"""What a program prints while its pod is stopped outlives that pod, against the real API server and Job controller."""

from contextlib import contextmanager

import pytest

from tests.e2e.support.namespaces import temporary_namespace
from tests.e2e.support.stopped_pods import (
    evict,
    kept_output,
    open_logs,
    pods_by_run,
    signal_delayed,
)
from tests.support.clusters import NAMES, cluster
from tests.support.jobs import HeldJob
from tests.support.processes import until


def job_that_says_goodbye(held, on_stop="exit 143"):
    """A definition whose attempts print their pod's name when they work, and again when they get SIGTERM."""
    script = f"trap 'echo stopping $HOSTNAME; {on_stop}' TERM; echo working $HOSTNAME; hold"
    resources = {"cpu": "1m", "memory": "1Mi"}
    return {
        "Image": "none",
        "Command": held.command(script),
        "Resources": {"Requests": resources, "Limits": resources},
        "BackoffLimit": 0,
        "TtlSecondsAfterFinished": 0,
    }


class Scene:
    def __init__(self, plane, namespace, held, nodes):
        self.plane, self.admin, self.namespace = plane, plane.api("admin"), namespace
        self.held, self.nodes = held, nodes

    def start(self, job):
        """Returns a run, its pod and the path of its Job, once the service knows that it runs."""
        before = len(self.held.pids())
        run = self.nodes.trigger(job)
        self.held.ready(times=before + 1)
        self.nodes.leader().until_status(job, run, "Running")
        until(lambda: not open_logs(self.admin), "no log is being read")
        path = f"/apis/batch/v1/namespaces/{self.namespace}/jobs/{job}-slimfaas-job-{run}"
        return run, pods_by_run(self.admin, self.namespace)[run], path

    def until_kept(self, run, pod):
        whole = f"working {pod}\nstopping {pod}\n"
        for node in self.nodes.started:
            self.nodes.until(lambda node=node: kept_output(node, run) == whole, f"{node.name} has all the output")


@contextmanager
def scene_of(plane, directory, names, gates="true"):
    held = HeldJob(directory)
    definitions = {
        "plain": job_that_says_goodbye(held),
        "retried": job_that_says_goodbye(held, "exit 0") | {"BackoffLimit": 1, "NumberParallelJob": 9},
        "slow": job_that_says_goodbye(held, "hold cleanup; exit 143"),
    }
    with temporary_namespace(plane.api("admin")) as namespace:
        settings = {
            "SlimFaas__Orchestrator": "Kubernetes",
            "SlimFaas__Namespace": namespace,
            "SlimFaas__HttpHost": "127.0.0.1",
            "SlimFaas__TrustedNetworks": "127.0.0.0/8",
            "SlimFaas__GatePods": gates,
            "KUBECONFIG": plane.kubeconfig("admin"),
            "no_proxy": "127.0.0.1",
        }
        with cluster(directory, definitions, settings, names=names) as nodes:
            yield Scene(plane, namespace, held, nodes)


@pytest.fixture(scope="module", params=[pytest.param("false", marks=pytest.mark.release_check), "true"])
def scene(request, plane, tmp_path_factory):
    with scene_of(plane, tmp_path_factory.mktemp("stopped"), ["node-0"], gates=request.param) as started:
        yield started


def test_deadline(scene):
    run, pod, job = scene.start("plain")
    with signal_delayed(scene.plane):
        assert scene.admin.request("PATCH", job, {"spec": {"activeDeadlineSeconds": 1}}).status == 200
    scene.until_kept(run, pod)


def test_deleted_job(scene):
    run, pod, job = scene.start("plain")
    with signal_delayed(scene.plane):
        assert scene.admin.request("DELETE", job, {"propagationPolicy": "Background"}).status == 200
    scene.until_kept(run, pod)


def test_cancel(scene):
    run, pod, _ = scene.start("slow")
    scene.nodes.leader().client.cancel(f"slow/{run}")
    scene.held.ready("cleanup")
    until(lambda: open_logs(scene.admin), "its log is being read")
    scene.held.release("cleanup")
    scene.until_kept(run, pod)


@pytest.mark.parametrize("job", ["plain", "retried"])
def test_eviction(scene, job):
    run, pod, _ = scene.start(job)
    with signal_delayed(scene.plane):
        evict(scene.admin, scene.namespace, pod)
    scene.until_kept(run, pod)


@pytest.mark.release_check
@pytest.mark.parametrize("change", ["kill", "stop"])
def test_next_leader_follows(plane, tmp_path, change):
    with scene_of(plane, tmp_path, NAMES) as scene:
        scene.nodes.until(lambda: [each["Voter"] for each in scene.nodes.members().values()] == [True] * 3, "all vote")
        run, pod, _ = scene.start("plain")
        with signal_delayed(plane):
            evict(scene.admin, scene.namespace, pod)
            until(lambda: open_logs(scene.admin), "its log is being read")
            getattr(scene.nodes.leader(), change)()
            scene.nodes.leader()
        scene.until_kept(run, pod)
