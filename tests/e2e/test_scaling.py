"""`kubectl scale` is all that it takes to have more or fewer nodes. Callers do not notice."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from threading import Event, Thread

import pytest

from tests.cluster.api import AdminApi
from tests.cluster.control_plane import ControlPlane
from tests.e2e.support.manifests import NAMESPACE, Manifest, one, path_of
from tests.e2e.support.node_pods import as_mounted, container_environment, pod_by_name
from tests.support.nodes import Node


class ScaledPods:
    """The pods of the demonstration's StatefulSet. Each name keeps its disk."""

    def __init__(self, plane: ControlPlane, admin: AdminApi, demo: list[Manifest], directory: Path) -> None:
        self._plane, self._admin, self._demo, self._directory = plane, admin, demo, directory
        self._settings = {**as_mounted(demo, directory), "SlimFaas__TrustedNetworks": "127.0.0.0/8"}
        self._running = ExitStack()
        self.nodes: list[Node] = []

    def scale(self, replicas: int) -> None:
        """Scale to this many, and wait until new pods are ready and removed ones have ended."""
        path = f"{path_of(one(self._demo, 'StatefulSet', 'slimfaas'))}/slimfaas/scale"
        assert self._admin.request("PATCH", path, {"spec": {"replicas": replicas}}).status == 200
        gone, self.nodes = self.nodes[replicas:], self.nodes[:replicas]
        for node in gone:
            node.signal(signal.SIGTERM)
        assert {node.exit_code() for node in gone} <= {0}
        self.nodes += [self._start(f"slimfaas-{ordinal}") for ordinal in range(len(self.nodes), replicas)]
        assert all(node.ready() for node in self.nodes)
        members = self.nodes[0].get("/cluster")["Members"]
        assert [row["Name"] for row in members if row["Voter"]] == [f"slimfaas-{each}" for each in range(replicas)]

    def _start(self, name: str) -> Node:
        directory = self._directory / name
        pod = pod_by_name(self._plane, NAMESPACE, name, container_environment(self._demo), directory, **self._settings)
        return self._running.enter_context(pod)

    def end(self) -> None:
        self._running.close()


@pytest.fixture
def pods(plane: ControlPlane, admin: AdminApi, demo: list[Manifest], tmp_path: Path) -> Iterator[ScaledPods]:
    made = ScaledPods(plane, admin, demo, tmp_path)
    yield made
    made.end()


@contextmanager
def continuous_triggers(node: Node) -> Iterator[list[str]]:
    """Trigger one run after the other during the block. Yields their ids."""
    accepted: list[str] = []
    enough = Event()

    def trigger() -> None:
        while not enough.wait(0.01):
            accepted.append(node.trigger("fibonacci", DependsOn=["nobody"]))

    thread = Thread(target=trigger)
    thread.start()
    try:
        yield accepted
    finally:
        enough.set()
        thread.join()


def test_scaling_up_and_down_loses_no_trigger(pods: ScaledPods) -> None:
    pods.scale(1)
    with continuous_triggers(pods.nodes[0]) as accepted:
        for replicas in (3, 5, 1, 3):
            pods.scale(replicas)
    assert sorted(run.id for run in pods.nodes[2].client.runs(job="fibonacci")) == sorted(accepted)
