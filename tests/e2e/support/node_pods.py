"""The pods of our StatefulSet, run as processes on this machine.

They get the environment of its manifest and the token of its service account. The API server allows them only what
their Role allows.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from tests.cluster.control_plane import ControlPlane
from tests.deploy.support.pods import in_pod, pod
from tests.e2e.support.manifests import Manifest, one
from tests.support.clusters import Cluster
from tests.support.nodes import Node

ACCOUNT: Final = "slimfaas"
PODS: Final = ("slimfaas-0", "slimfaas-1", "slimfaas-2")
TOKEN_SECONDS: Final = 3600


def service_account(plane: ControlPlane, namespace: str, directory: Path, name: str = ACCOUNT) -> Path:
    """The files of a service account, as a kubelet places them in a pod."""
    directory.mkdir(exist_ok=True)
    request = {"spec": {"expirationSeconds": TOKEN_SECONDS}}
    path = f"/api/v1/namespaces/{namespace}/serviceaccounts/{name}/token"
    response = plane.api("admin").post(path, request)
    assert response.status == 201, response
    (directory / "token").write_text(response.body["status"]["token"])
    (directory / "namespace").write_text(namespace)
    (directory / "ca.crt").write_bytes(plane.layout.certificate.read_bytes())
    return directory


def container_environment(objects: list[Manifest], name: str = "slimfaas") -> Mapping[str, str]:
    """The environment of this StatefulSet's container, with the values from ConfigMaps."""
    [container] = one(objects, "StatefulSet", name)["spec"]["template"]["spec"]["containers"]
    return {each["name"]: _value(objects, each) for each in container["env"]}


def _value(objects: list[Manifest], variable: Mapping[str, Any]) -> str:
    if "value" in variable:
        return str(variable["value"])
    reference = variable["valueFrom"]["configMapKeyRef"]
    return str(one(objects, "ConfigMap", reference["name"])["data"][reference["key"]])


def as_mounted(objects: list[Manifest], directory: Path, name: str = "slimfaas") -> dict[str, str]:
    """The environment of a pod that has the ConfigMap as a file. It listens for callers on any free port."""
    mounted = directory / "SlimFaas__JobsConfiguration"
    mounted.write_text(one(objects, "ConfigMap", f"{name}-config")["data"][mounted.name])
    configuration = {"SlimFaas__JobsConfiguration": "", "SlimFaas__JobsConfigurationFile": str(mounted)}
    return {**configuration, "SlimFaas__HttpPort": "0"}


@contextmanager
def only_pod(
    plane: ControlPlane, namespace: str, environment: Mapping[str, str], directory: Path, **settings: str
) -> Iterator[Node]:
    """The pod `slimfaas-0`, alone and ready."""
    with pod_by_name(plane, namespace, "slimfaas-0", environment, directory, **settings) as node:
        yield node.ready()


def three_pods(
    plane: ControlPlane, namespace: str, environment: Mapping[str, str], directory: Path, **options: Any
) -> Cluster:
    """All pods, not started yet. They get the addresses of their peers, so they need no StatefulSet."""
    directory.mkdir(parents=True, exist_ok=True)
    build = in_pod(service_account(plane, namespace, directory / "serviceaccount"))
    return Cluster(directory, {**environment, **_location(plane, namespace)}, names=PODS, build=build, **options)


def pod_by_name(
    plane: ControlPlane, namespace: str, name: str, environment: Mapping[str, str], directory: Path, **settings: str
) -> Node:
    """A pod that finds its peers through the StatefulSet, as in production."""
    directory.mkdir(exist_ok=True)
    stateful_set, _, _ = name.rpartition("-")  # the StatefulSet, and its service account
    account = service_account(plane, namespace, directory / "serviceaccount", stateful_set)
    where = _location(plane, namespace) | {"SlimData__Directory": str(directory / "database")}
    return pod(name, directory / "database", account, {**environment, **settings, **where})


def _location(plane: ControlPlane, namespace: str) -> dict[str, str]:
    return {
        "KUBERNETES_SERVICE_HOST": "127.0.0.1",
        "KUBERNETES_SERVICE_PORT": str(plane.layout.api_port),
        "no_proxy": "127.0.0.1",
        "SlimFaas__Orchestrator": "Kubernetes",
        "SlimFaas__Namespace": namespace,
        "SlimFaas__HttpHost": "127.0.0.1",
        "SlimData__BackupDirectory": "",
    }
