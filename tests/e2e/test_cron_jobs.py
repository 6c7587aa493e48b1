"""Ordinary CronJobs on a real control plane, with one node for all tests. Each test uses job names of its own."""

import re

import pytest

from slimjobs.client.errors import RequestRefused
from tests.cluster.api import by_kubeconfig
from tests.core.orchestrators.kubernetes.support.cron_jobs import ADOPT, FAIL_ON_2, KUEUE_LABELS, TOKYO, cron_job
from tests.e2e.support.any_cluster import Namespace, serving
from tests.e2e.support.namespaces import temporary_namespace

EXPORT = {"Image": "busybox:1", "Command": ["echo"], "Environments": [{"name": "TARGET", "value": "archive"}]}
DEFINITIONS = {
    "Default": {"Image": "alpine:3", "Command": ["echo", "the wrong job"]},
    "export": EXPORT,
    "a_b": EXPORT,
    "a-b": EXPORT,
}


class Installation:
    """A node and its namespace."""

    def __init__(self, namespace, node):
        self.namespace, self.node = namespace, node
        self.request = node.client.request

    def apply(self, name, **parts):
        """Create a CronJob, and wait until the node has declared it."""
        self.namespace.post("batch", "cronjobs", cron_job(name, **parts))
        self.node.until(lambda: name in self.declared(), f"{name} is declared")

    def patch(self, name, change):
        assert self.namespace.api.request("PATCH", self.namespace.path("batch", "cronjobs", name), change).status == 200

    def refusal(self, *request):
        with pytest.raises(RequestRefused) as refused:
            self.request(*request)
        return f"{refused.value.status} {refused.value}"

    def declared(self):
        return [each["Name"] for each in self.request("GET", "/jobs/status").body["Definitions"]]

    def problems(self, name):
        return [each for each in self.request("GET", "/jobs/status").body["Problems"] if f"CronJob '{name}'" in each]

    def expect_problem(self, name, text):
        """Wait until the CronJob's first problem has this text. Problems and definitions arrive separately."""
        self.node.until(lambda: any(text in each for each in self.problems(name)[:1]), f"{name} has the problem {text}")

    def schedules(self, name):
        return self.request("GET", f"/job-schedules/{name}").body

    def finish(self, name, run=None, status="Succeeded"):
        """Wait for a run, by default a new one. Returns its row, its Job and its output."""
        run = run or self.node.trigger(name)
        row = self.node.until_status(name, run, status)
        return row, self.namespace.jobs()[row["Name"]], b"".join(self.node.client.stream(f"/job/{name}/{run}/logs"))


@pytest.fixture(scope="module")
def service(kubeconfig, tmp_path_factory):
    with by_kubeconfig(kubeconfig) as admin, temporary_namespace(admin) as name:
        namespace = Namespace(kubeconfig, admin, name)
        with serving(namespace, tmp_path_factory.mktemp("cron") / "data", DEFINITIONS) as node:
            yield Installation(namespace, node)


def test_timing_is_reported_until_adopted_and_ends_when_resumed(service):
    def timings():
        keys = ("TimeZone", "ConcurrencyPolicy", "StartingDeadlineSeconds")
        return [[each[key] for key in keys] for each in service.schedules("tokyo-night")]

    service.apply("tokyo-night", annotations={"SlimFaas/Schedules": '[{"Schedule": "0 3 * * *"}]'}, spec=TOKYO)
    assert service.node.until(timings, "its schedule is in force") == [["UTC", "Allow", 200]]
    [problem] = service.node.until(lambda: service.problems("tokyo-night"), "its timing is reported")
    assert "timeZone" in problem
    service.patch("tokyo-night", {"metadata": {"annotations": ADOPT}})
    service.node.until(lambda: not service.problems("tokyo-night"), "it is adopted")
    service.node.until(lambda: timings() == [["Asia/Tokyo", "Forbid", 3600]], "its timing is in force")
    service.patch("tokyo-night", {"spec": {"suspend": False}})
    service.node.until(lambda: not timings(), "only Kubernetes starts it")
    service.expect_problem("tokyo-night", "spec.suspend")


def test_job_template_metadata_reaches_the_job(service):
    service.apply("with-labels", job_metadata={"labels": KUEUE_LABELS, "annotations": {"example.com/owner": "reports"}})
    metadata = service.finish("with-labels")[1]["metadata"]
    assert [metadata["labels"].get(key) for key in KUEUE_LABELS] == [None, "42"]
    assert metadata["annotations"]["example.com/owner"] == "reports"
    service.expect_problem("with-labels", "Kueue")


def test_pod_failure_policy_prevents_retries(service):
    container = {"command": ["sh", "-c", "echo own job; exit 2"]}
    service.apply("not-taken", annotations=ADOPT, job={"podFailurePolicy": FAIL_ON_2}, container=container)
    row, job, output = service.finish("not-taken", status="Failed")
    assert (row["Reason"], row["Attempts"], output) == ("PodFailurePolicy", 1, b"own job\n")
    assert job["spec"]["backoffLimit"] == 6
    assert "must be Never" in service.refusal("POST", "/job/not-taken", {"RestartPolicy": "OnFailure"})


def test_refused_cron_job_is_409(service):
    service.namespace.post("batch", "cronjobs", cron_job("parallel", job={"parallelism": 3}))
    service.expect_problem("parallel", "parallelism")
    assert re.match("409 .*parallelism", service.refusal("POST", "/job/parallel"))
    assert service.refusal("POST", "/job-schedules/parallel", {"Schedule": "@daily"}).startswith("409")


def test_misspelled_annotation_is_reported(service):
    service.apply("near-misses", annotations={"SlimFaas/Schedule": '[{"Schedule": "0 3 * * *"}]'})
    service.expect_problem("near-misses", "did you mean 'SlimFaas/Schedules'?")


def test_every_kind_of_name_runs(service):
    from_cron_jobs = ["x", "v1.2", "my-release-database-nightly-dump", "n" * 51 + "a", "n" * 51 + "b"]
    for name in from_cron_jobs:
        service.apply(name)
    runs = {name: service.node.trigger(name) for name in (*from_cron_jobs, "a_b", "a-b")}
    for name, run in runs.items():
        row, job, _ = service.finish(name, run)
        assert job["metadata"]["labels"]["slimfaas-job-name"] == name
        assert [(each["Id"], each["Name"]) for each in service.request("GET", f"/runs?job={name}").body] == [
            (run, row["Name"])
        ]
    assert [service.refusal(method, "/job/a_c")[:3] for method in ("POST", "GET")] == ["400", "400"]


@pytest.mark.parametrize("schedule", ["*/15 8-18 ? JAN-jun Mon-FRI", "@midnight", "5/10 * 1,15 * */2", " 0  3 * * * "])
def test_schedule_syntax_is_adopted(service, schedule):
    name = f"syntax-{schedule.encode().hex()[:12]}"
    service.apply(name, annotations=ADOPT, spec={"schedule": schedule, "concurrencyPolicy": "Replace"})
    assert [(each["Schedule"], each["ConcurrencyPolicy"]) for each in service.schedules(name)] == [
        (schedule.strip(), "Replace")
    ]


def test_elaborate_pod_template_runs(service):
    variables = [
        {"name": "A", "value": "1"},
        {"name": "A", "value": "2"},
        {"name": "dotted.name", "value": "x" * 100_000},
        {"name": "CPU", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu"}}},
    ]
    resources = {"limits": {"cpu": "0.5", "ephemeral-storage": "1e9"}}
    main = {
        "name": "main",
        "image": "busybox:1",
        "command": ["sh", "-c", "echo $A"],
        "env": variables,
        "resources": resources,
    }
    pod = {
        "containers": [main, {"name": "side", "image": "busybox:1", "command": ["true"]}],
        "restartPolicy": "OnFailure",
        "tolerations": [{"operator": "Exists"}],
        "volumes": [{"name": "scratch", "emptyDir": {}}],
        "terminationGracePeriodSeconds": 2**40,
    }
    service.apply("elaborate", job={"activeDeadlineSeconds": 2**40, "completions": 1, "parallelism": 2}, pod=pod)
    assert service.problems("elaborate") == []
    assert service.finish("elaborate")[2] == b"2\n"
    assert service.problems("elaborate") == []  # a problem may arrive later than the definition


def test_variables_expand_only_in_declared_schedules(service):
    def arguments(run):
        return service.finish("export", run)[1]["spec"]["template"]["spec"]["containers"][0]["args"]

    schedule = '[{"Schedule": "0 3 * * *", "Args": ["--to=$(TARGET)"]}]'
    service.apply("export", annotations={"SlimFaas/Schedules": schedule})
    service.node.until(lambda: service.schedules("export"), "the hidden CronJob's schedule is in force")
    service.expect_problem("export", "the configuration declares")
    [declared] = service.schedules("export")
    added = service.request("POST", "/job-schedules/export", {"Schedule": "@yearly", "Args": ["--to=$(TARGET)"]}).body
    for each, expected in ((declared, ["--to=$(TARGET)"]), (added, ["--to=$$(TARGET)"])):
        run = service.request("POST", f"/job-schedules/export/{each['Id']}/run").body["Id"]
        assert arguments(run) == expected
        assert arguments(service.request("POST", f"/runs/{run}/retry").body["Id"]) == expected
