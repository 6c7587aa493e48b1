"""Records every version of every Job and pod of a namespace, in the order in which the API server made them.

`check_history` checks what must always hold, whatever happened to the nodes. It uses only the API server.
"""

from __future__ import annotations

import http.client
import json
import socket
import ssl
import threading
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any, Final, NamedTuple

from tests.cluster.control_plane import ControlPlane
from tests.support.processes import until

COLLECTIONS: Final[Mapping[str, str]] = {"Job": "/apis/batch/v1", "Pod": "/api/v1"}
PAUSE_SECONDS: Final = 0.1
IDLE_TIMEOUT_SECONDS: Final = 5.0
TERMINAL_PHASES: Final = ("Succeeded", "Failed")
RUN: Final = "slimfaas-job-element-id"
JOB: Final = "slimfaas-job-name"
CLUSTER: Final = "slimfaas-cluster"


class ObjectVersion(NamedTuple):
    """An object at a revision. All kinds share one sequence of revisions. `change`: ADDED, MODIFIED or DELETED."""

    revision: int
    kind: str
    change: str
    object: Mapping[str, Any]

    @property
    def uid(self) -> str:
        return str(self.object["metadata"]["uid"])

    def label(self, name: str) -> str:
        return str(self.object["metadata"].get("labels", {}).get(name, ""))

    @property
    def is_released(self) -> bool:
        return self.kind == "Job" and not self.object["spec"].get("suspend", False)

    @property
    def is_alive(self) -> bool:
        """Whether any container of the pod may run."""
        if self.change == "DELETED" or self.object["spec"].get("schedulingGates"):
            return False
        return self.object["status"].get("phase") not in TERMINAL_PHASES


class Recorder:
    """The history of a namespace, as an administrator sees it."""

    def __init__(self, plane: ControlPlane, namespace: str) -> None:
        self._plane = plane
        self._namespace = namespace
        self._lock = threading.Lock()
        self._versions: dict[tuple[int, str], ObjectVersion] = {}
        self._ended = threading.Event()
        self._connections: set[http.client.HTTPSConnection] = set()
        self._threads = [threading.Thread(target=self._watch, args=(kind,), daemon=True) for kind in COLLECTIONS]

    def versions(self) -> list[ObjectVersion]:
        """Everything so far, oldest first."""
        with self._lock:
            return [self._versions[key] for key in sorted(self._versions)]

    def revision(self) -> int:
        return int(self._plane.api("admin").get(self._path("Job")).body["metadata"]["resourceVersion"])

    def until_current(self) -> list[ObjectVersion]:
        """Everything, once all present objects are recorded."""
        until(self._has_all, "everything is recorded")
        return self.versions()

    def start(self) -> None:
        for thread in self._threads:
            thread.start()

    def end(self) -> None:
        self._ended.set()
        for connection in list(self._connections):
            if connection.sock is not None:
                with suppress(OSError):
                    connection.sock.shutdown(socket.SHUT_RDWR)
        for thread in self._threads:
            thread.join(2 * IDLE_TIMEOUT_SECONDS)

    def _path(self, kind: str) -> str:
        return f"{COLLECTIONS[kind]}/namespaces/{self._namespace}/{kind.lower()}s"

    def _has_all(self) -> bool:
        seen = {each.revision for each in self.versions()}
        listed = [each for kind in COLLECTIONS for each in self._plane.api("admin").get(self._path(kind)).body["items"]]
        return all(int(each["metadata"]["resourceVersion"]) in seen for each in listed)

    # In the threads ---------------------------------------------------------------------------------------------------

    def _watch(self, kind: str) -> None:
        since = "0"
        while not self._ended.is_set():
            try:
                for line in self._lines(f"{self._path(kind)}?watch=1&resourceVersion={since}"):
                    event = json.loads(line)
                    if event["type"] == "ERROR":  # a restarted API server does not know old revisions
                        since = self._list(kind)
                        break
                    since = self._record(kind, event["type"], event["object"])
            except OSError, http.client.HTTPException:
                self._ended.wait(PAUSE_SECONDS)

    def _lines(self, path: str) -> Iterator[bytes]:
        layout = self._plane.layout
        trust = ssl.create_default_context(cafile=layout.certificate)
        connection = http.client.HTTPSConnection(
            "127.0.0.1", layout.api_port, timeout=IDLE_TIMEOUT_SECONDS, context=trust
        )
        self._connections.add(connection)
        try:
            connection.request("GET", path, headers={"Authorization": "Bearer admin"})
            response = connection.getresponse()
            while not self._ended.is_set() and (line := response.readline()):
                yield line
        finally:
            self._connections.discard(connection)
            connection.close()

    def _list(self, kind: str) -> str:
        """Record what exists now, and what does not exist any more. Returns the revision from which to watch."""
        listed = self._plane.api("admin").get(self._path(kind)).body
        there = {each["metadata"]["uid"] for each in listed["items"]}
        newest: str = listed["metadata"]["resourceVersion"]
        last = {each.uid: each for each in self.versions() if each.kind == kind}
        for uid, version in last.items():
            if uid not in there and version.change != "DELETED":
                self._add(version._replace(revision=int(newest), change="DELETED"))
        for each in listed["items"]:
            self._record(kind, "MODIFIED" if each["metadata"]["uid"] in last else "ADDED", each)
        return newest

    def _record(self, kind: str, change: str, item: Mapping[str, Any]) -> str:
        revision: str = item["metadata"]["resourceVersion"]
        self._add(ObjectVersion(int(revision), kind, change, item))
        return revision

    def _add(self, version: ObjectVersion) -> None:
        with self._lock:
            self._versions.setdefault((version.revision, version.uid), version)


@contextmanager
def recording(plane: ControlPlane, namespace: str) -> Iterator[Recorder]:
    """Record everything that happens during the block."""
    recorder = Recorder(plane, namespace)
    recorder.start()
    try:
        yield recorder
    finally:
        recorder.end()


# Checks ---------------------------------------------------------------------------------------------------------------


def check_history(
    versions: list[ObjectVersion], cluster: str, caps: Mapping[str, int], deleted: Mapping[str, int]
) -> None:
    """Fail if something forbidden happened. `deleted`: each deleted run, and the revision of the acknowledgement."""
    ours = [each for each in versions if each.label(CLUSTER) == cluster]
    _check_single_release(ours)
    _check_no_start_after_delete(ours, deleted)
    _check_caps(ours, caps)
    _check_foreign_jobs_untouched([each for each in versions if each.kind == "Job" and each.label(CLUSTER) != cluster])


def _check_single_release(ours: list[ObjectVersion]) -> None:
    released: dict[str, set[str]] = defaultdict(set)
    for each in ours:
        if each.is_released:
            released[each.label(RUN)].add(each.uid)
    several = {run: uids for run, uids in released.items() if len(uids) > 1}
    assert not several, f"more than one Job was released: {several}"


def _check_no_start_after_delete(ours: list[ObjectVersion], deleted: Mapping[str, int]) -> None:
    started: dict[str, ObjectVersion] = {}
    for each in ours:
        if each.kind == "Pod" or each.is_released:
            started.setdefault(each.uid, each)
    late = [each for each in started.values() if each.revision > deleted.get(each.label(RUN), each.revision)]
    assert not late, f"it was begun after its deletion: {late}"


def _check_caps(ours: list[ObjectVersion], caps: Mapping[str, int]) -> None:
    living: dict[str, set[str]] = defaultdict(set)
    for each in ours:
        if each.kind == "Pod":
            pods = living[each.label(JOB)]
            (pods.add if each.is_alive else pods.discard)(each.uid)
            assert len(pods) <= caps[each.label(JOB)], f"more pods than the cap of {each.label(JOB)} at {each.revision}"


def _check_foreign_jobs_untouched(foreign: list[ObjectVersion]) -> None:
    """No foreign Job may be changed, except for its status, which Kubernetes writes."""
    first: dict[str, object] = {}
    for each in foreign:
        metadata = each.object["metadata"]
        meant = (each.object["spec"], metadata.get("labels"), metadata.get("annotations"), metadata.get("finalizers"))
        assert first.setdefault(each.uid, meant) == meant, f"a foreign Job was changed: {each}"
        assert each.change != "DELETED", f"a foreign Job was deleted: {each}"


def outcomes(versions: list[ObjectVersion], cluster: str) -> Mapping[str, str]:
    """The outcome of each run, if the API server ever reported one."""
    found: dict[str, str] = {}
    for each in versions:
        if each.label(CLUSTER) != cluster or each.kind != "Job":
            continue
        for condition in each.object["status"].get("conditions", ()):
            if condition["status"] == "True" and condition["type"] in ("Complete", "Failed"):
                found[each.label(RUN)] = "Succeeded" if condition["type"] == "Complete" else "Failed"
    return found
