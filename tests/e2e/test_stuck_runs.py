"""`StartDeadlineSeconds` and `StopSidecars` against the real API server, scheduler and Job controller."""

from __future__ import annotations

import pytest

from tests.e2e.support.namespaces import temporary_namespace
from tests.e2e.support.sidecars import WITH_SIDECAR, end_main_container
from tests.support.nodes import node, slimjobs

LIMITED = {"Image": "none", "Command": ["true"], "StartDeadlineSeconds": 4, "TtlSecondsAfterFinished": 600}
JOBS = {
    "homeless": {**LIMITED, "PodTemplate": {"spec": {"nodeSelector": {"disk": "none"}}}},
    "limited": LIMITED,
    "meshed": {**WITH_SIDECAR, "BackoffLimit": 3, "RestartPolicy": "OnFailure", "StartDeadlineSeconds": 30},
    "hopeless": {**WITH_SIDECAR, "BackoffLimit": 0},
}


@pytest.fixture
def namespace(admin):
    with temporary_namespace(admin) as name:
        yield name


@pytest.fixture
def start(plane, namespace, tmp_path):
    settings = {
        "SlimFaas__Orchestrator": "Kubernetes",
        "SlimFaas__Namespace": namespace,
        "SlimFaas__HttpHost": "127.0.0.1",
        "SlimFaas__TrustedNetworks": "127.0.0.0/8",
        "SlimFaas__UrlForJobs": "http://slimfaas:5000",
        "KUBECONFIG": str(plane.kubeconfig("admin")),
        "no_proxy": "127.0.0.1",
    }
    return lambda: node(tmp_path, JOBS, **settings)


def result(served, job, run):
    served.until(lambda: served.row(job, run)["Status"] in ("Succeeded", "Failed"), "the run ends")
    row = served.row(job, run)
    return row["Status"], row["Reason"], row["Attempts"], row["Events"][-1]["Detail"]


def objects(admin, namespace):
    paths = f"/apis/batch/v1/namespaces/{namespace}/jobs", f"/api/v1/namespaces/{namespace}/pods"
    return [admin.get(path).body["items"] for path in paths]


def has_failed(job):
    return any(each["type"] == "Failed" for each in job["status"].get("conditions", ()))


@pytest.mark.parametrize(
    ("job", "quota", "cause"),
    [
        ("homeless", "", "Unschedulable: 0/1 nodes are available"),
        ("limited", "pods", "exceeded quota: none, requested: pods=1"),
        ("limited", "count/jobs.batch", "exceeded quota: none, requested: count/jobs.batch=1"),
    ],
)
def test_run_that_cannot_start_fails_with_the_cause(admin, namespace, start, job, quota, cause):
    if quota:
        quotas, hard = f"/api/v1/namespaces/{namespace}/resourcequotas", {quota: "0"}
        assert admin.post(quotas, {"metadata": {"name": "none"}, "spec": {"hard": hard}}).status == 201
        status = {"status": {"hard": hard, "used": hard}}
        assert admin.request("PATCH", f"{quotas}/none/status", status).status == 200
    with start() as served:
        status, reason, attempts, detail = result(served, job, served.trigger(job))
        assert (status, reason, attempts) == ("Failed", "StartDeadlineExceeded", 0)
        assert "did not start within 4 s" in detail
        assert cause in detail
        # The run ends when its Job has failed and has no pod left. The Job's deletion follows.
        jobs, pods = objects(admin, namespace)
        assert all(map(has_failed, jobs))
        assert pods == []
        served.until(lambda: objects(admin, namespace) == [[], []], "its Job is deleted")


def test_run_ends_with_its_own_container(admin, namespace, start):
    with start() as served:
        run, hopeless = served.trigger("meshed"), served.trigger("hopeless")
        end_main_container(admin, namespace, run, 3)
        end_main_container(admin, namespace, hopeless, 4)
        status, reason, attempts, detail = result(served, "hopeless", hopeless)
        assert (status, reason, attempts) == ("Failed", "BackoffLimitExceeded", 1)
        assert detail.endswith("the only attempt failed: Error with exit code 4")
    with start() as served:  # after kill -9
        end_main_container(admin, namespace, run, 0)
        assert result(served, "meshed", run)[:3] == ("Succeeded", "", 2)
        served.until(lambda: all(map(has_failed, objects(admin, namespace)[0])), "no Job creates another pod")
        assert [pod["status"]["phase"] for pod in objects(admin, namespace)[1]] == ["Failed"] * 3
        for attempt in "12":
            output = slimjobs("logs", f"meshed/{run}", "--attempt", attempt, "--url", served.url)
            assert output.stdout == "meshed http://slimfaas:5000\n", output.stderr
