"""Pods that exit with 0 around their deletion, from the states that a watch reports to the end of the run."""

import pytest
from msgspec.structs import replace

from slimjobs.core.orchestrators.kubernetes.objects import Annotations
from slimjobs.core.orchestrators.kubernetes.status.phases import summarize_pod
from tests.core.orchestrators.kubernetes.support.leader import COMPLETE, Leader
from tests.core.orchestrators.kubernetes.support.objects import (
    condition,
    container,
    ended,
    job,
    ms,
    pod,
    pod_object,
    running,
)

BEGUN, COMPLETED = (50, 30), (70, 0)  # the same deletion, before and after the kubelet's last request
EVICTED = [condition("DisruptionTarget", "EvictionByEvictionAPI")]  # at second 50
SHUT_DOWN = [condition("DisruptionTarget", "TerminationByKubelet")]
RUNS, STOPS = pod("Running", container(running())), pod("Running", container(running()), deleted=BEGUN)
ONLY_PROXY_RUNS = pod("Running", container(ended(until=50)), container(running(), name="proxy"))


def exited(at, deleted=None, phase="Succeeded", annotations=None, **status):
    read = pod_object(phase, container(ended(until=at)), deleted=deleted, **status)
    return summarize_pod(replace(read, metadata=replace(read.metadata, annotations=annotations or Annotations())))


WATCHED = {
    "exits at once": ([RUNS, STOPS, exited(50, BEGUN), exited(50, COMPLETED)], "Interrupted"),
    "cleans up first": ([RUNS, STOPS, exited(69, COMPLETED)], "Interrupted"),
    "forced": ([pod("Running", container(running()), deleted=(50, 0)), exited(50, (50, 0))], "Interrupted"),
    "machine shuts down": ([RUNS, exited(50, phase="Running"), exited(50, conditions=SHUT_DOWN)], "Interrupted"),
    "late report or slow clock": ([RUNS, STOPS, exited(49, BEGUN), exited(49, COMPLETED)], "warning"),
    "deleted after its end": ([RUNS, exited(50), exited(50, (50, 0))], "Succeeded"),
    "fast clock": ([RUNS, exited(55, phase="Running"), exited(55, BEGUN)], "Succeeded"),
    "only a sidecar is evicted": ([ONLY_PROXY_RUNS, exited(50, BEGUN, conditions=EVICTED)], "Succeeded"),
    "only a sidecar is shut down": ([ONLY_PROXY_RUNS, exited(50, conditions=SHUT_DOWN)], "Succeeded"),
    "eviction that did not happen": ([RUNS, exited(60, conditions=EVICTED)], "Succeeded"),
    "StopSidecars": ([exited(50, BEGUN, annotations=Annotations(sidecars_stopped="true"))], "Succeeded"),
    "FinishesOnStop": ([exited(60, BEGUN, annotations=Annotations(finishes_on_stop="true"))], "Succeeded"),
    "first seen in its grace period": ([exited(50, BEGUN)], "Interrupted"),
    "first seen after an eviction": ([exited(51, COMPLETED, conditions=EVICTED)], "Interrupted"),
    "first seen with equal times": ([exited(50, COMPLETED, conditions=EVICTED)], "warning"),
    "first seen after a deletion": ([exited(51, COMPLETED)], "warning"),
}


@pytest.mark.parametrize(("states", "expected"), WATCHED.values(), ids=WATCHED)
def test_order_of_exit_and_stop_decides(states, expected):
    leader = Leader()
    leader.watch(*states)
    assert leader.outcome() == expected


@pytest.mark.parametrize(
    ("before", "listed", "expected"),
    [
        ([STOPS, exited(50, BEGUN)], [], "Interrupted"),
        ([STOPS, exited(50, BEGUN)], [exited(50, COMPLETED)], "Interrupted"),
        ([exited(49, phase="Running")], [], "Succeeded"),
        ([RUNS], [exited(49)], "Succeeded"),
        ([RUNS], [], "warning"),
        ([], [], "warning"),
    ],
)
def test_new_leader_uses_what_the_log_knows(before, listed, expected):
    leader = Leader()
    leader.watch(*before)
    leader.take_over(COMPLETE, *listed)
    assert leader.outcome() == expected


@pytest.mark.parametrize(
    ("seen", "listed", "expected"),
    [
        (STOPS, COMPLETE, "Interrupted"),
        (RUNS, COMPLETE, "warning"),
        (RUNS, replace(COMPLETE, finishes_on_stop=True), "Succeeded"),
        (STOPS, job(condition("Complete"), succeeded=1, failed=1), "warning"),
    ],
)
def test_pod_disappears_while_the_watch_is_down(seen, listed, expected):
    leader = Leader()
    leader.watch(seen)
    leader.relist(listed)
    assert leader.outcome(listed) == expected


@pytest.mark.parametrize(("states", "expected"), WATCHED.values(), ids=WATCHED)
def test_job_is_complete_before_its_pod_is_reported(states, expected):
    leader = Leader()
    leader.record(leader.cache.put_job(COMPLETE))
    leader.watch(*states)
    assert leader.outcome() == expected


def test_pod_that_follows_a_suspension_can_succeed():
    leader = Leader()
    leader.watch(STOPS, exited(50, BEGUN), exited(50, COMPLETED))
    leader.watch(pod("Succeeded", container(ended(since=81, until=90)), uid="pod-2", created=80))
    assert leader.outcome() == "Succeeded"


def test_deadline_keeps_its_reason():
    leader = Leader()
    leader.watch(STOPS, exited(50, BEGUN), exited(50, COMPLETED))
    assert leader.outcome(job(condition("Failed", "DeadlineExceeded"), failed=1)) == "DeadlineExceeded"


@pytest.mark.parametrize(("level", "counted"), [(4, "Other"), (5, "Interrupted")])
def test_counter_matches_that_of_older_nodes(level, counted):
    leader = Leader(level)
    leader.watch(exited(50, BEGUN))
    assert leader.outcome() == "Interrupted"
    assert leader.log.state.queues["fib"].counters.outcomes == {counted: 1}


def test_pod_that_terminates_reports_the_end_of_its_grace_period():
    cache = Leader().cache
    assert [cache.put_pod(each).job.kill_at_ms for each in (RUNS, STOPS, exited(60, BEGUN))] == [None, ms(80), None]
