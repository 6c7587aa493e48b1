"""Namespaces that tests create and remove."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from tests.cluster.api import AdminApi
from tests.support.processes import until


def new_namespace(api: AdminApi, name: str, labels: Mapping[str, str] | None = None) -> None:
    """Create a namespace in which pods can start."""
    response = api.post("/api/v1/namespaces", {"metadata": {"name": name, "labels": labels or {}}})
    assert response.status == 201, response
    await_account(api, name)


@contextmanager
def temporary_namespace(api: AdminApi) -> Iterator[str]:
    """A new namespace with a generated name. It is deleted afterwards, without waiting for that."""
    response = api.post("/api/v1/namespaces", {"metadata": {"generateName": "slimjobs-test-"}})
    assert response.status == 201, response
    name: str = response.body["metadata"]["name"]
    try:
        await_account(api, name)
        yield name
    finally:
        api.request("DELETE", f"/api/v1/namespaces/{name}")


def await_account(api: AdminApi, namespace: str) -> None:
    """Wait for the default service account, which the control plane creates. Pods need it."""
    path = f"/api/v1/namespaces/{namespace}/serviceaccounts/default"
    until(lambda: api.get(path).status == 200, "pods have an account", pause=0.05)


def remove_namespace(api: AdminApi, name: str) -> None:
    """Delete a namespace, and wait until it is gone."""
    path = f"/api/v1/namespaces/{name}"
    api.request("DELETE", path)
    until(lambda: api.get(path).status == 404, f"{name} is gone", pause=0.2)


def ungated_pods(api: AdminApi, path: str) -> list[Any]:
    """The pods at this path that have no scheduling gate. A test that plays the kubelet must wait for these."""
    return [pod for pod in api.get(path).body["items"] if "schedulingGates" not in pod["spec"]]
