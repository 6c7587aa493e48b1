"""A CronJob as a definition: every row of SlimFaas' table. All problems of a CronJob are reported at once."""

from __future__ import annotations

import copy
from collections.abc import Mapping
from typing import Any, Final

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes.discovery.cron_jobs import found_definition
from slimjobs.eventlog.events import definitions
from tests.core.orchestrators.kubernetes.support.cron_jobs import FIBONACCI, read


def changed(path: str, value: object) -> dict[str, Any]:
    """The CronJob with this value at the path. None removes what is there."""
    made = copy.deepcopy(dict(FIBONACCI))
    *way, last = path.split("|")
    at: Any = made
    for step in way:
        at = at[int(step)] if step.isdecimal() else at.setdefault(step, {})
    if value is None:
        at.pop(last, None)
    else:
        at[last] = value
    return made


JOB: Final = "spec|jobTemplate|spec"
CONTAINER: Final = f"{JOB}|template|spec|containers|0"
NOTE: Final = "metadata|annotations"


def definition(written: Mapping[str, Any]) -> definitions.Definition:
    found = found_definition(read(written))
    assert found.problems == ()
    assert found.definition is not None
    return found.definition


def test_documented_cron_job_is_read() -> None:
    found = definition(FIBONACCI)
    assert msgspec.structs.replace(found, pod_template=None) == definitions.Definition(
        image="axaguildev/fibonacci-batch:latest",
        resources=definitions.Resources({"cpu": "400m", "memory": "400Mi"}, {"cpu": "400m", "memory": "400Mi"}),
        depends_on=("fibonacci1", "fibonacci2"),
        backoff_limit=1,
        visibility=definitions.Visibility.PUBLIC,
        number_parallel_job=1,
        ttl_seconds_after_finished=60,
        restart_policy=definitions.RestartPolicy.NEVER,
    )
    assert found.pod_template is not None
    assert msgspec.json.decode(found.pod_template) == FIBONACCI["spec"]["jobTemplate"]["spec"]["template"]


@pytest.mark.parametrize(
    ("path", "value", "field", "expected"),
    [
        (f"{NOTE}|SlimFaas/JobImagesWhitelist", "a:*, b:1,", "images_whitelist", ("a:*", "b:1")),
        (f"{NOTE}|SlimFaas/DefaultVisibility", None, "visibility", definitions.Visibility.PRIVATE),
        (f"{NOTE}|SlimFaas/NumberParallelJob", "7", "number_parallel_job", 7),
        (f"{NOTE}|SlimFaas/NumberParallelJob", " +7\n", "number_parallel_job", 7),
        (f"{NOTE}|SlimFaas/NumberParallelJob", " ", "number_parallel_job", 1),
        (f"{NOTE}|SlimFaas/DefaultVisibility", " public\n", "visibility", definitions.Visibility.PUBLIC),
        (f"{NOTE}|SlimFaas/DefaultVisibility", "", "visibility", definitions.Visibility.PRIVATE),
        (f"{NOTE}|SlimFaas/KeepResult", " True ", "keep_result", True),
        (f"{NOTE}|SlimFaas/Pool", " db ", "pool", "db"),
        (f"{NOTE}|SlimFaas/AllowedOverrides", " ", "allowed_overrides", ()),
        (f"{NOTE}|SlimFaas/DependsOn", None, "depends_on", ()),
        (f"{CONTAINER}|command", ["sh", "-c"], "command", ("sh", "-c")),
        (f"{CONTAINER}|args", ["42"], "args", ("42",)),
        (f"{CONTAINER}|resources", {"limits": {"cpu": 1}}, "resources", definitions.Resources({}, {"cpu": "1"})),
        (f"{JOB}|backoffLimit", None, "backoff_limit", 1),
        (f"{JOB}|backoffLimit", 0, "backoff_limit", 0),
        (f"{JOB}|ttlSecondsAfterFinished", None, "ttl_seconds_after_finished", 60),
        (f"{JOB}|activeDeadlineSeconds", 30, "active_deadline_seconds", 30),
        (f"{JOB}|template|spec|restartPolicy", "OnFailure", "restart_policy", definitions.RestartPolicy.ON_FAILURE),
    ],
)
def test_fields_map_to_the_definition(path: str, value: object, field: str, expected: object) -> None:
    assert getattr(definition(changed(path, value)), field) == expected


@pytest.mark.parametrize("value", [" true ", "True\n", "\tTRUE", "true\u00a0"])
def test_declaration_ignores_case_and_surrounding_space(value: str) -> None:
    written = changed(f"{NOTE}|SlimFaas/Job", value)
    assert read(written).declares
    assert definition(written) == definition(FIBONACCI)


@pytest.mark.parametrize("key", ["SlimFaas/Job", "slimfaas/job", "SlimFaas/UseCronJobSchedule", "SlimFaas/Schedules"])
@pytest.mark.parametrize("value", [" False ", " "])
def test_annotation_that_is_switched_off_declares_nothing(key: str, value: str) -> None:
    assert not read(changed(NOTE, {key: value})).declares


@pytest.mark.parametrize(("name", "value"), [("Job", "tr ue"), ("NumberParallelJob", "+ 7"), ("MaxPriority", " ")])
def test_space_is_no_part_of_a_value(name: str, value: str) -> None:
    found = found_definition(read(changed(f"{NOTE}|SlimFaas/{name}", value)))
    assert (found.definition, f"SlimFaas/{name}" in found.problems[0]) == (None, True)


def test_all_variable_kinds_are_read() -> None:
    variables: list[dict[str, Any]] = [
        {"name": "PLAIN", "value": "1"},
        {"name": "EMPTY"},
        {"name": "SECRET", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}},
        {"name": "MAP", "valueFrom": {"configMapKeyRef": {"name": "m", "key": "k", "optional": True}}},
        {"name": "FIELD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
        {"name": "RESOURCE", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu"}}},
    ]
    found = definition(changed(f"{CONTAINER}|env", variables)).environments
    assert found[:3] == (
        definitions.EnvironmentVariable("PLAIN", "1"),
        definitions.EnvironmentVariable("EMPTY", ""),
        definitions.EnvironmentVariable("SECRET", value_from=b'{"secretKeyRef":{"key":"k","name":"s"}}'),
    )
    assert [variable.name for variable in found] == [variable["name"] for variable in variables]


def test_pod_template_is_kept() -> None:
    sidecar = {"name": "side", "image": "side:1"}
    written = changed(f"{JOB}|template|spec|serviceAccountName", "batch")
    written["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"].append(sidecar)
    template = definition(written).pod_template
    assert template is not None
    pod = msgspec.json.decode(template)["spec"]
    assert (pod["serviceAccountName"], pod["containers"][1]) == ("batch", sidecar)


def test_schedules_come_only_from_the_annotation() -> None:
    assert found_definition(read(FIBONACCI)).schedules == ()
    text = '[{"Schedule": "0 3 * * *", "Args": ["42"]}, {"Schedule": "@hourly", "TimeZone": "Europe/Paris"},]'
    first, second = found_definition(read(changed(f"{NOTE}|SlimFaas/Schedules", text))).schedules
    assert (first.expression.text, first.overrides, first.time_zone) == (
        "0 3 * * *",
        definitions.Overrides(args=("42",)),
        None,
    )
    assert (second.expression.text, second.time_zone) == ("@hourly", "Europe/Paris")


@pytest.mark.parametrize(
    ("path", "value", "expected"),
    [
        ("metadata|name", "a" * 53, "metadata.name: a job's name has 1 to 52"),
        ("spec|suspend", None, "spec.suspend: expected true"),
        ("spec|suspend", False, "spec.suspend: expected true"),
        ("spec|suspend", "yes", "spec: Expected `bool"),
        (f"{NOTE}|SlimFaas/DefaultVisibility", "public?", "the annotation SlimFaas/DefaultVisibility: "),
        (f"{NOTE}|SlimFaas/NumberParallelJob", "two", "the annotation SlimFaas/NumberParallelJob: "),
        (f"{NOTE}|SlimFaas/NumberParallelJob", "0", "the annotation SlimFaas/NumberParallelJob: "),
        (f"{NOTE}|SlimFaas/DependsOn", "ok,No Name", "the annotation SlimFaas/DependsOn[1]: "),
        (f"{NOTE}|SlimFaas/Schedules", '[{"Schedule": "* * *"}]', "the annotation SlimFaas/Schedules, line 1, column "),
        (f"{NOTE}|SlimFaas/Schedules", "[1]", "the annotation SlimFaas/Schedules, line 1, column "),
        (f"{JOB}|completions", 3, "spec.jobTemplate.spec.completions: expected 1"),
        (f"{JOB}|parallelism", 0, "spec.jobTemplate.spec.parallelism: expected 1"),
        (f"{JOB}|podFailurePolicy", {"rules": 1}, "spec.jobTemplate.spec.podFailurePolicy: not a Kubernetes"),
        (f"{JOB}|successPolicy", {"rules": []}, "spec.jobTemplate.spec.successPolicy: not supported"),
        (f"{JOB}|completionMode", "Indexed", "spec.jobTemplate.spec.completionMode: expected NonIndexed"),
        (f"{JOB}|managedBy", "example.com/queue", "spec.jobTemplate.spec.managedBy: not supported"),
        (f"{JOB}|backoffLimit", -1, "spec.jobTemplate.spec.backoffLimit: "),
        (f"{JOB}|template|spec|restartPolicy", "Always", "spec.jobTemplate.spec.template.spec.restartPolicy: "),
        (f"{CONTAINER}|image", "a b", "spec.jobTemplate.spec.template.spec.containers[0].image: "),
        (
            f"{CONTAINER}|resources",
            {"limits": {"cpu": "x"}},
            "spec.jobTemplate.spec.template.spec.containers[0].resources.limits.cpu",
        ),
    ],
)
def test_error_names_its_path(path: str, value: object, expected: str) -> None:
    found = found_definition(read(changed(path, value)))
    assert found.definition is None
    [problem] = found.problems
    assert problem.startswith(expected)


def test_all_errors_are_reported() -> None:
    written = changed("spec|suspend", False)
    written["metadata"] |= {"name": "-", "annotations": {"SlimFaas/Job": "true", "SlimFaas/NumberParallelJob": "x"}}
    assert len(found_definition(read(written)).problems) == 3


@pytest.mark.parametrize(
    ("value", "declares"), [("true", True), ("True", True), ("false", False), ("", False), (None, False)]
)
def test_only_annotated_cron_job_declares_a_job(value: str | None, declares: bool) -> None:
    assert read(changed(f"{NOTE}|SlimFaas/Job", value)).declares is declares


def test_empty_cron_job_is_invalid() -> None:
    assert found_definition(read({"metadata": {"name": "empty"}})).definition is None
    assert found_definition(read({"metadata": {"name": "text"}, "spec": "no"})).definition is None


@pytest.mark.parametrize(
    ("written", "allowed"), [(None, None), ("", ()), ("Args, Environments/REPORT_*", ("Args", "Environments/REPORT_*"))]
)
def test_allowed_overrides_come_from_an_annotation(written, allowed):
    assert definition(changed(f"{NOTE}|SlimFaas/AllowedOverrides", written)).allowed_overrides == allowed


def test_invalid_override_names_its_annotation():
    [problem] = found_definition(read(changed(f"{NOTE}|SlimFaas/AllowedOverrides", "Args,Command"))).problems
    assert problem.startswith("the annotation SlimFaas/AllowedOverrides[1]: 'Command' is not a key")


def test_follow_up_annotations_are_read() -> None:
    written = changed(f"{NOTE}|SlimFaas/OnSuccess", "report, Mail")
    written["metadata"]["annotations"] |= {"SlimFaas/OnFailure": "mend", "SlimFaas/AllowPublicParents": "true"}
    found = definition(written)
    assert (found.on_success, found.on_failure, found.allow_public_parents) == (("report", "mail"), ("mend",), True)
