"""slimjobs as pods of a real cluster, seen by an administrator and by a caller of its Service."""

from __future__ import annotations

import json
import secrets
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from slimjobs.client import Client, ClientError
from tests.cluster.api import AdminApi, by_kubeconfig
from tests.e2e.kubelet.support.images import NODE
from tests.e2e.support.chart import CHART, release
from tests.e2e.support.manifests import Manifest, apply, path_of
from tests.e2e.support.namespaces import temporary_namespace
from tests.support.processes import until

SECONDS: Final = 300.0


def eventually(predicate, description) -> Any:
    """`until`, for conditions that take seconds and cost a request."""
    return until(predicate, description, SECONDS, pause=0.5)


class Installation:
    """The StatefulSet and the Service `slimfaas` of a namespace. Requests to the Service carry `token`."""

    def __init__(self, admin: AdminApi, namespace: str, kubeconfig: Path) -> None:
        self.admin = admin
        self.namespace = namespace
        self.token: str | None = None
        self._kubeconfig = kubeconfig
        self._core = f"/api/v1/namespaces/{namespace}"
        self._stateful_set = f"/apis/apps/v1/namespaces/{namespace}/statefulsets/slimfaas"

    def apply(self, *objects: Manifest) -> None:
        for each in objects:
            for named in (each["metadata"], *each.get("subjects", ())):
                named["namespace"] = self.namespace
        apply(self.admin, [*objects])

    def create_token(self) -> None:
        """Choose `token`, and put it into the Secret `access`."""
        self.token = secrets.token_hex(32)
        secret = {"metadata": {"name": "access"}, "stringData": {"tokens": f"tester:{self.token}"}}
        self.apply({"apiVersion": "v1", "kind": "Secret", **secret})

    def install_chart(self, chart: Path = CHART, node_image: str = NODE, **values: Any) -> None:
        """As `helm install slimfaas` does."""
        self.apply(*self._release("install", chart, node_image, values))

    def upgrade_chart(self, **values: Any) -> None:
        """As `helm upgrade slimfaas` does, if no object is added or removed."""
        for each in self._release("upgrade", CHART, NODE, values):
            response = self.admin.request("PATCH", f"{path_of(each)}/{each['metadata']['name']}", each)
            assert response.status == 200, response

    def _release(self, command: str, chart: Path, node_image: str, values: dict[str, Any]) -> list[Manifest]:
        [cluster] = (each["cluster"] for each in json.loads(self._kubeconfig.read_text())["clusters"])
        access = command, cluster["server"], cluster["certificate-authority"], "admin"
        repository, _, tag = node_image.partition(":")
        chosen = {"image": {"repository": repository, "tag": tag}, "storage": {"className": "disk"}, **values}
        return release("slimfaas", self.namespace, access, chart, **chosen)

    def pods(self, selector: str = "app=slimfaas") -> list[Manifest]:
        return self.admin.get(f"{self._core}/pods?labelSelector={selector}").body["items"]

    def pods_of(self, run: str) -> list[Manifest]:
        return self.pods(f"slimfaas-job-element-id={run}")

    def log(self, pod: Manifest) -> str:
        return str(self.admin.get(f"{self._core}/pods/{pod['metadata']['name']}/log").body)

    def scale(self, replicas: int) -> None:
        assert self.admin.request("PATCH", self._stateful_set, {"spec": {"replicas": replicas}}).status == 200

    def roll_out(self) -> None:
        """Replace the pods one by one, as `kubectl rollout restart` does."""
        template = {"metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": str(time.time())}}}
        assert self.admin.request("PATCH", self._stateful_set, {"spec": {"template": template}}).status == 200

    def delete_pods(self) -> None:
        assert self.admin.request("DELETE", f"{self._core}/pods?labelSelector=app=slimfaas").status == 200

    def until_ready(self, replicas: int, without: list[Manifest] = ()) -> list[Manifest]:
        """Wait for this many ready pods other than those, and for the Service. No container may have been restarted."""
        old = {pod["metadata"]["uid"] for pod in without}

        def ready_pods() -> list[Manifest]:
            pods = [pod for pod in self.pods() if pod["metadata"]["uid"] not in old]
            pods = [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]
            states = [(pod, each) for pod in pods for each in pod["status"].get("containerStatuses", ())]
            assert [each for _, each in states if each["restartCount"]] == []
            return [pod for pod, each in states if each["ready"]]

        eventually(lambda: len(ready_pods()) == replicas and self.serves(), f"{replicas} pods are ready")
        return ready_pods()

    def serves(self) -> bool:
        try:
            self.request("GET", "/jobs/status")
        except ClientError:
            return False
        return True

    def client(self) -> Client:
        """A caller from outside the cluster. Of a headless Service it reaches the first pod."""
        address = self.admin.get(f"{self._core}/services/slimfaas").body["spec"]["clusterIP"]
        host = self.pods()[0]["status"]["podIP"] if address == "None" else address
        return Client(f"http://{host}:5000", token=self.token, retry_seconds=10)

    def request(self, method: str, path: str, body: object = None) -> Any:
        return self.client().request(method, path, body).body

    def metrics(self) -> str:
        return b"".join(self.client().stream("/metrics")).decode()

    def trigger(self, job: str, *arguments: str) -> str:
        return self.request("POST", f"/job/{job}", {"Args": [*arguments]} if arguments else {})["Id"]

    def result(self, job: str, run: str) -> dict[str, Any]:
        """The run, once it has ended."""
        path = f"/job/{job}/{run}"
        eventually(lambda: self.request("GET", path)["Status"] in ("Succeeded", "Failed"), f"{job}/{run} ends")
        return self.request("GET", path)

    def output(self, job: str, run: str) -> str:
        return b"".join(self.client().stream(f"/job/{job}/{run}/logs")).decode()


@contextmanager
def new_installation(kubeconfig: Path) -> Iterator[Installation]:
    """An empty namespace. The logs of its nodes are printed at the end, so pytest shows them after a failure."""
    with by_kubeconfig(kubeconfig) as admin, temporary_namespace(admin) as namespace:
        installation = Installation(admin, namespace, kubeconfig)
        try:
            yield installation
        finally:
            for pod in installation.pods():
                print(pod["metadata"]["name"], installation.log(pod), sep=":\n")  # noqa: T201
