"""How a Job and its pods are shown as one object."""

from __future__ import annotations

import copy
from typing import Any

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes.objects import MAX_TTL_SECONDS, JobObject, PodObject
from slimjobs.core.orchestrators.kubernetes.status import phases
from slimjobs.core.orchestrators.kubernetes.status.attempts import PodCounts
from slimjobs.core.orchestrators.kubernetes.status.summaries import JobSummary, PodSummary
from slimjobs.core.ports import ObservedAttempt, ObservedJob, Phase
from tests.core.orchestrators.kubernetes.support.objects import (
    CLUSTER,
    NAME,
    RUN,
    UID,
    at,
    condition,
    container,
    ended,
    job,
    job_json,
    ms,
    pod,
    pod_json,
    running,
    waiting,
)

NO_PULL = waiting("ImagePullBackOff", "no such image: nobody/has:this")
RETRIES = condition("FailureTarget", "BackoffLimitExceeded", "too often")
FAILED = condition("Failed", "BackoffLimitExceeded", "Job has reached the specified backoff limit")
LATE = condition("Failed", "DeadlineExceeded", "Job was active longer than specified deadline")
FAILED_POD = pod("Failed", container(ended(1)))
STARTS = waiting("PodInitializing")
IN_TEN = "retrying in 10 s"
SUSPENDED = "its Job was suspended from outside"
UNSCHEDULED = condition("PodScheduled", "Unschedulable", "0/3 nodes are available", status="False")
NOT_FOUND = {"terminated": {"exitCode": 137, "reason": "ContainerStatusUnknown", "startedAt": None, "finishedAt": None}}
LOST = ObservedAttempt(1, ms(1), ms(1), None, "ContainerStatusUnknown")
EVICTED = ObservedAttempt(1, ms(1), ms(1), None, "Evicted")


@pytest.mark.parametrize(
    ("seen", "pods", "phase", "reason", "detail"),
    [
        (job(suspend=True), (), Phase.SUSPENDED, "", ""),
        (job(suspend=True, kueue_queue="a"), (), Phase.PENDING, "Suspended", "its Job waits in Kueue's queue 'a'"),
        (job(kueue_queue="a"), (), Phase.PENDING, "", ""),
        (job(condition("Suspended", "JobSuspended"), suspend=True), (), Phase.SUSPENDED, "", ""),
        # Suspended by hand after its release, so it does not wait for that. Kubernetes then forgets about its pods.
        (job(suspend=True, released=True), (), Phase.PENDING, "Suspended", SUSPENDED),
        (job(suspend=True, released=True), (FAILED_POD,), Phase.PENDING, "Suspended", SUSPENDED),
        (job(suspend=True, released=True, failed=1), (), Phase.PENDING, "Suspended", SUSPENDED),
        (
            job(parallelism=0),
            (),
            Phase.PENDING,
            "Suspended",
            "the parallelism of its Job was set to 0 from outside",
        ),
        (job(ending=True), (), Phase.PENDING, "Deleted", "its Job is being deleted"),
        (job(suspend=True), (pod("Running", container(running())),), Phase.RUNNING, "", ""),
        (job(), (), Phase.PENDING, "", ""),
        (job(active=1), (pod(),), Phase.PENDING, "", ""),
        (job(active=1), (pod(conditions=[UNSCHEDULED]),), Phase.PENDING, "Unschedulable", "0/3 nodes are available"),
        (job(active=1), (pod("Pending", container(waiting("ContainerCreating"))),), Phase.PENDING, "", ""),
        (
            job(active=1),
            (pod("Pending", container(waiting("CreateContainerConfigError", "secret not found"))),),
            Phase.PENDING,
            "CreateContainerConfigError",
            "secret not found",
        ),
        (job(active=1, ready=1), (pod("Running", container(running())),), Phase.RUNNING, "", ""),
        (
            job(active=1, ready=0),
            (pod("Pending", container(NO_PULL)),),
            Phase.WAITING_FOR_IMAGE,
            "ImagePullBackOff",
            "no such image: nobody/has:this",
        ),
        (
            job(active=1),
            (pod("Pending", initContainerStatuses=[container(waiting("ErrImagePull"), name="first")]),),
            Phase.WAITING_FOR_IMAGE,
            "ErrImagePull",
            "container 'first': ErrImagePull",
        ),
        # The image of another container is missing. The job's own one may finish, then the pod is given up.
        (
            job(active=1),
            (pod("Pending", container(running()), container(NO_PULL, name="beside")),),
            Phase.RUNNING,
            "ImagePullBackOff",
            "container 'beside': no such image: nobody/has:this",
        ),
        (
            job(active=1),
            (pod("Pending", container(ended()), container(NO_PULL, name="beside")),),
            Phase.WAITING_FOR_IMAGE,
            "ImagePullBackOff",
            "container 'beside': no such image: nobody/has:this",
        ),
        (
            job(active=1),
            (pod("Pending", container(waiting("InvalidImageName", "bad"))),),
            Phase.WAITING_FOR_IMAGE,
            "InvalidImageName",
            "bad",
        ),
        # The job's own container has ended, and another one still runs.
        (
            job(active=1),
            (pod("Running", container(ended()), container(running(), name="beside")),),
            Phase.RUNNING,
            "ContainersBeside",
            "its own container has ended: Completed with exit code 0; its pod goes on until 'beside' ends",
        ),
        # What has to be done before it runs is still done.
        (
            job(active=1),
            (pod("Pending", container(STARTS), initContainerStatuses=[container(running(), name="first")]),),
            Phase.PENDING,
            "PodInitializing",
            "its init container 'first' has not ended yet",
        ),
        (
            job(active=1),
            (pod("Running", container(waiting("CrashLoopBackOff", "back-off 10s"), ended(3), 2)),),
            Phase.PENDING,
            "CrashLoopBackOff",
            "Error with exit code 3; back-off 10s",
        ),
        (
            job(active=1),
            (
                pod(
                    initContainerStatuses=[container(waiting("CrashLoopBackOff", "back-off 10s"), ended(3), 2, "first")]
                ),
            ),
            Phase.PENDING,
            "CrashLoopBackOff",
            "container 'first': Error with exit code 3; back-off 10s",
        ),
        # Between two attempts.
        (job(failed=1), (FAILED_POD,), Phase.PENDING, "BackOff", f"attempt 1: Error with exit code 1; {IN_TEN}"),
        (job(), (FAILED_POD,), Phase.PENDING, "BackOff", f"attempt 1: Error with exit code 1; {IN_TEN}"),
        (
            job(failed=2, retries=2),
            (FAILED_POD, pod("Failed", container(ended(137)), uid="pod-2", created=29, reason="Evicted")),
            Phase.PENDING,
            "BackOff",
            "attempt 2: Evicted with exit code 137; retrying in 20 s",
        ),
        (job(retries=0), (FAILED_POD,), Phase.PENDING, "", ""),
        (job(failed=1), (FAILED_POD, pod(uid="pod-2", created=29)), Phase.PENDING, "", ""),
        (
            job(failed=1, active=1),
            (pod("Failed", container(ended(1))), pod("Running", container(running(30)), uid="pod-2", created=29)),
            Phase.RUNNING,
            "",
            "",
        ),
        # The success of the pod is certain. The Job reports it a second later.
        (job(active=1), (pod("Succeeded", container(ended())),), Phase.SUCCEEDED, "", ""),
        (job(condition("Complete"), succeeded=1), (), Phase.SUCCEEDED, "EndNotObserved", ""),
        (job(condition("SuccessCriteriaMet")), (), Phase.PENDING, "", ""),
        # A failure is certain only when the Job has the condition `Failed`.
        (job(RETRIES, failed=2), (pod("Failed", container(ended(1))),), Phase.PENDING, "", ""),
        (
            job(RETRIES, FAILED, failed=2),
            (FAILED_POD, pod("Failed", container(ended(3)), uid="pod-2", created=29)),
            Phase.FAILED,
            "BackoffLimitExceeded",
            "2 attempts failed, the last: Error with exit code 3",
        ),
        (
            job(RETRIES, FAILED, failed=2),
            (),
            Phase.FAILED,
            "BackoffLimitExceeded",
            "Job has reached the specified backoff limit",
        ),
        (job(condition("Failed", "DeadlineExceeded", status="False")), (), Phase.PENDING, "", ""),
        # Exit code 0 after a request to end is no success, not even in the same second.
        (job(), (pod("Succeeded", container(ended(0, until=40)), deleted=(40, 30)),), Phase.PENDING, "", ""),
        (job(), (pod("Succeeded", container(ended(0, until=41)), deleted=(40, 30)),), Phase.PENDING, "", ""),
        (
            job(LATE),
            (pod("Succeeded", container(ended(0, until=41)), deleted=(40, 30)),),
            Phase.FAILED,
            "DeadlineExceeded",
            "Job was active longer than specified deadline",
        ),
        # Nor just before it, since the clock of the node may be slow.
        (job(), (pod("Succeeded", container(ended(0, until=38)), deleted=(40, 30)),), Phase.PENDING, "", ""),
        # An end well before the deletion is a success.
        (
            job(ending=True),
            (pod("Succeeded", container(ended(0, until=29)), deleted=(40, 0)),),
            Phase.SUCCEEDED,
            "",
            "",
        ),
    ],
)
def test_phase_combines_job_and_pods(
    seen: JobSummary, pods: tuple[PodSummary, ...], phase: Phase, reason: str, detail: str
) -> None:
    found = phases.observed(seen, pods, 0)
    assert (found.phase, found.reason, found.detail) == (phase, reason, detail)


def test_pause_between_attempts_has_its_end() -> None:
    found = phases.observed(job(failed=1), (FAILED_POD,), 0)
    assert found.next_attempt_at_ms == found.attempts[-1].ended_at_ms + 10_000
    assert phases.observed(job(retries=0), (FAILED_POD,), 0).next_attempt_at_ms is None


def test_initializing_pod_names_its_init_container() -> None:
    written: dict[str, Any] = copy.deepcopy(dict(pod_json("Pending", container(waiting("PodInitializing")))))
    written["spec"]["initContainers"] = [{"name": "proxy", "restartPolicy": "Always"}, {"name": "wait-for-db"}]
    written["status"]["initContainerStatuses"] = [container(running(), name=each) for each in ("proxy", "wait-for-db")]
    seen = phases.summarize_pod(msgspec.convert(written, PodObject))
    assert seen is not None
    assert phases.observed(job(active=1), (seen,), 0).detail == "its init container 'wait-for-db' has not ended yet"


def test_object_has_owner_and_ending() -> None:
    assert phases.observed(job(suspend=True, ending=True), (), 0) == ObservedJob(
        name=NAME, uid=UID, cluster=CLUSTER, run=RUN, phase=Phase.SUSPENDED, ending=True
    )


@pytest.mark.parametrize(("written", "shown"), [(None, None), (MAX_TTL_SECONDS, None), (60, 60), (0, 0)])
def test_object_has_ttl_once_set(written: int | None, shown: int | None) -> None:
    json: dict[str, Any] = copy.deepcopy(dict(job_json()))
    if written is not None:
        json["spec"]["ttlSecondsAfterFinished"] = written
    seen = phases.summarize_job(msgspec.convert(json, JobObject))
    assert phases.observed(seen, (), 0).ttl_seconds == shown


def test_deleted_job_is_known_by_its_pods() -> None:
    found = phases.observed(None, (pod("Running", container(running())),), 0)
    assert found == ObservedJob(
        NAME, UID, CLUSTER, RUN, Phase.RUNNING, ending=True, attempts=(ObservedAttempt(1, ms(2)),), has_finished=False
    )


@pytest.mark.parametrize("labels", [{}, {"slimfaas-cluster": "c1"}, {"slimfaas-job-element-id": "no id"}])
def test_object_without_run_labels_is_ignored(labels: dict[str, str]) -> None:
    written = dict(job_json())
    written["metadata"] = {"name": NAME, "uid": UID, "creationTimestamp": at(0), "labels": labels}
    assert phases.summarize_job(msgspec.convert(written, JobObject)) is None


def test_template_labels_identify_the_job() -> None:
    written: dict[str, Any] = copy.deepcopy(dict(job_json()))
    written["spec"]["template"]["metadata"] = {"labels": written["metadata"].pop("labels")}
    seen = phases.summarize_job(msgspec.convert(written, JobObject))
    assert seen is not None
    assert (seen.owner.cluster, seen.owner.run) == (CLUSTER, RUN)


def test_renamed_copy_is_ignored() -> None:
    job: dict[str, Any] = copy.deepcopy(dict(job_json()))
    pod: dict[str, Any] = copy.deepcopy(dict(pod_json()))
    job["metadata"]["name"] = pod["metadata"]["labels"]["batch.kubernetes.io/job-name"] = "once-more"
    assert phases.summarize_job(msgspec.convert(job, JobObject)) is None
    assert phases.summarize_pod(msgspec.convert(pod, PodObject)) is None


# Attempts -----------------------------------------------------------------------------------------------

CRASHES = "OnFailure"


@pytest.mark.parametrize(
    ("pods", "attempts"),
    [
        ((pod(),), ()),
        ((pod("Pending", container(NO_PULL)),), ()),
        ((pod("Running", container(running(5))),), (ObservedAttempt(1, ms(5)),)),
        (
            (pod("Succeeded", container(ended(0, 5, 9))),),
            (ObservedAttempt(1, ms(5), ms(9), 0, "Completed"),),
        ),
        (
            (pod("Failed", container(ended(137, 5, 9, "OOMKilled"))),),
            (ObservedAttempt(1, ms(5), ms(9), 137, "OOMKilled"),),
        ),
        # Why the pod was ended says more than how its container ended.
        (
            (pod("Failed", container(ended(137, 5, 9)), reason="Evicted"),),
            (ObservedAttempt(1, ms(5), ms(9), 137, "Evicted"),),
        ),
        (
            (
                pod(
                    "Failed",
                    container(ended(143, 5, 9)),
                    conditions=[condition("DisruptionTarget", "PreemptionByScheduler")],
                ),
            ),
            (ObservedAttempt(1, ms(5), ms(9), 143, "PreemptionByScheduler"),),
        ),
        # Its node is lost, so nobody knows how it ended.
        (
            (pod("Failed", container(running(5)), conditions=[condition("DisruptionTarget", "DeletionByPodGC")]),),
            (ObservedAttempt(1, ms(5), ms(50), None, "DeletionByPodGC"),),
        ),
        # Rejected by the node before anything ran. The Job counts this as an attempt, too.
        (
            (pod("Failed", reason="OutOfcpu", startTime=at(3)),),
            (ObservedAttempt(1, ms(3), ms(3), None, "OutOfcpu"),),
        ),
        # A container other than the job's own failed.
        (
            (pod("Failed", container(ended(0, 5, 9)), container(ended(7, 4, 8), name="beside")),),
            (ObservedAttempt(1, ms(5), ms(8), 7, "Error"),),
        ),
        ((pod("Running", container(ended(0, 5, 9)), container(running(), name="a")),), (ObservedAttempt(1, ms(5)),)),
        # One pod after another, in whatever order they are reported.
        (
            (
                pod("Running", container(running(30)), uid="pod-2", created=29),
                pod("Failed", container(ended(1, 5, 9)), uid="pod-1", created=4),
            ),
            (ObservedAttempt(1, ms(5), ms(9), 1, "Error"), ObservedAttempt(2, ms(30))),
        ),
        # Every restart of a container is an attempt. The latest two are known.
        (
            (pod("Running", container(waiting("CrashLoopBackOff"), ended(1, 5, 9), 0), restart_policy=CRASHES),),
            (ObservedAttempt(1, ms(5), ms(9), 1, "Error"),),
        ),
        (
            (pod("Running", container(running(20), ended(1, 5, 9), 3), restart_policy=CRASHES),),
            (ObservedAttempt(3, ms(5), ms(9), 1, "Error"), ObservedAttempt(4, ms(20))),
        ),
        (
            (pod("Running", container(ended(2, 20, 21), ended(1, 5, 9), 3), restart_policy=CRASHES),),
            (ObservedAttempt(3, ms(5), ms(9), 1, "Error"), ObservedAttempt(4, ms(20), ms(21), 2, "Error")),
        ),
        (
            (
                pod("Failed", container(ended(2, 20, 21), ended(1, 5, 9), 3), restart_policy=CRASHES, reason="Evicted"),
                pod("Running", container(running(40)), uid="pod-2", created=39),
            ),
            (
                ObservedAttempt(3, ms(5), ms(9), 1, "Error"),
                ObservedAttempt(4, ms(20), ms(21), 2, "Evicted"),
                ObservedAttempt(5, ms(40)),
            ),
        ),
        # A pod that never started still has a number.
        (
            (phases.removed(pod(), ms(10)), pod("Running", container(running(40)), uid="pod-2", created=39)),
            (ObservedAttempt(2, ms(40)),),
        ),
        (
            (phases.removed(pod("Running", container(running(5))), ms(10)),),
            (ObservedAttempt(1, ms(5), ms(10), None, "PodDeleted"),),
        ),
    ],
)
def test_attempts_come_from_pods(pods: tuple[PodSummary, ...], attempts: tuple[ObservedAttempt, ...]) -> None:
    assert phases.observed(job(), pods, 0).attempts == attempts


def test_attempt_numbers_follow_lost_pods() -> None:
    assert phases.observed(job(), (pod("Running", container(running())),), 3).attempts == (ObservedAttempt(4, ms(2)),)


def test_only_latest_attempts_are_reported() -> None:
    pods = [pod("Failed", container(ended(1, at, at + 1)), uid=f"pod-{at}", created=at) for at in range(1, 16)]
    assert [attempt.number for attempt in phases.observed(job(), pods, 0).attempts] == list(range(6, 16))


@pytest.mark.parametrize(
    ("seen", "counts"),
    [
        (job(), PodCounts(0, 0)),
        (job(active=1), PodCounts(1, 0)),
        (job(failed=2, active=1), PodCounts(3, 2)),
        (job(failed=2, terminating=1), PodCounts(3, 2)),
        (job(failed=1, uncountedTerminatedPods={"failed": ["pod-2"]}), PodCounts(2, 2)),
        (job(succeeded=1, failed=1), PodCounts(2, 2)),
        (job(uncountedTerminatedPods={"succeeded": ["pod-1"]}), PodCounts(1, 1)),
        # A Job that is about to fail counts the pods that it ends as failed, even before they have ended.
        (job(RETRIES, terminating=1, uncountedTerminatedPods={"failed": ["pod-1"]}), PodCounts(1, 1)),
        (job(RETRIES, failed=1, terminating=1), PodCounts(1, 1)),
    ],
)
def test_pod_counts(seen: JobSummary, counts: PodCounts) -> None:
    assert seen.pods == counts


@pytest.mark.parametrize(
    ("counts", "seen", "over", "lost"),
    [
        (PodCounts(0, 0), 0, 0, 0),
        (PodCounts(1, 0), 1, 0, 0),
        (PodCounts(2, 1), 2, 1, 0),
        # The first of two pods is gone.
        (PodCounts(2, 1), 1, 0, 1),
        (PodCounts(3, 3), 1, 1, 2),
        (PodCounts(2, 2), 0, 0, 2),
        # The Job is newer than what was seen of its pods: it knows of another pod, or of an end.
        (PodCounts(1, 0), 0, 0, 0),
        (PodCounts(2, 1), 1, 1, 0),
        (PodCounts(1, 1), 1, 0, 0),
        # The Job is older, and knows less.
        (PodCounts(0, 0), 1, 0, 0),
        (PodCounts(1, 0), 1, 1, 0),
        (PodCounts(1, 1), 2, 1, 0),
    ],
)
def test_only_certainly_gone_pods_are_lost(counts: PodCounts, seen: int, over: int, lost: int) -> None:
    assert counts.lost(seen, over) == lost


@pytest.mark.parametrize(
    ("seen", "attempts"),
    [
        # It never started, as when it waited for its image.
        (pod("Failed", container(NOT_FOUND), deleted=(20, 30)), ()),
        (pod("Failed", container(NOT_FOUND), reason="Evicted"), (EVICTED,)),
        # It ran, and has disappeared.
        (pod("Failed", container(NOT_FOUND, NOT_FOUND, restarts=1), reason="Evicted"), (EVICTED,)),
        (pod("Failed", container(NOT_FOUND, NOT_FOUND), deleted=(20, 30)), (LOST,)),
        (pod("Failed", container(NOT_FOUND, restarts=1)), (LOST,)),
        (pod("Running", container(waiting("ContainerCreating"), NOT_FOUND, restarts=1)), (LOST,)),
        (pod("Running", container(running(30), NOT_FOUND, restarts=1)), (LOST, ObservedAttempt(2, ms(30)))),
        # It waited for its restart.
        (
            pod("Failed", container(NOT_FOUND, ended(3)), deleted=(20, 30)),
            (ObservedAttempt(1, ms(2), ms(9), 3, "Error"),),
        ),
    ],
)
def test_synthetic_kubelet_exit_is_no_attempt(seen: PodSummary, attempts: tuple[ObservedAttempt, ...]) -> None:
    assert phases.observed(job(), (seen,), 0).attempts == attempts
    assert seen.attempts.count == max(1, len(attempts))


def not_started(why: str) -> PodSummary:
    message = f"OCI runtime create failed: runc create failed: unable to start container process: {why}: unknown"
    return pod("Failed", container({"terminated": {"exitCode": 128, "reason": "StartError", "message": message}}))


@pytest.mark.parametrize(
    ("seen", "expected"),
    [
        (
            not_started('exec: "psql u:secret@db/x": stat psql u:secret@db/x: no such file or directory'),
            "StartError with exit code 128 (no such file or directory)",
        ),
        (not_started('invalid environment variable: "KEY=a secret\\x00"'), "StartError with exit code 128"),
        (
            pod("Failed", container({"terminated": {"exitCode": 1, "reason": "Error", "message": "a secret"}})),
            "Error with exit code 1",
        ),
        (
            pod("Failed", container(ended(137)), reason="Evicted", message="The node was low on memory. "),
            "Evicted with exit code 137 (The node was low on memory.)",
        ),
        (
            pod(
                "Failed",
                container(STARTS),
                initContainerStatuses=[container(ended(), name="first"), container(ended(7), name="migrate")],
            ),
            "Init:Error with exit code 7 (its init container 'migrate' failed)",
        ),
    ],
)
def test_failure_without_output_has_its_cause(seen: PodSummary, expected: str) -> None:
    assert phases.observed(job(FAILED), (seen,), 0).detail == f"the only attempt failed: {expected}"


def test_evicted_restart_does_not_reuse_previous_exit() -> None:
    evicted = pod("Failed", container(NOT_FOUND, ended(3), restarts=1), restart_policy="OnFailure", reason="Evicted")
    assert phases.observed(job(), (evicted,), 0).attempts == (msgspec.structs.replace(EVICTED, number=2),)
