"""Only work that was done is resolved. Any other end is closed, with the reason and the command for that work."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Overrides, Requeue
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, schedule_id_text
from slimjobs.projections.notifications.undone import MAX_PER_FAULT, MAX_ROWS
from tests.core.machine.support.alert_scene import OUTAGE, AlertScene, many_jobs, summaries
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, plan

MONTHLY, AT = plan("0 1 15 * *"), 1_700_010_000_000
RESOLVED = [("Resolved", "", "")]


def ends(scene, seconds=5 * MINUTE):
    """The outcome, reason and remedy of each fault that ends."""
    scene.entries()  # checks the snapshot
    ended = (entry for each in scene.wait(seconds) for entry in each.data["Ended"])
    return [(each["Outcome"], each["Text"].partition("; ")[2], each["Remedy"]) for each in ended]


def closed(cause, remedy):
    return [("Closed", f"{cause}, and its work was not done", remedy)]


def retry(*runs, job="dump"):
    return "; ".join(f"slimjobs retry {job}/{run_id_text(each)}" for each in runs)


def failed_schedule(schedule=MONTHLY):
    scene = AlertScene([schedule])
    scene.wait(HOUR)
    run = scene.fail()
    assert ends(scene) == []
    return scene, run


def hung_schedule():
    scene = AlertScene([MONTHLY])
    scene.succeed_once()
    assert summaries(scene.wait(DAY + 2 * HOUR)) == [{"Began": [("WorkLate", "dump")]}]
    return scene, scene.active()[0]


# Triggered runs -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("times", [1, 3])
def test_success_with_the_same_input_resolves_a_failure(times):
    scene = AlertScene()
    for _ in range(times):
        scene.fail_once("dump", "acme")
    scene.succeed_once("dump", "acme")
    assert (ends(scene), scene.state.undone) == (RESOLVED, {})


def test_success_of_one_customer_does_not_resolve_the_failures_of_others():
    scene = AlertScene()
    runs = [scene.fail_once("dump", customer) for customer in "abc"]
    scene.succeed_once("dump", "c")
    began, ended = scene.wait(5 * MINUTE)
    assert f"To run it again: {retry(*runs[:2])}\n" in began.message.text
    assert ended.message.subject == "Closed: dump failed"
    assert ended.message.text.splitlines() == [
        "Closed: dump: a run failed at 2023-11-15T00:02:00+00:00; another run has succeeded, and its work was not done",
        "Cause: exit code 1",
        f"If you need this work: {retry(*runs[:2])}",
        f"https://jobs.test/#/dump/{run_id_text(runs[1])}",
    ]


def test_failure_stays_open_while_its_input_runs_again():
    scene = AlertScene(jobs={"dump": replace(JOB, number_parallel_job=2)})
    scene.fail_once("dump", "a")
    again = scene.trigger("a")
    scene.succeed(scene.trigger("b"))
    assert (ends(scene, 2 * HOUR), scene.faults()) == ([], [])
    scene.succeed(again)
    assert ends(scene) == RESOLVED


def test_reminder_names_the_input_whose_retry_has_not_ended():
    scene = AlertScene()
    scene.fail_once("dump", "a")
    scene.wait(HOUR)
    other = scene.fail_once("dump", "b")
    scene.succeed_once("dump", "a")
    scene.trigger("b")
    [reminder] = scene.wait(DAY - MINUTE)
    assert reminder.data["Ongoing"][0]["Id"] == run_id_text(other)


def test_many_failures_get_one_command():
    scene = AlertScene()
    for customer in "abcd":
        scene.fail_once("dump", customer)
    scene.succeed_once()
    runs = "dump --failed --since 2023-11-15T00:02:00Z"
    command = f"check the list: slimjobs history {runs}; if you need them all: slimjobs retry --job {runs}"
    assert ends(scene) == closed("another run has succeeded", command)


def test_more_failures_than_are_followed_are_never_resolved():
    scene = AlertScene()
    for number in range(MAX_PER_FAULT + 1):
        scene.fail_once("dump", str(number))
    for number in range(MAX_PER_FAULT):
        scene.succeed_once("dump", str(number))
    command = "slimjobs history dump --failed --since 2023-11-15T00:02:00Z"
    assert ends(scene) == [("Closed", "it is unknown whether all its work was done", command)]


def test_undone_work_is_bounded_and_a_full_table_causes_no_records(monkeypatch):
    monkeypatch.setattr("slimjobs.projections.notifications.undone.MAX_ROWS", MAX_ROWS // 100)
    scene = AlertScene(jobs=many_jobs(5))
    for job in scene.jobs:
        scene.fail_once(job)
    scene.wait(HOUR)
    index = scene.state.index
    assert (scene.wait(HOUR), scene.state.index, len(scene.state.undone)) == ([], index, 3)
    for job in scene.jobs:
        scene.succeed_once(job, "other input")
    assert [each[0] for each in ends(scene)] == ["Closed"] * 5


def test_success_under_another_undeclared_name_resolves_nothing():
    scene = AlertScene(jobs={"default": JOB})
    run = scene.fail_once("first")
    scene.succeed_once("second")
    assert ends(scene) == closed("another run has succeeded", retry(run, job="first"))


# Schedules ----------------------------------------------------------------------------------------------------------


def test_later_time_resolves_a_failure_also_after_an_edit_of_the_input():
    scene, _ = failed_schedule(plan("0 * * * *", "wrong"))
    scene.declare([plan("0 * * * *", "right")])
    assert ends(scene, HOUR) == []
    scene.succeed()
    assert ends(scene) == RESOLVED


def test_run_by_hand_resolves_a_scheduled_failure():
    scene, _ = failed_schedule()
    scene.succeed_once()
    assert ends(scene) == RESOLVED


def test_dismissal_closes_a_failure():
    scene, run = failed_schedule()
    scene.send(commands.DismissJob("dump", True))
    assert ends(scene) == closed("it was dismissed", retry(run))


def test_rename_closes_a_failure():
    scene, _ = failed_schedule()
    scene.jobs = {"backup": JOB}
    scene.declare({"backup": [MONTHLY]})
    command = "if the job has a new name, run it under that: slimjobs schedule run NAME/ID --for 2023-11-15T01:00:00Z"
    assert ends(scene) == closed("the job was removed or renamed", command)


def test_closed_skip_names_the_latest_time():
    scene = AlertScene([plan("0 1,3 15 * *")])
    for _ in range(2):
        scene.outage(2 * HOUR)
        assert ends(scene) == []
    scene.send(commands.DismissJob("dump", True))
    command = f"slimjobs schedule run dump/{schedule_id_text(scene.schedule())} --for 2023-11-15T03:00:00Z"
    period = "slimjobs schedule run --from 2023-11-15 --to 2023-11-15 dump"
    text = "it was dismissed, and its work was not done; 2 times since 2023-11-15 got no run of their own"
    assert ends(scene) == [("Closed", text, f"{command}; for all times without a run: {period}")]


@pytest.mark.parametrize("is_made_up", [True, False])
def test_skip_is_not_about_the_later_times_that_a_blocking_run_settles(is_made_up):
    scene = AlertScene([plan("0 * * * *", concurrency=ConcurrencyPolicy.FORBID)])
    scene.wait(HOUR + 30 * MINUTE)
    scene.outage(HOUR)
    assert summaries(scene.wait(2 * HOUR)) == [{"Began": [("ScheduleSkipped", "dump")], "Notices": [OUTAGE]}]
    scene.succeed()
    if is_made_up:
        scene.send(commands.RunSchedule("dump", scene.schedule(), scene.new_id(), True, instant=AT + 1000 * HOUR))
        scene.succeed()
        assert ends(scene) == RESOLVED
    else:
        scene.send(commands.DismissJob("dump", True))
        command = f"slimjobs schedule run dump/{schedule_id_text(scene.schedule())} --for 2023-11-15T02:00:00Z"
        assert ends(scene) == closed("it was dismissed", command)


def test_cancellation_closes_late_work():
    scene, run = hung_schedule()
    scene.send(commands.CancelRun(run, True))
    assert ends(scene) == closed("its run has ended without success", retry(run))


@pytest.mark.parametrize(
    ("expression", "hours"), [("0 1,2 15 * *", 2), ("0 1 15,17 * *", 49)], ids=["before", "during"]
)
def test_later_success_has_done_the_work_of_a_hung_run(expression, hours):
    scene = AlertScene([plan(expression)], {"dump": replace(JOB, number_parallel_job=2)})
    scene.succeed_once()
    received = scene.wait(hours * HOUR)
    hung, later = scene.active()
    scene.succeed(later)
    received += scene.wait((50 - hours) * HOUR)
    assert summaries(received) == [{"Began": [("WorkLate", "dump")]}, {"Ongoing": [("WorkLate", "dump")]}]
    index = scene.state.index
    assert (ends(scene, HOUR), scene.state.index) == ([], index)
    scene.send(commands.CancelRun(hung, True))
    assert ends(scene) == RESOLVED


def test_retry_of_a_cancelled_run_keeps_the_fault_open_and_resolves_it():
    scene, run = hung_schedule()
    scene.send(commands.CancelRun(run, True))
    scene.trigger(retry_of=run, scheduled_at=AT)
    assert ends(scene, 30 * MINUTE) == []
    scene.succeed()
    assert ends(scene) == RESOLVED


def test_late_work_stays_open_while_its_failure_replaces_it():
    scene, _ = hung_schedule()
    scene.fail()
    assert ends(scene, 3 * HOUR) == []
    scene.succeed_once()
    assert ends(scene) == RESOLVED * 2


# Other faults -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("succeeds", [True, False])
def test_only_a_success_resolves_an_overdue_job(succeeds):
    scene = AlertScene(jobs={"dump": replace(JOB, expect_success_seconds=HOUR)})
    scene.wait(2 * HOUR)
    if succeeds:
        scene.succeed_once("dump", "any input")
    scene.jobs = {"dump": JOB}
    scene.declare(())
    assert ends(scene) == (
        RESOLVED if succeeds else closed("its ExpectSuccessSeconds was changed", "slimjobs run dump")
    )


def test_dropped_follow_up_is_closed():
    scene = AlertScene(jobs={"dump": replace(JOB, on_success=("upload",)), "upload": JOB})
    scene.trigger()
    scene.jobs = {"dump": JOB}
    scene.declare(())
    command = f"if you have not run it for run {run_id_text(scene.succeed())} since: slimjobs run upload"
    assert ends(scene, 2 * DAY) == [("Closed", "a dropped follow-up does not start by itself", command)]


def test_times_are_in_the_zone_of_the_schedule_or_else_of_the_service():
    schedules = [plan("0 0 1 1 *"), replace(plan("0 12 * * *"), time_zone="Australia/Sydney")]
    scene = AlertScene(schedules, {"dump": JOB, "other": JOB}, default_time_zone="Europe/Paris")
    scene.outage(2 * HOUR)
    scene.fail_once("other")
    [began] = scene.wait(MINUTE)
    assert "dump: its run for 2023-11-15T12:00:00+11:00 was skipped" in began.message.text
    assert "other: last run failed at 2023-11-15T03:02:00+01:00" in began.message.text


# Advice that must not repeat or undo work ---------------------------------------------------------------------------


@pytest.mark.parametrize(("key", "outcome"), [("same", "Resolved"), ("other", "Closed")])
def test_newer_input_does_the_work_of_its_replace_queued_key(key, outcome):
    scene = AlertScene(jobs={"dump": replace(JOB, replace_queued=True)})
    scene.fail(scene.trigger(overrides=Overrides(("old",), concurrency_key="same")))
    scene.succeed(scene.trigger(overrides=Overrides(("new",), concurrency_key=key)))
    assert [each[0] for each in ends(scene)] == [outcome]


def test_success_of_one_hung_run_does_not_resolve_another():
    scene = AlertScene(jobs={"dump": replace(JOB, number_parallel_job=3)})
    scene.succeed_once()
    scene.declare([plan("0 1,2 15 * *", "a"), plan("5 2 15 * *", "b")])
    scene.wait(DAY + 3 * HOUR)
    index, (*others, last) = scene.state.index, scene.active()
    assert (scene.wait(HOUR), scene.state.index) == ([], index)
    scene.send(commands.CancelRun(last, True))
    for each in others:
        scene.succeed(each)
    assert ends(scene) == closed("its run has ended without success", retry(last))


def test_several_failures_from_before_the_webhook_are_not_resolved_by_one_success():
    scene = AlertScene(webhooks=())
    for customer in "abc":
        scene.fail_once("dump", customer)
    scene.load("ops")
    assert ends(scene) == []
    scene.succeed_once("dump", "c")
    assert ends(scene) == [("Closed", "it is unknown whether all its work was done", "slimjobs history dump --failed")]


@pytest.mark.parametrize("has_new_input", [False, True])
def test_edited_schedule_gets_a_retry_unless_its_input_has_changed(has_new_input):
    scene, run = failed_schedule()
    scene.declare([plan("0 1 15 * *", "new") if has_new_input else plan("30 0 15 * *")])
    scene.send(commands.DismissJob("dump", True))
    command = f"slimjobs schedule run dump/{schedule_id_text(scene.schedule())}" if has_new_input else retry(run)
    assert ends(scene) == closed("it was dismissed", command)


def test_failure_stays_open_for_a_run_with_its_input_that_was_queued_before():
    scene = AlertScene()
    for customer in "abca":
        scene.trigger(customer)
    scene.fail()
    for expected in ([], [], RESOLVED):
        scene.succeed()
        assert ends(scene) == expected


def test_earlier_run_with_the_same_input_does_the_work_too():
    scene = AlertScene(jobs={"dump": replace(JOB, number_parallel_job=2)})
    earlier = scene.trigger("a")
    scene.fail(scene.trigger("a"))
    scene.succeed(earlier)
    assert ends(scene) == []
    scene.succeed_once("dump", "b")
    assert ends(scene) == RESOLVED


def test_fault_of_a_worker_that_started_late_names_dismiss_and_no_retry():
    scene = AlertScene()
    scene.starts_programs = False
    scene.trigger()
    scene.wait(DAY + HOUR)
    scene.starts_programs = True
    [reminder] = scene.wait(DAY)
    assert "if its run is meant to go on: slimjobs dismiss dump" in reminder.message.text
    scene.send(commands.DismissJob("dump", True))
    assert ends(scene) == closed("it was dismissed", "wait for its run: slimjobs list dump")


def test_undeclared_name_is_not_called_removed():
    scene = AlertScene(jobs={"default": JOB})
    scene.starts_programs = False
    run = scene.trigger(job="any")
    scene.wait(DAY + HOUR)
    scene.send(commands.CancelRun(run, True))
    assert ends(scene) == closed("its run has ended without success", retry(run, job="any"))


def test_cancel_and_retry_of_a_hung_try_resolves_the_earlier_try():
    scene = AlertScene([MONTHLY], {"dump": replace(JOB, requeue=Requeue(1, 600))})
    scene.succeed_once()
    scene.wait(HOUR)
    scene.fail()
    scene.wait(DAY + 2 * HOUR)
    [hung] = scene.active()
    scene.send(commands.CancelRun(hung, True))
    assert scene.wait(30) == []
    scene.succeed(scene.trigger(retry_of=hung, scheduled_at=AT))
    [ended] = scene.wait(5 * MINUTE)
    assert [(each["Kind"], each["Outcome"]) for each in ended.data["Ended"]] == [("WorkLate", "Resolved")]


def test_cancellation_of_a_hung_try_closes_late_work_and_begins_no_other_fault():
    scene = AlertScene([MONTHLY], {"dump": replace(JOB, requeue=Requeue(1, 600))})
    scene.succeed_once()
    scene.wait(HOUR)
    scene.fail()
    scene.wait(DAY + 2 * HOUR)
    [hung] = scene.active()
    scene.send(commands.CancelRun(hung, True))
    assert ends(scene) == closed("its run has ended without success", retry(hung))
    assert (scene.faults(), scene.wait(2 * DAY)) == ([], [])


def test_message_warns_that_ends_beyond_its_list_may_be_closed():
    scene = AlertScene(jobs=many_jobs(12))
    for job in scene.jobs:
        scene.fail_once(job, "a")
        scene.succeed_once(job, "b")
    assert "2 more faults ended, and their work may be missing too" in scene.wait(5 * MINUTE)[-1].message.text
