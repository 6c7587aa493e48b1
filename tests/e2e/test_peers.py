"""A pod learns its peers from a real API server, if its service account may read the StatefulSet."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import pytest
import trio

from slimjobs.core.configuration.settings.stateful_set import StatefulSet, peers_of
from slimjobs.core.orchestrators.kubernetes.api_server.access import PodAccess
from slimjobs.core.orchestrators.kubernetes.api_server.api import open_api
from slimjobs.core.orchestrators.kubernetes.discovery.stateful_sets import LookupTimeout, Timeouts, find_stateful_set
from tests.cluster.api import AdminApi
from tests.cluster.control_plane import ControlPlane
from tests.deploy.support.pods import pod
from tests.timing import until

NAMESPACES: Final = (f"peers-{number}" for number in itertools.count())
RBAC: Final = "rbac.authorization.k8s.io"
SHORT: Final = Timeouts(total_seconds=2, attempt_seconds=5, pause_seconds=0.1)
LONG: Final = Timeouts(total_seconds=20, attempt_seconds=5, pause_seconds=0.1)


class PeersNamespace:
    """A new namespace with a service account `slimjobs`, which may do nothing yet, and the files of that account."""

    def __init__(self, plane: ControlPlane, service_account: Path) -> None:
        self.api: AdminApi = plane.api("admin")
        self.name = next(NAMESPACES)
        self.files = service_account
        self.environment = {
            "KUBERNETES_SERVICE_HOST": "127.0.0.1",
            "KUBERNETES_SERVICE_PORT": str(plane.layout.api_port),
        }
        self.post("/api/v1/namespaces", {"metadata": {"name": self.name}})
        accounts = f"/api/v1/namespaces/{self.name}/serviceaccounts"
        self.post(accounts, {"metadata": {"name": "slimjobs"}})
        token = self.post(f"{accounts}/slimjobs/token", {"spec": {}})["status"]["token"]
        (self.files / "token").write_text(token)
        (self.files / "namespace").write_text(self.name)
        (self.files / "ca.crt").write_bytes(plane.layout.certificate.read_bytes())

    @property
    def stateful_sets(self) -> str:
        return f"/apis/apps/v1/namespaces/{self.name}/statefulsets"

    def post(self, path: str, given: dict[str, object]) -> Any:
        response = self.api.post(path, given)
        assert response.status == 201, response
        return response.body

    def create(self, replicas: int, **spec: object) -> None:
        """Create the StatefulSet `slimjobs`. No node matches its pods, so they never start."""
        labels = {"app": "slimjobs"}
        nowhere = {"nodeSelector": {"for": "nobody"}, "containers": [{"name": "main", "image": "none"}]}
        template = {"metadata": {"labels": labels}, "spec": nowhere}
        given = {"serviceName": "nodes", "replicas": replicas, "selector": {"matchLabels": labels}}
        self.post(
            self.stateful_sets, {"metadata": {"name": "slimjobs"}, "spec": {**given, "template": template, **spec}}
        )

    def scale(self, replicas: int) -> None:
        """Set the number of replicas, whatever its controller writes at the same time."""
        path = f"{self.stateful_sets}/slimjobs/scale"
        assert self.api.request("PATCH", path, {"spec": {"replicas": replicas}}).status == 200

    def grant_role(self) -> None:
        """Give the service account the Role that the messages recommend."""
        roles = f"/apis/{RBAC}/v1/namespaces/{self.name}"
        rule = {"apiGroups": ["apps"], "resources": ["statefulsets"], "verbs": ["get"]}
        self.post(f"{roles}/roles", {"metadata": {"name": "peers"}, "rules": [rule]})
        role = {"apiGroup": RBAC, "kind": "Role", "name": "peers"}
        subject = {"kind": "ServiceAccount", "name": "slimjobs", "namespace": self.name}
        self.post(f"{roles}/rolebindings", {"metadata": {"name": "peers"}, "roleRef": role, "subjects": [subject]})

    async def found(self, timeouts: Timeouts = LONG) -> StatefulSet | None:
        async with open_api(PodAccess(self.files, self.environment)) as api:
            return await find_stateful_set(api, self.name, "slimjobs", timeouts)


@pytest.fixture
def namespace(plane: ControlPlane, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[PeersNamespace]:
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    files = tmp_path / "serviceaccount"
    files.mkdir()
    made = PeersNamespace(plane, files)
    yield made
    assert made.api.request("DELETE", f"/api/v1/namespaces/{made.name}").status == 200


async def test_lookup_returns_service_and_replicas(namespace: PeersNamespace) -> None:
    namespace.create(3)
    namespace.grant_role()
    found = await namespace.found()
    assert found == StatefulSet("slimjobs", namespace.name, "nodes", 3, is_ordered=True)
    assert [peer.host for peer in peers_of(found, 0, 3262)] == [
        f"slimjobs-{ordinal}.nodes.{namespace.name}.svc" for ordinal in range(3)
    ]


async def test_lookup_follows_scaling(namespace: PeersNamespace) -> None:
    namespace.create(3, ordinals={"start": 2})
    namespace.grant_role()
    namespace.scale(5)
    assert await namespace.found() == StatefulSet("slimjobs", namespace.name, "nodes", 5, first=2, is_ordered=True)
    namespace.scale(0)
    assert await namespace.found() == StatefulSet("slimjobs", namespace.name, "nodes", 0, first=2, is_ordered=True)


async def test_stateful_set_may_have_no_service(namespace: PeersNamespace) -> None:
    namespace.create(3, serviceName="")
    namespace.grant_role()
    assert await namespace.found() == StatefulSet("slimjobs", namespace.name, "", 3, is_ordered=True)


async def test_missing_stateful_set_is_none(namespace: PeersNamespace) -> None:
    namespace.grant_role()
    assert await namespace.found() is None


async def test_forbidden_lookup_times_out(namespace: PeersNamespace) -> None:
    expected = f'status 403: statefulsets.apps "slimjobs" is forbidden: .*serviceaccount:{namespace.name}:slimjobs'
    with pytest.raises(LookupTimeout, match=expected):
        await namespace.found(SHORT)
    namespace.create(3)
    with pytest.raises(LookupTimeout, match=expected):
        await namespace.found(SHORT)


async def test_lookup_waits_for_permission(namespace: PeersNamespace) -> None:
    namespace.create(1)
    found: list[StatefulSet | None] = []

    async def look_up() -> None:
        found.append(await find_stateful_set(api, namespace.name, "slimjobs", LONG))

    async with open_api(PodAccess(namespace.files, namespace.environment)) as api, trio.open_nursery() as nursery:
        nursery.start_soon(look_up)
        await until(lambda: api.counts["get", "statefulsets"] > 1)
        assert found == []
        await trio.to_thread.run_sync(namespace.grant_role)
    assert found == [StatefulSet("slimjobs", namespace.name, "nodes", 1, is_ordered=True)]


async def test_invalid_token_times_out(namespace: PeersNamespace) -> None:
    (namespace.files / "token").write_text("nobody")
    with pytest.raises(LookupTimeout, match="status 401: Unauthorized"):
        await namespace.found(SHORT)


@pytest.mark.real_start
def test_startup_waits_for_api_server(plane: ControlPlane, namespace: PeersNamespace, tmp_path: Path) -> None:
    namespace.create(1)
    namespace.grant_role()
    plane.components["kube-apiserver"].kill()
    with pod("slimjobs-0", tmp_path / "data", namespace.files, namespace.environment) as node:
        node.expect_log("cannot read the StatefulSet; retrying")
        plane.start("kube-apiserver")
        assert [row["Name"] for row in node.get("/cluster")["Members"]] == ["slimjobs-0"]
        node.stop()


@pytest.mark.real_start
def test_pod_without_permission_never_starts_alone(namespace: PeersNamespace, tmp_path: Path) -> None:
    namespace.create(3)
    with pod("slimjobs-0", tmp_path / "data", namespace.files, namespace.environment) as node:
        node.expect_log("cannot read the StatefulSet; retrying")
        node.stop()
    assert not (tmp_path / "data").exists()
