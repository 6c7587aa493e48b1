"""Deployments and StatefulSets as services: when they are ready, why they are not, how they sleep."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes.discovery import workloads
from slimjobs.core.ports import ObservedService, Scaling


def workload(
    replicas: int, ready: int, seen: int = 1, template: bool = True, notes: Mapping[str, str] = frozendict()
) -> workloads.Workload:
    notes = {f"SlimFaas/{name}": value for name, value in notes.items()}
    pod, own = (notes, {}) if template else ({}, notes)
    return workloads.Workload(
        workloads.WorkloadMeta("db", own, generation=1, resource_version="7"),
        workloads.WorkloadSpec(replicas, workloads.WorkloadTemplate(workloads.PodMeta(pod))),
        workloads.WorkloadStatus(seen, ready),
    )


@pytest.mark.parametrize(
    ("replicas", "ready", "seen", "least", "reason"),
    [
        (1, 1, 1, None, ""),
        (3, 1, 1, None, ""),
        (1, 3, 1, None, ""),
        (3, 2, 1, "2", ""),
        (3, 1, 1, "2", "1 of 3 replicas are ready"),
        (1, 1, 1, "2", "1 of 2 replicas are ready"),
        (1, 0, 1, None, "0 of 1 replicas are ready"),
        (0, 0, 1, None, "it has no replicas"),
        (0, 1, 1, None, "it has no replicas"),
        (1, 1, 0, None, "Kubernetes has not processed its newest version yet"),
        (1, 1, 1, "0", ""),
    ],
)
def test_readiness_and_reason(replicas: int, ready: int, seen: int, least: str | None, reason: str) -> None:
    annotations = {} if least is None else {"ReplicasMin": least}
    assert workloads.observed_service(workload(replicas, ready, seen, notes=annotations)) == ObservedService(
        "db", not reason, reason, replicas
    )


def test_replica_failure_is_in_the_reason() -> None:
    conditions = (
        workloads.WorkloadCondition("Available", "False", message="no"),
        workloads.WorkloadCondition("ReplicaFailure", "True", message="exceeded quota"),
    )
    refused = msgspec.structs.replace(workload(1, 0), status=workloads.WorkloadStatus(1, 0, conditions))
    assert workloads.observed_service(refused).reason == "0 of 1 replicas are ready: exceeded quota"


@pytest.mark.parametrize("template", [True, False])
def test_annotated_workload_is_scalable(template: bool) -> None:
    notes = {"Function": "true", "ReplicasAtStart": "2", "ReplicasMin": "0", "TimeoutSecondBeforeSetReplicasMin": "60"}
    found = workloads.observed_service(workload(0, 0, template=template, notes=notes))
    assert (found.scaling, found.version) == (Scaling(2, 0, 60), "7")
    assert workloads.observed_service(workload(0, 0, template=template, notes={"Function": "True"})).scaling == Scaling(
        1, 0, 300
    )


@pytest.mark.parametrize("template", [True, False])
@pytest.mark.parametrize(
    ("text", "names"), [("a", ("a",)), (" b, a ,,b\n", ("b", "a")), ("", ()), ("No Such/Name", ("No Such/Name",))]
)
def test_own_dependencies_are_read_and_never_disable_scaling(template: bool, text: str, names: tuple[str, ...]) -> None:
    found = workloads.observed_service(workload(1, 1, template=template, notes={"Function": "true", "DependsOn": text}))
    assert (found.depends_on, found.ready, found.scaling) == (names, True, Scaling())
    assert workloads.observed_service(workload(1, 1, template=template, notes={"DependsOn": text})).depends_on == names


def test_pod_template_annotations_win() -> None:
    both = msgspec.structs.replace(
        workload(1, 1, notes={"Function": "true"}),
        metadata=workloads.WorkloadMeta("db", {"SlimFaas/Function": "false"}, 1, "7"),
    )
    assert workloads.observed_service(both).scaling == Scaling()


@pytest.mark.parametrize("name", ["ReplicasMin", "ReplicasAtStart", "TimeoutSecondBeforeSetReplicasMin"])
@pytest.mark.parametrize("value", ["two", "-1", "1.5", "9" * 11, "9" * 5_000])
def test_invalid_annotation_disables_scaling(name: str, value: str) -> None:
    found = workloads.observed_service(workload(0, 0, notes={"Function": "true", name: value}))
    assert found.scaling is None
    assert f"its annotation SlimFaas/{name} must be a whole number" in found.reason


def test_annotations_may_have_space_or_a_plus_sign_or_be_blank() -> None:
    notes = {"Function": " True\n", "ReplicasAtStart": " +2 ", "ReplicasMin": " "}
    assert workloads.observed_service(workload(0, 0, notes=notes)).scaling == Scaling(2)


def test_unscalable_workload_has_no_version() -> None:
    assert workloads.observed_service(workload(1, 1)).version == ""
