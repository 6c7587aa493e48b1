"""Pods whose phase lags behind the exit of their containers, from the states that a watch reports to the log."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.runs.finishing import is_finishing
from slimjobs.core.orchestrators.kubernetes.objects import Annotations
from slimjobs.core.orchestrators.kubernetes.status.phases import summarize_pod
from slimjobs.eventlog.events.runs import AttemptEnded, AttemptStarted
from tests.core.orchestrators.kubernetes.support.leader import ACTIVE, Leader
from tests.core.orchestrators.kubernetes.support.objects import (
    condition,
    container,
    ended,
    job,
    pod_object,
    running,
    waiting,
)

BEGUN, COMPLETED = (50, 30), (55, 0)
PAST_DEADLINE = job(condition("Failed", "DeadlineExceeded"), failed=1)  # also after our own stop
EVICTED = [condition("DisruptionTarget", "EvictionByEvictionAPI")]
SHUT_DOWN = [condition("DisruptionTarget", "TerminationByKubelet")]
FINISHES, STOPS_SIDECARS = Annotations(finishes_on_stop="true"), Annotations(stop_sidecars="true")
EXIT, EXIT_ON_SIGTERM = ended(until=49), ended(until=51)


def pod(phase, main, other=None, annotations=None, **fields):
    others = [] if other is None else [container(other, name="other")]
    read = pod_object(phase, container(main), *others, **fields)
    metadata = replace(read.metadata, annotations=annotations or Annotations())
    return summarize_pod(replace(read, metadata=metadata, spec=replace(read.spec, node_name="machine")))


def leader_after(*states):
    leader = Leader()
    leader.watch(pod("Running", running()), *states)
    return leader


FINISHED = {
    "alone": [pod("Running", EXIT), pod("Running", EXIT, deleted=BEGUN), pod("Succeeded", EXIT, deleted=COMPLETED)],
    "two containers": [pod("Running", EXIT, EXIT), pod("Succeeded", EXIT, EXIT, deleted=COMPLETED)],
    "FinishesOnStop": [
        pod("Running", EXIT, annotations=FINISHES),
        pod("Succeeded", EXIT, annotations=FINISHES, deleted=COMPLETED),
    ],
    "FinishesOnStop, evicted": [
        pod("Running", EXIT_ON_SIGTERM, annotations=FINISHES, deleted=BEGUN, conditions=EVICTED),
        pod("Succeeded", EXIT_ON_SIGTERM, annotations=FINISHES, deleted=COMPLETED, conditions=EVICTED),
    ],
    "StopSidecars": [
        pod("Running", EXIT, running(), STOPS_SIDECARS),
        pod("Running", EXIT, running(), STOPS_SIDECARS, deleted=BEGUN),
        pod("Failed", EXIT, ended(143, until=51), STOPS_SIDECARS, deleted=COMPLETED),
    ],
}

UNFINISHED = {
    "exits on SIGTERM": [
        pod("Running", EXIT_ON_SIGTERM, deleted=BEGUN),
        pod("Succeeded", EXIT_ON_SIGTERM, deleted=COMPLETED),
    ],
    "FinishesOnStop": [
        pod("Running", EXIT_ON_SIGTERM, annotations=FINISHES, deleted=BEGUN),
        pod("Succeeded", EXIT_ON_SIGTERM, annotations=FINISHES, deleted=COMPLETED),
    ],
    "order is unknown": [pod("Running", EXIT, deleted=BEGUN), pod("Succeeded", EXIT, deleted=COMPLETED)],
    "second container runs": [pod("Running", EXIT, running()), pod("Succeeded", EXIT, EXIT_ON_SIGTERM, deleted=BEGUN)],
    "second container waits": [
        pod("Running", EXIT, waiting("CrashLoopBackOff")),
        pod("Failed", EXIT, ended(1), deleted=COMPLETED),
    ],
    "second container has failed": [pod("Running", EXIT, ended(1)), pod("Failed", EXIT, ended(1))],
}


@pytest.mark.parametrize("is_cancelled", [False, True], ids=["deadline", "cancellation"])
@pytest.mark.parametrize("states", FINISHED.values(), ids=FINISHED)
def test_stop_after_the_exit_changes_nothing(states, is_cancelled):
    leader = leader_after(states[0])
    run = leader.log.state.active[leader.run]
    assert (run.status, is_finishing(run, None)) == ("Running", True)
    if is_cancelled:
        leader.log.log_checker.finished.add(leader.run)
        leader.log.cancel(leader.run)
    leader.watch(*states[1:])
    assert leader.outcome(PAST_DEADLINE) == "Succeeded"
    assert (len(leader.logged(AttemptStarted)), [each.exit_code for each in leader.logged(AttemptEnded)]) == (1, [0])


@pytest.mark.parametrize("is_cancelled", [False, True], ids=["deadline", "cancellation"])
@pytest.mark.parametrize("states", UNFINISHED.values(), ids=UNFINISHED)
def test_stop_of_unfinished_work_fails_the_run(states, is_cancelled):
    leader = leader_after()
    if is_cancelled:
        leader.log.cancel(leader.run)
    leader.watch(*states)
    assert not any(each.finishing for each in leader.logged(AttemptEnded))
    assert leader.outcome(PAST_DEADLINE) == ("Cancelled" if is_cancelled else "DeadlineExceeded")


@pytest.mark.parametrize("is_pod_gone", [False, True], ids=["deleted", "gone"])
@pytest.mark.parametrize("states", FINISHED.values(), ids=FINISHED)
def test_new_leader_knows_the_exit_from_the_log(states, is_pod_gone):
    leader = leader_after(states[0])
    leader.take_over(*([PAST_DEADLINE] if is_pod_gone else [ACTIVE, states[1]]))
    leader.watch(*([] if is_pod_gone else states[2:]))
    assert leader.outcome(PAST_DEADLINE) == "Succeeded"


@pytest.mark.parametrize("states", UNFINISHED.values(), ids=UNFINISHED)
def test_new_leader_takes_no_stopped_pod_for_finished(states):
    leader = leader_after(*states)
    leader.take_over(PAST_DEADLINE)
    assert leader.outcome(PAST_DEADLINE) == "DeadlineExceeded"


def test_shutdown_of_the_machine_still_interrupts():
    leader = leader_after(pod("Running", EXIT), pod("Succeeded", EXIT, conditions=SHUT_DOWN))
    assert leader.outcome() == "Interrupted"


def test_pod_that_fails_after_the_exit_awaits_its_next_attempt():
    leader = leader_after(pod("Running", EXIT), pod("Failed", EXIT, reason="Evicted"))
    run = leader.log.state.active[leader.run]
    assert (run.status, run.reason, is_finishing(run, None)) == ("Pending", "Evicted", False)


def test_attempt_has_the_exit_code_of_the_container_that_fails_its_pod():
    leader = leader_after(*UNFINISHED["second container has failed"])
    assert [each.exit_code for each in leader.logged(AttemptEnded)] == [1]
