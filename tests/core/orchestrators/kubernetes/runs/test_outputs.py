"""Where the output of an attempt is: in which pod, of which container, and how it is requested."""

from __future__ import annotations

from typing import Final

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes.objects import Annotations, PodObject
from slimjobs.core.orchestrators.kubernetes.runs.outputs import ContainerRef, OutputRequest, find_container, log_path
from slimjobs.core.ports import OutputMissing
from slimjobs.core.ports.output import OutputPosition, OutputSelection
from tests.core.orchestrators.kubernetes.support.objects import (
    NAME,
    UID,
    container,
    ended,
    pod_object,
    running,
    waiting,
)

CRASHED: Final = container(running(20), ended(1, 5, 9), restarts=3)
FIRST: Final = pod_object("Failed", container(ended(1)))
SECOND: Final = pod_object("Running", container(running(30)), uid="pod-2", created=29)


def with_proxy_first() -> PodObject:
    """A pod after an admission webhook has put another container first."""
    changed = pod_object("Running", container(running(), name="proxy"), container(running(), name="own"))
    metadata = msgspec.structs.replace(changed.metadata, annotations=Annotations("own"))
    return msgspec.structs.replace(changed, metadata=metadata)


@pytest.mark.parametrize(
    ("pods", "lost", "attempt", "expected"),
    [
        ((FIRST,), 0, None, ContainerRef("pod-1", "main", False)),
        ((SECOND, FIRST), 0, None, ContainerRef("pod-2", "main", False)),
        ((SECOND, FIRST), 0, 1, ContainerRef("pod-1", "main", False)),
        ((SECOND,), 1, 2, ContainerRef("pod-2", "main", False)),
        # The latest pod has not started, so the output is that of the one before.
        ((FIRST, pod_object(uid="pod-2", created=29)), 0, None, ContainerRef("pod-1", "main", False)),
        ((pod_object("Running", CRASHED),), 0, 4, ContainerRef("pod-1", "main", False)),
        ((pod_object("Running", CRASHED),), 0, 3, ContainerRef("pod-1", "main", True)),
        # A container that waits for its restart still has the output of its last attempt.
        (
            (pod_object("Running", container(waiting("CrashLoopBackOff"), ended(1), restarts=3)),),
            0,
            None,
            ContainerRef("pod-1", "main", False),
        ),
        # The job's own container is the first in the spec, in whatever order a node reports them.
        (
            (pod_object("Running", container(running()), container(running(), name="beside")),),
            0,
            None,
            ContainerRef("pod-1", "main", False),
        ),
        ((with_proxy_first(),), 0, None, ContainerRef("pod-1", "own", False)),
    ],
)
def test_attempt_maps_to_its_container(
    pods: tuple[PodObject, ...], lost: int, attempt: int | None, expected: ContainerRef
) -> None:
    assert find_container(NAME, pods, lost, attempt) == expected


def test_failed_init_container_has_the_output() -> None:
    inits = [container(ended(), name="first"), container(ended(3), name="dump")]
    pod = pod_object("Failed", container(waiting("PodInitializing")), initContainerStatuses=inits)
    assert (
        find_container(NAME, (pod,), 0, None)
        == find_container(NAME, (pod,), 0, 1)
        == ContainerRef("pod-1", "dump", False)
    )


@pytest.mark.parametrize(
    ("pods", "lost", "attempt", "reason"),
    [
        ((), 0, None, f"no attempt of {NAME} has started yet"),
        ((pod_object(),), 0, 1, f"no attempt of {NAME} has started yet"),
        ((), 2, None, f"the output of attempt 2 of {NAME} does not exist .*: none"),
        ((SECOND,), 1, 1, f"the output of attempt 1 of {NAME} does not exist .*: 2"),
        ((FIRST, SECOND), 0, 3, f"the output of attempt 3 of {NAME} does not exist .*: 1, 2"),
        ((pod_object("Running", CRASHED),), 0, 2, f"the output of attempt 2 of {NAME} does not exist .*: 3, 4"),
    ],
)
def test_missing_output_has_a_reason(pods: tuple[PodObject, ...], lost: int, attempt: int | None, reason: str) -> None:
    with pytest.raises(OutputMissing, match=reason):
        find_container(NAME, pods, lost, attempt)


@pytest.mark.parametrize(
    ("previous", "tail_lines", "follow", "query"),
    [
        (False, None, False, "container=main"),
        (False, 0, True, "container=main&follow=true&tailLines=0"),
        (True, 5, True, "container=main&previous=true&tailLines=5"),
    ],
)
def test_log_path_has_the_requested_options(previous: bool, tail_lines: int | None, follow: bool, query: str) -> None:
    wanted = OutputRequest(NAME, UID, None, tail_lines, follow)
    path = log_path("demo", ContainerRef("pod-1", "main", previous), wanted)
    assert path == f"/api/v1/namespaces/demo/pods/pod-1/log?{query}&timestamps=true"


@pytest.mark.parametrize(("since_ns", "query"), [(0, ""), (65_900_000_000, "&sinceTime=1970-01-01T00%3A01%3A03Z")])
def test_resumed_read_begins_shortly_before_its_position(since_ns: int, query: str) -> None:
    wanted = OutputRequest(NAME, UID, 1, None, False, selection=OutputSelection(OutputPosition(4, since_ns)))
    assert log_path("demo", ContainerRef("pod-1", "main", False), wanted).endswith(f"=main{query}&timestamps=true")
