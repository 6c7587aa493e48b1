"""The Job object of a run, made from its definition and a pod template, if there is one."""

from __future__ import annotations

import re
from typing import Any, Final

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes.objects import OWN_CONTAINER, TRUST
from slimjobs.core.orchestrators.kubernetes.runs.manifest import TemplateUnusable, manifest
from slimjobs.core.ports import Job
from slimjobs.eventlog.events import definitions
from slimjobs.eventlog.events.runs import job_object_name, run_id_text
from tests.core.orchestrators.kubernetes.support.objects import CLUSTER, NAME, RUN

WHO: Final = [
    {"name": "SLIMFAAS_JOB_ID", "value": run_id_text(RUN)},
    {"name": "SLIMFAAS_JOB_PATH", "value": "a/path"},
]
LABEL_VALUE: Final = re.compile(r"[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?")


def rendered(definition: definitions.Definition, job: str = "fibonacci") -> Any:
    """The JSON that is posted, decoded."""
    name = job_object_name(job, RUN)
    return msgspec.json.decode(msgspec.json.encode(manifest(Job(name, CLUSTER, RUN, job, "a/path", definition))))


def template(**container: object) -> bytes:
    return msgspec.json.encode({"spec": {"containers": [{"name": "own", **container}]}})


def container_of(definition: definitions.Definition) -> Any:
    return rendered(definition)["spec"]["template"]["spec"]["containers"][0]


def test_context_precedes_and_yields_to_own_variables() -> None:
    own = [{"name": "B", "value": "$(A)"}, {"name": "C", "value": "definition"}]
    definition = definitions.Definition(
        pod_template=template(env=own[:1]), environments=(definitions.EnvironmentVariable("C", "definition"),)
    )
    job = Job(NAME, CLUSTER, RUN, "fibonacci", "a/path", definition, context=(("A", "$a"), ("B", "b"), ("C", "c")))
    [container] = manifest(job)["spec"]["template"]["spec"]["containers"]
    assert container["env"] == [*WHO, {"name": "A", "value": "$$a"}, *own]


def test_job_is_suspended_and_not_collected() -> None:
    definition = definitions.Definition(
        image="fibonacci:1",
        args=("30",),
        command=("python3", "-u"),
        resources=definitions.Resources({"cpu": "100m"}, {"cpu": "1", "memory": "400Mi"}),
        environments=(definitions.EnvironmentVariable("A", "1"),),
        backoff_limit=3,
        restart_policy=definitions.RestartPolicy.ON_FAILURE,
        active_deadline_seconds=600,
    )
    labels = {
        "slimfaas-job-name": "fibonacci",
        "slimfaas-job-element-id": run_id_text(RUN),
        "slimfaas-cluster": CLUSTER,
        "app.kubernetes.io/name": "fibonacci",
        "app.kubernetes.io/instance": NAME,
        "app.kubernetes.io/component": "job",
        "app.kubernetes.io/managed-by": "slimjobs",
    }
    assert rendered(definition) == {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": NAME, "labels": labels},
        "spec": {
            "suspend": True,
            "parallelism": 1,
            "completions": 1,
            "backoffLimit": 3,
            "activeDeadlineSeconds": 600,
            "podReplacementPolicy": "Failed",
            "ttlSecondsAfterFinished": 2**31 - 1,
            "template": {
                "metadata": {"labels": labels, "annotations": {OWN_CONTAINER: "fibonacci"}},
                "spec": {
                    "restartPolicy": "OnFailure",
                    "containers": [
                        {
                            "name": "fibonacci",
                            "image": "fibonacci:1",
                            "command": ["python3", "-u"],
                            "args": ["30"],
                            "resources": {
                                "requests": {"cpu": "100m"},
                                "limits": {"cpu": "1", "memory": "400Mi"},
                            },
                            "env": [*WHO, {"name": "A", "value": "1"}],
                            "securityContext": {"allowPrivilegeEscalation": False},
                        }
                    ],
                },
            },
        },
    }


def test_unset_fields_are_left_to_the_image() -> None:
    container = container_of(definitions.Definition(image="fibonacci:1"))
    assert container.keys() == {"name", "image", "env", "securityContext"}
    assert "activeDeadlineSeconds" not in rendered(definitions.Definition(image="fibonacci:1"))["spec"]


@pytest.mark.parametrize("name", ["abc", "a-b", "0a0", "x" * 30])
def test_labels_are_valid_for_any_job_name(name: str) -> None:
    labels = rendered(definitions.Definition(), name)["metadata"]["labels"]
    assert all(LABEL_VALUE.fullmatch(value) for value in labels.values()), labels


@pytest.mark.parametrize(
    "reference",
    [
        {"secretKeyRef": {"key": "k", "name": "s", "optional": True}},
        {"configMapKeyRef": {"key": "k", "name": "c"}},
        {"fieldRef": {"fieldPath": "status.podIP"}},
        {"resourceFieldRef": {"divisor": "1", "resource": "limits.cpu"}},
    ],
)
def test_references_are_passed_through(reference: object) -> None:
    variable = definitions.EnvironmentVariable("A", value_from=msgspec.json.encode(reference))
    container = container_of(definitions.Definition(environments=(variable, definitions.EnvironmentVariable("EMPTY"))))
    assert container["env"] == [*WHO, {"name": "A", "valueFrom": reference}, {"name": "EMPTY", "value": ""}]


def test_definition_is_merged_into_the_template() -> None:
    pod_template = msgspec.json.encode(
        {
            "metadata": {
                "annotations": {"note": "kept"},
                "labels": {"team": "a", "app.kubernetes.io/name": "billing", "slimfaas-cluster": "another's"},
            },
            "spec": {
                "serviceAccountName": "jobs",
                "automountServiceAccountToken": False,
                "restartPolicy": "Always",
                "volumes": [{"name": "scratch", "emptyDir": {}}],
                "tolerations": [{"operator": "Exists"}],
                "containers": [
                    {
                        "name": "own",
                        "image": "fibonacci:1",
                        "command": ["old"],
                        "args": ["old"],
                        "volumeMounts": [{"name": "scratch", "mountPath": "/scratch"}],
                        "resources": {"limits": {"cpu": "1", "nvidia.com/gpu": "1"}, "claims": [{"name": "c"}]},
                        "securityContext": {"runAsUser": 1000},
                    },
                    {"name": "beside", "image": "sidecar:1"},
                ],
            },
        }
    )
    definition = definitions.Definition(
        image="fibonacci:2", args=("new",), resources=definitions.Resources({}, {"cpu": "2"}), pod_template=pod_template
    )
    made_template = rendered(definition)["spec"]["template"]
    assert made_template["metadata"]["annotations"] == {"note": "kept", OWN_CONTAINER: "own"}
    labels = made_template["metadata"]["labels"]
    assert (labels["team"], labels["app.kubernetes.io/name"], labels["slimfaas-cluster"]) == ("a", "billing", CLUSTER)
    own_labels = rendered(definition)["metadata"]["labels"]
    assert own_labels == {**labels, "app.kubernetes.io/name": "fibonacci"}, "policies want labels of Jobs, too"
    assert made_template["spec"] == {
        "serviceAccountName": "jobs",
        "automountServiceAccountToken": False,
        "restartPolicy": "Never",
        "volumes": [{"name": "scratch", "emptyDir": {}}],
        "tolerations": [{"operator": "Exists"}],
        "containers": [
            {
                "name": "own",
                "image": "fibonacci:2",
                "command": ["old"],
                "args": ["new"],
                "volumeMounts": [{"name": "scratch", "mountPath": "/scratch"}],
                "resources": {"limits": {"cpu": "2", "nvidia.com/gpu": "1"}, "claims": [{"name": "c"}]},
                "env": WHO,
                "securityContext": {"allowPrivilegeEscalation": False, "runAsUser": 1000},
            },
            {"name": "beside", "image": "sidecar:1"},
        ],
    }


def test_variables_keep_order_and_run_identity() -> None:
    own = [
        {"name": "A", "value": "template"},
        {"name": "SLIMFAAS_JOB_ID", "value": "forged"},
        {"name": "B", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
    ]
    variables = (
        definitions.EnvironmentVariable("C", "new"),
        definitions.EnvironmentVariable("A", "definition"),
        definitions.EnvironmentVariable("SLIMFAAS_JOB_PATH", "forged"),
    )
    container = container_of(definitions.Definition(environments=variables, pod_template=template(env=own)))
    assert container["env"] == [
        *WHO,
        {"name": "A", "value": "definition"},
        own[2],
        {"name": "C", "value": "new"},
    ]


@pytest.mark.parametrize(
    ("given", "kept"),
    [
        (None, {"allowPrivilegeEscalation": False}),
        ({}, {"allowPrivilegeEscalation": False}),
        ({"readOnlyRootFilesystem": True}, {"allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True}),
        ({"privileged": False}, {"allowPrivilegeEscalation": False, "privileged": False}),
        # The operator's choice stays, even if it only follows from other settings.
        ({"allowPrivilegeEscalation": True}, {"allowPrivilegeEscalation": True}),
        ({"privileged": True}, {"privileged": True}),
        ({"capabilities": {"add": ["CAP_SYS_ADMIN"]}}, {"capabilities": {"add": ["CAP_SYS_ADMIN"]}}),
        (
            {"capabilities": {"add": ["NET_BIND_SERVICE"]}},
            {"allowPrivilegeEscalation": False, "capabilities": {"add": ["NET_BIND_SERVICE"]}},
        ),
    ],
)
def test_privilege_escalation_is_off_by_default(given: object, kept: object) -> None:
    assert container_of(definitions.Definition(pod_template=template(securityContext=given)))["securityContext"] == kept


def test_overrides_are_not_expanded() -> None:
    given = "a$$b $(PASSWORD)"
    own, theirs = definitions.EnvironmentVariable("OWN", given), definitions.EnvironmentVariable("THEIRS", given)
    definition = definitions.Definition(args=(given,), environments=(own, theirs))
    job = Job("name", CLUSTER, RUN, "fibonacci", given, definition)
    for chosen, args, other in (
        (definitions.Overrides(), given, given),
        (definitions.Overrides(args=(given,), environments=(theirs,)), "a$$$$b $$(PASSWORD)", "a$$$$b $$(PASSWORD)"),
    ):
        made = msgspec.json.decode(msgspec.json.encode(manifest(msgspec.structs.replace(job, chosen=chosen))))
        container = made["spec"]["template"]["spec"]["containers"][0]
        assert container["args"] == [args]
        assert [each["value"] for each in container["env"][1:]] == ["a$$$$b $$(PASSWORD)", given, other]


@pytest.mark.parametrize(("written", "expected"), [(" True ", "true"), (" false ", " false ")])
def test_finishes_on_stop_in_a_template_ignores_case_and_space(written: str, expected: str) -> None:
    template = msgspec.json.encode({"metadata": {"annotations": {"SlimFaas/FinishesOnStop": written}}})
    pod = rendered(definitions.Definition(pod_template=template))["spec"]["template"]
    assert pod["metadata"]["annotations"]["SlimFaas/FinishesOnStop"] == expected


def test_public_job_pod_is_untrusted_by_default() -> None:
    def trust(definition: definitions.Definition) -> str | None:
        given: str | None = rendered(definition)["spec"]["template"]["metadata"]["annotations"].get(TRUST)
        return given

    trusting = msgspec.json.encode({"metadata": {"annotations": {TRUST: "Trusted"}}})
    assert trust(definitions.Definition()) is None
    assert trust(definitions.Definition(visibility=definitions.Visibility.PUBLIC)) == "Untrusted"
    assert trust(definitions.Definition(visibility=definitions.Visibility.PUBLIC, pod_template=trusting)) == "Trusted"


@pytest.mark.parametrize(
    "empty", ["{}", '{"spec": null}', '{"spec": {"containers": []}}', '{"spec": {"containers": [{}]}}']
)
def test_template_needs_no_container(empty: str) -> None:
    assert container_of(definitions.Definition(image="a", pod_template=empty.encode()))["name"] == "fibonacci"


@pytest.mark.parametrize(
    ("written", "where"),
    [
        ('{"spec": 1}', "PodTemplate.spec"),
        ('{"metadata": []}', "PodTemplate.metadata"),
        ('{"metadata": {"labels": "a"}}', "PodTemplate.metadata.labels"),
        ('{"spec": {"containers": {}}}', "PodTemplate.spec.containers"),
        ('{"spec": {"containers": [1]}}', "PodTemplate.spec.containers"),
        ('{"spec": {"containers": [{"env": {}}]}}', "PodTemplate.spec.containers[0].env"),
        ('{"spec": {"containers": [{"resources": 1}]}}', "PodTemplate.spec.containers[0].resources"),
        ('{"spec": {"containers": [{"securityContext": []}]}}', "PodTemplate.spec.containers[0].securityContext"),
    ],
)
def test_malformed_template_error_names_its_path(written: str, where: str) -> None:
    with pytest.raises(TemplateUnusable, match=rf"^{re.escape(where)}: Expected"):
        rendered(definitions.Definition(image="a", pod_template=written.encode()))


def test_working_directory_replaces_that_of_the_template() -> None:
    for own, used in ((None, "/template"), ("/own", "/own")):
        definition = definitions.Definition(pod_template=template(workingDir="/template"), working_directory=own)
        assert container_of(definition)["workingDir"] == used
