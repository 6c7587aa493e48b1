"""Who counts as internal, with real pods and tokens: callers from the addresses of pods ask a node with our rights."""

from __future__ import annotations

import http.client
import itertools
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes.tokens import AUDIENCE, REVIEWS_PATH, TokenReview, is_accepted
from slimjobs.deploy.cli.client import RequestRefused
from tests.cluster.api import Api
from tests.cluster.control_plane import ControlPlane
from tests.deploy.support.nodes import Node, configuration, until
from tests.e2e.support.manifests import KUSTOMIZATIONS, Manifest, apply, built, one, path_of
from tests.e2e.support.namespaces import new_namespace
from tests.e2e.support.node_pods import ACCOUNT, only_pod

NAMES: Final = (f"callers-{number}" for number in itertools.count())
TOKENS: Final = "slimfaas-tokens"
RIGHTS: Final = (
    ("ServiceAccount", ACCOUNT),
    ("Role", ACCOUNT),
    ("RoleBinding", ACCOUNT),
    ("ClusterRole", TOKENS),
    ("ClusterRoleBinding", TOKENS),
)

STRANGER: Final = "127.0.0.9"
LET_IN, TURNED_AWAY = 200, 403
VALUE: Final = "a-value-that-is-nobodys-business"

CALL: Final = """
import http.client, os, time
for _ in range(200):
    caller = http.client.HTTPConnection("127.0.0.1", int(os.environ["PORT"]), source_address=(os.environ["ADDRESS"], 0))
    caller.request("POST", "/job/closed")
    status = caller.getresponse().status
    if status == 202:
        break
    time.sleep(0.05)
print(status)
"""
"""A pod that calls as soon as it starts may not be known yet, so it asks again."""


class Cluster:
    """A namespace with our Role, an administrator, and a node whose only job is private."""

    def __init__(self, admin: Api, name: str, rights: list[Manifest], node: Node) -> None:
        self.admin = admin
        self.name = name
        self.rights = rights
        self.node = node

    @property
    def pods(self) -> str:
        return f"/api/v1/namespaces/{self.name}/pods"

    def start(self, name: str, *command: str, metadata: dict[str, Any] | None = None, **spec: Any) -> str:
        """Start a pod. Returns its address, once it has one."""
        container = {"name": "main", "image": "none", "command": command or ("sleep", "3600.875")}
        variables = [
            {"name": "ADDRESS", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
            {"name": "PORT", "value": str(self.node.port)},
        ]
        pod = {
            "metadata": {"name": name, **(metadata or {})},
            "spec": {"containers": [{**container, "env": variables}], "restartPolicy": "Never", **spec},
        }
        answer = self.admin.post(self.pods, pod)
        assert answer.status == 201, answer
        until(lambda: "podIP" in self.status(name), f"{name} has an address")
        return str(self.status(name)["podIP"])

    def status(self, name: str) -> Any:
        return self.admin.get(f"{self.pods}/{name}").body["status"]

    def asks(self, address: str, **headers: str) -> int:
        """The status of a request for the private job from this address."""
        connection = http.client.HTTPConnection("127.0.0.1", self.node.port, timeout=20, source_address=(address, 0))
        try:
            connection.request("GET", "/job/closed", headers=headers)
            return connection.getresponse().status
        finally:
            connection.close()

    def shows(self, token: str) -> int:
        """The status for an external caller with this token."""
        return self.asks(STRANGER, Authorization=f"Bearer {token}")

    def token(self, audience: str = AUDIENCE, namespace: str = "") -> str:
        path = f"/api/v1/namespaces/{namespace or self.name}/serviceaccounts/default/token"
        answer = self.admin.post(path, {"spec": {"audiences": [audience], "expirationSeconds": 600}})
        assert answer.status == 201, answer
        return str(answer.body["status"]["token"])

    def until_asks(self, address: str, status: int) -> None:
        until(lambda: self.asks(address) == status, f"{address} is answered {status}")


@pytest.fixture
def cluster(plane: ControlPlane, tmp_path: Path) -> Iterator[Cluster]:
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
        "SlimData__Peers": "slimfaas-0=127.0.0.1:3262",
    }
    with only_pod(plane, name, settings, tmp_path / "pod") as node:
        yield Cluster(admin, name, rights, node)
    for each in rights[-2:]:
        admin.request("DELETE", f"{path_of(each)}/{TOKENS}")
    admin.request("DELETE", f"/api/v1/namespaces/{name}")


def test_a_pod_is_let_in_from_its_own_address_as_long_as_it_runs(plane: ControlPlane, cluster: Cluster) -> None:
    address = cluster.start("caller", "python3", "-c", CALL)
    until(lambda: cluster.status("caller")["phase"] == "Succeeded", "it has called")
    output = plane.layout.directory / "pods-0" / cluster.name / "caller" / "main.log"
    assert output.read_text() == "202\n"
    cluster.until_asks(address, TURNED_AWAY)
    assert cluster.status("caller")["podIP"] == address, "its address stays written down"


def test_one_that_is_deleted_or_not_trusted_any_more_is_turned_away(cluster: Cluster) -> None:
    ending, suspect = cluster.start("ending"), cluster.start("suspect")
    for address in (ending, suspect):
        cluster.until_asks(address, LET_IN)
    untrusted = {"metadata": {"annotations": {"SlimFaas/DefaultTrust": "Untrusted"}}}
    assert cluster.admin.request("PATCH", f"{cluster.pods}/suspect", untrusted).status == 200
    assert cluster.admin.request("DELETE", f"{cluster.pods}/ending").status == 200
    for address in (ending, suspect):
        cluster.until_asks(address, TURNED_AWAY)


def test_some_pods_are_never_let_in(cluster: Cluster) -> None:
    untrusted = {"annotations": {"SlimFaas/DefaultTrust": "Untrusted"}}
    strangers = [cluster.start("untrusted", metadata=untrusted), cluster.start("of-the-host", hostNetwork=True)]
    cluster.until_asks(cluster.start("known"), LET_IN)  # so the pods that were started before are known too
    assert [cluster.asks(address) for address in strangers] == [TURNED_AWAY] * 2


def test_a_token_of_the_namespace_that_is_for_us_lets_anybody_in(cluster: Cluster) -> None:
    shown = {
        cluster.token(): LET_IN,
        cluster.token("https://kubernetes.default.svc"): TURNED_AWAY,
        cluster.token("another"): TURNED_AWAY,
        cluster.token(namespace="default"): TURNED_AWAY,
        cluster.token()[:-8] + "forgery0": TURNED_AWAY,
    }
    assert {token: cluster.shows(token) for token in shown} == shown
    # The tokens' own claims are one thing. The API server must come to the same result.
    for token, status in shown.items():
        spec = {"token": token, "audiences": [AUDIENCE]}
        answer = cluster.admin.post(REVIEWS_PATH, {"spec": spec})
        review = msgspec.convert(answer.body, TokenReview)
        assert is_accepted(review.status, cluster.name) is (status == LET_IN)


def test_without_the_right_to_review_tokens_all_else_works(cluster: Cluster) -> None:
    binding = cluster.rights[-1]
    first = cluster.token()
    assert cluster.shows(first) == LET_IN
    assert cluster.admin.request("DELETE", f"{path_of(binding)}/{TOKENS}").status == 200
    until(lambda: cluster.shows(cluster.token()) == TURNED_AWAY, "the right is gone")
    until(lambda: cluster.shows(first) == TURNED_AWAY, "what was said before is forgotten")
    cluster.until_asks(cluster.start("caller"), LET_IN)
    assert cluster.asks("127.0.0.1") == LET_IN
    [told] = cluster.node.logged("cannot review tokens of callers")
    assert "cannot create resource" in told["reason"]
    apply(cluster.admin, [binding])
    until(lambda: cluster.shows(cluster.token()) == LET_IN, "the right is back")


def test_the_node_says_neither_tokens_nor_values_of_variables(cluster: Cluster) -> None:
    token = cluster.token()
    assert cluster.shows(token) == LET_IN
    variables = [{"name": "SECRET", "value": VALUE}]
    run = cluster.node.client.request("POST", "/job/closed", {"Environments": variables}).body["Id"]
    assert VALUE in json.dumps(cluster.node.row("closed", run))
    with pytest.raises(RequestRefused, match="unknown key 'Unknown'"):
        cluster.node.client.request("POST", "/job/closed", {"Environments": variables, "Unknown": VALUE})
    cluster.node.stop()
    said = json.dumps(cluster.node.messages)
    assert '"path": "/job/closed"' in said
    assert token not in said
    assert VALUE not in said


def test_actor_names_pod_and_service_account(cluster: Cluster) -> None:
    address = cluster.start("caller")
    cluster.until_asks(address, LET_IN)
    bound = {"apiVersion": "v1", "kind": "Pod", "name": "caller"}
    request = {"spec": {"audiences": [AUDIENCE], "expirationSeconds": 600, "boundObjectRef": bound}}
    issued = cluster.admin.post(f"/api/v1/namespaces/{cluster.name}/serviceaccounts/default/token", request)
    for source, token in ((address, ""), (STRANGER, issued.body["status"]["token"]), (STRANGER, cluster.token())):
        connection = http.client.HTTPConnection("127.0.0.1", cluster.node.port, timeout=20, source_address=(source, 0))
        connection.request("POST", "/job/closed", headers={"Authorization": f"Bearer {token}"} if token else {})
        assert connection.getresponse().status == 202
        connection.close()
    lines = b"".join(cluster.node.client.stream("/events?type=RunEnqueued")).splitlines()
    actors = [json.loads(line)["Actor"] for line in lines]
    assert [(actor["Address"], actor.get("Pod"), actor["ServiceAccount"]) for actor in actors] == [
        (address, "caller", "default"),
        (STRANGER, "caller", "default"),
        (STRANGER, None, "default"),
    ]
