"""A job's failed triggered runs and follow-ups stay in its list of missing work until they are done or given up."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.decide.recovery import recover
from slimjobs.core.machine.attention.missing_work import MissingWork
from slimjobs.core.machine.stepping import at_once
from slimjobs.core.node.event_feed.cursor import EventQuery
from slimjobs.core.node.event_feed.filter import EventFilter, LogResolver
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides, Requeue
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import RunFailed, run_id_text
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, FailureUnlisted
from slimjobs.projections.fold import apply_events
from slimjobs.projections.runs.follow_ups import PARENT_VARIABLE
from slimjobs.projections.snapshot import restore, snapshot_frames, state_hash
from slimjobs.projections.work import failed_run_folds, folds
from tests.core.machine.support.alert_scene import AlertScene
from tests.core.machine.support.failed_runs import chain, fail, items, outcomes, runs, scene_with, states, succeed
from tests.core.machine.support.subscriptions import events
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, plan

WEEK = 7 * DAY


# The same work ------------------------------------------------------------------------------------------------------


def test_failures_between_successes_stay_until_their_own_input_succeeds():
    scene = scene_with()
    failed = []
    for customer in ("acme", "bolt", "cirrus"):
        failed.append(fail(scene, customer))
        succeed(scene, "other")
    assert runs(scene) == failed
    succeed(scene, "bolt")
    assert runs(scene) == [failed[0], failed[2]]
    scene.wait(MINUTE)
    succeed(scene, "acme")
    succeed(scene, "changed", retry_of=failed[2])
    assert runs(scene) == []
    assert outcomes(scene) == ["Resolved"]


def test_same_input_that_fails_again_is_one_item_since_its_first_failure():
    scene = scene_with()
    fail(scene, "acme")
    [first] = items(scene)
    again = fail(scene, "acme")
    [item] = items(scene)
    assert item.run == again
    assert item.since == first.at < item.at


def test_earlier_run_that_succeeds_later_does_not_do_the_work():
    scene = scene_with(number_parallel_job=2)
    earlier = scene.trigger("acme")
    later = fail(scene, "acme")
    assert states(scene) == ["Missing"]
    scene.succeed(earlier)
    assert runs(scene) == [later]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("others_before", [0, 3, 300])
def test_run_that_was_queued_before_the_failure_makes_it_under_way(others_before):
    scene = scene_with()
    scene.trigger("acme")
    for number in range(others_before):
        scene.trigger(str(number))
    second = scene.trigger("acme")
    scene.fail()
    assert states(scene) == ["UnderWay"]
    while second not in scene.active():
        scene.succeed()
    assert [each.next_run for each in items(scene)] == [second]
    scene.succeed()
    assert items(scene) == []


def test_waiting_try_of_the_same_work_makes_a_failure_under_way():
    scene = scene_with(requeue=Requeue(1, 60), number_parallel_job=2)
    fail(scene, "acme")
    scene.wait(5 * MINUTE)
    [last_try] = scene.active()
    fail(scene, "acme")
    scene.fail(last_try)
    assert [each.next_run for each in items(scene)] == list(scene.state.queued)


def test_node_that_began_at_a_snapshot_finds_the_same_queued_run():
    """A snapshot does not keep the order in which the lists of dependencies first occurred."""
    scene = scene_with()
    scene.trigger("other")
    failing = scene.trigger("acme")
    scene.trigger(overrides=Overrides(args=("acme",), depends_on=("db",)))
    scene.trigger("acme")
    scene.succeed()
    restored = restore(snapshot_frames(scene.state))
    for state in (scene.state, restored):
        apply_events(state, [RunFailed(failing, "BackoffLimitExceeded", "")])
    assert state_hash(restored) == state_hash(scene.state)


def test_runs_that_name_the_same_parent_but_have_other_input_are_other_work():
    parent = (EnvironmentVariable(PARENT_VARIABLE, run_id_text(b"the-parent")),)
    scene = scene_with()
    acme = fail(scene, overrides=Overrides(args=("acme",), environments=parent))
    succeed(scene, overrides=Overrides(args=("bolt",), environments=parent))
    assert runs(scene) == [acme]


def test_item_stays_under_way_if_one_of_its_two_runs_is_cancelled():
    scene = scene_with(number_parallel_job=2)
    fail(scene, "acme")
    first = scene.trigger("acme")
    second = scene.trigger("acme")
    scene.send(commands.CancelRun(first, internal=True))
    assert [each.next_run for each in items(scene)] == [second]


def test_with_replace_queued_the_key_is_the_work():
    def deploy(key, version):
        return {"overrides": Overrides(args=(version,), concurrency_key=key)}

    scene = scene_with(replace_queued=True, number_parallel_per_key=1)
    fail(scene, **deploy("shop", "1"))
    blog = fail(scene, **deploy("blog", "1"))
    succeed(scene, **deploy("shop", "2"))
    assert runs(scene) == [blog]
    succeed(scene, **deploy("wiki", "1"))
    assert runs(scene) == [blog]


def test_try_joins_only_when_it_is_the_last():
    scene = scene_with(requeue=Requeue(1, 60))
    fail(scene, "acme")
    assert items(scene) == []
    scene.wait(5 * MINUTE)
    last = scene.fail()
    assert runs(scene) == [last]
    scene.fail(scene.trigger("acme", retry_of=last))
    assert states(scene) == ["UnderWay"]


def test_group_is_one_item_and_only_its_retry_does_its_work():
    scene = AlertScene(jobs={"dump": JOB, "batch": replace(JOB, group_of=("dump",))})

    def batch(customer, **fields):
        return scene.trigger(
            job="batch", items=(commands.ItemRequest(overrides=Overrides(args=(customer,))),), **fields
        )

    group = batch("acme")
    scene.fail()
    batch("bolt")
    scene.succeed()
    assert runs(scene, "batch") == [group]
    assert runs(scene) == []
    again = batch("acme", retry_of=group)
    scene.fail()
    assert runs(scene, "batch") == [again]
    batch("acme", retry_of=group)
    scene.succeed()
    assert runs(scene, "batch") == []


def test_item_of_a_group_that_repeats_a_failed_run_makes_it_under_way():
    scene = AlertScene(jobs={"dump": JOB, "batch": replace(JOB, group_of=("dump",))})
    failed = fail(scene, "acme")
    item = commands.ItemRequest(overrides=Overrides(args=("acme",)))
    group = scene.trigger(job="batch", items=(item,))
    assert states(scene) == ["UnderWay"]
    scene.send(commands.CancelRun(group, internal=True))
    assert runs(scene) == [failed]
    assert states(scene) == ["Missing"]


@pytest.mark.parametrize("is_by_hand_first", [False, True])
def test_schedule_and_a_run_by_hand_with_its_input_are_one_item(is_by_hand_first):
    scene = scene_with([plan("0 9 * * *", "acme")])
    if is_by_hand_first:
        fail(scene, "acme")
    scene.wait(9 * HOUR)
    scene.fail()
    if not is_by_hand_first:
        fail(scene, "acme")
    assert [each.schedule.schedule for each in items(scene)] == [scene.schedule()]


def test_time_that_forbid_has_skipped_does_not_hide_a_failed_run_by_hand():
    scene = scene_with([plan("0 * * * *", "acme", concurrency=ConcurrencyPolicy.FORBID)], number_parallel_job=2)
    scene.wait(2 * HOUR)
    failed = fail(scene, "acme")
    assert runs(scene) == [failed]


# Follow-ups ---------------------------------------------------------------------------------------------------------


def test_follow_up_continues_the_work_of_its_parent():
    scene = chain()
    succeed(scene, "acme")
    of_acme = scene.fail(job="load")
    succeed(scene, "bolt")
    scene.succeed(job="load")
    assert runs(scene, "load") == [of_acme]
    succeed(scene, "acme")
    assert states(scene, "load") == ["UnderWay"]
    scene.succeed(job="load")
    assert runs(scene, "load") == []


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("with_key", [None, "dump", "load"])
@pytest.mark.parametrize("is_next_by_hand", [False, True])
def test_with_catch_up_seconds_each_time_of_a_follow_up_needs_its_own_run(with_key, is_next_by_hand):
    load = replace(JOB, catch_up_seconds=WEEK if with_key == "load" else None)
    scene = chain([plan("0 9 * * *")], load=load, catch_up_seconds=WEEK if with_key == "dump" else None)
    scene.wait(9 * HOUR)
    scene.succeed()
    failed = scene.fail(job="load")
    if is_next_by_hand:
        scene.trigger(job="load")
    else:
        scene.wait(DAY)
        scene.succeed()
    scene.succeed(job="load")
    assert runs(scene, "load") == ([failed] if with_key else [])
    succeed(scene, job="load", retry_of=failed)
    assert runs(scene, "load") == []


def test_retry_does_the_work_of_a_follow_up_that_failed_before_its_job_got_catch_up_seconds():
    scene = chain([plan("0 9 * * *")])
    scene.wait(9 * HOUR)
    scene.succeed()
    scene.fail(job="load")
    scene.jobs["load"] = replace(JOB, catch_up_seconds=WEEK)
    scene.declare(scene.schedules)
    [item] = items(scene, "load")
    scene.trigger(job="load", retry_of=item.run, scheduled_at=item.instant)
    assert states(scene, "load") == ["UnderWay"]
    scene.succeed(job="load")
    assert items(scene, "load") == []


@pytest.mark.parametrize("by", ["its schedule", "an external caller"])
def test_only_a_run_by_hand_does_a_follow_up_by_its_input(by):
    scene = chain({"load": (plan("0 9 * * *"),)})
    succeed(scene, "acme")
    failed = scene.fail(job="load")
    if by == "its schedule":
        scene.wait(9 * HOUR)
    else:
        scene.trigger(job="load", internal=False)
    scene.succeed(job="load")
    assert runs(scene, "load") == [failed]


def test_retry_of_an_earlier_day_does_not_do_a_later_follow_up():
    scene = chain([plan("0 9 * * *")])
    scene.wait(9 * HOUR)
    scene.succeed()
    monday = scene.state.active[scene.active("load")[0]]
    overrides = scene.state.with_input(monday).overrides
    scene.fail(job="load")
    scene.wait(DAY)
    scene.succeed()
    tuesday = scene.fail(job="load")
    succeed(scene, job="load", overrides=overrides, retry_of=monday.run, scheduled_at=monday.scheduled_at)
    assert runs(scene, "load") == [tuesday]


def test_follow_up_of_a_failure_ends_when_the_work_of_its_parent_is_done():
    scene = chain(kind="on_failure")
    fail(scene, "acme")
    cleanup = scene.fail(job="load")
    succeed(scene, "bolt")
    assert runs(scene, "load") == [cleanup]
    succeed(scene, "acme")
    assert runs(scene, "load") == []


def test_dropped_follow_up_is_missing_until_a_run_for_its_parent_succeeds():
    scene = chain(load=replace(JOB, max_queued_jobs=1))
    scene.trigger("first", job="load")
    scene.trigger("second", job="load")
    parent = succeed(scene, "acme")
    scene.succeed(job="load")
    scene.succeed(job="load")
    [item] = items(scene, "load")
    assert (item.cause, item.parent) == ("FollowUpDropped", parent)
    assert scene.faults() == [("RunFailed", "load")]
    for_parent = Overrides(environments=(EnvironmentVariable(PARENT_VARIABLE, run_id_text(parent)),))
    succeed(scene, job="load", overrides=for_parent)
    assert items(scene, "load") == []


@pytest.mark.parametrize("is_external", [False, True])
def test_dropped_follow_up_is_under_way_when_it_is_started_and_missing_when_that_is_cancelled(is_external):
    scene = chain(load=replace(JOB, max_queued_jobs=1))
    others = [scene.trigger(each, job="load") for each in ("first", "second")]
    parent = succeed(scene, "acme", internal=not is_external)
    for run in others:
        scene.send(commands.CancelRun(run, internal=True))
    [item] = items(scene, "load")
    for_parent = Overrides(environments=(EnvironmentVariable(PARENT_VARIABLE, run_id_text(parent)),))
    request = commands.RunRequest(item.run, "load", for_parent)
    repetition = commands.Repetition(item.id, item.run, request, is_external=is_external)
    scene.send(commands.RetryMissing("load", (repetition,), internal=True))
    assert states(scene, "load") == ["UnderWay"]
    scene.send(commands.CancelRun(item.run, internal=True))
    assert [(each.run, each.cause, each.state) for each in items(scene, "load")] == [(item.run, "Failed", "Missing")]
    succeed(scene, job="load", overrides=for_parent, retry_of=item.run)
    assert items(scene, "load") == []


# Giving up ----------------------------------------------------------------------------------------------------------


def test_with_any_success_counts_a_success_gives_up_the_failures_from_before_the_key():
    scene = scene_with()
    fail(scene, "1")
    succeed(scene, "2")
    scene.wait(MINUTE)
    scene.jobs["dump"] = replace(JOB, any_success_counts=True)
    scene.declare(())
    assert len(items(scene)) == 1
    succeed(scene, "3")
    assert items(scene) == []
    assert outcomes(scene) == ["Closed"]


def test_external_callers_have_one_item_that_any_success_ends():
    scene = scene_with()
    own = fail(scene, "acme")
    fail(scene, "acme", internal=False)
    fail(scene, "x", internal=False)
    last = fail(scene, "y", internal=False)
    assert runs(scene) == [own, last]
    succeed(scene, "z", internal=False)
    assert runs(scene) == [own]


@pytest.mark.parametrize("how", ["delete it", "dismiss it", "dismiss the job"])
def test_item_is_given_up(how):
    scene = AlertScene(jobs={"dump": replace(JOB, ttl_seconds_after_finished=HOUR), "other": JOB})
    failed = fail(scene, "acme")
    scene.wait(MINUTE)
    match how:
        case "delete it":
            scene.send(commands.DeleteRun("dump", failed, internal=True))
        case "dismiss it":
            scene.send(commands.DismissRun("dump", failed, internal=True))
        case "dismiss the job":
            scene.send(commands.DismissJob("dump", internal=True))
    assert items(scene) == []
    assert outcomes(scene) == ["Closed"]
    assert scene.state.given_up == {}


def test_job_that_was_removed_before_its_follow_up_was_due_can_be_dismissed():
    scene = chain()
    parent = scene.trigger("acme")
    scene.jobs.update(dump=JOB)
    del scene.jobs["load"]
    scene.declare(())
    scene.succeed(parent)
    assert [each.cause for each in items(scene, "load")] == ["FollowUpDropped"]
    scene.send(commands.DismissJob("load", internal=True))
    assert items(scene, "load") == []


def test_work_that_is_retried_after_its_dismissal_is_resolved():
    scene = scene_with()
    acme = fail(scene, "acme")
    fail(scene, "bolt")
    scene.wait(MINUTE)
    scene.send(commands.DismissRun("dump", acme, internal=True))
    succeed(scene, "bolt")
    retry = scene.trigger("acme", retry_of=acme)
    assert outcomes(scene) == []
    scene.succeed(retry)
    assert outcomes(scene) == ["Resolved"]


def test_cancelling_another_run_with_the_same_input_gives_nothing_up():
    scene = scene_with()
    failed = fail(scene, "acme")
    scene.send(commands.CancelRun(scene.trigger("acme"), internal=True))
    assert runs(scene) == [failed]
    assert states(scene) == ["Missing"]


@pytest.mark.parametrize("is_by_role", [False, True])
def test_failure_is_final_if_an_external_caller_cancels_its_next_try(is_by_role):
    scene = scene_with(requeue=Requeue(1, 600))
    failed = fail(scene, "acme", internal=False)
    [next_try] = scene.state.queued
    scene.send(commands.CancelRun(next_try, internal=is_by_role))
    assert runs(scene) == ([] if is_by_role else [failed])


def test_longest_list_only_counts_its_oldest_items_when_there_is_no_room(monkeypatch):
    monkeypatch.setattr(failed_run_folds, "MAX_FAILED_RUNS", 4)
    monkeypatch.setattr(folds, "MAX_BLOCK_BYTES", 100)
    scene = AlertScene(jobs={"dump": JOB, "other": JOB})
    other = fail(scene, job="other")
    failed = [fail(scene, str(number)) for number in range(5)]
    assert runs(scene, "other") == [other]
    assert runs(scene) == failed[2:]
    for number in range(5):
        succeed(scene, str(number))
    [fault] = (each for each in scene.entries() if each.job == "dump")
    assert fault.missing == 2
    assert "2 are only counted" in fault.text
    scene.send(commands.DismissJob("dump", internal=True))
    assert scene.faults() == [("RunFailed", "other")]


# Recoveries and upgrades --------------------------------------------------------------------------------------------


def test_after_a_recovery_failed_and_active_runs_may_have_run():
    scene = scene_with()
    fail(scene, "acme")
    scene.trigger("bolt")
    state = restore(snapshot_frames(scene.state))
    apply_events(state, recover(state, "c2", "a", 1))
    work = MissingWork(state, ADMINISTRATOR)
    assert [each.may_have_run for each in work.items("dump")] == [True, True]
    assert at_once(work.summary("dump")).repairable == 0


def test_upgrade_raises_no_fault_for_a_failure_that_a_success_had_closed():
    """At level 10, the run for acme has failed, and one for bolt has succeeded."""
    scene = scene_with().upgrade_from("10-failure-closed-by-other-input", 1)
    assert items(scene) == []
    assert scene.wait(2 * DAY) == []


@pytest.mark.parametrize(("next_customer", "outcome"), [("acme", "Resolved"), ("bolt", "Closed")])
def test_last_failure_from_before_the_upgrade_is_the_one_item(next_customer, outcome):
    """At level 10, the run for acme has failed, and a message has reported it."""
    scene = scene_with(ttl_seconds_after_finished=HOUR).upgrade_from("10-reported-failure", 1)
    [failed] = scene.state.finished
    assert scene.wait(MINUTE) == []
    assert runs(scene) == [failed]
    assert scene.state.undone == {}
    succeed(scene, next_customer)
    assert outcomes(scene) == [outcome]


def test_problem_of_a_follow_up_that_was_dropped_before_the_upgrade_is_closed_with_a_command():
    scene = chain(load=replace(JOB, max_queued_jobs=1)).upgrade_from("10-reported-dropped-follow-up", 1)
    [ended] = [each for message in scene.wait(2 * HOUR) for each in message.data["Ended"]]
    assert ended["Key"] == "Problem/load/follow_up_dropped"
    assert ended["Outcome"] == "Closed"
    assert ended["Remedy"].endswith("slimjobs run load")


@pytest.mark.parametrize("job", ["dump", "undeclared"])
def test_event_about_an_expired_failure_names_its_job(job):
    scene = AlertScene(jobs={"dump": JOB, "default": JOB})
    failed = scene.fail(scene.trigger(job=job))
    scene.wait(DAY)
    assert scene.state.job_of(failed) is None
    scene.succeed(scene.trigger(job=job))
    scene.wait(1)
    [event] = events(scene, FailureUnlisted)
    assert EventFilter(LogResolver(), EventQuery(job, viewer=ADMINISTRATOR)).select(event) == (event, job)
