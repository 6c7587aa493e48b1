"""Our manifests: Kubernetes accepts each as it is, and the Role allows exactly what a node needs."""

from __future__ import annotations

import copy
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import Any, Final

import pytest
import yaml

from tests.cluster.api import AdminApi
from tests.cluster.control_plane import ControlPlane
from tests.e2e.support.manifests import (
    DEMO,
    KUSTOMIZATIONS,
    NAMESPACE,
    SLIMFAAS_RULES,
    Manifest,
    apply,
    built,
    identity,
    one,
    path_of,
    post,
)
from tests.e2e.support.namespaces import new_namespace, remove_namespace
from tests.e2e.support.node_pods import ACCOUNT, as_mounted, container_environment, only_pod, three_pods
from tests.e2e.support.recorder import check_history, recording
from tests.e2e.support.sidecars import end_main_container
from tests.support import stall
from tests.support.documents import blocks
from tests.support.jobs import ENDLESS, HeldJob
from tests.support.nodes import Node, configuration, slimjobs

Right = tuple[str, str, str]
"""API group, resource and verb."""

CAP: Final = 2
"""Of the demonstration's job."""


def test_api_server_accepts_manifests(admin: AdminApi) -> None:
    objects = built(DEMO)
    new_namespace(admin, NAMESPACE)
    for each in objects:
        response = post(admin, each, "&dryRun=All")
        expected = 409 if each["kind"] == "Namespace" else 201
        assert response.status == expected, (identity(each), response)
    remove_namespace(admin, NAMESPACE)


def test_kustomizations_list_all_files() -> None:
    folders = [KUSTOMIZATIONS / "base", KUSTOMIZATIONS / "components" / "tokens", DEMO]
    for folder in folders:
        written = yaml.safe_load((folder / "kustomization.yaml").read_text())
        named = {*written["resources"], *(each["path"] for each in written.get("patches", ()))}
        there = {file.name for file in folder.glob("*.yaml")} - {"kustomization.yaml"}
        assert {name for name in named if name.endswith(".yaml")} == there


def test_security_context_is_restrictive() -> None:
    spec = one(built(DEMO), "StatefulSet", "slimfaas")["spec"]["template"]["spec"]
    [container] = spec["containers"]
    assert spec["securityContext"]["runAsNonRoot"] is True
    assert spec["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
    assert container["securityContext"] == {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }
    assert container["resources"]["limits"] == {"memory": "176Mi", "cpu": "400m"}


def test_restricted_pod_security_admits_nodes(admin: AdminApi) -> None:
    new_namespace(admin, NAMESPACE, {"pod-security.kubernetes.io/enforce": "restricted"})
    objects = built(DEMO)
    apply(admin, [one(objects, "ServiceAccount", ACCOUNT)])
    template = one(objects, "StatefulSet", "slimfaas")["spec"]["template"]
    metadata = {**template["metadata"], "name": "slimfaas-0", "namespace": NAMESPACE}
    spec = {
        **template["spec"],
        "volumes": [*template["spec"]["volumes"], *claimed("slimfaas-volume", "slimfaas-backup")],
    }
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
    response = post(admin, pod, "&dryRun=All")
    assert response.status == 201, response
    [container] = copy.deepcopy(spec["containers"])
    del container["securityContext"]
    assert post(admin, {**pod, "spec": {**spec, "containers": [container]}}, "&dryRun=All").status == 403
    remove_namespace(admin, NAMESPACE)


def test_role_has_exactly_the_used_verbs(
    plane: ControlPlane, admin: AdminApi, demo: list[Manifest], tmp_path: Path
) -> None:
    started = len(plane.audit())
    add_a_dependency_of_the_other_kind(admin)
    add_a_job_with_a_sidecar(admin)
    with demonstration(plane, demo, tmp_path) as node:
        run = node.trigger("fibonacci", "10")
        node.until_status("fibonacci", run, "Succeeded")
        assert slimjobs("logs", f"fibonacci/{run}", "--url", node.url).stdout == "55\n"
        depending = node.trigger("fibonacci", DependsOn=["database"])
        node.until_status("fibonacci", depending, "Succeeded")
        node.until(lambda: "meshed" in str(node.get("/jobs/status")), "the CronJob is found")
        meshed = node.trigger("meshed")
        end_main_container(admin, NAMESPACE, meshed, 0)
        node.until_status("meshed", meshed, "Succeeded")
        output = slimjobs("logs", f"meshed/{meshed}", "--url", node.url).stdout
        assert output == f"http://slimfaas.{NAMESPACE}.svc:{node.port}\n"
        assert node.client.request("DELETE", f"/job/fibonacci/{run}").status in (200, 202)
        node.until(lambda: used_rights(plane, started) >= allowed(demo), "every right is used")
    assert used_rights(plane, started) == allowed(demo)
    assert refused(plane, started) == []


@pytest.mark.release_check
def test_migration_guide_completes_the_role_of_slimfaas(
    plane: ControlPlane, admin: AdminApi, demo: list[Manifest], tmp_path: Path
) -> None:
    role = one(demo, "Role", ACCOUNT)
    path = f"{path_of(role)}/{ACCOUNT}"
    added = yaml.safe_load(next(each for each in blocks("docs/operations/migrating.md", "yaml") if "verbs" in each))
    assert allowed([{**role, "rules": added}]) == allowed(demo) - allowed([{**role, "rules": SLIMFAAS_RULES}])
    assert admin.request("PATCH", path, {"rules": SLIMFAAS_RULES}).status == 200
    with demonstration(plane, demo, tmp_path) as node:
        run = node.trigger("fibonacci", "10")
        node.until_status("fibonacci", run, "Succeeded")
        assert 'cannot get resource "pods/log"' in slimjobs("logs", f"fibonacci/{run}", "--url", node.url).stderr
        assert admin.request("PATCH", path, {"rules": SLIMFAAS_RULES + added}).status == 200
        node.until(lambda: slimjobs("logs", f"fibonacci/{run}", "--url", node.url).stdout == "55\n", "logs works")


def test_three_nodes_pass_probes_and_survive_one_loss(
    plane: ControlPlane, admin: AdminApi, demo: list[Manifest], tmp_path: Path
) -> None:
    started = len(plane.audit())
    [container] = one(demo, "StatefulSet", "slimfaas")["spec"]["template"]["spec"]["containers"]
    settings = {**as_mounted(demo, tmp_path), "SlimFaas__TrustedNetworks": "127.0.0.0/8"}
    with three_pods(plane, NAMESPACE, {**container_environment(demo), **settings}, tmp_path / "pods") as nodes:
        for node in nodes.start().ready():
            for probe in ("startupProbe", "livenessProbe"):  # these must pass during an election too
                assert node.request("GET", container[probe]["httpGet"]["path"]).status == 200
            assert nodes.request("GET", container["readinessProbe"]["httpGet"]["path"], via=node).status == 200
        with stall.pause_after():  # the loss should meet runs that are under way
            runs = [nodes.trigger("fibonacci", "10", via=node) for node in nodes]
            nodes.leader().kill()
        for run in runs:
            nodes.started[0].until_status("fibonacci", run, "Succeeded")
    jobs = admin.get(f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs").body["items"]
    assert {each["metadata"]["name"] for each in jobs} == {f"fibonacci-slimfaas-job-{run}" for run in runs}
    assert refused(plane, started) == []


@pytest.mark.parametrize("verb", ["create", "patch"])
def test_lost_write_permission_is_reported_and_recovers(
    plane: ControlPlane, admin: AdminApi, demo: list[Manifest], tmp_path: Path, verb: str
) -> None:
    role = one(demo, "Role", ACCOUNT)
    path = f"{path_of(role)}/{ACCOUNT}"
    less = copy.deepcopy(role["rules"])
    less[0]["verbs"].remove(verb)
    with checked_demonstration(plane, demo, tmp_path) as node:
        assert admin.request("PATCH", path, {"rules": less}).status == 200
        node.until(lambda: not may(admin, verb), "the right is gone")
        runs = [node.trigger("fibonacci", DependsOn=[]) for _ in range(3)]
        text = f'cannot {verb} resource "jobs"'
        node.until(lambda: any(text in each for each in problems(node)), "the missing permission is listed")
        node.until(lambda: any(text in each["Detail"] for each in node.row("fibonacci", runs[0])["Why"]), "it says why")
        assert admin.request("PATCH", path, {"rules": role["rules"]}).status == 200
        for run in runs:
            node.until_status("fibonacci", run, "Succeeded")
        node.until(lambda: problems(node) == [], "all is well again")


def test_lost_watch_permission_is_reported_and_recovers(
    plane: ControlPlane, admin: AdminApi, demo: list[Manifest], tmp_path: Path, held: HeldJob
) -> None:
    role = one(demo, "Role", ACCOUNT)
    path = f"{path_of(role)}/{ACCOUNT}"
    configured = {"fibonacci": {"Image": "none", "Command": held.command(), "NumberParallelJob": CAP}}
    one(demo, "ConfigMap", "slimfaas-config")["data"]["SlimFaas__JobsConfiguration"] = configuration(configured)
    with checked_demonstration(plane, demo, tmp_path) as node:
        runs = [node.trigger("fibonacci") for _ in range(CAP + 1)]
        for run in runs[:CAP]:
            node.until_status("fibonacci", run, "Running")
        assert admin.request("PATCH", path, {"rules": []}).status == 200
        plane.components["kube-apiserver"].kill()  # watches that were allowed would continue otherwise
        plane.start("kube-apiserver")
        node.until(lambda: "cannot list resource" in str(problems(node)), "the missing permission is listed")
        held.release()
        jobs = f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs"
        node.until(
            lambda: all(job["status"].get("succeeded") for job in admin.get(jobs).body["items"]), "they end unseen"
        )
        assert [node.row("fibonacci", run)["Status"] for run in runs] == ["Running"] * CAP + ["Queued"]
        assert admin.request("PATCH", path, {"rules": role["rules"]}).status == 200
        node.until(lambda: "cannot list resource" not in str(problems(node)), "it sees again")
        for run in runs:
            node.until_status("fibonacci", run, "Succeeded")


# ----------------------------------------------------------------------------------------------------------------------


def demonstration(
    plane: ControlPlane, objects: list[Manifest], directory: Path, **settings: str
) -> AbstractContextManager[Node]:
    """The only pod of the demonstration."""
    given = {**as_mounted(objects, directory), **settings}
    return only_pod(plane, NAMESPACE, container_environment(objects), directory / "pod", **given)


@contextmanager
def checked_demonstration(plane: ControlPlane, objects: list[Manifest], directory: Path) -> Iterator[Node]:
    """The same for an internal caller. At the end, all that happened to Jobs and pods is checked."""
    with (
        recording(plane, NAMESPACE) as recorder,
        demonstration(plane, objects, directory, SlimFaas__TrustedNetworks="127.0.0.0/8") as node,
    ):
        yield node
        check_history(recorder.until_current(), node.get("/cluster")["ClusterId"], {"fibonacci": CAP}, {})


def problems(node: Node) -> list[str]:
    return list(node.get("/jobs/status")["Problems"])


def may(admin: AdminApi, verb: str) -> bool:
    """Whether the API server lets the nodes do this to Jobs."""
    about = {"namespace": NAMESPACE, "verb": verb, "group": "batch", "resource": "jobs"}
    spec = {"user": f"system:serviceaccount:{NAMESPACE}:{ACCOUNT}", "resourceAttributes": about}
    return bool(
        admin.post("/apis/authorization.k8s.io/v1/subjectaccessreviews", {"spec": spec}).body["status"]["allowed"]
    )


def claimed(*names: str) -> list[Mapping[str, Any]]:
    """The volumes for the StatefulSet's claims with these names."""
    return [{"name": name, "persistentVolumeClaim": {"claimName": f"{name}-slimfaas-0"}} for name in names]


def add_a_dependency_of_the_other_kind(admin: AdminApi) -> None:
    """Create a StatefulSet with no replicas."""
    template = {
        "metadata": {"labels": {"app": "database"}, "annotations": {"SlimFaas/Function": "true"}},
        "spec": {"containers": [{"name": "main", "image": "axaguildev/fibonacci:latest"}]},
    }
    spec = {"replicas": 0, "selector": {"matchLabels": {"app": "database"}}, "template": template}
    metadata = {"name": "database", "namespace": NAMESPACE}
    apply(admin, [{"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": spec}])


def add_a_job_with_a_sidecar(admin: AdminApi) -> None:
    """Create a CronJob that declares a public job with `StopSidecars`."""
    main = {"name": "main", "image": "none", "command": ["sh", "-c", f"echo $SLIMJOBS_URL; {ENDLESS[-1]}"]}
    pod = {"spec": {"restartPolicy": "Never", "containers": [main, {"name": "proxy", "image": "none"}]}}
    annotations = {"SlimFaas/Job": "true", "SlimFaas/DefaultVisibility": "Public", "SlimFaas/StopSidecars": "true"}
    metadata = {"name": "meshed", "namespace": NAMESPACE, "annotations": annotations}
    spec = {"schedule": "@yearly", "suspend": True, "jobTemplate": {"spec": {"template": pod}}}
    apply(admin, [{"apiVersion": "batch/v1", "kind": "CronJob", "metadata": metadata, "spec": spec}])


def node_requests(plane: ControlPlane, started: int) -> list[Mapping[str, Any]]:
    """The nodes' requests since then."""
    user = f"system:serviceaccount:{NAMESPACE}:{ACCOUNT}"
    return [each for each in plane.audit()[started:] if each["user"]["username"] == user]


def refused(plane: ControlPlane, started: int) -> list[Mapping[str, Any]]:
    """Those of the requests that were not allowed."""
    return [each for each in node_requests(plane, started) if each["responseStatus"]["code"] in (401, 403)]


def used_rights(plane: ControlPlane, started: int) -> set[Right]:
    """The rights that the requests needed, apart from the one that every account has."""
    used = {_right(each["objectRef"], each["verb"]) for each in node_requests(plane, started)}
    return used - {("authorization.k8s.io", "selfsubjectaccessreviews", "create")}


def _right(of: Mapping[str, str], verb: str) -> Right:
    resource = f"{of['resource']}/{of['subresource']}" if "subresource" in of else of["resource"]
    return of.get("apiGroup", ""), resource, verb


def allowed(objects: list[Manifest]) -> set[Right]:
    """The rights in the Role."""
    return {
        (group, resource, verb)
        for rule in one(objects, "Role", ACCOUNT)["rules"]
        for group in rule["apiGroups"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }
