"""A service on Kubernetes under faults: one node or three, a proxy in front of the API server, and a recorder.

At the end of every test the recorded history is checked. And the service must report every outcome that the API
server ever reported.
"""

from __future__ import annotations

import itertools
import json
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from slimjobs.client import ClientError
from tests.cluster.api import AdminApi
from tests.cluster.control_plane import ControlPlane, kubeconfig
from tests.e2e.support.namespaces import new_namespace
from tests.e2e.support.proxy import Proxy, api_proxy
from tests.e2e.support.recorder import CLUSTER, JOB, RUN, Recorder, check_history, outcomes, recording
from tests.support.nodes import Node, configuration, slimjobs
from tests.support.ports import free_ports
from tests.support.processes import until

IMAGE: Final = "axaguildev/fibonacci-batch:latest"
RESOURCES: Final = {"Requests": {"cpu": "1m", "memory": "1Mi"}, "Limits": {"cpu": "1m", "memory": "1Mi"}}
COMMON: Final = {"Image": IMAGE, "Resources": RESOURCES, "BackoffLimit": 1, "TtlSecondsAfterFinished": 36000}
CAP: Final = 2
WHILE_HELD: Final = 'while [ -e "$1" ]; do sleep 0.125; done'
"""Keeps a run active while the file exists that is its argument, if it has one."""
DEFINITIONS: Final[Mapping[str, Mapping[str, Any]]] = {
    "quick": {**COMMON, "NumberParallelJob": CAP},
    "brief": {**COMMON, "NumberParallelJob": CAP, "Command": ["sh", "-c", f"{WHILE_HELD}; exec sleep 1.5", "sh"]},
    "long": {**COMMON, "NumberParallelJob": CAP, "Command": ["sleep", "3600.125"]},
    "stubborn": {
        **COMMON,
        "NumberParallelJob": CAP,
        "Command": ["sh", "-c", "trap '' TERM; sleep 3600.125 & wait; wait"],
    },
    "talkative": {
        **COMMON,
        "NumberParallelJob": CAP,
        "Command": ["sh", "-c", "trap 'sleep 3; exit 0' TERM; echo working; while :; do sleep 0.125; done"],
    },
    "doomed": {
        **COMMON,
        "Command": ["sh", "-c", "seq 5000; echo no database; exit 3"],
        "BackoffLimit": 0,
        "TtlSecondsAfterFinished": 0,
    },
    "preemptible": {
        **COMMON,
        "Command": ["sh", "-c", 'head -c 8 /dev/urandom | od -x; until [ -e "$0" ]; do sleep 0.125; done; exit 3'],
        "BackoffLimit": 0,
        "TtlSecondsAfterFinished": 0,
        "PodFailurePolicy": {"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]},
    },
    "fleeting": {
        **COMMON,
        "NumberParallelJob": CAP,
        "Command": ["sh", "-c", WHILE_HELD, "sh"],
        "TtlSecondsAfterFinished": 1,
    },
}
TEMPLATE: Final = {"spec": {"restartPolicy": "Never", "containers": [{"name": "main", "image": IMAGE}]}}
SECONDS: Final = 60.0
NAMESPACES: Final = (f"faults-{number}" for number in itertools.count())


class FaultWorld:
    """The service, and everything around it."""

    def __init__(self, plane: ControlPlane, namespace: str, proxy: Proxy, recorder: Recorder, directory: Path) -> None:
        self.plane = plane
        self.namespace = namespace
        self.proxy = proxy
        self.recorder = recorder
        self.nodes: dict[str, Node] = {}
        self.runs: dict[str, str] = {}  # the job of each run
        self.deleted: dict[str, int] = {}
        self.namespace_deleted = False  # the namespace is deleted, with the objects of others
        self._directory = directory
        self._settings: dict[str, dict[str, str]] = {}

    # The nodes --------------------------------------------------------------------------------------------------------

    def configure(self, names: list[str]) -> None:
        """Prepare the settings of these nodes."""
        file = self._directory / "kubeconfig"
        file.write_text(json.dumps(kubeconfig(self.plane.layout._replace(api_port=self.proxy.port), "admin")))
        raft = dict(zip(names, free_ports(len(names)), strict=True))
        peers = ",".join(f"{name}=127.0.0.1:{port}" for name, port in raft.items())
        for name in names:
            self._settings[name] = {
                "SlimFaas__Orchestrator": "Kubernetes",
                "SlimFaas__Namespace": self.namespace,
                "SlimFaas__HttpHost": "127.0.0.1",
                "SlimFaas__TrustedNetworks": "127.0.0.0/8",
                "SlimFaas__JobsConfiguration": configuration(DEFINITIONS),
                "SlimData__Directory": str(self._directory / name),
                "SlimData__Name": name,
                "KUBECONFIG": str(file),
                "no_proxy": "127.0.0.1",
                **({"SlimData__Peers": peers} if len(names) > 1 else {}),
            }

    def directory(self, name: str) -> Path:
        return Path(self._settings[name]["SlimData__Directory"])

    def start(self, name: str) -> Node:
        self.nodes[name] = Node(self._settings[name])
        return self.nodes[name]

    def kill(self, name: str) -> None:
        self.nodes.pop(name).kill()

    def end(self) -> None:
        for name in list(self.nodes):
            self.kill(name)

    @property
    def node(self) -> Node:
        """A running node, once it is ready."""
        return next(iter(self.nodes.values())).ready()

    def leader(self) -> str:
        found: list[str] = []

        def is_known() -> bool:
            found[:] = [self.node.client.request("GET", "/cluster").body["Leader"]]
            return found[0] in self.nodes

        until(is_known, "leader elected", SECONDS)
        return found[0]

    # Its callers ------------------------------------------------------------------------------------------------------

    def trigger(self, job: str, *arguments: str) -> str:
        run = self.node.trigger(job, *(["10"] if job == "quick" else arguments))
        self.runs[run] = job
        return run

    def delete(self, run: str) -> None:
        """Delete a run, and wait until the deletion is acknowledged."""

        def is_acknowledged() -> bool:
            with suppress(ClientError):
                return self.node.client.request("DELETE", f"/job/{self.runs[run]}/{run}").status == 200
            return self.row(run) is None  # it was 202 before, and is done by now

        until(is_acknowledged, "it is deleted", SECONDS)
        self.deleted[run] = self.recorder.revision()

    def row(self, run: str) -> Mapping[str, Any] | None:
        """A run as the node shows it. None if it does not exist any more."""
        with suppress(ClientError):
            row: Mapping[str, Any] = self.node.client.request("GET", f"/job/{self.runs[run]}/{run}").body
            return row
        return None

    def status(self, run: str) -> str:
        row = self.row(run)
        return "" if row is None else str(row["Status"])

    def until_status(self, status: str, *runs: str) -> None:
        """Wait until all these runs have this status."""
        for run in runs:
            self._until_one(status, run)

    def _until_one(self, status: str, run: str) -> None:
        try:
            until(lambda: self.status(run) == status, f"{self.runs[run]} {run} is {status}", SECONDS)
        except AssertionError as late:
            messages = [message for node in self.nodes.values() for message in node.messages[-10:]]
            raise AssertionError(f"{late}; it is {self.row(run)}; its Job is {self.job(run)}; {messages}") from None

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

    def check(self) -> None:
        """Check the recorded history, and that the log has every outcome that the API server reported."""
        versions = self.recorder.until_current()
        cluster = str(self.node.client.request("GET", "/cluster").body["ClusterId"])
        if self.namespace_deleted:
            versions = [each for each in versions if each.label(CLUSTER) == cluster or each.change != "DELETED"]
        check_history(versions, cluster, dict.fromkeys(DEFINITIONS, CAP), self.deleted)
        for run, outcome in outcomes(versions, cluster).items():
            if run not in self.deleted:
                self._until_logged(f"Run{outcome}", run)

    def _until_logged(self, event: str, run: str) -> None:
        until(lambda: (event, run) in self.log(), f"{event} of {run} is in the log", SECONDS)

    def log(self, name: str = "") -> set[tuple[str, str]]:
        """Every event of a run in the log of this node, or of any: its type, and the id."""
        directory = self.directory(name or next(iter(self.nodes)))
        read = slimjobs("log", "cat", "--json", "--directory", str(directory)).stdout
        return {(event["Type"], event.get("Id", "")) for event in map(json.loads, read.splitlines())}


@contextmanager
def world(plane: ControlPlane, directory: Path, names: list[str]) -> Iterator[FaultWorld]:
    """A service with these nodes, ready. Everything is checked at the end."""
    namespace, admin = next(NAMESPACES), plane.api("admin")
    new_namespace(admin, namespace)
    with recording(plane, namespace) as recorder, api_proxy(plane) as proxy:
        service = FaultWorld(plane, namespace, proxy, recorder, directory)
        service.configure(names)
        _add_job(service, "own", {})
        _add_job_of_another_cluster(service, "a" * 16)
        try:
            for name in names:
                service.start(name)
            for name in names:
                service.nodes[name].ready()
            until(lambda: _all_vote(service), "all nodes vote", SECONDS)
            _add_job_of_another_cluster(service, "b" * 16)  # the first is for the list, this one for the watch
            yield service
            service.check()
        finally:
            service.end()
            admin.request("DELETE", f"/api/v1/namespaces/{namespace}")


def _all_vote(service: FaultWorld) -> bool:
    members = service.node.client.request("GET", "/cluster").body["Members"]
    return len(members) == len(service.nodes) and all(each["Voter"] for each in members)


def _add_job_of_another_cluster(service: FaultWorld, run: str) -> None:
    """Add a Job that only the cluster's id tells from an orphan of this service."""
    _add_job(service, f"quick-slimfaas-job-{run}", {CLUSTER: "0123456789abcdef", RUN: run, JOB: "quick"})


def _add_job(service: FaultWorld, name: str, labels: Mapping[str, str]) -> None:
    job = {"metadata": {"name": name, "labels": labels}, "spec": {"suspend": True, "template": TEMPLATE}}
    assert service.admin.post(f"/apis/batch/v1/namespaces/{service.namespace}/jobs", job).status == 201


def after(seconds: float) -> None:
    """Let real time pass, since Kubernetes has its own clock."""
    time.sleep(seconds)
