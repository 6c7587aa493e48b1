"""Jobs that count a deleted pod as failed at once: from the states that a watch reports to the log."""

import msgspec
import pytest

from slimjobs.core import ports
from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.runs.manifest import manifest
from slimjobs.core.orchestrators.kubernetes.status.attempts import PodCounts
from slimjobs.core.orchestrators.kubernetes.status.phases import observed, summarize_job, summarize_pod
from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.definitions import Definition
from tests.core.orchestrators.kubernetes.support import objects as written
from tests.core.orchestrators.kubernetes.support.leader import Leader
from tests.core.orchestrators.kubernetes.support.objects import condition, container, ended, ms, running

GATES = [{"name": objects.GATE}]
BEGUN, COMPLETED = (50, 30), (70, 0)  # the same deletion, before and after the kubelet's last request
EVICTED = [condition("DisruptionTarget", "EvictionByEvictionAPI")]
EXHAUSTED = [condition(kind, "BackoffLimitExceeded") for kind in ("FailureTarget", "Failed")]


def job(*conditions, retries=1, **status):
    made = written.job_json(*conditions, retries=retries, **status)
    made["spec"]["template"]["spec"]["schedulingGates"] = GATES
    made["spec"]["podReplacementPolicy"] = "TerminatingOrFailed"
    return summarize_job(msgspec.convert(made, objects.JobObject))


def pod(phase, *states, uid="a", spec=None, **more):
    containers = [container(state, name=name) for state, name in zip(states, ("main", "upload"), strict=False)]
    made = written.pod_json(phase, *containers, uid=uid, **more)
    made["spec"] |= spec or {"nodeName": "machine"}
    return summarize_pod(msgspec.convert(made, objects.PodObject))


def gated(uid, created):
    return pod("Pending", uid=uid, created=created, spec={"schedulingGates": GATES})


RUNS, STOPS = pod("Running", running()), pod("Running", running(), deleted=BEGUN)
EXITS = pod("Succeeded", ended(until=65), deleted=BEGUN)
SECOND, SECOND_SUCCEEDS = gated("b", 60), pod("Succeeded", ended(0, 71, 80), uid="b", created=60)
COUNTED, REPLACED = job(failed=1, terminating=1), job(failed=1, terminating=1, active=1)
COMPLETE = job(condition("Complete"), failed=1, succeeded=1)


def see(leader, *changes):
    for each in changes:
        leader.record(leader.cache.put_pod(each) if hasattr(each, "attempts") else leader.cache.put_job(each))


def started(*changes):
    leader = Leader()
    leader.take_over(job(active=1), gated("a", 1))
    see(leader, *changes)
    return leader


def chosen(leader):
    return [each.uid for each in leader.logged(runs.PodChosen)]


def ends(leader):
    return [(each.attempt, each.reason) for each in leader.logged(runs.AttemptEnded)]


POLICIES = {
    "with gates": (True, {}, "TerminatingOrFailed"),
    "without gates": (False, {}, "Failed"),
    "no retries": (True, {"backoff_limit": 0}, "Failed"),
    "PodFailurePolicy": (True, {"pod_failure_policy": b'{"rules": []}'}, "Failed"),
    "FinishesOnStop": (True, {"finishes_on_stop": True}, "Failed"),
    "StopSidecars": (True, {"stop_sidecars": True}, "Failed"),
    "annotated": (True, {"pod_template": b'{"metadata":{"annotations":{"SlimFaas/FinishesOnStop":"true"}}}'}, "Failed"),
}


@pytest.mark.parametrize(("gates", "keys", "policy"), POLICIES.values(), ids=POLICIES)
def test_policy_of_a_new_job(gates, keys, policy):
    definition = Definition(**{"backoff_limit": 3, **keys})
    made = manifest(ports.Job("name", "c1", written.RUN, "fib", "", definition, gates_pods=gates))
    assert made["spec"]["podReplacementPolicy"] == policy


def test_replacement_starts_once_the_stopped_pod_has_ended():
    leader = started(RUNS, STOPS, COUNTED, SECOND, REPLACED)
    assert (chosen(leader), leader.log.state.active[leader.run].status) == (["a"], "Running")
    see(leader, EXITS, SECOND_SUCCEEDS)
    assert (chosen(leader), ends(leader)) == (["a", "b"], [(1, "Interrupted"), (2, "Completed")])
    assert leader.outcome(COMPLETE) == "Succeeded"


def test_wait_for_the_replacement_is_a_back_off():
    seen = observed(job(failed=1), [EXITS], 0)
    assert (seen.reason, seen.detail) == ("BackOff", "attempt 1: Interrupted with exit code 0; retrying in 10 s")


def test_last_attempt_holds_the_slot_and_interrupts_the_run():
    failed = job(*EXHAUSTED, retries=0, failed=1, terminating=1)  # Kubernetes 1.30 does not wait for the pod
    leader = started(RUNS, STOPS, failed)
    assert leader.run in leader.log.state.active
    see(leader, EXITS)
    assert (leader.outcome(failed), ends(leader)) == ("Interrupted", [(1, "Interrupted")])


@pytest.mark.parametrize(
    ("last", "reason"),
    [
        (job(condition("Failed", "DeadlineExceeded"), retries=0, failed=1), "DeadlineExceeded"),
        (job(*EXHAUSTED, retries=3, failed=1), "BackoffLimitExceeded"),  # by the restarts of its container
        (job(*EXHAUSTED, failed=2), "BackoffLimitExceeded"),  # by a second pod that nobody saw
        (job(condition("Complete"), succeeded=1), "Interrupted"),  # it exited before the controller saw the deletion
    ],
)
def test_other_ends_keep_their_reasons(last, reason):
    assert started(RUNS, STOPS, EXITS).outcome(last) == reason


ONLY_UPLOAD_RUNS = pod("Running", ended(until=20), running())
UPLOAD_STOPPED = pod("Succeeded", ended(until=20), ended(until=55), deleted=BEGUN)
DONE = {
    "a sidecar outlasts it": (
        [pod("Running", ended(until=50)), pod("Running", ended(until=50), deleted=BEGUN)],
        pod("Succeeded", ended(until=50), deleted=BEGUN),
        "Succeeded",
    ),
    "its machine reports late": ([STOPS], pod("Succeeded", ended(until=49), deleted=BEGUN), "warning"),
    "only the completed deletion follows": ([STOPS], pod("Succeeded", ended(until=49), deleted=COMPLETED), "warning"),
}


@pytest.mark.parametrize("counts", [[COUNTED], [COUNTED, SECOND, REPLACED], [job(*EXHAUSTED, retries=0, failed=1)]])
@pytest.mark.parametrize(("before", "last", "outcome"), DONE.values(), ids=DONE)
def test_exit_before_the_stop_succeeds_and_no_replacement_starts(before, last, outcome, counts):
    leader = started(RUNS, *before, *counts, last)
    assert leader.run in leader.log.state.finished
    see(leader, SECOND)
    assert (leader.outcome(counts[-1]), chosen(leader)) == (outcome, ["a"])


IN_DOUBT = {
    "gone": [],
    "first seen after its deletion": [pod("Succeeded", ended(until=55), deleted=COMPLETED)],
    "first seen with equal times": [pod("Succeeded", ended(until=50), deleted=COMPLETED, conditions=EVICTED)],
    "a second container was stopped": [UPLOAD_STOPPED],
}


@pytest.mark.parametrize("listed", IN_DOUBT.values(), ids=IN_DOUBT)
def test_new_leader_repeats_work_that_may_be_undone(listed):
    leader = started(RUNS)
    leader.take_over(job(failed=1, active=1), *listed, SECOND)
    assert (chosen(leader), leader.run in leader.log.state.active) == (["a", "b"], True)
    see(leader, SECOND_SUCCEEDS)
    assert (leader.outcome(COMPLETE), ends(leader)[-1]) == ("Succeeded", (2, "Completed"))


def test_pod_whose_second_container_is_stopped_is_repeated():
    leader = started(ONLY_UPLOAD_RUNS, pod("Running", ended(until=20), running(), deleted=BEGUN), COUNTED, SECOND)
    see(leader, UPLOAD_STOPPED)
    assert (chosen(leader), ends(leader)) == (["a", "b"], [(1, "Interrupted")])


@pytest.mark.parametrize("last", [UPLOAD_STOPPED, pod("Succeeded", ended(until=20), deleted=COMPLETED)])
def test_pod_in_doubt_waits_for_a_lagging_watch_of_jobs(last):
    leader = started(RUNS, last, SECOND, REPLACED)
    assert (chosen(leader), leader.run in leader.log.state.active) == (["a", "b"], True)
    leader = started(RUNS, last)
    assert leader.outcome(job(condition("Complete"), succeeded=1)) == "warning"


UNCOUNTED = {
    "duplicate": pod("Pending", uid="z", created=0, spec={"schedulingGates": GATES}, deleted=(1, 0)),
    "suspension": pod("Failed", ended(143, 0, 1), uid="z", created=0, deleted=(0, 30)),
}


@pytest.mark.parametrize("earlier", UNCOUNTED.values(), ids=UNCOUNTED)
def test_earlier_pod_that_the_job_has_not_counted_changes_nothing(earlier):
    def after(*changes):
        leader = started()
        leader.record(leader.cache.remove_pod(earlier, ms(1)))
        see(leader, RUNS, *changes)
        return leader

    leader = after(ONLY_UPLOAD_RUNS, COUNTED, UPLOAD_STOPPED, SECOND, REPLACED)
    assert (chosen(leader), leader.run in leader.log.state.active) == (["a", "b"], True)
    see(leader, SECOND_SUCCEEDS)
    assert leader.outcome(COMPLETE) == "Succeeded"
    failed, before, done = job(*EXHAUSTED, retries=0, failed=1), *DONE["a sidecar outlasts it"][:2]
    assert after(*before, done).outcome(failed) == "Succeeded"
    assert after(STOPS, EXITS).outcome(failed) == "Interrupted"
    assert after(UPLOAD_STOPPED).outcome(failed) == "Interrupted"


def test_replacement_that_nobody_saw_is_not_judged_by_the_attempt_before():
    leader = started(RUNS, STOPS, COUNTED, SECOND, EXITS)
    leader.take_over(COMPLETE)
    assert leader.outcome(COMPLETE) == "warning"


def test_terminating_pod_is_counted_once():
    assert (COUNTED.pods, REPLACED.pods, COMPLETE.pods) == (PodCounts(1, 0), PodCounts(2, 0), PodCounts(2, 2))
    leader = started(RUNS)
    leader.take_over(REPLACED, STOPS)  # the list of pods is older than that of Jobs
    leader.record(leader.cache.remove_pod(EXITS, ms(66)))
    see(leader, SECOND, SECOND_SUCCEEDS)
    assert ends(leader) == [(1, "Interrupted"), (2, "Completed")]
