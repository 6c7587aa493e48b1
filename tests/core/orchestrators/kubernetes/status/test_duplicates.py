"""Two pods for one attempt, with and without gates: from the states that a watch reports to the log and the plan."""

import msgspec
import pytest
from msgspec.structs import replace

from slimjobs.core import ports
from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.runs.manifest import manifest
from slimjobs.core.orchestrators.kubernetes.status.phases import observed, summarize_job, summarize_pod
from slimjobs.core.supervisor.foreign_jobs import ForeignJobs
from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.projections.runs.desired import desired_of
from tests.core.orchestrators.kubernetes.support import objects as written
from tests.core.orchestrators.kubernetes.support.leader import COMPLETE, Leader
from tests.core.orchestrators.kubernetes.support.objects import condition, container, ended, ms, running

GATES = [{"name": objects.GATE}]
DELETED = (5, 30)


def pod(uid, state=None, *, phase=None, spec=None, tracked=False, **more):
    """A pod on a machine. By default, its phase follows from its container's state."""
    code = (state or {}).get("terminated", {}).get("exitCode")
    phase = phase or ({None: "Running", 0: "Succeeded"}.get(code, "Failed") if state else "Pending")
    made = written.pod_json(phase, *([container(state)] if state else []), uid=uid, **more)
    made["spec"] |= {"nodeName": "machine"} if spec is None else spec
    made["metadata"]["finalizers"] = [objects.TRACKING_FINALIZER] * tracked
    return summarize_pod(msgspec.convert(made, objects.PodObject))


def gated(uid, **more):
    return pod(uid, spec={"schedulingGates": GATES}, tracked=True, **more)


def gated_job(*conditions, action=None, **more):
    made = written.job_json(*conditions, **more)
    made["spec"]["template"]["spec"]["schedulingGates"] = GATES
    made["spec"]["podFailurePolicy"] = action and {"rules": [{"action": action}]}
    return summarize_job(msgspec.convert(made, objects.JobObject))


def ends(leader):
    return [(each.attempt, each.exit_code) for each in leader.logged(runs.AttemptEnded)]


def chosen(leader):
    return [each.uid for each in leader.logged(runs.PodChosen)]


def remove(leader, last_state):
    leader.record(leader.cache.remove_pod(last_state, ms(6)))


def has_chosen_a(**job):
    leader = Leader()
    leader.take_over(gated_job(**job), gated("a"))
    assert chosen(leader) == ["a"]
    return leader


# Without gates --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("code", [0, 143])
@pytest.mark.parametrize(("kept", "deleted"), ["ab", "ba"])
def test_pods_side_by_side_are_one_attempt_with_a_warning(kept, deleted, code):
    leader = Leader()
    leader.watch(pod("a", running()), pod("b", running()))
    remove(leader, pod(deleted, ended(code, until=5), deleted=DELETED))
    assert leader.log.state.active[leader.run].status == "Running"
    leader.watch(pod(kept, ended()))
    assert (leader.outcome(), ends(leader), len(leader.logged(runs.RunWarned))) == ("warning", [(1, 0)], 1)


def test_duplicate_that_starts_after_the_success_does_not_undo_it():
    leader = Leader()
    leader.watch(pod("a", running()), pod("b"), pod("a", ended(until=3)), pod("b", running(4)))
    leader.watch(pod("b", ended(0, 4, 6), phase="Running", deleted=DELETED), pod("b", ended(0, 4, 6), deleted=DELETED))
    assert leader.outcome() == "warning"


def test_warning_outlasts_its_leader():
    leader = Leader()
    leader.watch(pod("a", running()), pod("b", running()))
    leader.take_over(COMPLETE, pod("a", ended()))
    assert leader.outcome() == "warning"


@pytest.mark.parametrize(
    ("first", "outcome"),
    [(ended(1, 2, 6), "warning"), (ended(0, 5, 5), "warning"), (ended(1, 2, 5), "Succeeded")],
    ids=["overlap", "both succeed", "retry"],
)
def test_pods_that_nobody_watched_are_judged_by_their_ends(first, outcome):
    leader = Leader()
    leader.take_over(COMPLETE, pod("a", first), pod("b", ended(0, 5, 9)))
    assert leader.outcome() == outcome


def test_pod_that_disappeared_between_two_lists_overlaps_nothing():
    leader = Leader()
    leader.watch(pod("a", running()))
    leader.relist(COMPLETE, pod("b", ended(0, 30, 40), created=29))
    assert leader.outcome() == "Succeeded"


@pytest.mark.parametrize("created", [0, 2])
@pytest.mark.parametrize(("deleted", "outcome"), [(None, "Succeeded"), (DELETED, "Interrupted")])
def test_duplicate_that_never_started_changes_nothing(created, deleted, outcome):
    leader = Leader()
    leader.watch(pod("b", created=created), pod("a", running()))
    remove(leader, pod("b", created=created, deleted=DELETED))
    leader.watch(pod("a", ended(), deleted=deleted))
    assert (leader.outcome(), ends(leader)) == (outcome, [(1, 0)])


def test_result_is_the_surviving_pods():
    kept = replace(pod("a", ended()), result=ports.ObservedResult(b"42"))
    deleted = pod("b", ended(143, 3, 5), created=2, deleted=DELETED)
    assert observed(replace(COMPLETE, wants_result=True), [kept, deleted], 0).result == kept.result


# With gates -----------------------------------------------------------------------------------------------------------

MAY_RUN = {
    "its gate may still be lifted": gated("a"),
    "unscheduled": pod("a", spec={}),
    "behind another gate": pod("a", spec={"schedulingGates": [{"name": "other"}]}),
    "running": pod("a", running()),
    "terminating": pod("a", running(), deleted=DELETED),
    "deleted before its kubelet reported": pod("a", deleted=DELETED),
    "not counted yet": pod("a", ended(1), tracked=True),
}


@pytest.mark.parametrize("first", MAY_RUN.values(), ids=MAY_RUN)
def test_second_pod_waits_until_the_first_is_gone(first):
    leader = has_chosen_a()
    leader.take_over(gated_job(), gated("b"), first)
    assert chosen(leader) == ["a"]
    leader.relist(gated_job(), gated("b"))
    assert chosen(leader) == ["a", "b"]
    assert desired_of(leader.log.state).runs[leader.run].pod == "b"


def test_older_duplicate_serves_as_the_retry():
    leader = has_chosen_a(retries=1)
    leader.watch(gated("b", created=0), pod("a", ended(1)), pod("b", created=0), pod("b", ended(0, 8, 20), created=0))
    assert (chosen(leader), ends(leader), leader.outcome()) == (["a", "b"], [(1, 1), (2, 0)], "Succeeded")


@pytest.mark.parametrize(("action", "expected"), [(None, ["a"]), ("FailJob", ["a"]), ("Ignore", ["a", "b"])])
def test_pod_that_may_have_run_counts_against_the_backoff_limit(action, expected):
    leader = has_chosen_a()
    leader.take_over(gated_job(retries=0, action=action), gated("b"))
    assert chosen(leader) == expected
    assert [each.reason for each in leader.logged(runs.RunStopping)] == ["BackoffLimitExceeded"] * (expected == ["a"])


def test_pod_that_got_no_machine_does_not_count():
    leader = has_chosen_a(retries=0)
    leader.watch(gated("b"))
    remove(leader, pod("a", spec={}, deleted=(5, 0)))
    leader.watch(pod("b", ended()))
    assert (chosen(leader), ends(leader), leader.outcome()) == (["a", "b"], [(1, 0)], "Succeeded")


@pytest.mark.parametrize("deleted", [None, (12, 0)])
def test_no_pod_follows_a_success_that_the_job_has_not_counted(deleted):
    leader = has_chosen_a()
    leader.watch(gated("b"), pod("a", ended(), deleted=deleted))
    assert (chosen(leader), len(leader.logged(runs.RunSucceeded))) == (["a"], 1)


@pytest.mark.parametrize(
    "job",
    [gated_job(succeeded=1), gated_job(condition("FailureTarget")), gated_job(ending=True), gated_job(parallelism=0)],
)
def test_job_that_wants_no_pod_gets_none(job):
    leader = has_chosen_a()
    leader.take_over(job, gated("b"))
    assert (chosen(leader), leader.logged(runs.RunStopping)) == (["a"], [])


def test_pod_that_is_created_after_the_end_does_not_hold_the_run():
    leader = has_chosen_a()
    leader.take_over(replace(gated_job(condition("Failed", "Any"), failed=1), wants_result=True), gated("b"))
    assert (chosen(leader), len(leader.logged(runs.RunFailed))) == (["a"], 1)


def test_cancelled_run_gets_no_pod():
    leader = has_chosen_a()
    leader.log.cancel(leader.run)
    leader.take_over(gated_job(), gated("b"))
    assert (chosen(leader), desired_of(leader.log.state).runs[leader.run].pod) == (["a"], "")


@pytest.mark.parametrize(("others", "slots"), [([], 0), ([pod("a", running())], 1)])
def test_gated_pod_of_a_lost_cluster_holds_no_slot(others, slots):
    foreign, job = ForeignJobs("ours"), observed(gated_job(), [*others, gated("b")], 0)
    foreign.observe("successor", ports.Changed(replace(job, installation="ours")), ())
    assert foreign.running.total() == slots


def test_template_with_a_node_name_gets_no_gate_and_no_early_replacement():
    definition = Definition(pod_template=b'{"spec": {"nodeName": "machine"}}', backoff_limit=1)
    spec = manifest(ports.Job("name", "c1", written.RUN, "fib", "", definition, gates_pods=True))["spec"]
    assert "schedulingGates" not in spec["template"]["spec"]
    assert spec["podReplacementPolicy"] == "Failed"
