"""A service on Kubernetes under faults: one node or three, a proxy in front of the API server, and a recorder.

At the end of every test the recorded history is checked. And the service must report every outcome that the API
server ever reported.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from tests.cluster.api import AdminApi
from tests.cluster.control_plane import ControlPlane, kubeconfig
from tests.e2e.support.namespaces import temporary_namespace
from tests.e2e.support.proxy import Proxy, api_proxy
from tests.e2e.support.recorder import CLUSTER, JOB, RUN, Recorder, check_history, outcomes, recording
from tests.support import stall
from tests.support.clusters import Cluster, cluster
from tests.support.jobs import ENDLESS, HeldJob
from tests.support.nodes import Node, slimjobs

IMAGE: Final = "axaguildev/fibonacci-batch:latest"
RESOURCES: Final = {"Requests": {"cpu": "1m", "memory": "1Mi"}, "Limits": {"cpu": "1m", "memory": "1Mi"}}
COMMON: Final = {"Image": IMAGE, "Resources": RESOURCES, "BackoffLimit": 1, "TtlSecondsAfterFinished": 36000}
CAP: Final = 2
IGNORE_DISRUPTIONS: Final = {"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]}
TEMPLATE: Final = {"spec": {"restartPolicy": "Never", "containers": [{"name": "main", "image": IMAGE}]}}
SECONDS: Final = 60.0


def definitions(held_job: HeldJob) -> Mapping[str, Mapping[str, Any]]:
    capped = {**COMMON, "NumberParallelJob": CAP}
    failing = {**COMMON, "BackoffLimit": 0, "TtlSecondsAfterFinished": 0}
    return {
        "quick": {**capped, "Args": ["10"]},
        "held": {**capped, "Command": held_job.command()},
        "long": {**capped, "Command": ENDLESS},
        "stubborn": {**capped, "Command": held_job.command("trap '' TERM; hold")},
        "talkative": {**capped, "Command": held_job.command("trap 'hold cleanup; exit 0' TERM; echo working; hold")},
        "reporting": {**capped, "Command": held_job.command("echo 40% page 200; hold")},
        "fleeting": {**capped, "Command": held_job.command(), "TtlSecondsAfterFinished": 1},
        "doomed": {**failing, "Command": ["sh", "-c", "seq 5000; echo no database; exit 3"]},
        "preemptible": {
            **failing,
            "Command": held_job.command("head -c 8 /dev/urandom | od -x; hold"),
            "PodFailurePolicy": IGNORE_DISRUPTIONS,
        },
    }


class FaultWorld:
    """The runs of a cluster, as its callers and the API server see them."""

    def __init__(
        self, plane: ControlPlane, namespace: str, proxy: Proxy, recorder: Recorder, nodes: Cluster, held_job: HeldJob
    ) -> None:
        self.plane = plane
        self.namespace = namespace
        self.proxy = proxy
        self.recorder = recorder
        self.cluster = nodes
        self.held_job = held_job
        self.runs: dict[str, str] = {}  # the job of each run
        self.deleted: dict[str, int] = {}
        self.namespace_deleted = False  # the namespace is deleted, with the objects of others

    @property
    def node(self) -> Node:
        """The first node that runs."""
        return self.cluster.started[0]

    # Its callers ------------------------------------------------------------------------------------------------------

    def add_run(self, job: str) -> str:
        """Trigger a run and remember its job, so that the other methods need only its id."""
        run = self.cluster.trigger(job)
        self.runs[run] = job
        return run

    def delete(self, run: str) -> None:
        """Delete a run, and wait until the deletion is acknowledged. After a 202, the acknowledgement is a 404."""
        path = f"/job/{self.runs[run]}/{run}"
        with stall.pause_after():  # a later revision would hide a pod that starts too late
            self.cluster.until(lambda: self.cluster.request("DELETE", path).status in (200, 404), "it is deleted")
            self.deleted[run] = self.recorder.revision()

    def finish(self, run: str) -> None:
        """Release a held run once it runs, and wait for its success."""
        self.until_status("Running", run)
        self.held_job.release()
        self.until_status("Succeeded", run)

    def row(self, run: str) -> Mapping[str, Any] | None:
        """A run as the node shows it. None if it does not exist any more."""
        response = self.cluster.request("GET", f"/job/{self.runs[run]}/{run}")
        assert response.status in (200, 404), response
        return response.body if response.status == 200 else None

    def status(self, run: str) -> str:
        row = self.row(run)
        return "" if row is None else str(row["Status"])

    def until_status(self, status: str, *runs: str) -> None:
        """`Node.until_status` for several runs. A failure also shows the Job."""
        for run in runs:
            try:
                self.node.until_status(self.runs[run], run, status)
            except AssertionError as error:
                error.add_note(f"its Job: {self.job(run)}")
                raise

    def why(self, run: str) -> str:
        row = self.row(run)
        return "" if row is None else " ".join(each["Detail"] for each in row["Why"])

    # The API server ---------------------------------------------------------------------------------------------------

    @property
    def admin(self) -> AdminApi:
        return self.plane.api("admin")

    def job_path(self, run: str) -> str:
        return f"/apis/batch/v1/namespaces/{self.namespace}/jobs/{self.runs[run]}-slimfaas-job-{run}"

    def job(self, run: str) -> Mapping[str, Any] | None:
        """The Job of a run. None if there is none."""
        response = self.admin.get(self.job_path(run))
        return response.body if response.status == 200 else None

    def pods(self, run: str) -> list[Mapping[str, Any]]:
        query = f"labelSelector=slimfaas-job-element-id%3D{run}"
        items: list[Mapping[str, Any]] = self.admin.get(f"/api/v1/namespaces/{self.namespace}/pods?{query}").body[
            "items"
        ]
        return items

    def is_cleaned_up(self, run: str) -> bool:
        """Whether nothing is left of a run."""
        return self.job(run) is None and not self.pods(run)

    @stall.pause_after()
    def check(self) -> None:
        """Check the recorded history, and that the log has every outcome that the API server reported."""
        versions = self.recorder.until_current()
        ours = self.cluster.view()["ClusterId"]
        if self.namespace_deleted:
            versions = [each for each in versions if each.label(CLUSTER) == ours or each.change != "DELETED"]
        check_history(versions, ours, dict.fromkeys(definitions(self.held_job), CAP), self.deleted)
        ends = {(f"Run{outcome}", run) for run, outcome in outcomes(versions, ours).items() if run not in self.deleted}
        self.cluster.until(lambda: ends <= events_in_log(self.node), f"the log has {ends}")


def events_in_log(node: Node) -> set[tuple[str, str]]:
    """The type of each event in this node's log, with the id of its run."""
    read = slimjobs("log", "cat", "--json", "--directory", str(node.directory)).stdout
    return {(event["Type"], event.get("Id", "")) for event in map(json.loads, read.splitlines())}


@contextmanager
def world(plane: ControlPlane, directory: Path, names: Sequence[str]) -> Iterator[FaultWorld]:
    """A service with these nodes, ready. Everything is checked at the end."""
    admin, held_job, access = plane.api("admin"), HeldJob(directory), directory / "kubeconfig"
    with temporary_namespace(admin) as namespace, recording(plane, namespace) as recorder, api_proxy(plane) as proxy:
        access.write_text(json.dumps(kubeconfig(plane.layout._replace(api_port=proxy.port), "admin")))
        settings = {
            "SlimFaas__Orchestrator": "Kubernetes",
            "SlimFaas__Namespace": namespace,
            "SlimFaas__HttpHost": "127.0.0.1",
            "SlimFaas__TrustedNetworks": "127.0.0.0/8",
            "KUBECONFIG": access,
            "no_proxy": "127.0.0.1",
        }
        _add_job(admin, namespace, "own", {})
        _add_job_of_another_cluster(admin, namespace, "a" * 16)
        with cluster(directory, definitions(held_job), settings, names=names) as nodes:
            nodes.until(lambda: [each["Voter"] for each in nodes.members().values()] == [True] * len(names), "all vote")
            _add_job_of_another_cluster(admin, namespace, "b" * 16)  # the first is for the list, this one for the watch
            service = FaultWorld(plane, namespace, proxy, recorder, nodes, held_job)
            yield service
            service.check()


def _add_job_of_another_cluster(admin: AdminApi, namespace: str, run: str) -> None:
    """Add a Job that only the cluster's id tells from an orphan of this service."""
    _add_job(admin, namespace, f"quick-slimfaas-job-{run}", {CLUSTER: "0123456789abcdef", RUN: run, JOB: "quick"})


def _add_job(admin: AdminApi, namespace: str, name: str, labels: Mapping[str, str]) -> None:
    job = {"metadata": {"name": name, "labels": labels}, "spec": {"suspend": True, "template": TEMPLATE}}
    assert admin.post(f"/apis/batch/v1/namespaces/{namespace}/jobs", job).status == 201
