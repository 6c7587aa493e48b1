"""Which callers are internal, with real pods and tokens. The node has the permissions of our manifests."""

from __future__ import annotations

import json
from typing import Final

import msgspec
import pytest

from slimjobs.client import RequestRefused
from slimjobs.core.orchestrators.kubernetes.callers.tokens import AUDIENCE, REVIEWS_PATH, TokenReview, is_accepted
from tests.cluster.control_plane import ControlPlane
from tests.e2e.support.callers import (
    ALLOWED,
    EXTERNAL_ADDRESS,
    FORBIDDEN,
    TOKENS,
    VALUE,
    CallersNamespace,
    callers_namespace,
)
from tests.e2e.support.manifests import apply, path_of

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
"""A pod that calls as soon as it starts may not be known yet, so it retries."""


@pytest.fixture
def cluster(plane, tmp_path):
    with callers_namespace(plane, tmp_path) as namespace:
        yield namespace


def test_running_pod_is_internal(plane: ControlPlane, cluster: CallersNamespace) -> None:
    address = cluster.start("caller", "python3", "-c", CALL)
    cluster.node.until(lambda: cluster.status("caller")["phase"] == "Succeeded", "it has called")
    output = plane.layout.directory / "pods-0" / cluster.name / "caller" / "main.log"
    assert output.read_text() == "202\n"
    cluster.until_status_from(address, FORBIDDEN)
    assert cluster.status("caller")["podIP"] == address, "its address stays written down"


def test_deleted_or_untrusted_pod_is_external(cluster: CallersNamespace) -> None:
    ending, suspect = cluster.start("ending"), cluster.start("suspect")
    for address in (ending, suspect):
        cluster.until_status_from(address, ALLOWED)
    untrusted = {"metadata": {"annotations": {"SlimFaas/DefaultTrust": "Untrusted"}}}
    assert cluster.admin.request("PATCH", f"{cluster.pods}/suspect", untrusted).status == 200
    assert cluster.admin.request("DELETE", f"{cluster.pods}/ending").status == 200
    for address in (ending, suspect):
        cluster.until_status_from(address, FORBIDDEN)


def test_untrusted_and_host_network_pods_are_external(cluster: CallersNamespace) -> None:
    untrusted = {"annotations": {"SlimFaas/DefaultTrust": "Untrusted"}}
    foreign = [cluster.start("untrusted", metadata=untrusted), cluster.start("of-the-host", hostNetwork=True)]
    cluster.until_status_from(cluster.start("known"), ALLOWED)  # so the pods that were started before are known too
    assert [cluster.status_from(address) for address in foreign] == [FORBIDDEN] * 2


def test_token_needs_our_namespace_and_audience(cluster: CallersNamespace) -> None:
    shown = {
        cluster.token(): ALLOWED,
        cluster.token("https://kubernetes.default.svc"): FORBIDDEN,
        cluster.token("another"): FORBIDDEN,
        cluster.token(namespace="default"): FORBIDDEN,
        cluster.token()[:-8] + "forgery0": FORBIDDEN,
    }
    assert {token: cluster.status_with_token(token) for token in shown} == shown
    # The tokens' own claims are one thing. The API server must come to the same result.
    for token, status in shown.items():
        spec = {"token": token, "audiences": [AUDIENCE]}
        response = cluster.admin.post(REVIEWS_PATH, {"spec": spec})
        review = msgspec.convert(response.body, TokenReview)
        assert is_accepted(review.status, cluster.name) is (status == ALLOWED)


def test_missing_review_permission_affects_only_tokens(cluster: CallersNamespace) -> None:
    def offers_tokens() -> bool:
        return "ServiceAccount" in cluster.node.get("/whoami")["TokenKinds"]

    binding = cluster.rights[-1]
    cluster.node.until(offers_tokens, "/whoami offers tokens")
    first = cluster.token()
    assert cluster.status_with_token(first) == ALLOWED
    assert cluster.admin.request("DELETE", f"{path_of(binding)}/{TOKENS}").status == 200
    cluster.node.until(lambda: cluster.status_with_token(cluster.token()) == FORBIDDEN, "the right is gone")
    cluster.node.until(lambda: cluster.status_with_token(first) == FORBIDDEN, "the cached review has expired")
    cluster.until_status_from(cluster.start("caller"), ALLOWED)
    assert cluster.status_from("127.0.0.1") == ALLOWED
    cluster.node.until(lambda: not offers_tokens(), "/whoami offers none")
    apply(cluster.admin, [binding])
    cluster.node.until(lambda: cluster.status_with_token(cluster.token()) == ALLOWED, "the right is back")
    cluster.node.stop()
    [message] = cluster.node.logged("cannot review tokens of callers")
    assert "cannot create resource" in message["reason"]


def test_logs_contain_no_tokens_or_variable_values(cluster: CallersNamespace) -> None:
    token = cluster.token()
    assert cluster.status_with_token(token) == ALLOWED
    variables = [{"name": "SECRET", "value": VALUE}]
    run = cluster.node.trigger("closed", Environments=variables)
    assert VALUE in json.dumps(cluster.node.row("closed", run))
    with pytest.raises(RequestRefused, match="unknown key 'Unknown'"):
        cluster.node.client.request("POST", "/job/closed", {"Environments": variables, "Unknown": VALUE})
    cluster.node.stop()
    logged = json.dumps(cluster.node.messages)
    assert '"path": "/job/closed"' in logged
    assert token not in logged
    assert VALUE not in logged


def test_actor_names_pod_and_service_account(cluster: CallersNamespace) -> None:
    address = cluster.start("caller")
    cluster.until_status_from(address, ALLOWED)
    bound = {"apiVersion": "v1", "kind": "Pod", "name": "caller"}
    request = {"spec": {"audiences": [AUDIENCE], "expirationSeconds": 600, "boundObjectRef": bound}}
    issued = cluster.admin.post(f"/api/v1/namespaces/{cluster.name}/serviceaccounts/default/token", request)
    for source, token in (
        (address, ""),
        (EXTERNAL_ADDRESS, issued.body["status"]["token"]),
        (EXTERNAL_ADDRESS, cluster.token()),
    ):
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        assert cluster.node.request("POST", "/job/closed", headers=headers, source=source).status == 202
    lines = b"".join(cluster.node.client.stream("/events?type=RunEnqueued")).splitlines()
    actors = [json.loads(line)["Actor"] for line in lines]
    assert [(actor["Address"], actor.get("Pod"), actor["ServiceAccount"]) for actor in actors] == [
        (address, "caller", "default"),
        (EXTERNAL_ADDRESS, "caller", "default"),
        (EXTERNAL_ADDRESS, None, "default"),
    ]
