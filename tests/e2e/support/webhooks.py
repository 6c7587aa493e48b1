"""Faulty admission control: a webhook that never responds, and a policy that strips scheduling gates."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from tests.cluster.api import AdminApi
from tests.support.ports import free_port
from tests.support.processes import until

PATH: Final = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
SECONDS: Final = 60.0


@contextmanager
def silent_webhook(admin: AdminApi, namespace: str, resource: str, seconds: int) -> Iterator[socket.socket]:
    """Hold up each creation of "jobs" or "pods" for this long. Yields the webhook's listening socket.

    Each creation makes a connection to it, and goes on as soon as that is closed, or its TLS handshake times out.
    """

    def hook(of: str, port: int, policy: str) -> object:
        return {
            "name": f"{of}.example.com",
            "clientConfig": {"url": f"https://127.0.0.1:{port}"},
            "rules": [{"apiGroups": ["*"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": [of]}],
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "timeoutSeconds": seconds,
            "failurePolicy": policy,
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
        }

    # A second hook, on a closed port, refuses Secrets. That shows when the configuration is in force.
    def is_in_force() -> bool:
        probe = {"metadata": {"name": "probe"}}
        return admin.post(f"/api/v1/namespaces/{namespace}/secrets?dryRun=All", probe).status == 500

    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(SECONDS)
        hooks = [hook(resource, silent.getsockname()[1], "Ignore"), hook("secrets", free_port(), "Fail")]
        assert admin.post(PATH, {"metadata": {"name": namespace}, "webhooks": hooks}).status == 201
        try:
            until(is_in_force, "the webhook is in force", pause=0.1)
            yield silent
        finally:
            admin.request("DELETE", f"{PATH}/{namespace}")


@contextmanager
def stripped_gates(admin: AdminApi, namespace: str) -> Iterator[None]:
    """Remove the scheduling gates of new pods, like a webhook that has the types of Kubernetes 1.25."""
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    removal = "[JSONPatch{op: 'remove', path: '/spec/schedulingGates'}]"
    policy = {
        "matchConstraints": {
            "resourceRules": [rule],
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
        },
        "matchConditions": [{"name": "gated", "expression": "has(object.spec.schedulingGates)"}],
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": removal}}],
        "reinvocationPolicy": "Never",
    }
    base = "/apis/admissionregistration.k8s.io/v1/mutatingadmission"
    specs = {f"{base}policies": policy, f"{base}policybindings": {"policyName": namespace}}

    def keeps_gates() -> bool | None:
        spec = {"containers": [{"name": "main", "image": "none"}], "schedulingGates": [{"name": "probe"}]}
        probe = {"metadata": {"name": "probe"}, "spec": spec}
        response = admin.post(f"/api/v1/namespaces/{namespace}/pods?dryRun=All", probe)
        return "schedulingGates" in response.body["spec"] if response.status == 201 else None

    try:
        for path, spec in specs.items():
            assert admin.post(path, {"metadata": {"name": namespace}, "spec": spec}).status == 201
        until(lambda: keeps_gates() is False, "the policy is in force", pause=0.1)
        yield
    finally:
        for path in specs:
            admin.request("DELETE", f"{path}/{namespace}")
    until(keeps_gates, "the policy is gone", pause=0.1)
