"""Different work is never merged, and a failure is under way or done only through a run of its own work."""

from functools import partial
from hashlib import blake2b

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.decide.runs.listings import standing_of
from slimjobs.eventlog.events.definitions import Definition, Overrides, Requeue
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.work import missing, unfinished_work
from slimjobs.projections.work.failed_runs import FailedRuns
from slimjobs.projections.work.work_index import WorkIndexes
from tests.core.machine.support.alert_scene import AlertScene
from tests.core.machine.support.failed_runs import chain, fail, items, outcomes, runs, scene_with, states, succeed
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, plan


def with_key(scene, key, *args, count=1, internal=True, is_short_lived=False, **overrides):
    digest = blake2b(key.encode(), digest_size=16).digest()
    requests = [commands.RunRequest(scene.new_id(), "dump", Overrides(args or None, **overrides)) for _ in range(count)]
    scene.wait(1)
    trigger = commands.Trigger(tuple(requests), internal, commands.IdempotencyKey(digest, digest, is_short_lived))
    return scene.send(trigger).runs[0]


def doubts(scene, job="dump"):
    return [each.similar_run for each in items(scene, job)]


def retry(scene, failed, job="dump"):
    original = scene.state.with_input(scene.state.active_or_finished(failed))
    scene.wait(1)
    return scene.trigger(job=job, overrides=original.overrides, retry_of=failed, scheduled_at=original.scheduled_at)


def cancel(scene, run):
    scene.send(commands.CancelRun(run, internal=True))


# Keys ---------------------------------------------------------------------------------------------------------------


def test_success_with_another_key_leaves_the_failure_listed_as_possibly_done():
    scene = scene_with()
    failed = scene.fail(with_key(scene, "order-1", "acme"))
    assert doubts(scene) == [None]
    second = with_key(scene, "order-2", "acme")
    assert states(scene) == ["Missing"]
    assert doubts(scene) == [second]
    scene.succeed(second)
    assert runs(scene) == [failed]
    assert doubts(scene) == [second]
    assert items(scene)[0].may_have_run
    scene.succeed(retry(scene, failed))
    assert runs(scene) == []


def test_similar_run_that_is_cancelled_in_its_queue_leaves_no_doubt():
    scene = scene_with()
    scene.fail(with_key(scene, "order-1", "acme"))
    scene.trigger("other")
    cancel(scene, with_key(scene, "order-2", "acme"))
    assert [each.may_have_run for each in items(scene)] == [False]


@pytest.mark.parametrize("stop", [commands.CancelRun, partial(commands.DeleteRun, "dump")], ids=["cancel", "delete"])
def test_similar_run_that_is_stopped_after_its_start_leaves_a_doubt(stop):
    scene = scene_with()
    scene.fail(with_key(scene, "order-1", "acme"))
    second = with_key(scene, "order-2", "acme")
    scene.send(stop(second, internal=True))
    assert doubts(scene) == [second]


@pytest.mark.parametrize("order", [(0, 1, 2), (2, 1, 0), (1, 2, 0)])
def test_of_several_failures_with_equal_input_only_the_last_is_certain(order):
    scene = scene_with(number_parallel_job=3)
    started = [with_key(scene, f"refund-{number}", "acme") for number in range(3)]
    for number in order:
        scene.wait(1)
        scene.fail(started[number])
    assert runs(scene) == [started[number] for number in order]
    assert [each.may_have_run for each in items(scene)] == [True, True, False]
    scene.succeed(retry(scene, started[order[2]]))
    assert [each.may_have_run for each in items(scene)] == [True, True]


def test_runs_of_one_batch_with_a_key_are_different_work():
    scene = scene_with()
    with_key(scene, "batch", "acme", count=2)
    scene.fail()
    scene.fail()
    assert len(items(scene)) == 2


@pytest.mark.slow
def test_same_key_after_it_has_expired_does_the_work_only_with_the_same_input():
    scene = scene_with()
    failed = scene.fail(with_key(scene, "order-1", "acme"))
    scene.wait(2 * DAY)
    scene.succeed(with_key(scene, "order-1", "bolt"))
    assert runs(scene) == [failed]
    scene.wait(2 * DAY)
    again = with_key(scene, "order-1", "acme")
    assert states(scene) == ["UnderWay"]
    scene.succeed(again)
    assert runs(scene) == []


@pytest.mark.parametrize(
    ("args", "options"), [((), {}), (("acme",), {"is_short_lived": True}), (("acme",), {"internal": False})]
)
def test_key_does_not_count_without_input_or_if_it_is_generated_or_external(args, options):
    scene = scene_with()
    scene.fail(with_key(scene, "first", *args, **options))
    scene.succeed(with_key(scene, "second", *args, **options))
    assert runs(scene) == []


def test_try_keeps_the_work_of_its_key():
    scene = scene_with(requeue=Requeue(times=1, delay_seconds=1))
    for key in ("order-1", "order-2"):
        scene.fail(with_key(scene, key, "acme"))
        scene.wait(MINUTE)
        scene.fail()
    assert len(items(scene)) == 2


def test_each_run_without_a_key_does_the_oldest_item_with_its_input():
    scene = scene_with()
    failed = [scene.fail(with_key(scene, f"order-{number}", "acme")) for number in range(3)]
    first = scene.trigger("acme")
    second = scene.trigger("acme")
    assert [each.next_run for each in items(scene)] == [first, second, None]
    assert items(scene)[2].may_have_run
    scene.succeed(first)
    assert runs(scene) == failed[1:]
    scene.wait(1)
    scene.fail(second)
    assert runs(scene) == [failed[2], second]


def test_failure_without_a_key_is_not_done_by_a_run_with_one():
    scene = scene_with()
    fail(scene, "acme")
    keyed = scene.succeed(with_key(scene, "order-2", "acme"))
    assert doubts(scene) == [keyed]


def test_run_without_a_key_ends_the_refund_of_the_order_that_it_does():
    scene = chain(kind="on_failure")
    scene.fail(with_key(scene, "order-1", "acme"))
    scene.fail(job="load")
    again = scene.trigger("acme")
    assert [each.next_run for each in items(scene, "load")] == [again]
    scene.wait(1)
    scene.fail(again)
    scene.fail(job="load")
    assert len(items(scene, "load")) == 1
    succeed(scene, "acme")
    assert runs(scene, "load") == []


# A success comes before the failure ---------------------------------------------------------------------------------


def test_run_that_hangs_is_not_missing_if_it_was_sent_again_with_success():
    scene = scene_with(number_parallel_job=3)
    hanging = scene.trigger("acme")
    other = scene.trigger("bolt")
    succeed(scene, "acme")
    assert restore(snapshot_frames(scene.state)).overtaken == scene.state.overtaken != {}
    scene.fail(hanging)
    scene.fail(other)
    assert runs(scene) == [other]
    assert scene.state.overtaken == {}


def test_run_that_hangs_may_have_run_if_one_with_another_key_has_succeeded():
    scene = scene_with(number_parallel_job=2)
    hanging = with_key(scene, "order-1", "acme")
    second = scene.succeed(with_key(scene, "order-2", "acme"))
    scene.fail(hanging)
    assert doubts(scene) == [second]


@pytest.mark.parametrize("is_restarted", [False, True])
@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.parametrize(
    ("keys", "again", "is_listed"),
    [({}, "acme", False), ({}, "bolt", True), ({"any_success_counts": True}, "bolt", False)],
)
def test_tries_end_if_their_work_was_done_since_the_first(keys, again, is_listed, is_running, is_restarted):
    scene = scene_with(number_parallel_job=2, requeue=Requeue(times=2, delay_seconds=MINUTE), **keys)
    fail(scene, "acme")
    scene.wait(1)
    second = scene.trigger(again)
    scene.wait(2 * MINUTE if is_running else 1)
    if is_restarted:
        scene.state.work_indexes = WorkIndexes()
    scene.succeed(second)
    failed = []
    for _ in range(2):
        scene.wait(HOUR)
        failed += map(scene.fail, scene.active("dump"))
    assert len(failed) == (2 if is_listed else is_running)
    assert runs(scene) == failed[1:]
    assert not scene.state.queued
    assert scene.state.overtaken == {}
    assert scene.state.work_indexes.tries == {}


def test_last_try_may_have_run_if_a_run_with_another_key_has_succeeded_since_the_first():
    scene = scene_with(requeue=Requeue(times=1, delay_seconds=MINUTE))
    scene.fail(with_key(scene, "order-1", "acme"))
    second = scene.succeed(with_key(scene, "order-2", "acme"))
    scene.succeed(with_key(scene, "order-3", "acme"))
    scene.wait(HOUR)
    scene.fail()
    assert doubts(scene) == [second]


def test_success_that_began_before_the_first_try_does_not_do_it():
    scene = scene_with(number_parallel_job=2, requeue=Requeue(times=1, delay_seconds=MINUTE))
    earlier = scene.trigger("acme")
    fail(scene, "acme")
    scene.succeed(earlier)
    scene.wait(HOUR)
    last = scene.fail()
    assert runs(scene) == [last]


def test_work_of_an_active_group_does_not_depend_on_when_it_was_first_asked_for():
    scene = AlertScene((), jobs={"dump": Definition(group_of=("load",)), "load": JOB})
    group = scene.state.active[scene.trigger(scheduled_at=scene.state.at)]
    before = unfinished_work.entry_of_active(scene.state, group)
    scene.jobs["load"] = replace(JOB, catch_up_seconds=DAY)
    scene.declare(())
    on_other_node = unfinished_work.entry_of_active(restore(snapshot_frames(scene.state)), group)
    assert on_other_node != before
    assert unfinished_work.entry_of_active(scene.state, group) == on_other_node


def test_older_run_that_fails_after_a_newer_success_is_not_missing_if_any_success_counts():
    scene = scene_with(number_parallel_job=2, any_success_counts=True)
    older = scene.trigger("v1")
    succeed(scene, "v2")
    scene.fail(older)
    assert runs(scene) == []


@pytest.mark.parametrize("is_queued", [False, True])
def test_refund_that_fails_after_the_payment_has_succeeded_is_not_missing(is_queued):
    scene = chain(kind="on_failure")
    if is_queued:
        scene.trigger("other", job="load")
    scene.succeed(retry(scene, fail(scene, "acme")))
    if is_queued:
        scene.succeed(job="load")
    scene.fail(job="load")
    assert runs(scene, "load") == []


# Old input ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("key", ["any_success_counts", "replace_queued"])
@pytest.mark.parametrize("fails_first", [False, True])
def test_success_with_older_input_ends_no_newer_failure(key, fails_first):
    scene = scene_with(**{key: True})
    older, newer = (fail(scene, overrides=Overrides((each,), concurrency_key="doc")) for each in ("v1", "v2"))
    if fails_first:
        older = scene.fail(retry(scene, older))
    scene.succeed(retry(scene, older))
    assert runs(scene) == [newer]
    scene.succeed(retry(scene, newer))
    assert runs(scene) == []


def test_success_with_newer_input_ends_an_older_failure_whose_retry_has_failed_since():
    scene = scene_with(any_success_counts=True)
    older, newer = fail(scene, "v1"), fail(scene, "v2")
    scene.fail(retry(scene, older))
    scene.succeed(retry(scene, newer))
    assert runs(scene) == []


def test_late_try_with_older_input_ends_no_newer_failure():
    scene = scene_with(any_success_counts=True, requeue=Requeue(times=1, delay_seconds=HOUR))
    fail(scene, "v1")
    scene.jobs["dump"] = replace(scene.jobs["dump"], requeue=None)
    scene.declare(())
    newer = fail(scene, "v2")
    scene.wait(2 * HOUR)
    scene.succeed()
    assert runs(scene) == [newer]


# Follow-ups ---------------------------------------------------------------------------------------------------------


def test_follow_up_is_under_way_while_any_run_before_it_is():
    jobs = {"dump": replace(JOB, on_success=("pack",)), "pack": replace(JOB, on_success=("load",)), "load": JOB}
    scene = AlertScene((), jobs=jobs)
    succeed(scene, "acme")
    scene.succeed(job="pack")
    again = scene.trigger("acme")  # it starts before the follow-up fails
    scene.fail(job="load")
    assert [each.next_run for each in items(scene, "load")] == [again]
    scene.succeed(again)
    assert [each.next_run for each in items(scene, "load")] == scene.active("pack")
    scene.fail(job="pack")
    assert states(scene, "load") == ["Missing"]
    scene.trigger("bolt")
    assert states(scene, "load") == ["Missing"]


def test_run_by_hand_that_fits_several_follow_ups_does_none():
    scene = chain()
    for customer in ("acme", "bolt"):
        succeed(scene, customer)
        scene.fail(job="load")
    by_hand = scene.trigger(job="load")
    assert states(scene, "load") == ["Missing", "Missing"]
    scene.succeed(by_hand)
    assert [each.may_have_run for each in items(scene, "load")] == [False, False]


def test_follow_ups_of_equal_orders_are_different_work():
    scene = chain()
    scene.succeed(with_key(scene, "order-1", "acme"))
    failed = scene.fail(job="load")
    scene.succeed(with_key(scene, "order-2", "acme"))
    scene.succeed(job="load")
    assert runs(scene, "load") == [failed]
    assert doubts(scene, "load") == [None]


def test_cancelled_follow_up_of_a_day_is_missing_if_every_day_counts():
    scene = chain([plan("0 1 * * *")], catch_up_seconds=7 * DAY)
    scene.wait(HOUR)
    scene.succeed()
    [follow_up] = scene.active("load")
    cancel(scene, follow_up)
    assert runs(scene, "load") == [follow_up]
    scene.succeed(retry(scene, follow_up, "load"))
    assert runs(scene, "load") == []


# Decisions ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("is_queued", [False, True])
@pytest.mark.parametrize("deletes", [False, True])
def test_item_is_missing_again_when_its_retry_is_stopped(is_queued, deletes):
    scene = scene_with()
    failed = fail(scene, "acme")
    if is_queued:
        scene.trigger("other")
    again = retry(scene, failed)
    scene.send(commands.DeleteRun("dump", again, True) if deletes else commands.CancelRun(again, True))
    assert [(each.run, each.state) for each in items(scene)] == [(failed, "Missing")]
    if is_queued:
        scene.succeed()
    scene.wait(20)
    succeed(scene, "acme")
    assert outcomes(scene) == ["Resolved"]


@pytest.mark.parametrize("of_job", [False, True])
def test_dismissal_cancels_the_queued_retry_but_no_new_trigger(of_job):
    scene = scene_with()
    failed = fail(scene, "acme")
    scene.trigger("other")
    again = retry(scene, failed)
    sent_again = scene.trigger("acme")
    command = (
        commands.DismissJob("dump", internal=True) if of_job else commands.DismissRun("dump", failed, internal=True)
    )
    scene.send(command)
    assert scene.state.active_or_finished(again).reason == "Cancelled"
    assert list(scene.state.queued) == [sent_again]
    assert runs(scene) == []


# The index ----------------------------------------------------------------------------------------------------------


def test_index_exists_only_for_a_job_with_failures_and_unfinished_runs():
    scene = scene_with()
    scene.trigger("acme")
    second = scene.trigger("acme")
    assert items(scene) == []
    assert scene.state.work_indexes.by_queue == {}
    scene.fail()
    assert missing.find_item(scene.state, "dump", run_id_text(runs(scene)[0])).next_run == second
    assert list(scene.state.work_indexes.by_queue) == ["dump"]
    scene.succeed()
    assert scene.state.work_indexes.by_queue == {}


def test_questions_of_one_request_read_the_list_once(monkeypatch):
    scene = scene_with()
    failed = [fail(scene, customer) for customer in ("acme", "bolt", "core")]
    again = [scene.trigger(customer) for customer in ("acme", "bolt", "core")]
    reads = []
    inputs = FailedRuns.inputs
    monkeypatch.setattr(FailedRuns, "inputs", lambda row: reads.append(row) or inputs(row))
    lists = unfinished_work.UnfinishedWorks(scene.state)
    requests = [commands.RunRequest(scene.new_id(), "dump", retry_of=run) for run in failed]
    assert [standing_of(lists, request).unfinished for request in requests] == again
    assert len(reads) == 1


def test_long_queue_is_indexed_in_steps():
    scene = scene_with()
    count = 5 * unfinished_work.RUNS_PER_STEP
    requests = (commands.RunRequest(scene.new_id(), "dump", Overrides((str(each),))) for each in range(count + 1))
    scene.send(commands.Trigger(tuple(requests), internal=True))
    scene.fail()
    restored = restore(snapshot_frames(scene.state))
    assert len(list(unfinished_work.prepare(restored, "dump"))) == 5
    assert list(unfinished_work.prepare(restored, "dump")) == []
