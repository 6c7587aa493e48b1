"""A namespace with real pods and tokens, and a node that has the permissions of our manifests."""

from __future__ import annotations

import itertools
import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from slimjobs.core.orchestrators.kubernetes.callers.tokens import AUDIENCE
from tests.cluster.api import AdminApi
from tests.cluster.control_plane import ControlPlane
from tests.e2e.support.manifests import KUSTOMIZATIONS, Manifest, apply, built, one, path_of
from tests.e2e.support.namespaces import new_namespace
from tests.e2e.support.node_pods import ACCOUNT, only_pod
from tests.support.jobs import ENDLESS
from tests.support.nodes import Node, configuration
from tests.support.ports import free_port

NAMES: Final = (f"callers-{number}" for number in itertools.count())
TOKENS: Final = "slimfaas-tokens"
RIGHTS: Final = (
    ("ServiceAccount", ACCOUNT),
    ("Role", ACCOUNT),
    ("RoleBinding", ACCOUNT),
    ("ClusterRole", TOKENS),
    ("ClusterRoleBinding", TOKENS),
)

EXTERNAL_ADDRESS: Final = "127.0.0.9"
ALLOWED, FORBIDDEN = 200, 403
VALUE: Final = "a-value-that-is-nobodys-business"


class CallersNamespace:
    """A namespace with our Role, an administrator, and a node whose only job is private."""

    def __init__(self, admin: AdminApi, name: str, rights: list[Manifest], node: Node) -> None:
        self.admin = admin
        self.name = name
        self.rights = rights
        self.node = node

    @property
    def pods(self) -> str:
        return f"/api/v1/namespaces/{self.name}/pods"

    def start(self, name: str, *command: str, metadata: dict[str, Any] | None = None, **spec: Any) -> str:
        """Start a pod. Returns its address, once it has one."""
        container = {"name": "main", "image": "none", "command": command or ENDLESS}
        variables = [
            {"name": "ADDRESS", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
            {"name": "PORT", "value": str(self.node.port)},
        ]
        pod = {
            "metadata": {"name": name, **(metadata or {})},
            "spec": {"containers": [{**container, "env": variables}], "restartPolicy": "Never", **spec},
        }
        response = self.admin.post(self.pods, pod)
        assert response.status == 201, response
        self.node.until(lambda: "podIP" in self.status(name), f"{name} has an address")
        return str(self.status(name)["podIP"])

    def status(self, name: str) -> Any:
        return self.admin.get(f"{self.pods}/{name}").body["status"]

    def status_from(self, address: str, **headers: str) -> int:
        """The status of a request for the private job from this address."""
        return self.node.request("GET", "/job/closed", headers=headers, source=address).status

    def status_with_token(self, token: str) -> int:
        """The status for an external caller with this token."""
        return self.status_from(EXTERNAL_ADDRESS, Authorization=f"Bearer {token}")

    def token(self, audience: str = AUDIENCE, namespace: str = "") -> str:
        path = f"/api/v1/namespaces/{namespace or self.name}/serviceaccounts/default/token"
        response = self.admin.post(path, {"spec": {"audiences": [audience], "expirationSeconds": 600}})
        assert response.status == 201, response
        return str(response.body["status"]["token"])

    def until_status_from(self, address: str, status: int) -> None:
        self.node.until(lambda: self.status_from(address) == status, f"{address} gets {status}")


@contextmanager
def callers_namespace(plane: ControlPlane, tmp_path: Path) -> Iterator[CallersNamespace]:
    admin, name = plane.api("admin"), next(NAMES)
    overlay = {
        "namespace": name,
        "resources": [str(KUSTOMIZATIONS / "base")],
        "components": [str(KUSTOMIZATIONS / "components" / "tokens")],
    }
    (tmp_path / "kustomization.yaml").write_text(json.dumps(overlay))
    objects = built(tmp_path)
    rights = [one(objects, *each) for each in RIGHTS]
    new_namespace(admin, name)
    apply(admin, rights)
    settings = {
        "SlimFaas__JobsConfiguration": configuration({"closed": {"Image": "none", "Visibility": "Private"}}),
        "SlimFaas__HttpPort": "0",
        "SlimFaas__LogLevel": "debug",
        "SlimFaas__TrustedNetworks": "127.0.0.1/32",
        "SlimData__Peers": f"slimfaas-0=127.0.0.1:{free_port()}",
    }
    with only_pod(plane, name, settings, tmp_path / "pod") as node:
        yield CallersNamespace(admin, name, rights, node)
    for each in rights[-2:]:
        admin.request("DELETE", f"{path_of(each)}/{TOKENS}")
    admin.request("DELETE", f"/api/v1/namespaces/{name}")
