"""Warnings about jobs and schedules that are accepted, but will not do what they seem to."""

import json

import pytest

from slimjobs.core.configuration.advice.job_warnings import (
    LIMITATIONS,
    configuration_warnings,
    expression_warnings,
    job_warnings,
)
from slimjobs.core.configuration.cron import parse_cron
from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.configuration.fields.job_fields import DEFINITION_FIELDS
from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.eventlog.events.roles import EXTERNAL

PROCESS, KUBERNETES = OrchestratorKind.PROCESS, OrchestratorKind.KUBERNETES
REFERENCE = {"name": "A", "valueFrom": {"secretKeyRef": {"name": "db", "key": "url"}}}
FOR_PODS = {
    "Environments": [REFERENCE],
    "Image": "report:1",
    "ImagesWhitelist": ["report:*"],
    "ImagePullDeadlineSeconds": 60,
    "Resources": {"Limits": {"memory": "1Gi"}},
    "StopSidecars": True,
    "PodTemplate": {"spec": {"serviceAccountName": "report"}},
    "JobMetadata": {"labels": {"team": "a"}},
    "PodFailurePolicy": {"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]},
    "AllowReferenceOverrides": True,
}
FOR_BOTH = {
    "AnySuccessCounts",
    "CatchUpSeconds",
    "Description",
    "DoneBy",
    "Hook",
    "WorkingDirectory",
    *("Args", "DependsOn", "BackoffLimit", "Visibility", "NumberParallelJob", "TtlSecondsAfterFinished", "Notify"),
    *("MaxQueuedJobs", "ActiveDeadlineSeconds", "AllowedOverrides", "KeepFailedOutputBytes", "OnSuccess", "OnFailure"),
    *("AllowPublicParents", "StartDeadlineSeconds", "MaxPriority", "MaxDelaySeconds"),
    *("ExpectSuccessSeconds", "GroupOf", "KeepResult", "KeepSucceededOutputBytes", "NumberParallelPerKey"),
    *("Parameters", "Pool", "ReplaceQueued", "Requeue"),
}


def configured(jobs, **sections):
    result = read_configuration(json.dumps({"Configurations": jobs, **sections}))
    assert result.problems == ()
    return result.configuration


def warnings(job, orchestrator=None, **sections):
    return [each.text for each in configuration_warnings(configured({"report": job}, **sections), orchestrator)]


def keys(found):
    return [each.split()[1] for each in found]


def test_every_key_is_honoured_by_both_orchestrators_or_in_the_table():
    limited = {each.key for rows in LIMITATIONS.values() for each in rows}
    assert {field.key for field in DEFINITION_FIELDS} - limited == FOR_BOTH


@pytest.mark.parametrize("key", FOR_PODS)
def test_process_orchestrator_names_a_key_for_pods(key):
    job = {"Command": ["true"], key: FOR_PODS[key]}
    assert keys(warnings(job, PROCESS)) == [key]
    assert warnings(job) == []
    assert warnings({**job, "Image": "report:1"}, KUBERNETES) == []


def test_job_that_cannot_start():
    assert keys(warnings({"Image": "report:1"}, PROCESS)) == ["Command", "Image"]
    assert warnings({"Command": ["true"]}, KUBERNETES) == [
        "report: Image is missing: the Kubernetes orchestrator cannot start the job"
    ]
    assert warnings({"ImagesWhitelist": ["report:*"]}, KUBERNETES) == []


def test_kubernetes_ignores_services_and_restarts_beside_stop_sidecars():
    job = {"Image": "report:1", "StopSidecars": True, "RestartPolicy": "OnFailure"}
    restarts, service = warnings(job, KUBERNETES, Dependencies={"db": {"Command": ["true"], "ReadyPort": 8081}})
    assert restarts.startswith("report: RestartPolicy is ignored")
    assert service.startswith("db: its entry in Dependencies is ignored")


@pytest.mark.parametrize("orchestrator", OrchestratorKind)
def test_default_without_a_program_gets_no_warning(orchestrator):
    for jobs in ({}, {"Default": {"Visibility": "Private"}}):
        assert list(configuration_warnings(configured(jobs), orchestrator)) == []


def test_only_written_resources_of_default_are_named():
    job = {"Command": ["true"]}
    assert list(configuration_warnings(configured({"Default": job}), PROCESS)) == []
    job["Resources"] = FOR_PODS["Resources"]
    assert keys(each.text for each in configuration_warnings(configured({"Default": job}), PROCESS)) == ["Resources"]


def test_overrides_of_schedules_are_named_once():
    schedule = {"Schedule": "@daily", "Environments": [REFERENCE]}
    found = warnings({"Command": ["true"], "Image": "report:1"}, PROCESS, Schedules={"report": [schedule, schedule]})
    assert keys(found) == ["Image", "Environments"]


def test_external_caller_learns_nothing_of_hidden_keys():
    definition = configured({"report": {"Command": ["true"], **FOR_PODS}}).definitions["report"]
    shown = keys(each.text for each in job_warnings("report", definition, PROCESS, viewer=EXTERNAL))
    assert FOR_PODS.keys() - shown == {"Environments", "PodTemplate", "JobMetadata", "PodFailurePolicy"}


@pytest.mark.parametrize(
    ("image", "shown"),
    [
        ("night\u2011report:1", "night<U+2011 NON-BREAKING HYPHEN>report:1"),
        ("r\u0435port", "r<U+0435 CYRILLIC SMALL LETTER IE>port"),
        ("report\u200b:1", "report<U+200B ZERO WIDTH SPACE>:1"),
        ("café:1", "café:1"),
    ],
)
def test_image_with_a_character_outside_ascii(image, shown):
    expected = [f"report: the image '{shown}' cannot be pulled: names of images have only ASCII characters"]
    assert warnings({"Image": image}) == expected
    assert warnings({"ImagesWhitelist": ["a:*", image]}) == expected
    assert warnings({"PodTemplate": {"spec": {"initContainers": [{"image": image}]}}}) == expected
    assert warnings({"Image": "a"}, Schedules={"report": [{"Schedule": "@daily", "Image": image}]}) == expected


@pytest.mark.parametrize("spec", [None, "é", {"containers": 1}, {"containers": ["é"]}, {"containers": [{}]}])
def test_pod_template_of_any_structure_gets_no_warning(spec):
    assert warnings({"Image": "a", "PodTemplate": {"metadata": {"name": "é"}, "spec": spec}}) == []


@pytest.mark.parametrize(
    ("expression", "meaning"),
    [
        ("*/90 * * * *", "*/90 means only minute 0, since its range ends at 59"),
        ("0 */36 * * *", "*/36 means only hour 0, since its range ends at 23"),
        ("0 0 */45 * *", "*/45 means only day of month 1, since its range ends at 31"),
        ("0 0 1 */18 *", "*/18 means only month 1, since its range ends at 12"),
        ("0 0 * * MON/14", "MON/14 means only day of week 1, since its range ends at 6"),
        ("5,10-20/30 * L * *", "10-20/30 means only minute 10, since its range ends at 20"),
    ],
)
def test_step_beyond_its_range(expression, meaning):
    found = warnings({"Image": "a"}, Schedules={"undefined": [{"Schedule": expression}]})
    assert found == [f"undefined: in the schedule '{expression}', {meaning}"]


@pytest.mark.parametrize("expression", ["*/60 */24 * */12 */7", "*/45 5/1 * * *", "30/60 * * * 5L", "@hourly"])
def test_step_that_does_what_it_says(expression):
    assert list(expression_warnings("report", parse_cron(expression))) == []


def test_container_is_only_for_docker():
    job = {"Image": "report:1", "Command": ["true"], "Container": {"User": "nobody"}}
    assert [kind for kind in OrchestratorKind if "Container" not in keys(warnings(job, kind))] == ["Docker"]


def test_docker_names_what_only_kubernetes_has():
    honoured = {"Image", "ImagesWhitelist", "ImagePullDeadlineSeconds", "Resources"}
    assert FOR_PODS.keys() - keys(warnings(FOR_PODS, OrchestratorKind.DOCKER)) == honoured
    job = {"Command": ["true"], "Resources": {"Limits": {"example.com/gpu": "1"}}}
    assert keys(warnings(job, OrchestratorKind.DOCKER)) == ["Image", "Resources"]


@pytest.mark.parametrize(
    ("resources", "expected"),
    [
        ({"Requests": {"cpu": "1"}, "Limits": {"cpu": "2", "memory": "1Gi"}}, []),
        ({"Requests": {"memory": "1Gi"}}, ["Resources"]),
        ({"Limits": {"cpu": "2", "ephemeral-storage": "1Gi"}}, ["Resources"]),
    ],
)
def test_enforced_resources_get_no_warning(resources, expected):
    text = json.dumps({"Configurations": {"report": {"Command": ["true"], "Resources": resources}}})
    found = configuration_warnings(read_configuration(text).configuration, PROCESS, enforces_resources=True)
    assert keys(each.text for each in found) == expected
