"""With `OnFailure`, every failure of an init container is an attempt, so that its output is kept."""

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes.objects import Container
from slimjobs.core.orchestrators.kubernetes.runs.outputs import ContainerRef, find_container
from slimjobs.core.orchestrators.kubernetes.status.phases import observed, summarize_pod
from slimjobs.core.ports import ObservedAttempt, Phase
from tests.core.orchestrators.kubernetes.support.objects import (
    NAME,
    container,
    ended,
    job,
    ms,
    pod_object,
    running,
    waiting,
)

INITIALIZING = container(waiting("PodInitializing"))
FAILURE = ended(3, 5, 9)
NOT_FOUND = ended(137, reason="ContainerStatusUnknown")


def init(state, last=None, restarts=0, name="dump"):
    return container(state, last, restarts, name)


def pod_with(*inits, phase="Pending", main=INITIALIZING, **more):
    return pod_object(phase, main, restart_policy="OnFailure", initContainerStatuses=inits, **more)


def observe(*pods):
    return observed(job(), [summarize_pod(pod) for pod in pods], 0)


def outputs(*pods):
    """The reason, container and `previous` flag of every attempt, by number."""
    return {
        attempt.number: (attempt.reason, *find_container(NAME, pods, 0, attempt.number)[1:])
        for attempt in observe(*pods).attempts
    }


def test_init_failure_is_an_ended_attempt():
    pod = pod_with(init(waiting("CrashLoopBackOff"), FAILURE))
    assert observe(pod).attempts == (ObservedAttempt(1, ms(5), ms(9), 3, "Init:Error"),)
    assert (observe(pod).phase, observe(pod).reason) == (Phase.PENDING, "CrashLoopBackOff")
    assert find_container(NAME, (pod,), 0, None) == ContainerRef("pod-1", "dump", False)


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        (init(running()), {}),
        (init(ended()), {}),
        (init(FAILURE), {1: ("Init:Error", "dump", False)}),
        (init(running(), FAILURE, 1), {1: ("Init:Error", "dump", True)}),
        (init(FAILURE, FAILURE, 1), {1: ("Init:Error", "dump", True), 2: ("Init:Error", "dump", False)}),
        (init(waiting("CrashLoopBackOff"), FAILURE, 1), {2: ("Init:Error", "dump", False)}),
        (init(ended(), FAILURE, 2), {2: ("Init:Error", "dump", True)}),
    ],
)
def test_init_failures_keep_their_numbers(status, expected):
    assert outputs(pod_with(status)) == expected


def test_main_container_is_numbered_after_init_failures():
    inits = init(ended(), FAILURE, 2), init(ended(), FAILURE, 1, "second")
    assert outputs(pod_with(*inits, phase="Running", main=container(running(20), FAILURE, 1))) == {
        2: ("Init:Error", "dump", True),
        3: ("Init:Error", "second", True),
        4: ("Error", "main", True),
        5: ("", "main", False),
    }


def test_rerun_of_a_successful_init_is_no_attempt():
    pod = pod_with(init(ended(), ended(), 1), phase="Running", main=container(running(20)))
    assert outputs(pod) == {1: ("", "main", False)}


def test_sidecar_restart_is_no_attempt():
    pod = pod_with(init(running(), FAILURE, 3), phase="Running", main=container(running(20)))
    spec = msgspec.structs.replace(pod.spec, init_containers=(Container("dump", "Always"),))
    assert outputs(msgspec.structs.replace(pod, spec=spec)) == {1: ("", "main", False)}


@pytest.mark.parametrize("more", [{}, {"deleted": (30, 0)}, {"reason": "Evicted"}])
def test_failed_pod_counts_its_init_failure_once(more):
    failed = pod_with(init(FAILURE), phase="Failed", main=container(NOT_FOUND), **more)
    replacement = pod_with(phase="Running", main=container(running(50)), uid="pod-2", created=40)
    reason = more.get("reason", "Init:Error")
    assert outputs(failed, replacement) == {1: (reason, "dump", False), 2: ("", "main", False)}


def test_eviction_after_init_failures_is_an_attempt():
    pod = pod_with(init(ended(), FAILURE, 1), phase="Failed", reason="Evicted")
    assert outputs(pod) == {1: ("Init:Error", "dump", True), 2: ("Evicted", "main", False)}
