"""A node whose jobs are Jobs of a real cluster, from the first `curl` on.

These tests also hold on any other cluster: `make e2e KUBECONFIG=FILE`. They need nothing of it but the image busybox
and a namespace each, and touch nothing outside of that. Their pods share no folder with the test, so they cannot use
`HeldJob`.
"""

from __future__ import annotations

import copy
import re
import signal
from collections.abc import Iterator, Mapping
from datetime import datetime
from pathlib import Path
from typing import Final

import pytest

from slimjobs.projections.runs.tables import MIN_LISTED_SECONDS
from tests.cluster.api import by_kubeconfig
from tests.core.orchestrators.kubernetes.support.cron_jobs import FIBONACCI
from tests.e2e.support.any_cluster import Namespace, serving
from tests.e2e.support.namespaces import temporary_namespace
from tests.support import stall
from tests.support.nodes import Node, slimjobs

IMAGE: Final = "busybox:1"
FIBONACCI_OF: Final = ["sh", "-c", "a=0 b=1; for _ in $(seq $0); do b=$((a + b)); a=$((b - a)); done; echo $a"]
# The first process of a container ignores SIGTERM unless it handles it.
UNTIL_SIGTERM: Final = ["sh", "-c", "trap 'exit 1' TERM; sleep 3600.375 & wait"]
RESOURCES: Final = {"cpu": "100m", "memory": "32Mi"}
BATCH: Final = {
    "Image": IMAGE,
    "Command": FIBONACCI_OF,
    "Resources": {"Requests": RESOURCES, "Limits": RESOURCES},
    "NumberParallelJob": 2,
    "TtlSecondsAfterFinished": 36000,
}
ABSENT: Final = {**BATCH, "Image": "localhost:1/nobody/has:this", "Command": []}


@pytest.fixture
def namespace(kubeconfig: Path) -> Iterator[Namespace]:
    with by_kubeconfig(kubeconfig) as admin, temporary_namespace(admin) as name:
        yield Namespace(kubeconfig, admin, name)


def calls(running: Node) -> Mapping[tuple[str, str], float]:
    """The calls that this process has made to the API server, by verb and outcome."""
    page = b"".join(running.client.stream("/metrics")).decode()
    found = re.findall(r'kubernetes_request_seconds_count\{outcome="(\w+)",verb="(\w+)"\} (\S+)', page)
    return {(verb, outcome): float(count) for outcome, verb, count in found}


def why(running: Node, job: str, run: str) -> list[str]:
    return [each["Detail"] for each in running.row(job, run)["Why"]]


def output(running: Node, job: str, run: str) -> str:
    return slimjobs("logs", f"{job}/{run}", "--url", running.url).stdout


@pytest.mark.real_start  # a node imports only parts of the Kubernetes client
def test_run_becomes_job_with_readable_output(namespace: Namespace, tmp_path: Path) -> None:
    with serving(namespace, tmp_path / "data", {"fibonacci": BATCH}) as running:
        run = running.trigger("fibonacci", "30")
        running.until_status("fibonacci", run, "Succeeded")
        [job] = namespace.jobs().values()
        assert job["metadata"]["name"] == f"fibonacci-slimfaas-job-{run}"
        assert job["metadata"]["labels"]["slimfaas-job-name"] == "fibonacci"
        assert job["metadata"]["labels"]["slimfaas-job-element-id"] == run
        assert output(running, "fibonacci", run) == "832040\n"
        running.until(namespace.may_all_expire, "it may expire")


def test_api_calls_appear_in_metrics(namespace: Namespace, tmp_path: Path) -> None:
    with serving(namespace, tmp_path / "data", {"fibonacci": BATCH}, SlimFaas__GatePods="false") as running:
        running.until_status("fibonacci", running.trigger("fibonacci", "3"), "Succeeded")
        expected = {(verb, "2xx") for verb in ("create", "list", "watch", "patch")}
        running.until(lambda: expected <= calls(running).keys(), "each kind of call is counted")
        assert calls(running)["create", "2xx"] == 1


def test_run_takes_three_patches(namespace: Namespace, tmp_path: Path) -> None:
    brief = {
        **BATCH,
        "TtlSecondsAfterFinished": MIN_LISTED_SECONDS,
    }  # the run and its Job are due together, as by default
    with serving(namespace, tmp_path / "data", {"fibonacci": brief}) as running:
        runs = [running.trigger("fibonacci", "3") for _ in range(10)]
        running.until_status("fibonacci", runs[-1], "Succeeded")
        running.until(lambda: not namespace.jobs(), "all Jobs are gone")
        writes = {call: count for call, count in calls(running).items() if call[0] not in ("get", "list", "watch")}
    assert writes.keys() == {("create", "2xx"), ("patch", "2xx")}  # `create` also counts the reviews of its rights
    assert writes["patch", "2xx"] == 3 * len(runs)


def test_restart_writes_nothing_for_old_runs(namespace: Namespace, tmp_path: Path) -> None:
    for _ in range(2):
        with serving(namespace, tmp_path / "data", {"fibonacci": BATCH}) as running:
            running.until_status("fibonacci", running.trigger("fibonacci", "3"), "Succeeded")
            running.until(lambda: calls(running).get(("patch", "2xx"), 0) >= 3, "it is released, and may expire")
            assert namespace.may_all_expire()
            counted = calls(running)
            assert counted["patch", "2xx"] == 3
            assert ("create", "4xx") not in counted
    assert len(namespace.jobs()) == 2


def test_cap_holds_and_delete_frees_slot(namespace: Namespace, tmp_path: Path) -> None:
    slow = {**BATCH, "Command": UNTIL_SIGTERM, "NumberParallelJob": 2}
    with serving(namespace, tmp_path / "data", {"slow": slow}) as running:
        first, second, third = (running.trigger("slow") for _ in range(3))
        for run in (first, second):
            running.until_status("slow", run, "Running")
        assert next(each["Status"] for each in running.get("/job/slow")) == "Queued"
        assert len(namespace.jobs()) == 2
        assert running.client.request("DELETE", f"/job/slow/{first}").status in (200, 202)
        running.until_status("slow", third, "Running")
        assert f"slow-slimfaas-job-{first}" not in namespace.jobs()


def test_replaced_job_keeps_slot_until_gone(namespace: Namespace, tmp_path: Path) -> None:
    def until_sigterm_is_ignored(pod_name: str) -> None:
        log = f"{namespace.path('', 'pods', pod_name)}/log"
        running.until(lambda: namespace.api.get(log).body == "ready\n", f"{pod_name} ignores SIGTERM")

    stubborn = ["sh", "-c", "trap '' TERM; echo ready; sleep 3600.375 & wait; wait"]
    template = {"spec": {"terminationGracePeriodSeconds": 5}}
    slow = {**BATCH, "Command": stubborn, "NumberParallelJob": 1, "PodTemplate": template}
    with serving(namespace, tmp_path / "data", {"slow": slow}) as running:
        run = running.trigger("slow")
        running.until_status("slow", run, "Running")
        name = f"slow-slimfaas-job-{run}"
        path, written = namespace.path("batch", "jobs", name), namespace.jobs()[name]
        [old_pod], other = namespace.running_pods(name), running.trigger("slow")
        until_sigterm_is_ignored(old_pod)
        running.signal(signal.SIGSTOP)  # or it may delete the new Job before that has a pod
        with stall.pause_after():  # each pod outlives its Job only for the grace period
            assert namespace.api.request("DELETE", f"{path}?propagationPolicy=Background").status == 200
            running.until(lambda: name not in namespace.jobs(), "it is gone")
            # As `kubectl replace --force` recreates it.
            metadata = {"name": name, "labels": written["metadata"]["labels"]}
            pod = written["spec"]["template"]
            del pod["spec"]["schedulingGates"]  # with our gate, the copy would never run
            for labels in (metadata["labels"], pod["metadata"]["labels"]):
                for label in [each for each in labels if each.endswith(("controller-uid", "io/job-name"))]:
                    del labels[label]
            namespace.post("batch", "jobs", {"metadata": metadata, "spec": {"template": pod}})
            running.until(lambda: len(namespace.running_pods(name)) == 2, "both run")
            [new_pod] = set(namespace.running_pods(name)) - {old_pod}
            until_sigterm_is_ignored(new_pod)
            running.signal(signal.SIGCONT)
            running.until(lambda: "deletionTimestamp" in namespace.jobs()[name]["metadata"], "it is deleted")
            namespace.api.request("DELETE", f"{namespace.path('', 'pods', old_pod)}?gracePeriodSeconds=0")
            running.until(lambda: old_pod not in namespace.running_pods(name), "the old pod is gone")
            assert (running.row("slow", other)["Status"], len(namespace.running_pods(name))) == ("Queued", 1)
            running.until(lambda: running.row("slow", other)["Status"] != "Queued", "the slot is free")
            assert namespace.running_pods(name) == []
        running.until_status("slow", other, "Running")
        assert "replaced from outside" in slimjobs("show", f"slow/{run}", "--url", running.url).stdout


def test_documented_cron_job_can_be_triggered(namespace: Namespace, tmp_path: Path) -> None:
    written = copy.deepcopy(dict(FIBONACCI))
    written["metadata"]["namespace"] = namespace.name
    del written["metadata"]["annotations"]["SlimFaas/DependsOn"]
    [container] = written["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"]
    container.update(image=IMAGE, command=FIBONACCI_OF, args=["10"])
    with serving(namespace, tmp_path / "data", {}) as running:
        namespace.post("batch", "cronjobs", written)

        def is_known() -> bool:
            rows = running.get("/jobs/status")["Definitions"]
            return any((row["Name"], row["Source"]) == ("fibonacci5", "Annotation") for row in rows)

        running.until(is_known, "the CronJob is found")
        run = running.trigger("fibonacci5")
        running.until_status("fibonacci5", run, "Succeeded")
        assert output(running, "fibonacci5", run) == "55\n"


def sleeping_workload(name: str, depends_on: str = "", **pod: object) -> dict[str, object]:
    """A Deployment or StatefulSet without replicas, which sleeps again after 2 s."""
    container = {"name": "main", "image": IMAGE, "command": UNTIL_SIGTERM}
    notes = {"SlimFaas/Function": "true", "SlimFaas/TimeoutSecondBeforeSetReplicasMin": "2"}
    notes |= {"SlimFaas/DependsOn": depends_on} if depends_on else {}
    template = {"metadata": {"labels": {"app": name}, "annotations": notes}, "spec": {"containers": [container], **pod}}
    selector = {"matchLabels": {"app": name}}
    return {"metadata": {"name": name}, "spec": {"replicas": 0, "selector": selector, "template": template}}


def test_run_scales_up_its_dependency(namespace: Namespace, tmp_path: Path) -> None:
    with serving(namespace, tmp_path / "data", {"fibonacci": {**BATCH, "DependsOn": ["db"]}}) as running:
        run = running.trigger("fibonacci", "10")
        running.until(
            lambda: why(running, "fibonacci", run) == ["'db' is not ready: it does not exist"], "the reason is shown"
        )
        namespace.post("apps", "deployments", sleeping_workload("db"))
        running.until_status("fibonacci", run, "Succeeded")
        path = namespace.path("apps", "deployments", "db")
        running.until(lambda: namespace.api.get(path).body["spec"]["replicas"] == 0, "it is scaled down again")


def test_run_waits_for_indirect_dependencies_also_after_a_kill(namespace: Namespace, tmp_path: Path) -> None:
    kinds = {"api": "deployments", "cache": "statefulsets", "db": "deployments"}
    namespace.post("apps", kinds["api"], sleeping_workload("api", "absent, cache"))
    namespace.post("apps", kinds["cache"], sleeping_workload("cache", "db,api"))
    namespace.post("apps", kinds["db"], sleeping_workload("db", nodeSelector={"no-machine": "has-this"}))
    paths = {name: namespace.path("apps", kind, name) for name, kind in kinds.items()}
    definitions = {"fibonacci": {**BATCH, "DependsOn": ["api"]}}
    reason = "'api' is not ready: it needs 'db', which gets up to 15 minutes to start: 0 of 1 replicas are ready"

    def replicas() -> list[int]:
        return [namespace.api.get(path).body["spec"]["replicas"] for path in paths.values()]

    with serving(namespace, tmp_path / "data", definitions) as running:
        run = running.trigger("fibonacci", "10")
        running.until(lambda: why(running, "fibonacci", run) == [reason], "only the database is missing")
        running.kill()
    with serving(namespace, tmp_path / "data", definitions) as running:
        running.until(lambda: why(running, "fibonacci", run) == [reason], "the wait continues")
        assert replicas() == [1, 1, 1]
        on_any_machine = {"spec": {"template": {"spec": {"nodeSelector": None}}}}
        assert namespace.api.request("PATCH", paths["db"], on_any_machine).status == 200
        running.until_status("fibonacci", run, "Succeeded")
        running.until(lambda: replicas() == [0, 0, 0], "all are scaled down again")


def test_image_pull_failure_is_reported(namespace: Namespace, tmp_path: Path) -> None:
    with serving(namespace, tmp_path / "data", {"absent": ABSENT}) as running:
        run = running.trigger("absent")
        [reason] = running.until_status("absent", run, "ImagePullBackOff")["Why"]
        assert str(ABSENT["Image"]) in reason["Detail"]


def test_pull_deadline_fails_run_and_frees_slot(namespace: Namespace, tmp_path: Path) -> None:
    definitions = {"absent": {**ABSENT, "ImagePullDeadlineSeconds": 2, "NumberParallelJob": 1}}
    with serving(namespace, tmp_path / "data", definitions) as running:
        runs = [running.trigger("absent") for _ in range(2)]
        for run in runs:
            row = running.until_status("absent", run, "Failed")
            assert (row["Reason"], row["Attempts"]) == ("ImagePullBackOff", 0)
        pods = namespace.api.get(namespace.path("", "pods")).body["items"]
        assert pods == [], "none of them waits for its image any more"


def test_backoff_reports_last_attempt_and_delay(namespace: Namespace, tmp_path: Path) -> None:
    broken = {**BATCH, "Command": ["sh", "-c", "exit 3"], "BackoffLimit": 1}
    with serving(namespace, tmp_path / "data", {"broken": broken}) as running:
        run = running.trigger("broken")
        text = "attempt 1: Error with exit code 3; retrying in 10 s"
        running.until(lambda: why(running, "broken", run) == [text], "the reason is shown")
        running.until_status("broken", run, "Failed")
        pods = namespace.api.get(namespace.path("", "pods")).body["items"]
    [first, second] = sorted(pods, key=lambda pod: str(pod["metadata"]["creationTimestamp"]))
    ended = first["status"]["containerStatuses"][0]["state"]["terminated"]["finishedAt"]
    waited = datetime.fromisoformat(second["metadata"]["creationTimestamp"]) - datetime.fromisoformat(ended)
    assert 10 <= waited.total_seconds() < 15


@pytest.mark.real_start
def test_unreadable_kubeconfig_fails_startup(tmp_path: Path) -> None:
    ended = slimjobs(
        "serve",
        SlimFaas__Orchestrator="Kubernetes",
        SlimData__Directory=str(tmp_path / "data"),
        KUBECONFIG=str(tmp_path / "absent"),
    )
    assert ended.returncode == 2
    assert f"the kubeconfig {tmp_path / 'absent'} cannot be used" in ended.stderr
