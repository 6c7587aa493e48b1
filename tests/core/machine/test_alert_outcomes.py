"""Only work that was done is resolved. Any other end is closed: it counts and names the rest, with its commands."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Overrides, Parameter, ParameterValue, Requeue
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, schedule_id_text
from tests.core.machine.support.alert_scene import OUTAGE, AlertScene, many_jobs, summaries
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, plan

MONTHLY, AT = plan("0 1 15 * *"), 1_700_010_000_000
RESOLVED = [("Resolved", "", "")]
NO_SUCCESS = [("Closed", "no run has succeeded since", "slimjobs history dump")]


def ends(scene, seconds=5 * MINUTE):
    """The outcome, reason and remedy of each job's fault that ends. Missing work has only the reason as its text."""
    scene.entries()  # checks the snapshot
    found = []
    for entry in (entry for each in scene.wait(seconds) for entry in each.data["Ended"]):
        reason = entry["Text"] if entry["Key"].startswith("RunFailed/") else entry["Text"].partition("; ")[2]
        if entry["Job"]:
            found += RESOLVED if entry["Outcome"] == "Resolved" else [(entry["Outcome"], reason, entry["Remedy"])]
    return found


def closed(name, reason, remedy):
    return [("Closed", f"1 run is given up ({name}: {reason})", remedy)]


def cancelled(run, job="dump"):
    return closed(run_id_text(run), "cancelled or deleted", retry(run, job=job))


def time_of(schedule, hour=1):
    return f"{schedule_id_text(schedule)} for 2023-11-15T{hour:02}:00:00+00:00"


def make_up_command(scene, hour=1):
    return f"slimjobs schedule run dump/{schedule_id_text(scene.schedule())} --for 2023-11-15T{hour:02}:00:00Z"


def make_up(scene, hour=1):
    instant = AT + 1000 * (hour - 1) * HOUR
    scene.send(commands.RunSchedule("dump", scene.schedule(), scene.new_id(), True, instant=instant))


def dismiss_one_of_two(scene):
    """The fault is reported, and stays open for the customer b. Returns the dismissed run of a."""
    run = scene.fail_once("dump", "a")
    scene.wait(MINUTE)
    scene.send(commands.DismissJob("dump", True))
    scene.fail_once("dump", "b")
    return run


def retry(*runs, job="dump"):
    return "; ".join(f"slimjobs retry {job}/{run_id_text(each)}" for each in runs)


def failed_schedule(schedule=MONTHLY, job=JOB):
    scene = AlertScene([schedule], {"dump": job})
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
    assert ends(scene) == RESOLVED


def test_success_of_one_customer_does_not_resolve_the_failures_of_others():
    scene = AlertScene()
    for customer in "abc":
        scene.fail_once("dump", customer)
    scene.succeed_once("dump", "c")
    [began] = scene.wait(5 * HOUR)
    assert began.message.text.startswith("Fault: dump: 2 runs are missing since 2023-11-15T00:02:00+00:00;")
    assert "\nWhat to do: slimjobs retry --missing dump\n" in began.message.text
    assert "\nIf you do not need this work: slimjobs dismiss dump\n" in began.message.text
    for customer in "ab":
        scene.succeed_once("dump", customer)
    assert ends(scene) == RESOLVED


def test_closed_names_what_any_success_has_given_up_and_not_what_was_repaired():
    scene = AlertScene(jobs={"dump": replace(JOB, any_success_counts=True)})
    run = run_id_text(scene.fail_once("dump", "a"))
    scene.wait(5 * MINUTE)
    scene.fail_once("dump", "b")
    scene.succeed_once("dump", "b")
    [ended] = scene.wait(5 * MINUTE)
    assert ended.message.subject == "Closed: dump failed"
    assert ended.message.text.splitlines() == [
        f"Closed: dump: 1 run is given up ({run}: a later run counts instead)",
        "Failures since it was last reported: 1",
        "To list them: slimjobs history dump --failed --since 2023-11-15T00:07:00Z",
        f"If you need this work: slimjobs retry dump/{run}",
        "https://jobs.test/#/dump",
    ]


def test_closed_has_the_cause_and_parameters_of_a_failure_that_it_names():
    scene = AlertScene(jobs={"dump": replace(JOB, parameters=(Parameter("CUSTOMER", shown=True),))})
    run = scene.fail(scene.trigger(overrides=Overrides(parameters=(ParameterValue("CUSTOMER", "acme"),))))
    scene.wait(5 * MINUTE)
    scene.send(commands.DismissJob("dump", True))
    [entry] = scene.wait(MINUTE)[0].data["Ended"]
    assert entry["Id"] == run_id_text(run)
    assert entry["ExitCode"] == 1
    assert entry["Parameters"] == {"CUSTOMER": "acme"}


@pytest.mark.parametrize("is_retry", [False, True])
def test_work_that_was_dismissed_and_then_done_is_resolved(is_retry):
    scene = AlertScene()
    run = dismiss_one_of_two(scene)
    scene.succeed(scene.trigger("a", retry_of=run if is_retry else None))
    scene.succeed_once("dump", "b")
    assert ends(scene) == RESOLVED


def test_cancelled_retry_of_dismissed_work_is_closed():
    scene = AlertScene()
    run = dismiss_one_of_two(scene)
    scene.succeed_once("dump", "b")
    again = scene.trigger("a", retry_of=run)
    assert ends(scene) == []
    scene.send(commands.CancelRun(again, True))
    assert ends(scene) == cancelled(again)


def test_failure_stays_open_while_its_input_runs_again():
    scene = AlertScene(jobs={"dump": replace(JOB, number_parallel_job=2)})
    scene.fail_once("dump", "a")
    again = scene.trigger("a")
    scene.succeed(scene.trigger("b"))
    assert ends(scene, 2 * HOUR) == []
    assert scene.faults() == [("RunFailed", "dump")]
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


def test_closed_counts_all_and_names_three():
    scene = AlertScene()
    runs = [scene.fail_once("dump", customer) for customer in "abcde"]
    scene.succeed_once("dump", "a")
    scene.send(commands.DismissJob("dump", True))
    names = "; ".join(f"{run_id_text(run)}: dismissed" for run in runs[1:4])
    remedy = f"{retry(*runs[1:4])}; for the others, see: slimjobs history dump"
    assert ends(scene) == [("Closed", f"4 runs are given up ({names})", remedy)]


def test_external_callers_failure_that_is_older_than_the_retention_is_closed_without_a_retry():
    scene = AlertScene(retention_days=1)
    run = run_id_text(scene.fail(scene.trigger(internal=False)))
    remedy = "see what has run, and trigger the rest: slimjobs history dump"
    assert ends(scene, DAY + HOUR) == closed(run, "older than the retention", remedy)


def test_open_fault_causes_no_records_and_its_end_leaves_nothing_behind():
    scene = AlertScene()
    dismiss_one_of_two(scene)
    scene.wait(HOUR)
    index = scene.state.index
    assert scene.wait(HOUR) == []
    assert scene.state.index == index
    scene.succeed_once("dump", "b")
    assert [each[0] for each in ends(scene)] == ["Closed"]
    assert scene.state.given_up == {}


def test_success_under_another_undeclared_name_resolves_nothing():
    scene = AlertScene(jobs={"default": JOB})
    run = scene.fail_once("first")
    scene.succeed_once("second")
    assert ends(scene) == []
    scene.send(commands.DismissJob("default", True))
    assert ends(scene) == closed(run_id_text(run), "dismissed", f"slimjobs retry {run_id_text(run)}")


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
    assert ends(scene) == closed(time_of(scene.schedule()), "dismissed", retry(run))


def test_rename_ends_no_failure():
    scene, _ = failed_schedule()
    scene.jobs = {"backup": JOB}
    scene.declare({"backup": [MONTHLY]})
    assert ends(scene) == []
    assert scene.faults() == [("RunFailed", "dump")]


def test_closed_skip_names_the_latest_time():
    scene = AlertScene([plan("0 1,3 15 * *")])
    for _ in range(2):
        scene.outage(2 * HOUR)
        assert ends(scene) == []
    scene.send(commands.DismissJob("dump", True))
    assert ends(scene) == closed(time_of(scene.schedule(), 3), "dismissed", make_up_command(scene, 3))
    make_up(scene, 3)
    assert len(scene.active()) == 1


@pytest.mark.parametrize(("hours", "left"), [((1, 2), None), ((2,), 1)])
def test_dismissed_time_that_was_made_up_is_not_named(hours, left):
    scene = AlertScene([plan("0 1,2 15 * *")], {"dump": replace(JOB, catch_up_seconds=MINUTE)})
    scene.outage(3 * HOUR)
    assert ends(scene) == []
    scene.send(commands.DismissJob("dump", True))
    for hour in hours:
        make_up(scene, hour)
        scene.succeed()
    expected = RESOLVED if left is None else closed(time_of(scene.schedule()), "dismissed", make_up_command(scene))
    assert ends(scene) == expected


@pytest.mark.parametrize("catch_up_seconds", [None, HOUR])
@pytest.mark.parametrize("end", ["succeed", "fail", "cancel"])
def test_only_a_successful_retry_resolves_a_dismissed_time(catch_up_seconds, end):
    scene, run = failed_schedule(job=replace(JOB, catch_up_seconds=catch_up_seconds))
    scene.send(commands.DismissJob("dump", True))
    again = scene.trigger(retry_of=run, scheduled_at=AT)
    assert ends(scene) == []
    if end == "cancel":
        scene.send(commands.CancelRun(again, True))
    else:
        getattr(scene, end)(again)
    assert ends(scene) == {"succeed": RESOLVED, "fail": [], "cancel": cancelled(again)}[end]


def test_pause_closes_the_fault_and_names_the_schedule():
    scene, _ = failed_schedule()
    scene.send(commands.PauseSchedule("dump", scene.schedule(), paused=True, internal=True))
    text = f"1 run is missing in paused schedules, such as {schedule_id_text(scene.schedule())}"
    assert ends(scene) == [("Closed", text, "resume the schedules that this lists: slimjobs missing dump")]


@pytest.mark.parametrize("is_made_up", [True, False])
def test_skip_is_not_about_the_later_times_that_a_blocking_run_settles(is_made_up):
    scene = AlertScene([plan("0 * * * *", concurrency=ConcurrencyPolicy.FORBID)])
    scene.wait(HOUR + 30 * MINUTE)
    scene.outage(HOUR)
    assert summaries(scene.wait(2 * HOUR)) == [{"Began": [("ScheduleSkipped", "dump")], "Notices": [OUTAGE]}]
    scene.succeed()
    if is_made_up:
        make_up(scene, 2)
        scene.succeed()
        assert ends(scene) == RESOLVED
    else:
        scene.send(commands.DismissJob("dump", True))
        assert ends(scene) == closed(time_of(scene.schedule(), 2), "dismissed", make_up_command(scene, 2))


def test_cancellation_closes_late_work():
    scene, run = hung_schedule()
    scene.send(commands.CancelRun(run, True))
    assert ends(scene) == cancelled(run)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("expression", "hours", "expected"),
    [("0 1,2 15 * *", 2, NO_SUCCESS), ("0 1 15,17 * *", 49, RESOLVED)],
    ids=["before", "during"],
)
def test_later_success_has_done_the_work_of_a_hung_run(expression, hours, expected):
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
    assert ends(scene) == expected


def test_retry_of_a_cancelled_run_keeps_the_fault_open_and_resolves_it():
    scene, run = hung_schedule()
    scene.send(commands.CancelRun(run, True))
    scene.trigger(retry_of=run, scheduled_at=AT)
    assert ends(scene, 30 * MINUTE) == []
    scene.succeed()
    assert ends(scene) == RESOLVED


def test_late_work_that_fails_is_closed_and_its_failure_stays_open():
    scene, _ = hung_schedule()
    scene.fail()
    assert ends(scene, 3 * HOUR) == [("Closed", "the job has missing work", "slimjobs missing dump")]
    scene.succeed_once()
    assert ends(scene) == RESOLVED


@pytest.mark.slow
def test_late_work_is_resolved_beside_older_missing_work():
    scene = AlertScene([MONTHLY])
    scene.succeed_once()
    scene.fail_once("dump", "other input")
    scene.wait(DAY + 2 * HOUR)
    scene.succeed()
    assert ends(scene, 2 * HOUR) == RESOLVED


def test_success_of_another_run_does_not_resolve_late_work_that_a_restart_hides():
    scene = AlertScene([MONTHLY], {"dump": replace(JOB, number_parallel_job=2)})
    scene.succeed_once()
    scene.wait(DAY + 2 * HOUR)
    scene.succeed(scene.trigger("other input"))
    scene.outage(5)
    assert ends(scene, 2 * HOUR) == []
    scene.succeed()
    assert ends(scene) == RESOLVED


def test_runs_that_the_policy_has_replaced_are_not_given_up():
    scene = AlertScene([plan("0 * * * *", concurrency=ConcurrencyPolicy.REPLACE)])
    scene.succeed_once()
    assert summaries(scene.wait(10 * HOUR)) == [{"Began": [("WorkLate", "dump")]}]
    scene.succeed()
    assert ends(scene) == RESOLVED


# Other faults -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("succeeds", [True, False])
def test_only_a_success_resolves_an_overdue_job(succeeds):
    scene = AlertScene(jobs={"dump": replace(JOB, expect_success_seconds=HOUR)})
    scene.wait(2 * HOUR)
    if succeeds:
        scene.succeed_once("dump", "any input")
    scene.jobs = {"dump": JOB}
    scene.declare(())
    assert ends(scene) == (RESOLVED if succeeds else NO_SUCCESS)


@pytest.mark.slow
def test_dropped_follow_up_stays_open_until_it_is_dismissed():
    scene = AlertScene(jobs={"dump": replace(JOB, on_success=("upload",)), "upload": replace(JOB, max_queued_jobs=1)})
    scene.trigger("busy", job="upload", overrides=Overrides(not_before=AT + 9000 * DAY))
    scene.succeed_once()
    began, *_, reminder = scene.wait(2 * DAY + HOUR)
    assert began.summary == {"Began": [("RunFailed", "upload")]}
    assert ("RunFailed", "upload") in reminder.summary["Ongoing"]
    scene.send(commands.DismissJob("upload", True))
    remedy = "see what has run, and trigger the rest: slimjobs history upload"
    assert ends(scene, 2 * HOUR) == [("Closed", "1 run is given up (dismissed)", remedy)]


def test_times_are_in_the_zone_of_the_schedule_or_else_of_the_service():
    schedules = [plan("0 0 1 1 *"), replace(plan("0 12 * * *"), time_zone="Australia/Sydney")]
    scene = AlertScene(schedules, {"dump": JOB, "other": JOB}, default_time_zone="Europe/Paris")
    scene.outage(2 * HOUR)
    scene.fail_once("other")
    [began] = scene.wait(MINUTE)
    assert "dump: its run for 2023-11-15T12:00:00+11:00 was skipped" in began.message.text
    assert "other: last run failed at 2023-11-15T03:02:00+01:00" in began.message.text


# Advice that must not repeat or undo work ---------------------------------------------------------------------------


@pytest.mark.parametrize(("key", "outcome"), [("same", RESOLVED), ("other", [])])
def test_newer_input_does_the_work_of_its_replace_queued_key(key, outcome):
    scene = AlertScene(jobs={"dump": replace(JOB, replace_queued=True)})
    scene.fail(scene.trigger(overrides=Overrides(("old",), concurrency_key="same")))
    scene.succeed(scene.trigger(overrides=Overrides(("new",), concurrency_key=key)))
    assert ends(scene) == outcome


@pytest.mark.slow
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
    assert ends(scene) == cancelled(last)


def test_several_failures_from_before_the_webhook_are_not_resolved_by_one_success():
    scene = AlertScene(webhooks=())
    for customer in "abc":
        scene.fail_once("dump", customer)
    scene.load("ops")
    assert ends(scene) == []
    scene.succeed_once("dump", "c")
    assert ends(scene) == []
    for customer in "ab":
        scene.succeed_once("dump", customer)
    assert ends(scene) == RESOLVED


@pytest.mark.parametrize("has_new_input", [False, True])
def test_edited_schedule_gets_a_retry_unless_its_input_has_changed(has_new_input):
    scene, run = failed_schedule()
    scene.declare([plan("0 1 15 * *", "new") if has_new_input else plan("30 0 15 * *")])
    scene.send(commands.DismissJob("dump", True))
    command = f"slimjobs schedule run dump/{schedule_id_text(scene.schedule())}" if has_new_input else retry(run)
    assert ends(scene) == closed(time_of(scene.schedule()), "dismissed", command)


def test_failure_stays_open_for_a_run_with_its_input_that_was_queued_before():
    scene = AlertScene()
    for customer in "abca":
        scene.trigger(customer)
    scene.fail()
    for expected in ([], [], RESOLVED):
        scene.succeed()
        assert ends(scene) == expected


def test_earlier_run_with_the_same_input_does_not_do_the_work():
    scene = AlertScene(jobs={"dump": replace(JOB, number_parallel_job=2)})
    earlier = scene.trigger("a")
    scene.fail(scene.trigger("a"))
    scene.succeed(earlier)
    assert ends(scene) == []
    scene.succeed_once("dump", "a")
    assert ends(scene) == RESOLVED


@pytest.mark.slow
@pytest.mark.parametrize(
    ("internal", "condition"), [(True, "if it is a permanent worker"), (False, "if its run is meant to go on")]
)
def test_fault_of_a_worker_that_started_late_names_the_command_that_closes_it(internal, condition):
    scene = AlertScene()
    scene.starts_programs = False
    scene.trigger(internal=internal)
    scene.wait(DAY + HOUR)
    scene.starts_programs = True
    [reminder] = scene.wait(DAY)
    assert f"{condition}: slimjobs dismiss --notices dump" in reminder.message.text
    scene.send(commands.DismissJob("dump", True, only_notices=True))
    [end] = scene.wait(2 * MINUTE)
    assert end.summary == {"Ended": [("WorkLate", "dump")]}
    assert "it is marked as a permanent worker" in end.message.text


def test_undeclared_name_is_not_called_removed():
    scene = AlertScene(jobs={"default": JOB})
    scene.starts_programs = False
    run = scene.trigger(job="any")
    scene.wait(DAY + HOUR)
    scene.send(commands.CancelRun(run, True))
    assert ends(scene) == cancelled(run, job="any")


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


@pytest.mark.slow
def test_cancellation_of_a_hung_try_closes_late_work_and_begins_no_other_fault():
    scene = AlertScene([MONTHLY], {"dump": replace(JOB, requeue=Requeue(1, 600))})
    scene.succeed_once()
    scene.wait(HOUR)
    scene.fail()
    scene.wait(DAY + 2 * HOUR)
    [hung] = scene.active()
    scene.send(commands.CancelRun(hung, True))
    assert ends(scene) == cancelled(hung)
    assert (scene.faults(), scene.wait(2 * DAY)) == ([], [])


def test_message_warns_that_ends_beyond_its_list_may_be_closed():
    scene = AlertScene(jobs=many_jobs(12))
    for job in scene.jobs:
        scene.fail_once(job)
        scene.send(commands.DismissJob(job, True))
    assert "2 more faults ended, and their work may be missing" in scene.wait(5 * MINUTE)[-1].message.text


@pytest.mark.slow
def test_subject_does_not_call_a_fault_resolved_that_was_only_counted():
    scene = AlertScene(jobs=many_jobs(101))
    for job in scene.jobs:
        scene.fail_once(job)
    scene.wait(5 * MINUTE)
    for job in scene.jobs:
        if f"RunFailed/{job}" in scene.state.faults.by_key:
            scene.succeed_once(job)
        else:
            scene.send(commands.DismissJob(job, True))
    [ended] = scene.wait(MINUTE)
    assert ended.message.subject.startswith("Ended: job-")
    assert ended.message.subject.endswith(" failed, and 100 more ended")
