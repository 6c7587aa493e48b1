"""Runs programs through slimjobs and as plain Jobs, stops both in the same way, and collects what has happened."""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from pathlib import Path
from typing import Any, Final, NamedTuple

from slimjobs.client import Client, NotFound
from tests.e2e.kubelet.support.cluster import RealCluster
from tests.e2e.kubelet.support.installation import Installation
from tests.e2e.kubelet.support.ledger import MOUNT, Attempt, Ledger
from tests.e2e.kubelet.support.workload import Workload
from tests.e2e.support.manifests import Manifest
from tests.support.processes import until

SCRIPT: Final = Path(__file__).with_name("stoppable.sh")
TAINT: Final = {"key": "slimjobs.test/stop", "effect": "NoExecute"}
VARIABLES: Final = {"JOB": "metadata.labels['job-name']", "POD": "metadata.name"}
BACKOFF_LIMIT: Final = 3
SECONDS: Final = 900
"""The limit of each wait, and the grace period of the programs that exit by themselves."""
KILL_SECONDS: Final = 20
"""The grace period of the program that ignores the signal."""
OVERLAP_SECONDS: Final = 10
"""How long a stopped program works on, so that a pod which starts too early would meet it in the ledger."""
LATE_SECONDS: Final = 60
"""How long after a run's end we wait for its warning and its kept output."""


class Way(NamedTuple):
    """A way to stop pods, and the pods that it needs."""

    stop: Callable[[Trials, Sequence[Manifest]], AbstractContextManager[None]]
    """Stops the pods, and lets their programs exit. Its block lasts until they have ended."""
    pod: Callable[[Manifest], Manifest] = lambda container: {"containers": [container]}
    """The pod's spec around the program's container."""
    provocation: str = ""
    stops: int = 1
    keys: Mapping[str, Any] = {}
    """Keys of the definition. The plain Job gets `BackoffLimit` and `RestartPolicy` too."""
    installation: str = "gated"


class Evidence(NamedTuple):
    """What has become of one program. The runs are responses to `GET /runs/{id}`."""

    run: Mapping[str, Any]
    attempts: list[Attempt]
    next_run: Mapping[str, Any]  # it was queued behind the run, for the job's only slot
    next_attempts: list[Attempt]
    plain_attempts: list[Attempt]


class Trials:
    """One way to stop, tried on several programs. Each is a job `NAME-PROGRAM` and a Job `plain-NAME-PROGRAM`."""

    def __init__(self, name: str, way: Way, programs: Sequence[str], cluster: RealCluster, directory: Path) -> None:
        self.name, self.way, self.cluster = name, way, cluster
        self._programs = {f"{name}-{program}": program for program in programs}
        self._stopped: list[Manifest] = []
        self._runs: dict[str, tuple[str, str]] = {}
        directory.mkdir()
        shutil.copy(SCRIPT, directory)
        self.ledger = Ledger(directory)

    def definitions(self) -> dict[str, Any]:
        keys = {"Image": "busybox:1", "BackoffLimit": BACKOFF_LIMIT, "NumberParallelJob": 1, **self.way.keys}
        return {job: {"PodTemplate": self._template(job, each), **keys} for job, each in self._programs.items()}

    def play(self, nodes: Installation) -> None:
        """Start the programs, stop them as often as the way says, and wait for the end of all runs and Jobs."""
        self.nodes, self.workload = nodes, Workload(nodes, self.ledger)
        for job, program in self._programs.items():
            self._runs[job] = self.workload.trigger(job), self.workload.trigger(job)
            self._create_plain_job(f"plain-{job}", program)
        for _ in range(self.way.stops):
            pods = self.until(self._working_pods, "all programs work")
            self._stopped += pods
            with self.way.stop(self, pods):
                self.until(lambda pods=pods: not any(map(self._still_runs, self.current(pods))), "the pods end")
        self.until(lambda: all(map(_has_ended, self._plain_jobs())), "the plain Jobs end")
        for _, next_run in self._runs.values():
            self.until(lambda run=next_run: self.workload.has_ended(run), "the queued runs end")

    def evidence(self, program: str) -> Evidence:
        job, attempts = f"{self.name}-{program}", self.ledger.attempts()
        run, next_run = (self.workload.get(f"/runs/{each}") for each in self._runs[job])
        own, following = ([each for each in attempts if each.run == row["Name"]] for row in (run, next_run))
        return Evidence(run, own, next_run, following, [each for each in attempts if each.run == f"plain-{job}"])

    def output(self, program: str, attempt: int) -> str | None:
        with suppress(NotFound):
            path = f"/runs/{self._runs[f'{self.name}-{program}'][0]}/logs?attempt={attempt}"
            return b"".join(self.client().stream(path)).decode()
        return None

    def client(self) -> Client:
        """A caller that waits for its response, however busy the node is."""
        return Client(self.nodes.client().url, token=self.nodes.token, timeout=SECONDS, retry_seconds=SECONDS)

    def runs(self) -> list[str]:
        """The runs that are to be stopped."""
        return [run for run, _ in self._runs.values()]

    def tell(self, word: str, pods: Sequence[Manifest]) -> None:
        for pod in pods:
            (self.ledger.directory / f"{word}-{pod['metadata']['name']}").touch()

    def release_when_counted(self, pods: Sequence[Manifest]) -> None:
        """Let deleted pods exit once the controller has counted them. A quicker exit with 0 completes the Job."""

        def are_counted() -> bool:
            current, jobs = self.current(pods), self._jobs()
            counting = [job for job in jobs if job["spec"]["podReplacementPolicy"] == "TerminatingOrFailed"]
            waited_for = {job_of(pod) for pod in current}
            return all("deletionTimestamp" in pod["metadata"] for pod in current) and all(
                self._has_reacted(job) for job in counting if job["metadata"]["name"] in waited_for
            )

        self.until(are_counted, "the controller has counted the stops")
        time.sleep(OVERLAP_SECONDS)
        self.tell("release", pods)

    def current(self, pods: Sequence[Manifest]) -> list[Manifest]:
        """The present state of those pods that still exist."""
        names = {pod["metadata"]["name"] for pod in pods}
        return [pod for pod in self.nodes.pods(f"way={self.name}") if pod["metadata"]["name"] in names]

    def until(self, probe: Callable[[], Any], description: str) -> Any:
        return until(probe, f"{self.name}: {description}", SECONDS, pause=2)

    def send(self, method: str, path: str, body: Manifest | None = None) -> None:
        """Change an object of the namespace, such as `pods/NAME` or `jobs/NAME`."""
        response = self.nodes.admin.request(method, self._path(path), body)
        assert response.status in (200, 201), response

    def _path(self, path: str) -> str:
        group = "apis/batch/v1" if path.startswith("jobs") else "api/v1"
        return f"/{group}/namespaces/{self.nodes.namespace}/{path}"

    def _template(self, name: str, program: str) -> Manifest:
        container = {
            "name": "program",
            "image": "busybox:1",
            "command": ["sh", f"{MOUNT}/{SCRIPT.name}", name, program, str(self.way.stops), self.way.provocation],
            "env": [{"name": key, "valueFrom": {"fieldRef": {"fieldPath": path}}} for key, path in VARIABLES.items()],
            "volumeMounts": [{"name": "ledger", "mountPath": MOUNT}],
        }
        grace = KILL_SECONDS if program == "ignores" else SECONDS
        spec = {"terminationGracePeriodSeconds": grace, "tolerations": [TAINT], **self.way.pod(container)}
        volumes = [{"name": "ledger", "hostPath": {"path": str(self.ledger.directory)}}, *spec.get("volumes", ())]
        return {"metadata": {"labels": {"way": self.name}}, "spec": {**spec, "volumes": volumes}}

    def _create_plain_job(self, name: str, program: str) -> None:
        template = self._template(name, program)
        template["spec"]["restartPolicy"] = self.way.keys.get("RestartPolicy", "Never")
        spec = {"backoffLimit": self.way.keys.get("BackoffLimit", BACKOFF_LIMIT), "template": template}
        self.send("POST", "jobs", {"metadata": {"name": name, "labels": {"way": self.name}}, "spec": spec})

    def _jobs(self) -> list[Manifest]:
        return self.nodes.admin.get(self._path(f"jobs?labelSelector=way={self.name}")).body["items"]

    def _plain_jobs(self) -> Iterator[Manifest]:
        return (job for job in self._jobs() if job["metadata"]["name"].startswith("plain-"))

    def _working_pods(self) -> list[Manifest]:
        """A new pod of each job and each plain Job, once all are reported as running; until then none."""
        written = {each.pod for each in self.ledger.attempts()} - {pod["metadata"]["name"] for pod in self._stopped}
        pods = [pod for pod in self.nodes.pods(f"way={self.name}") if pod["metadata"]["name"] in written]
        pods = [pod for pod in pods if pod["status"]["phase"] == "Running"]
        return pods if len(pods) == 2 * len(self._programs) else []

    def _has_reacted(self, job: Manifest) -> bool:
        """Whether it has counted all stops so far, and has created a replacement or has given up."""
        stops, status = [*map(job_of, self._stopped)].count(job["metadata"]["name"]), job["status"]
        return status.get("failed", 0) >= stops and bool(status.get("active") or _conditions(job) - {"Suspended"})

    @staticmethod
    def _still_runs(pod: Manifest) -> bool:
        return "deletionTimestamp" in pod["metadata"] or pod["status"]["phase"] == "Running"


def job_of(pod: Manifest) -> str:
    return pod["metadata"]["labels"]["job-name"]


def _conditions(job: Manifest) -> set[str]:
    return {each["type"] for each in job["status"].get("conditions", ())}


def _has_ended(job: Manifest) -> bool:
    return bool(_conditions(job) & {"Complete", "Failed"})
