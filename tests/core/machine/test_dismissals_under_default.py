"""The names that `Default` runs share one fault. The dismissal of one name leaves the failures of the others."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Overrides, Requeue
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.projections.work.outcomes import NAMES_KEPT
from tests.core.machine.support.alert_scene import AlertScene, summaries
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, Scene

FAILED = ("RunFailed", "default")


def dismiss(scene, name):
    scene.send(commands.DismissJob(name, internal=True))


def reported(scene):
    return [each.subject for each in scene.entries() if each.is_fault]


def with_failures(*names, job=JOB, **settings):
    """Also returns the last failed run of each name."""
    scene = AlertScene(jobs={"default": job}, **settings)
    return scene, {name: scene.fail_once(name) for name in names}


@pytest.mark.parametrize("by_run", [False, True])
@pytest.mark.parametrize("order", [("index", "mail", "thumbs"), ("thumbs", "index", "mail")])
def test_fault_and_alert_last_until_every_name_is_dismissed(order, by_run):
    scene, failed = with_failures("thumbs", "mail", "index")
    assert summaries(scene.wait(MINUTE)) == [{"Began": [FAILED]}]
    for name in order:
        assert scene.wait(2 * HOUR) == []
        assert reported(scene) == [run_id_text([*failed.values()][-1])]
        run = failed.pop(name)
        scene.send(commands.DismissRun(name, run, internal=True) if by_run else commands.DismissJob(name, True))
    assert reported(scene) == []
    [message] = scene.wait(MINUTE)
    [ended] = message.data["Ended"]
    assert ended["Outcome"] == "Closed"
    assert ended["Text"].count(": dismissed") == 3


def test_later_messages_advise_only_the_work_of_the_other_names():
    scene, failed = with_failures("thumbs", "index")
    scene.wait(MINUTE)
    dismiss(scene, "index")
    [reminder] = scene.wait(DAY)
    assert run_id_text(failed["thumbs"]) in reminder.message.text
    assert run_id_text(failed["index"]) not in reminder.message.text


@pytest.mark.slow
def test_name_that_fails_often_hides_no_other():
    scene, failed = with_failures("thumbs", *["index"] * (NAMES_KEPT + 1))
    dismiss(scene, "index")
    assert reported(scene) == [run_id_text(failed["thumbs"])]


def test_dismissal_of_default_covers_all_names():
    scene, _ = with_failures("thumbs", "index")
    dismiss(scene, "default")
    assert reported(scene) == []


def test_failure_before_another_names_success_stays_until_its_name_is_dismissed():
    scene, failed = with_failures("thumbs")
    scene.succeed_once("mail")
    scene.fail_once("index")
    dismiss(scene, "index")
    assert reported(scene) == [run_id_text(failed["thumbs"])]
    dismiss(scene, "thumbs")
    assert reported(scene) == []
    assert scene.state.health.of("default").failing == ()


def test_success_of_an_older_run_hides_no_failure():
    scene, _ = with_failures(job=replace(JOB, number_parallel_job=2))
    older = scene.trigger(job="mail")
    thumbs = scene.fail_once("thumbs")
    scene.fail_once("index")
    scene.succeed(older)
    dismiss(scene, "index")
    assert reported(scene) == [run_id_text(thumbs)]


def test_name_that_only_the_list_remembers_can_be_dismissed():
    scene, _ = with_failures("thumbs")
    for number in range(3):
        scene.succeed(scene.trigger(job=f"name-{number}"))
    scene.state.health.put("default", replace(scene.state.health.of("default"), failing=()))
    dismiss(scene, "thumbs")
    assert reported(scene) == []


def test_failed_try_does_not_come_back_after_its_next_try_was_cancelled():
    scene, _ = with_failures("thumbs", job=replace(JOB, requeue=Requeue(1, 10 * MINUTE)))
    [next_try] = scene.state.queued
    scene.send(commands.CancelRun(next_try, True))
    scene.fail_once("index")
    dismiss(scene, "index")
    assert reported(scene) == []


@pytest.mark.parametrize("is_deferred_first", [True, False])
@pytest.mark.parametrize(("dismissed", "expected"), [("index", [{"Began": [FAILED]}]), ("thumbs", [])])
def test_deferred_failure_is_dropped_only_with_its_own_name(dismissed, expected, is_deferred_first):
    scene, _ = with_failures("index", job=replace(JOB, requeue=Requeue(3, 2 * DAY), replace_queued=True))
    with_key = Overrides(concurrency_key="acme")
    scene.fail(scene.trigger(job="thumbs", overrides=with_key))
    if not is_deferred_first:
        dismiss(scene, dismissed)
    newer = scene.trigger(job="thumbs", overrides=with_key)
    if is_deferred_first:
        dismiss(scene, dismissed)
    scene.send(commands.CancelRun(newer, True))
    assert summaries(scene.wait(MINUTE)) == expected


@pytest.mark.parametrize("is_declared_again", [True, False])
def test_name_with_a_queue_of_its_own_is_dismissed_under_default_too(is_declared_again):
    scene = Scene(jobs={"default": JOB, "thumbs": JOB})
    scene.succeed(scene.trigger(job="thumbs"))
    declared = scene.jobs
    scene.jobs = {"default": JOB}
    scene.declare(())
    scene.fail(scene.trigger(job="thumbs"))
    if is_declared_again:
        scene.jobs = declared
        scene.declare(())
    assert "thumbs" in scene.state.queues
    dismiss(scene, "thumbs")
    assert reported(scene) == []


@pytest.mark.slow
def test_only_the_latest_names_are_kept():
    names = [f"name-{number}" for number in range(NAMES_KEPT + 1)]
    scene, _ = with_failures(*names)
    assert [each.job for each in scene.state.work.of("default").failures_by_name] == names[1:]
