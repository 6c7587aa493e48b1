"""Ends a pod whose main container has ended while its sidecars go on, for jobs with `StopSidecars`. Pure.

Deleting the pod would lose its output. So it gets a deadline that has passed: the kubelet stops its containers and
keeps it as a failed pod. After a failure of the main container that is right, and the Job retries as usual. After a
success, the Job first loses its remaining retries, and gets an annotation that records the success.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from slimjobs.core.orchestrators.kubernetes.objects import (
    SIDECARS_STOPPED,
    SUCCEEDED,
    JobObject,
    PodObject,
    jobs_path,
    pods_path,
)
from slimjobs.core.orchestrators.kubernetes.status.attempts import own_result, pod_counts
from slimjobs.core.orchestrators.kubernetes.status.phases import has_sidecars_left


def sidecar_patches(namespace: str, job: JobObject, pods: Sequence[PodObject]) -> Iterator[tuple[str, object]]:
    """The paths and merge patches that are still needed. Each may be sent only after the one before was accepted."""
    latest_first = sorted(pods, key=lambda pod: pod.metadata.creation_timestamp, reverse=True)
    for later, pod in enumerate(latest_first):
        if (result := own_result(pod)) is None:
            continue
        if result.exit_code == 0 and not job.metadata.annotations.succeeded:
            # With a limit below the failures so far, the Job would fail at once and delete this pod.
            failures = max(pod_counts(job).ever - later - 1, 0)
            metadata = {"uid": job.metadata.uid, "annotations": {SUCCEEDED: "true"}}
            yield jobs_path(namespace, job.metadata.name), {"metadata": metadata, "spec": {"backoffLimit": failures}}
        if has_sidecars_left(pod) and not pod.metadata.annotations.sidecars_stopped:
            metadata = {"uid": pod.metadata.uid, "annotations": {SIDECARS_STOPPED: "true"}}
            yield pods_path(namespace, pod.metadata.name), {"metadata": metadata, "spec": {"activeDeadlineSeconds": 1}}
