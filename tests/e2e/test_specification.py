"""SlimFaas' documentation of jobs as the specification: its manifests as printed, and every request in it."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import pytest

from tests.cluster.api import AdminApi
from tests.cluster.control_plane import ControlPlane
from tests.e2e.support.manifests import DEMO, NAMESPACE, PRINTED, Manifest, apply, built, one, read
from tests.e2e.support.namespaces import await_account, remove_namespace
from tests.e2e.support.node_pods import container_environment, only_pod
from tests.support.nodes import Node

OVERRIDES: Final = {
    "Image": "axaguildev/fibonacci-batch:1.0.1",
    "Args": ["42", "43"],
    "DependsOn": ["fibonacci2"],
    "Resources": {
        "Requests": {"cpu": "200m", "memory": "200Mi"},
        "Limits": {"cpu": "200m", "memory": "200Mi"},
    },
    "Environments": [],
    "BackoffLimit": 1,
    "TtlSecondsAfterFinished": 100,
    "RestartPolicy": "Never",
}


@pytest.fixture
def serving(plane: ControlPlane, admin: AdminApi, tmp_path: Path, _no_midnight: None) -> Iterator[Node]:
    """The pod of the printed StatefulSet, as a process with the environment that the manifests define.

    The manifests are applied as printed. What they mention but do not print is added: a service account with our Role,
    and the Deployments that jobs depend on.
    """
    printed, ours = read(PRINTED), built(DEMO)
    apply(admin, printed)
    named = [("ServiceAccount", "slimfaas"), ("Role", "slimfaas"), ("RoleBinding", "slimfaas")]
    named += [("Deployment", "fibonacci1"), ("Deployment", "fibonacci2")]
    apply(admin, [one(ours, *each) for each in named])
    await_account(admin, NAMESPACE)
    with only_pod(plane, NAMESPACE, container_environment(printed), tmp_path / "pod", SlimFaas__HttpPort="0") as node:
        yield node
    remove_namespace(admin, NAMESPACE)


def curl(node: Node, method: str, path: str, body: object = None) -> tuple[int, Any]:
    """Make a request with the real `curl`. Returns the status and the body."""
    given = [] if body is None else ["-d", body if isinstance(body, str) else json.dumps(body)]
    command = ["curl", "--silent", "--noproxy", "*", "-w", "\n%{http_code}", "-X", method, f"{node.url}{path}", *given]
    text, _, status = subprocess.run(command, capture_output=True, text=True, check=True).stdout.rpartition("\n")
    return int(status), json.loads(text) if text else None


def replicas(admin: AdminApi, name: str) -> int:
    path = f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/{name}"
    return int(admin.get(path).body["spec"]["replicas"])


def job_of(admin: AdminApi, run: str, name: str = "fibonacci") -> Manifest:
    found: Manifest = admin.get(f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs/{name}-slimfaas-job-{run}").body
    return found


def test_job_is_triggered_listed_and_deleted(serving: Node, admin: AdminApi) -> None:
    assert replicas(admin, "fibonacci1") == 0
    status, body = curl(serving, "POST", "/job/fibonacci", {"Args": ["42", "43"]})
    assert status == 202
    run = body["Id"]
    serving.until_status("fibonacci", run, "Succeeded")
    assert replicas(admin, "fibonacci1") == 1
    [container] = job_of(admin, run)["spec"]["template"]["spec"]["containers"]
    assert (container["image"], container["args"]) == ("axaguildev/fibonacci-batch:latest", ["42", "43"])
    assert container["resources"]["limits"] == {"cpu": "400m", "memory": "400Mi"}

    [row] = curl(serving, "GET", "/job/fibonacci")[1]
    assert (row["Id"], row["Name"]) == (run, f"fibonacci-slimfaas-job-{run}")
    assert (row["Status"], row["PositionInQueue"]) == ("Succeeded", -1)
    assert curl(serving, "DELETE", f"/job/fibonacci/{run}")[0] == 200
    serving.until(lambda: job_of(admin, run)["kind"] == "Status", "its Job is gone")
    assert curl(serving, "DELETE", f"/job/fibonacci/{run}")[0] == 404
    assert curl(serving, "GET", "/job/daisy")[0] == 403, "it would be run by Default, which is private"


def test_overrides_must_be_allowed(serving: Node, admin: AdminApi) -> None:
    status, problem = curl(serving, "POST", "/job/fibonacci", OVERRIDES)
    assert status == 400, "the printed whitelist is empty: only the image of the definition may be run"
    assert [each["pointer"] for each in problem["errors"]] == ["/Image"]

    allowed = {**OVERRIDES, "Image": "axaguildev/fibonacci-batch:latest"}
    run = curl(serving, "POST", "/job/fibonacci", allowed)[1]["Id"]
    serving.until_status("fibonacci", run, "Succeeded")
    assert replicas(admin, "fibonacci2") == 1
    [container] = job_of(admin, run)["spec"]["template"]["spec"]["containers"]
    assert container["resources"]["limits"] == {"cpu": "200m", "memory": "200Mi"}
    serving.until(lambda: job_of(admin, run)["spec"].get("ttlSecondsAfterFinished") == 100, "it may expire")


def test_cron_job_is_triggered_like_any_job(serving: Node, admin: AdminApi) -> None:
    def is_known() -> bool:
        rows = curl(serving, "GET", "/jobs/status")[1]["Definitions"]
        return any((row["Name"], row["Source"]) == ("fibonacci5", "Annotation") for row in rows)

    serving.until(is_known, "the CronJob is found")
    run = curl(serving, "POST", "/job/fibonacci5", {})[1]["Id"]
    serving.until_status("fibonacci5", run, "Succeeded")
    assert (replicas(admin, "fibonacci1"), replicas(admin, "fibonacci2")) == (1, 1)
    [container] = job_of(admin, run, "fibonacci5")["spec"]["template"]["spec"]["containers"]
    assert container["name"] == "fibonacci11"


def test_schedules_are_created_listed_and_deleted(serving: Node) -> None:
    declared = curl(serving, "GET", "/job-schedules/fibonacci")[1]
    assert [(each["Schedule"], each["Args"], each["Source"]) for each in declared] == [
        ("0 0 * * *", ["42"], "Configuration"),
        ("0 0 * * 0", ["42"], "Configuration"),
    ]
    status, made = curl(serving, "POST", "/job-schedules/fibonacci", '{"Schedule":"0 0 * * *","Args":["42"]}')
    assert status == 201
    status, weekly = curl(serving, "POST", "/job-schedules/fibonacci", '{"Schedule":"0 0 * * 0","Args":["42"]}')
    assert status == 201
    listed = curl(serving, "GET", "/job-schedules/fibonacci")[1]
    ours = [(each["Id"], each["Name"], each["Schedule"], each["Args"]) for each in listed if each["Source"] == "Api"]
    assert sorted(ours) == sorted(
        [(made["Id"], "fibonacci", "0 0 * * *", ["42"]), (weekly["Id"], "fibonacci", "0 0 * * 0", ["42"])]
    )
    for each in (made, weekly):
        assert curl(serving, "DELETE", f"/job-schedules/fibonacci/{each['Id']}")[0] == 204
    assert curl(serving, "DELETE", "/job-schedules/fibonacci/0")[0] == 404, "no schedule has the printed id"
    assert len(curl(serving, "GET", "/job-schedules/fibonacci")[1]) == 2
