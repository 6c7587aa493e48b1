"""The control plane of the tests behaves like Kubernetes, survives faults, and leaves nothing behind."""

from __future__ import annotations

import itertools
import os
import ssl
from collections.abc import Iterator, Mapping
from contextlib import closing
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any, Final

import pytest

from tests.cluster.api import AdminApi
from tests.cluster.control_plane import ControlPlane, control_plane
from tests.support.jobs import HeldJob
from tests.support.processes import until
from tests.timing import HANG_SECONDS

JOBS: Final = "/apis/batch/v1/namespaces/default/jobs"
PODS: Final = "/api/v1/namespaces/default/pods"
NAMES: Final = (f"job-{number}" for number in itertools.count())
MARKS: Final = itertools.count()


def create(api: AdminApi, **container: object) -> str:
    """Create a Job with one pod, which is never retried. Returns its name."""
    name = next(NAMES)
    pod = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "none", **container}]}
    job = {"metadata": {"name": name}, "spec": {"backoffLimit": 0, "template": {"spec": pod}}}
    response = api.post(JOBS, {"apiVersion": "batch/v1", "kind": "Job", **job})
    assert response.status == 201, response
    return name


def conditions(api: AdminApi, name: str) -> set[str]:
    job = api.get(f"{JOBS}/{name}").body
    return {each["type"] for each in job["status"].get("conditions", ())}


def pod_of(api: AdminApi, name: str) -> Mapping[str, Any]:
    """The pod of a Job, as soon as its containers have a status."""
    found: list[Mapping[str, Any]] = []

    def has_status() -> bool:
        pods = api.get(f"{PODS}?labelSelector=job-name={name}").body["items"]
        found[:] = [pod for pod in pods if "containerStatuses" in pod["status"]]
        return bool(found)

    until(has_status, f"{name} has a pod")
    return found[0]


def is_running(api: AdminApi, name: str) -> bool:
    return bool(pod_of(api, name)["status"]["phase"] == "Running")


def output(api: AdminApi, name: str) -> str:
    pod = pod_of(api, name)["metadata"]["name"]
    return str(api.get(f"{PODS}/{pod}/log?container=main").body)


def unique_seconds() -> str:
    """A duration for `sleep` that marks its process, also among those of other workers."""
    return f"3600.{os.getpid():07}{next(MARKS):03}"


def processes(mark: str) -> list[int]:
    """The processes on this machine with this text in their command line."""
    return [pid for pid, command in _commands() if mark in command]


def _commands() -> Iterator[tuple[int, str]]:
    for folder in Path("/proc").iterdir():
        if folder.name.isdecimal():
            try:
                yield int(folder.name), (folder / "cmdline").read_bytes().decode(errors="replace")
            except OSError:
                continue


def test_job_completes_with_output(admin: AdminApi) -> None:
    name = create(admin, image="axaguildev/fibonacci-batch:1.0.1", args=["30"])
    until(lambda: "Complete" in conditions(admin, name), "the job is complete")
    assert output(admin, name) == "832040\n"


def test_failing_container_fails_job(admin: AdminApi) -> None:
    name = create(admin, command=["sh", "-c", "exit 3"])
    until(lambda: "Failed" in conditions(admin, name), "the job has failed")
    (container,) = pod_of(admin, name)["status"]["containerStatuses"]
    assert container["state"]["terminated"]["exitCode"] == 3


def test_output_is_followed_until_exit(plane: ControlPlane, admin: AdminApi, held: HeldJob) -> None:
    name = create(admin, command=held.command("echo begun; hold; echo ended"))
    held.ready()
    path = f"{PODS}/{pod_of(admin, name)['metadata']['name']}/log?container=main&follow=true"
    layout, trust = plane.layout, ssl.create_default_context(cafile=plane.layout.certificate)
    with closing(HTTPSConnection(layout.address, layout.api_port, timeout=HANG_SECONDS, context=trust)) as connection:
        connection.request("GET", path, headers={"Authorization": "Bearer admin"})
        response = connection.getresponse()
        assert response.readline() == b"begun\n"
        held.release()
        assert response.read() == b"ended\n"


def test_unknown_image_is_not_pulled(admin: AdminApi) -> None:
    (container,) = pod_of(admin, create(admin, image="nobody/has:this"))["status"]["containerStatuses"]
    assert container["state"]["waiting"]["reason"] == "ImagePullBackOff"


def test_container_ends_with_job(admin: AdminApi) -> None:
    mark = unique_seconds()
    name = create(admin, command=["sleep", mark])
    until(lambda: is_running(admin, name) and processes(mark) != [], "the container runs")
    gone = {"kind": "DeleteOptions", "apiVersion": "v1", "propagationPolicy": "Foreground"}
    assert admin.request("DELETE", f"{JOBS}/{name}", gone).status == 200
    until(lambda: admin.get(f"{JOBS}/{name}").status == 404, "the job is gone")
    assert processes(mark) == []


def test_unauthorized_user_is_rejected(plane: ControlPlane) -> None:
    assert plane.api("outsider").get(PODS).status == 403
    assert plane.api("nobody").get(PODS).status == 401


def test_jobs_survive_api_server_restart(plane: ControlPlane, admin: AdminApi, held: HeldJob) -> None:
    name = create(admin, command=held.command())
    until(lambda: is_running(admin, name), "the container runs")
    plane.components["kube-apiserver"].kill()
    held.release()
    with pytest.raises(OSError, match="refused"):
        admin.get(PODS)
    plane.start("kube-apiserver")
    assert plane.components["kube-apiserver"].is_running
    second = create(admin, command=["true"])
    until(lambda: "Complete" in conditions(admin, second), "a job created afterwards is complete")


def test_dead_node_kills_containers(plane: ControlPlane, admin: AdminApi) -> None:
    mark = unique_seconds()
    name = create(admin, command=["sleep", mark])
    until(lambda: is_running(admin, name) and processes(mark) != [], "the container runs")
    plane.components["node-0"].kill()
    until(lambda: processes(mark) == [], "the container is dead")
    plane.start("node-0")
    until(lambda: "Failed" in conditions(admin, name), "the job has failed")


def test_shutdown_leaves_no_processes(tmp_path: Path) -> None:
    mark = unique_seconds()
    with control_plane(tmp_path, nodes=2) as plane:
        create(plane.api("admin"), command=["sh", "-c", f"sleep {mark} & wait"])
        until(lambda: len(processes(mark)) == 2, "the container's shell and its child run")
        assert len(processes(str(tmp_path))) == len(plane.components)
    assert processes(str(tmp_path)) == processes(mark) == []
