"""Attempts keep the numbers that the log gave them, also where the Job's counters leave pods out."""

from __future__ import annotations

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes.objects import JobObject
from slimjobs.core.orchestrators.kubernetes.runs.outputs import find_container
from slimjobs.core.orchestrators.kubernetes.status.object_cache import ObjectCache
from slimjobs.core.orchestrators.kubernetes.status.phases import observed, summarize_job, summarize_pod
from slimjobs.core.ports import OutputMissing
from tests.core.orchestrators.kubernetes.support.objects import (
    NAME,
    RUN,
    at,
    container,
    ended,
    job,
    job_json,
    ms,
    pod,
    pod_object,
    running,
)

FIRST = pod_object("Failed", container(ended(1, 2, 9)), uid="first")
SECOND = pod_object("Running", container(running(30)), uid="second", created=29)
NOT_FOUND = {"terminated": {"exitCode": 137, "reason": "ContainerStatusUnknown"}}
DISRUPTED = [{"type": "DisruptionTarget", "status": "True", "reason": "NodeLost", "lastTransitionTime": at(50)}]


def logged(*seconds):
    """The log's attempts from 1 on. None is a number that no attempt has."""
    return {number: ms(each) for number, each in enumerate(seconds, 1) if each is not None}


@pytest.mark.parametrize(
    ("pods", "lost", "starts", "expected"),
    [
        pytest.param([SECOND], 0, logged(2, 30), {2: "second"}, id="an ignored pod is gone"),
        pytest.param([SECOND], 0, logged(2), {2: "second"}, id="and the next is not in the log yet"),
        pytest.param([SECOND], 0, logged(None, 30), {2: "second"}, id="the ignored pod never started"),
        pytest.param([SECOND], 2, logged(2), {3: "second"}, id="only the Job knows a pod"),
        pytest.param([FIRST, SECOND], 0, logged(2, 15, 30), {1: "first", 3: "second"}, id="ignored in between"),
        pytest.param([FIRST, SECOND], 1, logged(2, 15, 30), {1: "first", 3: "second"}, id="counted in between"),
        pytest.param([FIRST, SECOND], 0, logged(2), {1: "first", 2: "second"}, id="nothing is gone"),
        pytest.param(
            [FIRST, pod_object("Running", container(running(9)), uid="second", created=9)],
            0,
            logged(2, 9),
            {1: "first", 2: "second"},
            id="one ends in the second in which the next starts",
        ),
        pytest.param(
            [pod_object("Running", container(running(30)), uid="late", created=33)],
            0,
            logged(2, 30),
            {2: "late"},
            id="the kubelet's clock is behind",
        ),
        pytest.param(
            [
                pod_object(
                    "Failed",
                    container(NOT_FOUND, NOT_FOUND),
                    uid="lost",
                    created=25,
                    startTime=at(26),
                    conditions=DISRUPTED,
                )
            ],
            0,
            logged(None, 30),
            {2: "lost"},
            id="the container's start is forgotten",
        ),
        pytest.param(
            [pod_object("Running", container(running(30), ended(1, 30, 30), restarts=1), created=29)],
            0,
            logged(2, 30),
            {2: "pod-1", 3: "pod-1"},
            id="restarted within a second",
        ),
    ],
)
def test_attempts_and_their_outputs_have_the_numbers_of_the_log(pods, lost, starts, expected):
    attempts = observed(job(), [summarize_pod(each) for each in pods], lost, starts=starts).attempts
    assert [each.number for each in attempts] == list(expected)
    assert {number: find_container(NAME, pods, lost, number, starts).pod for number in expected} == expected
    for gone in starts.keys() - expected.keys():
        with pytest.raises(OutputMissing, match=f"attempt {gone} of {NAME} does not exist"):
            find_container(NAME, pods, lost, gone, starts)


@pytest.mark.parametrize("pods", [[], [FIRST]])
def test_latest_attempt_is_that_of_the_log(pods):
    with pytest.raises(OutputMissing, match=f"attempt 2 of {NAME} does not exist"):
        find_container(NAME, pods, 0, None, logged(2, 15))


def test_new_observer_continues_the_numbers_of_the_log():
    log = {RUN: logged(2)}
    cache = ObjectCache(log.__getitem__)
    cache.replace_jobs([job()])
    cache.replace_pods([], ms(20))
    assert [each.attempts for each in cache.listed().jobs] == [()]
    assert [each.number for each in cache.put_pod(summarize_pod(SECOND)).job.attempts] == [2]


@pytest.mark.parametrize(("failed", "reason"), [(0, "BackOff"), (1, "")])
def test_ignored_failure_is_followed_by_a_backoff(failed, reason):
    written = job_json(retries=0, failed=failed)
    written["spec"]["podFailurePolicy"] = {"rules": []}
    summary = summarize_job(msgspec.json.decode(msgspec.json.encode(written), type=JobObject))
    assert observed(summary, [pod("Failed", container(ended(1)))], 0).reason == reason
