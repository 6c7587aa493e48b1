"""Results whose pod is removed before its run ends, from the states that a watch reports to the log."""

import msgspec
import pytest
from msgspec.structs import replace

from slimjobs.core.orchestrators.kubernetes.objects import KEEP_RESULT, STOP_SIDECARS, JobObject, PodObject
from slimjobs.core.orchestrators.kubernetes.status.phases import summarize_job, summarize_pod
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.runs import ResultKept
from slimjobs.projections.runs.listing import attempt_warnings
from tests.core.decide.support.log_builder import FIB
from tests.core.orchestrators.kubernetes.support.leader import Leader
from tests.core.orchestrators.kubernetes.support.objects import condition, container, ended, job_json, pod_json, running

KEEPS = {KEEP_RESULT: "true"}
EVICTED = [condition("DisruptionTarget", "EvictionByEvictionAPI")]


def job(*conditions, **status):
    written = job_json(*conditions, **status)
    written["spec"]["template"]["metadata"] = {"annotations": KEEPS}
    return summarize_job(msgspec.convert(written, JobObject))


def pod(phase, state, sidecar=None, **fields):
    sidecars = [] if sidecar is None else [container(sidecar, name="proxy")]
    written = pod_json(phase, container(state), *sidecars, **fields)
    written["metadata"]["annotations"] = {**KEEPS, STOP_SIDECARS: "true"} if sidecars else KEEPS
    written["spec"]["nodeName"] = "machine"
    return summarize_pod(msgspec.convert(written, PodObject))


def wrote(message, code=0, since=2, until=49):
    return {"terminated": ended(code, since, until)["terminated"] | {"message": message}}


def second_pod(phase, state):
    return pod(phase, state, uid="pod-2", created=60)


ACTIVE, COMPLETE = job(active=1), job(condition("Complete"), succeeded=1)
COMPLETE_AT_SECOND = job(condition("Complete"), succeeded=1, failed=1)
FINISHING = pod("Running", wrote("42"))
EVICTED_WHILE_EXITING = pod("Running", wrote("42"), deleted=(50, 30), conditions=EVICTED)


def leader_after(*states, level=EVENT_LEVEL):
    leader = Leader(level, replace(FIB, keep_result=True), ACTIVE)
    leader.watch(pod("Running", running()), *states)
    return leader


def results(leader):
    return [event.result for each in leader.log.log for event in each.record.events if type(event) is ResultKept]


def has_lost_result(leader):
    run = leader.log.state.active_or_finished(leader.run)
    return any("result" in warning for warning in attempt_warnings(each.event for each in run.events))


@pytest.mark.parametrize("exited", [FINISHING, EVICTED_WHILE_EXITING], ids=["finishing", "order is unknown"])
def test_new_leader_keeps_the_result_of_a_pod_that_is_gone(exited):
    leader = leader_after(exited)
    leader.take_over(COMPLETE)
    assert leader.log.state.active_or_finished(leader.run).status == "Succeeded"
    assert results(leader) == [b"42"]
    assert not has_lost_result(leader)


@pytest.mark.parametrize("is_new_leader", [False, True])
def test_result_is_recorded_once(is_new_leader):
    leader = leader_after(FINISHING)
    if is_new_leader:
        leader.take_over(ACTIVE, FINISHING)
    leader.watch(pod("Succeeded", wrote("42")))
    assert leader.outcome(COMPLETE) == "Succeeded"
    assert results(leader) == [b"42"]


def upgraded_after_the_exit():
    """Level 8 has recorded the exit, but it left the result for the run's end."""
    leader = leader_after(pod("Running", wrote("")), level=8)
    leader.log.append((LevelRaised(EVENT_LEVEL),))
    return leader


def test_level_that_rises_after_the_exit_loses_no_result():
    leader = upgraded_after_the_exit()
    leader.watch(pod("Succeeded", wrote("42")))
    assert results(leader) == [b"42"]


def test_result_that_is_lost_at_level_8_gets_a_warning():
    leader = upgraded_after_the_exit()
    leader.take_over(COMPLETE)
    assert results(leader) == []
    assert has_lost_result(leader)


def test_sidecar_that_a_late_stop_kills_does_not_cost_the_result():
    killed = pod("Failed", wrote("42"), sidecar=ended(143, until=51), deleted=(55, 0))
    leader = leader_after(pod("Running", wrote("42"), sidecar=running()), killed)
    assert leader.outcome(job(condition("Failed", "DeadlineExceeded"), failed=1)) == "Succeeded"
    assert results(leader) == [b"42"]


def test_exit_that_no_leader_saw_gets_a_warning():
    leader = leader_after()
    leader.take_over(COMPLETE)
    assert has_lost_result(leader)


def test_job_that_writes_no_result_gets_no_warning():
    leader = leader_after(pod("Running", wrote("")), pod("Succeeded", wrote("")))
    assert leader.outcome(COMPLETE) == "Succeeded"


def test_exit_without_a_result_has_none_to_lose():
    leader = leader_after(pod("Running", wrote("")))
    leader.take_over(COMPLETE)
    assert leader.outcome(COMPLETE) == "Succeeded"


@pytest.mark.parametrize(("second", "expected"), [("43", [b"42", b"", b"43"]), ("", [b"42", b""])])
def test_result_is_withdrawn_if_its_attempt_is_repeated(second, expected):
    leader = leader_after(FINISHING, pod("Failed", wrote("42"), reason="Evicted"))
    leader.watch(second_pod("Running", running(61)), second_pod("Succeeded", wrote(second, since=61, until=70)))
    assert leader.outcome(COMPLETE_AT_SECOND) == "Succeeded"
    assert results(leader) == expected


def test_new_leader_withdraws_the_result_when_it_finds_the_next_attempt():
    leader = leader_after(FINISHING)
    leader.take_over(COMPLETE_AT_SECOND, second_pod("Succeeded", wrote("", since=61, until=70)))
    assert leader.outcome(COMPLETE_AT_SECOND) == "Succeeded"
    assert results(leader) == [b"42", b""]


def test_success_never_gets_the_result_of_an_earlier_failure():
    failed = pod("Failed", wrote("broken", code=1))
    leader = leader_after(failed, second_pod("Running", wrote("42", since=61, until=70)))
    leader.take_over(COMPLETE_AT_SECOND, failed)
    assert leader.log.state.active_or_finished(leader.run).status == "Succeeded"
    assert results(leader) == [b"42"]
    assert not has_lost_result(leader)
