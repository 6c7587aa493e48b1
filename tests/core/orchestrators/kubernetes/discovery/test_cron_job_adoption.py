"""Ordinary CronJobs: adoption, what is ignored or misspelled, and what reaches the Job."""

import msgspec
import pytest

from slimjobs.core.configuration.readers import MAX_INTEGER
from slimjobs.core.orchestrators.kubernetes.discovery.cron_jobs import found_definition
from slimjobs.core.orchestrators.kubernetes.runs.manifest import manifest
from slimjobs.core.ports import Job
from slimjobs.eventlog.events.runs import RunId, job_object_name
from tests.core.orchestrators.kubernetes.support.cron_jobs import ADOPT, FAIL_ON_2, KUEUE_LABELS, TOKYO, cron_job, read

AT_THREE = {"SlimFaas/Schedules": '[{"Schedule": "0 3 * * *"}]'}


def found(*arguments, **parts):
    parsed = read(cron_job(*arguments, **parts))
    assert parsed.declares
    return found_definition(parsed)


def timings(declared):
    plans = (schedule.plan("Europe/Paris") for schedule in declared.schedules)
    return [(each.expression, each.time_zone, each.concurrency, each.starting_deadline_seconds) for each in plans]


def job_of(declared):
    run = RunId(bytes(10))
    job = Job(job_object_name(declared.name, run), "cluster", run, declared.name, "", declared.definition)
    return msgspec.json.decode(msgspec.json.encode(manifest(job)))


def test_ignored_timing_is_reported():
    declared = found(annotations=AT_THREE, spec=TOKYO)
    assert timings(declared) == [("0 3 * * *", "Europe/Paris", "Allow", 200)]
    assert (declared.definition.backoff_limit, declared.definition.number_parallel_job) == (1, 1)
    [problem] = declared.problems
    assert all(word in problem for word in (*TOKYO, *ADOPT))


def test_server_defaults_are_not_reported():
    defaults = {"concurrencyPolicy": "Allow", "successfulJobsHistoryLimit": 3, "failedJobsHistoryLimit": 1}
    job = {"suspend": False, "podReplacementPolicy": "Failed", "completions": 1, "parallelism": 4}
    declared = found(spec=defaults, job=job, job_metadata={"creationTimestamp": None})
    assert (declared.problems, declared.definition.job_metadata) == ((), None)


@pytest.mark.parametrize("annotations", [ADOPT, ADOPT | AT_THREE])
def test_adoption_takes_the_timing_once(annotations):
    declared = found(annotations=annotations, spec=TOKYO)
    assert timings(declared) == [("0 3 * * *", "Asia/Tokyo", "Forbid", 3600)]
    assert (declared.problems, declared.definition.backoff_limit, declared.schedules[0].catches_up) == ((), 6, True)


def test_adoption_has_the_defaults_of_kubernetes():
    declared = found(annotations=ADOPT)
    assert timings(declared) == [("0 3 * * *", "UTC", "Allow", MAX_INTEGER)]
    assert declared.definition.number_parallel_job > 1
    explicit = found(annotations=ADOPT | {"SlimFaas/NumberParallelJob": "1"}, job={"backoffLimit": 0}).definition
    assert (explicit.backoff_limit, explicit.number_parallel_job) == (0, 1)


def test_annotated_schedules_inherit_what_they_omit():
    text = '[{"Schedule": "@hourly", "concurrencyPolicy": "Replace"}, {"Schedule": "0 3 * * ?", "TimeZone": "UTC"}]'
    assert timings(found(annotations=ADOPT | {"SlimFaas/Schedules": text}, spec=TOKYO)) == [
        ("0 3 * * *", "Asia/Tokyo", "Forbid", 3600),
        ("@hourly", "Asia/Tokyo", "Replace", 3600),
        ("0 3 * * ?", "UTC", "Forbid", 3600),
    ]


@pytest.mark.parametrize("prefix", ["TZ=", "CRON_TZ="])
def test_zone_in_the_schedule_is_adopted(prefix):
    declared = found(annotations=ADOPT, spec={"schedule": f"{prefix}Asia/Tokyo @daily"})
    assert timings(declared) == [("@daily", "Asia/Tokyo", "Allow", MAX_INTEGER)]


def test_schedule_that_is_never_due_declares_the_job():
    declared = found(annotations=ADOPT, spec={"schedule": "0 0 31 2 *"})
    assert (declared.definition.image, declared.schedules) == ("busybox:1", ())
    assert "never due" in declared.problems[0]


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        ({"annotations": ADOPT, "spec": {"schedule": "@every 90m"}}, "spec.schedule: "),
        ({"annotations": ADOPT, "spec": {"timeZone": "Asia/Tokio"}}, "Asia/Tokyo"),
        ({"annotations": {"SlimFaas/UseCronJobSchedule": "yes"}}, 'expected "true" or "false"'),
        ({"job": {"parallelism": 2}}, "batch"),
        ({"job": {"completionMode": "Indexed", "completions": 1}}, "batch"),
        ({"job": {"podFailurePolicy": FAIL_ON_2}, "pod": {"restartPolicy": "OnFailure"}}, "restart policy Never"),
        ({"job": {"podFailurePolicy": FAIL_ON_2}, "annotations": {"SlimFaas/StopSidecars": "true"}}, "containerName"),
        ({"container": {"env": [{"name": "A", "value": "1"}, {"name": "A", "value": "$(A)2"}]}}, "'A' is set twice"),
    ],
)
def test_refusal_says_what_to_change(parts, expected):
    declared = found(**parts)
    [problem] = declared.problems
    assert (declared.definition, declared.is_suspended) == (None, True)
    assert expected in problem


def test_active_cron_job_is_refused():
    declared = found(annotations=ADOPT, spec={"suspend": False})
    assert (declared.definition, declared.schedules, declared.is_suspended) == (None, (), False)


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        ({"annotations": {"SlimFaas/Schedule": "[]"}}, "did you mean 'SlimFaas/Schedules'?"),
        ({"annotations": {"slimfaas/dependson": "db"}}, "did you mean 'SlimFaas/DependsOn'?"),
        ({"annotations": {"SlimFass/Notify": "ops"}}, "did you mean 'SlimFaas/Notify'?"),
        ({"annotations": {"SlimFaas/Visibility": "Public"}}, "did you mean 'SlimFaas/DefaultVisibility'?"),
        ({"annotations": {"SlimFaas/BackoffLimit": "3"}}, "set spec.jobTemplate.spec.backoffLimit"),
        ({"annotations": {"SlimFaas/MaxQueuedJobs": "3"}}, "only the configuration"),
        ({"annotations": {"SlimFaas/Xyzzy": "3"}}, "remove it"),
        ({"annotations": {"SlimFaas/DefaultTrust": "Trusted"}}, "belongs in spec.jobTemplate.spec.template.metadata"),
        ({"job_metadata": {"annotations": AT_THREE}}, "belongs in metadata.annotations"),
        ({"job_metadata": {"labels": {"team": "two words"}}}, "'team' is left off the Jobs"),
        ({"job_metadata": {"labels": {"a..b/c": "d"}}}, "'a..b/c' is left off the Jobs"),
        ({"job_metadata": {"labels": {"a-.b/c": "d"}}}, "'a-.b/c' is left off the Jobs"),
        ({"job_metadata": {"labels": {"slimfaas-cluster": "d"}}}, "reserved"),
        ({"job_metadata": {"annotations": {"a": "x\0y"}}}, "'a' is left off the Jobs"),
        ({"job_metadata": {"annotations": {"a": "é" * 70_000}}}, "'a' is left off the Jobs"),
        ({"spec": {"failedJobsHistoryLimit": 10}}, "spec.failedJobsHistoryLimit: ignored"),
        ({"job": {"suspend": True}}, "spec.jobTemplate.spec.suspend: ignored"),
        ({"job": {"podReplacementPolicy": "TerminatingOrFailed"}}, "podReplacementPolicy: ignored"),
    ],
)
def test_warning_keeps_the_job(parts, expected):
    declared = found(**parts)
    [problem] = declared.problems
    assert declared.definition == found().definition
    assert expected in problem


@pytest.mark.parametrize(
    ("annotations", "of_job"),
    [
        ({"slimfaas/job": "true"}, {}),
        ({"SlimFaas/Jobs": "true"}, {}),
        ({"SlimFaas/Job": "yes"}, {}),
        (ADOPT, {}),
        ({}, {"SlimFaas/Job": "true"}),
    ],
)
def test_failed_declaration_is_reported(annotations, of_job):
    written = cron_job(job_metadata={"annotations": of_job})
    written["metadata"]["annotations"] = annotations
    declared = found_definition(read(written))
    assert (read(written).declares, declared.definition, declared.is_declared) == (True, None, False)
    assert "SlimFaas/Job" in declared.problems[0]


@pytest.mark.parametrize("annotations", [{"slurm/job": "true"}, {"SlimFaas/Job": "false"} | ADOPT, {"job": "true"}])
def test_unrelated_cron_job_is_left_alone(annotations):
    assert not read({"metadata": {"name": "other", "annotations": annotations}}).declares


def test_job_template_reaches_the_job():
    labels = KUEUE_LABELS | {"slimfaas-job-name": "other", "slimfaas-installation": "other"}
    metadata = {"labels": labels, "annotations": {"example.com/owner": "reports"}}
    declared = found(job_metadata=metadata, job={"podFailurePolicy": FAIL_ON_2})
    job = job_of(declared)
    assert (job["metadata"]["annotations"], job["spec"]["podFailurePolicy"]) == (metadata["annotations"], FAIL_ON_2)
    assert [job["metadata"]["labels"].get(key) for key in labels] == [None, "42", "nightly", None]
    assert [key for key in labels if any(key in each for each in declared.problems)] == [
        "kueue.x-k8s.io/queue-name",
        "slimfaas-job-name",
        "slimfaas-installation",
    ]


def test_kueue_label_of_pods_stays_off_the_job():
    written = cron_job()
    written["spec"]["jobTemplate"]["spec"]["template"]["metadata"] = {"labels": KUEUE_LABELS}
    labels = job_of(found_definition(read(written)))["metadata"]["labels"]
    assert [labels.get(key) for key in KUEUE_LABELS] == [None, "42"]


@pytest.mark.parametrize("label", ["app.kubernetes.io/instance", "argocd.argoproj.io/instance"])
def test_tracking_label_of_argo_cd_reaches_only_the_pods(label):
    written = cron_job(job_metadata={"labels": {label: "shop"}})
    written["spec"]["jobTemplate"]["spec"]["template"]["metadata"] = {"labels": {label: "shop"}}
    declared = found_definition(read(written))
    job = job_of(declared)
    assert "shop" not in job["metadata"]["labels"].values()
    assert job["spec"]["template"]["metadata"]["labels"][label] == "shop"
    assert declared.problems == found().problems


def test_variables_keep_their_meaning():
    newer = {"name": "F", "valueFrom": {"fileKeyRef": {"volumeName": "v", "path": "p", "key": "k"}}}
    env = [{"name": "A", "value": "1"}, newer, {"name": "B", "value": "2"}, {"name": "A", "value": "$(B)"}]
    [container] = job_of(found(container={"env": env}))["spec"]["template"]["spec"]["containers"]
    assert container["env"][-3:] == env[1:]
    assert [each["name"] for each in container["env"]].count("A") == 1


def test_numbers_above_int32_are_accepted():
    declared = found(annotations=ADOPT, spec={"startingDeadlineSeconds": 2**62}, job={"activeDeadlineSeconds": 2**62})
    assert declared.definition.active_deadline_seconds == timings(declared)[0][3] == MAX_INTEGER


def test_windows_pod_gets_no_linux_setting():
    [container] = job_of(found(pod={"os": {"name": "windows"}}))["spec"]["template"]["spec"]["containers"]
    assert "securityContext" not in container


@pytest.mark.parametrize(("container", "is_valid"), [("main", True), ("setup", True), ("proxy", False), ("log", False)])
def test_failure_policy_cannot_match_a_stopped_sidecar(container, is_valid):
    codes = {"containerName": container, "operator": "In", "values": [143]}
    declared = found(
        annotations={"SlimFaas/StopSidecars": "true"},
        job={"podFailurePolicy": {"rules": [{"action": "Ignore", "onExitCodes": codes}]}},
        pod={
            "containers": [{"name": "main", "image": "a"}, {"name": "proxy", "image": "b"}],
            "initContainers": [{"name": "setup"}, {"name": "log", "restartPolicy": "Always"}],
        },
    )
    assert (declared.definition is not None) == is_valid


def test_names_of_one_zone_give_one_schedule():
    text = '[{"Schedule": "0 3 * * *", "TimeZone": "UTC"}]'
    assert len(found(annotations=ADOPT | {"SlimFaas/Schedules": text}, spec={"timeZone": "Etc/UTC"}).schedules) == 1


def test_annotation_gives_the_adopted_schedule_an_end():
    text = '[{"Schedule": "0 3 * * *", "NotAfter": "2030-01-31"}]'
    [schedule] = found(annotations=ADOPT | {"SlimFaas/Schedules": text}, spec=TOKYO).schedules
    assert schedule.plan("UTC").timing == ("0 3 * * *", "Asia/Tokyo", None, "2030-01-31")
