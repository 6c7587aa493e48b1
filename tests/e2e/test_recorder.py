"""The recorder's checks find violations: each invariant is violated in a history that is written by hand."""

from __future__ import annotations

from typing import Any, Final

import pytest

from tests.e2e.support.recorder import CLUSTER, JOB, RUN, ObjectVersion, check_history, outcomes

OURS: Final = "ours"


def job(revision: int, run: str, uid: str, *, suspend: bool, cluster: str = OURS, **more: Any) -> ObjectVersion:
    metadata = {"uid": uid, "labels": {CLUSTER: cluster, RUN: run, JOB: "fibonacci"}}
    written = {"metadata": metadata, "spec": {"suspend": suspend}, "status": {}, **more}
    return ObjectVersion(revision, "Job", "MODIFIED", written)


def pod(revision: int, run: str, uid: str, phase: str, change: str = "MODIFIED") -> ObjectVersion:
    metadata = {"uid": uid, "labels": {CLUSTER: OURS, RUN: run, JOB: "fibonacci"}}
    return ObjectVersion(revision, "Pod", change, {"metadata": metadata, "spec": {}, "status": {"phase": phase}})


def check(*versions: ObjectVersion, **deleted: int) -> None:
    check_history(list(versions), OURS, {"fibonacci": 1}, deleted)


def test_second_unreleased_job_is_allowed() -> None:
    check(job(1, "a", "x", suspend=True), job(2, "a", "x", suspend=False), job(3, "a", "y", suspend=True))


def test_two_released_jobs_are_detected() -> None:
    with pytest.raises(AssertionError, match="more than one Job was released"):
        check(job(1, "a", "x", suspend=False), job(2, "a", "y", suspend=False))


def test_pod_may_run_until_deletion_completes() -> None:
    check(job(1, "a", "x", suspend=False), pod(2, "a", "p", "Running"), pod(9, "a", "p", "Running", "DELETED"), a=5)


@pytest.mark.parametrize("late", [job(9, "a", "x", suspend=False), pod(9, "a", "p", "Pending")])
def test_start_after_delete_is_detected(late: ObjectVersion) -> None:
    with pytest.raises(AssertionError, match="begun after its deletion"):
        check(job(1, "a", "x", suspend=True), late, a=5)


def test_consecutive_pods_are_within_cap() -> None:
    check(pod(1, "a", "p", "Running"), pod(2, "a", "p", "Succeeded"), pod(3, "b", "q", "Running"))


def test_exceeded_cap_is_detected() -> None:
    with pytest.raises(AssertionError, match="more pods than the cap"):
        check(pod(1, "a", "p", "Running"), pod(2, "b", "q", "Pending"))


def test_foreign_job_may_change_only_status() -> None:
    others = job(1, "a", "x", suspend=True, cluster="others")
    check(others, job(2, "a", "x", suspend=True, cluster="others", status={"conditions": []}))
    with pytest.raises(AssertionError, match="foreign Job was changed"):
        check(others, job(2, "a", "x", suspend=False, cluster="others"))


def test_deleted_foreign_job_is_detected() -> None:
    others = job(1, "a", "x", suspend=True, cluster="others")
    with pytest.raises(AssertionError, match="foreign Job was deleted"):
        check(others, others._replace(revision=2, change="DELETED"))


def test_outcomes_follow_conditions() -> None:
    ended = {"conditions": [{"type": "Failed", "status": "True"}]}
    assert outcomes([job(1, "a", "x", suspend=False, status=ended)], OURS) == {"a": "Failed"}
