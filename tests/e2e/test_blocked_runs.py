"""Pods that the real API server refuses, or that its scheduler cannot place. The tests move the node's clock."""

import json
import os
import re
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from slimjobs.core.orchestrators.kubernetes.objects import POD_EVENTS
from slimjobs.deploy.cli.reports import unstarted_runs
from tests.e2e.support.any_cluster import Namespace, serving
from tests.e2e.support.namespaces import temporary_namespace
from tests.e2e.support.unstarted import JOB, blocked, status_of, why, with_pod
from tests.support.clocks import MovableClock
from tests.support.nodes import slimjobs
from tests.support.processes import until

HOMELESS = with_pod(nodeSelector={"disk": "none"})
BY_HAND = with_pod(schedulerName="nobody")
WITHOUT_ACCOUNT = with_pod(serviceAccountName="nobody")
UNLIMITED = {**JOB, "Resources": {"Requests": {"cpu": "100m"}, "Limits": {"memory": "64Mi"}}}


def with_claim(name):
    return with_pod(volumes=[{"name": "disk", "persistentVolumeClaim": {"claimName": name}}])


@pytest.fixture
def namespace(plane, admin):
    with temporary_namespace(admin) as name:
        yield Namespace(plane.kubeconfig("admin"), admin, name)


@pytest.fixture
def clock(tmp_path):
    return MovableClock(tmp_path)


@pytest.fixture
def start(namespace, clock, tmp_path):
    return lambda jobs: serving(namespace, tmp_path / "data", jobs, no_proxy="127.0.0.1", **clock.environment)


def quota(namespace, hard, used="0"):
    namespace.post("", "resourcequotas", {"metadata": {"name": "team"}, "spec": {"hard": hard}})
    status = {"status": {"hard": hard, "used": dict.fromkeys(hard, used)}}
    assert namespace.api.request("PATCH", namespace.path("", "resourcequotas", "team/status"), status).status == 200


def limit_range(namespace, **limit):
    spec = {"limits": [{"type": "Container", **limit}]}
    namespace.post("", "limitranges", {"metadata": {"name": "small"}, "spec": spec})


def pod_security(namespace):
    patch = {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}
    assert namespace.api.request("PATCH", f"/api/v1/namespaces/{namespace.name}", patch).status == 200


@pytest.fixture
def policy(namespace):
    """Refuses every pod of the namespace."""
    api = namespace.api
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    check = {"expression": f"request.namespace != '{namespace.name}'", "message": "needs an owner"}
    base = "/apis/admissionregistration.k8s.io/v1/validatingadmission"
    specs = {
        f"{base}policies": {"matchConstraints": {"resourceRules": [rule]}, "validations": [check]},
        f"{base}policybindings": {"policyName": namespace.name, "validationActions": ["Deny"]},
    }
    for path, spec in specs.items():
        assert api.post(path, {"metadata": {"name": namespace.name}, "spec": spec}).status == 201
    pod = {"metadata": {"name": "probe"}, "spec": {"containers": [{"name": "main", "image": "none"}]}}
    until(lambda: api.post(f"{namespace.path('', 'pods')}?dryRun=All", pod).status != 201, "the policy applies")
    yield
    for path in specs:
        api.request("DELETE", f"{path}/{namespace.name}")


def fault_of(served, clock, run):
    served.until(lambda: re.search("Error creating|nodes are", why(served, "work", run)), "its pod cannot start")
    clock.shift(61)
    return served.until(lambda: blocked(served).get("work"), "the job has the fault")


@pytest.mark.parametrize(
    ("job", "restrict", "words", "message"),
    [
        (WITHOUT_ACCOUNT, lambda _: None, "its service account is missing", '"nobody" not found'),
        (JOB, pod_security, "Pod Security refuses", "runAsNonRoot != true"),
        (UNLIMITED, lambda it: limit_range(it, max={"memory": "1Mi"}), "a LimitRange refuses", "maximum memory"),
        (UNLIMITED, lambda it: limit_range(it, default={"cpu": "1m"}), "a LimitRange refuses", "cpu limit"),
        (UNLIMITED, lambda it: quota(it, {"limits.cpu": "9"}), "a quota demands Resources", "must specify limits.cpu"),
        (UNLIMITED, lambda it: quota(it, {"requests.cpu": "99m"}), "it needs more than the whole", "requests.cpu=100m"),
        (with_pod(priorityClassName="batch"), lambda _: None, "its PriorityClass is missing", "batch"),
        (with_pod(runtimeClassName="kata"), lambda _: None, "its RuntimeClass is missing", "kata"),
        (with_claim("lost"), lambda _: None, "a claim that it refers to is missing", '"lost" not found'),
    ],
)
def test_refused_pod_fails_status(namespace, start, clock, job, restrict, words, message):
    restrict(namespace)
    with start({"work": job}) as served:
        fault_of(served, clock, served.trigger("work"))
        shown = status_of(served)
    assert shown.returncode == 1
    fault, counts = shown.stdout.splitlines()
    assert f"because {words}" in fault
    assert message in fault
    assert counts == "0 running, 1 not started, 0 queued"


@pytest.mark.usefixtures("policy")
def test_policy_is_an_obstacle(start, clock):
    with start({"work": JOB}) as served:
        assert "an admission policy refuses its pod" in fault_of(served, clock, served.trigger("work"))["Text"]


def test_wait_for_a_machine_or_a_quota_is_shown_but_no_fault(namespace, start, clock, monkeypatch):
    with start({"homeless": HOMELESS, "limited": JOB}) as served:
        homeless = served.trigger("homeless")
        served.until(lambda: "nodes are available" in why(served, "homeless", homeless), "no machine fits")
        quota(namespace, {"pods": "1"}, used="1")
        limited = served.trigger("limited")
        served.until(lambda: "exceeded quota" in why(served, "limited", limited), "the quota is full")
        clock.shift(600)
        monkeypatch.setattr(unstarted_runs, "LONG_WAIT_MS", 0)
        shown = status_of(served)
        as_json = slimjobs("status", "--json", "--url", served.url)
    assert shown.returncode == 0
    first, machine, _, room, counts = shown.stdout.splitlines()
    assert first.startswith("homeless: 1 run has not started for ")
    assert "0/1 nodes are available" in machine
    assert "exceeded quota" in room
    assert counts == "0 running, 2 not started, 0 queued"
    assert shown.stderr == ""
    assert json.loads(as_json.stdout) == {"Running": 2, "Queued": 0, "Problems": [], "Jobs": {}}


def test_volume_that_takes_minutes_to_provision_is_no_fault(namespace, start, clock):
    size = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    namespace.post("", "persistentvolumeclaims", {"metadata": {"name": "new"}, "spec": size})
    with start({"work": with_claim("new")}) as served:
        run = served.trigger("work")
        served.until(lambda: "unbound immediate" in why(served, "work", run), "it waits for the volume")
        clock.shift(600)
        assert served.get("/attention") == []


def test_more_runs_are_counted_than_the_status_lists(namespace, start):
    quota(namespace, {"pods": "1"}, used="1")
    with start({"work": {**JOB, "NumberParallelJob": 101}}) as served:
        for _ in range(102):
            served.trigger("work")
        assert status_of(served).stdout.endswith("0 running, 101 not started, 1 queued\n")


def test_group_starts_with_its_first_item(start):
    jobs = {"work": HOMELESS, "sleep": {**JOB, "Command": ["sleep"]}}
    with start({**jobs, "waiting": {"GroupOf": ["work"]}, "started": {"GroupOf": ["sleep"]}}) as served:
        served.client.trigger("waiting", items=["a", "b"])
        served.client.trigger("started", items=["600"])
        served.until(lambda: served.get("/job/sleep?status=Running"), "an item runs")
        assert status_of(served).stdout.endswith("2 running, 2 not started, 1 queued\n")
        overview = served.get("/jobs/overview")
    assert [job["Name"] for job in overview["Jobs"] if job["Unstarted"]] == ["waiting", "work"]
    assert {run["Job"] for run in overview["Started"]} == {"started", "sleep"}
    assert overview["Totals"]["Unstarted"] == 1
    assert overview["Totals"]["Started"] == 2


def warn(namespace, served, run, reason, message, seconds=0, count=1):
    """Report an event about the run's pod in place of a kubelet, and wait until `Why` has its message."""
    (pod,) = served.until(lambda: namespace.api.get(namespace.path("", "pods")).body["items"], "it has a pod")
    now = datetime.now(UTC)
    event = {
        "metadata": {"generateName": "e-"},
        "involvedObject": {"kind": "Pod", **{key: pod["metadata"][key] for key in ("name", "namespace", "uid")}},
        "reason": reason,
        "message": message,
        "count": count,
        "firstTimestamp": now.isoformat(),
        "lastTimestamp": (now + timedelta(seconds=seconds)).isoformat(),
    }
    served.until(lambda: namespace.post("", "events", event) or why(served, "work", run) == message, "Why has it")


@pytest.mark.parametrize(
    ("reason", "count", "seconds"),
    [("FailedAttachVolume", 1, 600), ("FailedCreatePodSandBox", 1, 600), ("FailedMount", 25, 60)],
)
def test_warning_needs_no_repetition_and_ends_with_a_pull(namespace, start, clock, reason, count, seconds):
    with start({"work": BY_HAND}) as served:
        run = served.trigger("work")
        warn(namespace, served, run, reason, "the cause", count=count)
        clock.shift(seconds + 1)
        fault = served.until(lambda: blocked(served).get("work"), "the job has the fault")
        assert fault["Text"].endswith(": the cause")
        warn(namespace, served, run, "Pulling", "")
        served.until(lambda: not blocked(served), "the fault is gone")


def test_event_of_another_scheduler_is_shown_but_no_fault(namespace, start, clock):
    message = "Pod not supported on Fargate: volumes not supported: data not supported because: PVC data not bound"
    with start({"work": BY_HAND}) as served:
        run = served.trigger("work")
        warn(namespace, served, run, "FailedScheduling", message)
        clock.shift(600)
        assert served.get("/attention") == []
    with start({"work": BY_HAND}) as served:
        served.until(lambda: why(served, "work", run) == message, "a new leader finds the event")


def test_events_of_the_default_scheduler_are_not_sent_to_the_node(namespace, start):
    def reasons(fields):
        listed = namespace.api.get(f"{namespace.path('', 'events')}?fieldSelector={fields}")
        return [each["reason"] for each in listed.body["items"]]

    with start({"work": HOMELESS}) as served:
        served.trigger("work")
        served.until(lambda: "FailedScheduling" in reasons(""), "the scheduler has sent its event")
        assert reasons(POD_EVENTS) == []


def test_failed_mount_is_forgotten_unless_it_is_repeated(namespace, start, clock):
    with start({"work": BY_HAND}) as served:
        run = served.trigger("work")
        warn(namespace, served, run, "FailedMount", 'secret "db" not found', seconds=127)
        clock.shift(127)
        served.until(lambda: blocked(served), "the job has the fault")
        clock.shift(290)
        served.until(lambda: not why(served, "work", run), "the text is gone")
        served.until(lambda: not blocked(served), "the fault is gone")


def test_timeout_says_why_the_run_never_started(start):
    jobs = {"homeless": HOMELESS, "work": WITHOUT_ACCOUNT}
    with start({name: {**job, "ActiveDeadlineSeconds": 10} for name, job in jobs.items()}) as served:
        for job, run in {job: served.trigger(job) for job in jobs}.items():
            assert served.until_status(job, run, "Failed")["Reason"] == "DeadlineExceeded"
        shown = status_of(served).stdout
        header, *rows = slimjobs("history", "--url", served.url).stdout.lstrip("\n").splitlines()
        failures = slimjobs("history", "--failed", "--url", served.url).stdout
    ran = slice(header.index("RAN"), header.index("REASON"))
    assert [row[ran].strip() for row in rows if "/" in row] == ["", ""]
    assert ", after " not in failures
    assert "timed out before it started: Unschedulable: 0/1 nodes are available" in shown
    assert "timed out before it started: FailedCreate: Error creating" in shown


@pytest.mark.parametrize(("queued", "rounds"), [(2, 1), (51, 2)])
def test_advice_gets_the_corrected_job_going(start, clock, queued, rounds):
    album = {"GroupOf": ["work"]}
    with start({"work": WITHOUT_ACCOUNT, "album": album}) as served:
        waiting = [served.trigger("work") for _ in range(1 + queued)]
        served.client.cancel(served.trigger("work"))
        delayed = served.trigger("work", NotBefore=(datetime.now(UTC) + timedelta(hours=1)).isoformat())
        group = served.client.trigger("album", items=["a", "b"]).id
        served.until(lambda: why(served, "work", waiting[0]), "its pod is refused")
    with start({"work": JOB, "album": album}) as served:
        fault_of(served, clock, waiting[0])
        for _ in range(rounds):
            follow(served, blocked(served)["work"]["Remedy"])
        retries = [run for run in served.get("/runs?limit=1000") if run.get("RetryOf") and not run.get("Group")]
        assert sorted(run["RetryOf"] for run in retries) == sorted([*waiting, group])
        for run in reversed(retries):
            served.until_status(run["Job"], run["Id"], "Succeeded")
        assert served.row("work", delayed)["Status"] == "Queued"
        assert slimjobs("status", "--url", served.url).returncode == 0


def test_advice_frees_the_slot_of_a_run_that_fits_no_machine(start):
    with start({"work": {**JOB, "Resources": {"Requests": {"memory": "512Ti"}}}}) as served:
        waiting = [served.trigger("work") for _ in range(2)]
        served.until(lambda: "Insufficient memory" in why(served, "work", waiting[0]), "no machine fits")
    with start({"work": {**JOB, "Resources": {"Requests": {"memory": "512Ki"}}}}) as served:
        notice = served.until(lambda: blocked(served).get("work"), "the job has the notice")
        shown = status_of(served)
        assert shown.returncode == 0
        assert notice["Remedy"] in shown.stderr
        follow(served, notice["Remedy"])
        retries = [run for run in served.get("/runs") if run.get("RetryOf")]
        assert sorted(run["RetryOf"] for run in retries) == sorted(waiting)
        for run in retries:
            served.until_status("work", run["Id"], "Succeeded")
        served.until(lambda: not blocked(served), "the notice is gone")


def test_refused_retry_ends_the_advice_with_an_error(start, clock, capfd):
    with start({"work": {**WITHOUT_ACCOUNT, "Parameters": {"A": {"Default": "x"}}}}) as served:
        runs = [served.trigger("work"), served.trigger("work", Parameters={"A": "y"}), served.trigger("work")]
    with start({"work": JOB}) as served:
        remedy = fault_of(served, clock, runs[0])["Remedy"]
        with pytest.raises(subprocess.CalledProcessError):
            follow(served, remedy)
        assert capfd.readouterr().out.endswith(f"{runs[1]} is cancelled\n")
        assert [served.row("work", run)["Status"] for run in runs] == ["Pending", "Failed", "Queued"]
        assert "work" in blocked(served)


def follow(served, remedy):
    environment = {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}", "SLIMJOBS_URL": served.url}
    subprocess.run(["sh", "-c", remedy.rpartition(": ")[2]], env=environment, check=True)
