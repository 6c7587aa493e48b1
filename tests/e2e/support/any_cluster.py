"""A namespace of any Kubernetes cluster, and a node that runs its jobs there."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from tests.cluster.api import AdminApi
from tests.support.nodes import Node, node

SECONDS: Final = 60.0


class Namespace:
    """A namespace, as an administrator sees it."""

    def __init__(self, kubeconfig: Path, api: AdminApi, name: str) -> None:
        self.kubeconfig = kubeconfig
        self.api = api
        self.name = name

    def path(self, group: str, kind: str, name: str = "") -> str:
        collection = (
            f"/apis/{group}/v1/namespaces/{self.name}/{kind}" if group else f"/api/v1/namespaces/{self.name}/{kind}"
        )
        return f"{collection}/{name}" if name else collection

    def jobs(self) -> dict[str, Mapping[str, Any]]:
        return {each["metadata"]["name"]: each for each in self.api.get(self.path("batch", "jobs")).body["items"]}

    def running_pods(self, job: str) -> list[str]:
        """The names of the running pods of all Jobs that had this name."""
        query = f"labelSelector=job-name={job}&fieldSelector=status.phase=Running"
        return [each["metadata"]["name"] for each in self.api.get(f"{self.path('', 'pods')}?{query}").body["items"]]

    def may_all_expire(self) -> bool:
        """Whether every Job has the time to live of its definition."""
        return all(job["spec"]["ttlSecondsAfterFinished"] == 36000 for job in self.jobs().values())

    def post(self, group: str, kind: str, written: dict[str, Any]) -> None:
        response = self.api.post(self.path(group, kind), written)
        assert response.status == 201, response


@contextmanager
def serving(namespace: Namespace, directory: Path, definitions: Mapping[str, Any], **settings: str) -> Iterator[Node]:
    """A node that runs its jobs in this namespace, with the rights of an administrator."""
    with node(
        directory,
        definitions,
        SlimFaas__Orchestrator="Kubernetes",
        SlimFaas__Namespace=namespace.name,
        SlimFaas__HttpHost="127.0.0.1",
        SlimFaas__TrustedNetworks="127.0.0.0/8",
        KUBECONFIG=str(namespace.kubeconfig),
        **settings,
    ) as running:
        yield running.ready()
