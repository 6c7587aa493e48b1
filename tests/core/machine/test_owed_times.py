"""A schedule owes each due time until it is settled, and a failure or skip is listed until then."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.machine.attention.failures import failure_entry
from slimjobs.eventlog.events.definitions import NotifyOutcome, Overrides, Requeue, Subscription, Visibility
from slimjobs.eventlog.events.roles import EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, schedule_id_text
from slimjobs.projections.notifications.tables import unpack_notification
from slimjobs.projections.work.missing import has_missing_work
from tests.core.machine.support.levels import with_open_runs
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MIDNIGHT_MS, MINUTE, Scene, plan
from tests.support.work import lines_of

ORDERS, USERS = plan("0 2 * * *", "orders"), plan("0 3 * * *", "users")
FAILED, SKIPPED, LATE = [("RunFailed", "dump")], [("ScheduleSkipped", "dump")], [("WorkLate", "dump")]
FIRST_ORDERS = MIDNIGHT_MS + 2 * HOUR * 1000


def orders_failed(job=JOB, **settings):
    """At 04:00, after `orders` has failed and `users` has succeeded."""
    scene = Scene((ORDERS, USERS), {"dump": job}, **settings)
    scene.wait(2 * HOUR)
    scene.failed = scene.fail()
    scene.wait(HOUR)
    scene.succeed()
    scene.wait(HOUR)
    return scene


def retry(scene, run, *args):
    return scene.trigger(*args, retry_of=run, scheduled_at=FIRST_ORDERS)


def assert_make_up_is_the_remedy(scene, entry):
    (schedule,) = (each for each in scene.state.schedules.of("dump") if each.plan != USERS)
    assert entry.remedy == "slimjobs retry --missing dump"
    assert [(each.schedule, each.instant) for each in scene.missing()] == [(schedule, FIRST_ORDERS)]
    first, repeated = (
        scene.send(commands.RunSchedule("dump", schedule.schedule, scene.new_id(), True, instant=FIRST_ORDERS))
        for _ in range(2)
    )
    assert (repeated.runs, repeated.replayed) == (first.runs, True)
    run = scene.state.with_input(scene.state.active[first.runs[0]])
    assert (run.scheduled_at, run.overrides.args) == (FIRST_ORDERS, schedule.plan.overrides.args)
    scene.succeed()
    assert scene.entries() == ()


def next_orders(scene):
    scene.wait(22 * HOUR)
    return scene.active()[0]


def test_success_of_another_schedule_does_not_end_a_failure():
    scene = orders_failed()
    scene.outage(0)
    (entry,) = scene.entries()
    assert (entry.kind, entry.is_fault, entry.subject) == ("RunFailed", True, run_id_text(scene.failed))
    assert entry.text == "its schedule '0 2 * * *' failed at 2023-11-15T02:00:00+00:00"
    assert entry.remedy == f"slimjobs retry dump/{run_id_text(scene.failed)}"
    assert scene.faults(Rights(False, Grant(Role.READ, "reader", ("dump",)))) == scene.faults(EXTERNAL) == FAILED
    assert scene.faults(Rights(False, Grant(Role.READ, "reader", ("other",)))) == []


@pytest.mark.parametrize(
    ("start", "expected"),
    [
        (next_orders, []),
        (lambda scene: retry(scene, scene.failed, "orders"), []),
        (lambda scene: retry(scene, scene.fail(retry(scene, scene.failed, "orders")), "orders"), []),
        (lambda scene: scene.trigger("orders"), []),
        (lambda scene: scene.trigger("users"), FAILED),
        (lambda scene: scene.trigger(), FAILED),
        (lambda scene: scene.trigger("orders", path="/other"), FAILED),
    ],
)
def test_only_a_success_with_the_failed_work_settles_it(start, expected):
    scene = orders_failed()
    run = start(scene)
    assert scene.faults() == FAILED
    scene.succeed(run)
    assert scene.faults() == expected


def test_make_up_of_an_earlier_time_does_not_settle_a_later_one():
    scene = orders_failed()
    scene.send(commands.RunSchedule("dump", scene.schedule(), scene.new_id(), True, instant=FIRST_ORDERS - DAY * 1000))
    scene.succeed()
    assert scene.faults() == FAILED


def test_schedules_with_the_same_input_settle_only_their_own_times():
    scene = Scene((plan("0 2 * * *"), plan("0 3 * * *")))
    scene.wait(2 * HOUR)
    scene.fail()
    scene.wait(HOUR)
    scene.succeed()
    assert scene.faults() == FAILED


def test_run_by_hand_that_began_before_the_due_time_does_not_settle_it():
    scene = Scene((ORDERS,), {"dump": replace(JOB, number_parallel_job=3)})
    early = scene.trigger("orders")
    scene.wait(2 * HOUR)
    scene.fail(scene.active()[1])
    scene.succeed(early)
    scene.succeed(scene.trigger("users"))
    assert scene.faults() == FAILED


def test_requeued_time_stays_with_its_schedule():
    scene = Scene((ORDERS, USERS), {"dump": replace(JOB, requeue=Requeue(times=1, delay_seconds=600))})
    scene.wait(2 * HOUR)
    scene.fail()
    scene.wait(20 * MINUTE)
    last_try = scene.fail()
    scene.wait(HOUR)
    scene.succeed()
    assert [each.subject for each in scene.entries()] == [run_id_text(last_try)]


def test_recovered_waits_for_the_other_failed_schedule():
    on = NotifyOutcome.FIRST_FAILURE, NotifyOutcome.RECOVERED
    scene = orders_failed(replace(JOB, notify=(Subscription("ops", on),)))

    def sent():
        return [unpack_notification(packed).outcome for _, _, packed in scene.state.notifications.pending_rows()]

    assert sent() == [NotifyOutcome.FIRST_FAILURE]
    scene.succeed(scene.trigger("orders"))
    assert sent() == list(on)


@pytest.mark.parametrize(("level", "outcomes"), [(11, [NotifyOutcome.RECOVERED]), (12, [])])
def test_recovered_waits_for_a_failed_input_from_event_level_12_on(level, outcomes):
    job = replace(JOB, notify=(Subscription("ops", (NotifyOutcome.RECOVERED,)),))
    scene = Scene((), {"dump": job}, event_level=level)
    scene.fail(scene.trigger("acme"))
    scene.succeed(scene.trigger("globex"))
    assert scene.faults() == FAILED
    assert [unpack_notification(each).outcome for _, _, each in scene.state.notifications.pending_rows()] == outcomes


def test_question_for_missing_work_costs_the_same_with_more_customers():
    def lines(customers):
        scene = Scene([plan("0 2 * * *", f"customer-{number}") for number in range(customers)])
        scene.outage(12 * HOUR)
        assert has_missing_work(scene.state, "dump")
        return lines_of(lambda: has_missing_work(scene.state, "dump"))

    assert lines(200) == lines(2)


def test_paused_schedule_ends_the_failure_and_owes_again_when_resumed():
    scene = orders_failed()
    scene.send(commands.PauseSchedule("dump", scene.schedule(), paused=True, internal=True))
    scene.succeed(scene.trigger("users"))
    assert (scene.faults(), scene.state.health.of("dump").failing) == ([], ())
    scene.send(commands.PauseSchedule("dump", scene.schedule(), paused=False, internal=True))
    assert scene.faults() == FAILED


def test_schedule_of_an_external_caller_causes_no_new_fault():
    scene = Scene()
    scene.send(commands.AddSchedule(b"schedule-1", "dump", plan("0 * * * *", "bad"), internal=False))
    scene.wait(HOUR)
    scene.fail()
    scene.succeed(scene.trigger())
    assert scene.faults() == []
    scene.wait(3 * DAY)  # its next run hangs, and the later ones wait
    assert (scene.faults(), scene.notices()) == ([], LATE)


def test_after_the_retention_a_schedule_still_has_its_input_and_a_trigger_does_not():
    scene = Scene((plan("0 2 15 11 *"),), {"dump": JOB, "other": JOB}, retention_days=30)
    scene.wait(2 * HOUR)
    scene.fail()
    scene.fail(scene.trigger(job="other"))
    scene.wait(30 * DAY - 1)
    assert scene.faults() == [*FAILED, ("RunFailed", "other")]
    scene.wait(2 * MINUTE)
    entry, triggered = scene.entries()
    assert triggered.remedy.startswith("trigger the work again")
    scene.succeed(scene.trigger(job="other"))
    assert entry.job == "dump"
    assert entry.dismiss_command == f"slimjobs dismiss dump/{schedule_id_text(scene.schedule())}"
    assert_make_up_is_the_remedy(scene, entry)


def test_failure_after_a_clock_reset_is_the_latest():
    scene = Scene()
    scene.wait(365 * DAY)
    scene.succeed(scene.trigger())
    scene.world.now = replace(scene.world.now, wall_ms=MIDNIGHT_MS)
    scene.send(commands.ResetClock())
    scene.fail(scene.trigger())
    assert scene.faults() == FAILED


def test_clock_reset_forgets_the_times_that_will_be_due_again():
    scene = Scene((ORDERS,))
    scene.outage(365 * DAY)
    assert scene.faults() == SKIPPED
    scene.world.now = replace(scene.world.now, wall_ms=MIDNIGHT_MS + 1000)
    scene.send(commands.ResetClock())
    assert (scene.entries(), scene.state.owed.by_id) == ((), {})


def test_late_success_of_an_old_run_does_not_hide_a_newer_failure():
    scene = Scene(jobs={"dump": replace(JOB, number_parallel_job=2)})
    old = scene.trigger()
    scene.fail(scene.trigger())
    scene.succeed(old)
    assert scene.faults() == FAILED


def test_history_judges_a_job_until_its_first_outcome():
    from_history = (failure_entry("dump", "a" * 16, MIDNIGHT_MS),)
    assert Scene().entries(from_history=from_history) == ()  # the state knows all of a job that is declared at level 12
    scene = Scene(event_level=11)
    scene.send(commands.CancelRun(scene.trigger(), True))
    assert scene.entries(from_history=from_history) == from_history
    scene.succeed(scene.trigger())
    assert scene.entries(from_history=from_history) == ()


def test_failure_of_a_private_run_stays_hidden_when_its_job_becomes_public():
    scene = orders_failed(replace(JOB, visibility=Visibility.PRIVATE))
    scene.fail(scene.trigger())
    scene.jobs = {"dump": JOB}
    scene.declare(scene.schedules)
    assert (scene.faults(), scene.faults(EXTERNAL)) == (FAILED, [])


# Skips, cancellations and dismissals --------------------------------------------------------------------------------


def skipped():
    scene = Scene((ORDERS,))
    scene.outage(3 * HOUR)
    assert scene.faults() == SKIPPED
    return scene


@pytest.mark.parametrize("end", [commands.CancelRun, lambda run, internal: commands.DeleteRun("dump", run, internal)])
def test_skip_is_under_way_only_while_a_run_by_hand_is_unfinished(end):
    scene = skipped()
    run = scene.trigger("orders", internal=False)
    assert scene.states() == ["UnderWay"]
    scene.send(end(run, False))
    assert scene.states() == ["Missing"]
    assert (scene.faults(), scene.metric()) == (SKIPPED, 1)


def test_skip_and_the_failure_of_the_next_run_are_one_item():
    scene = skipped()
    scene.wait(DAY)
    assert scene.states() == ["UnderWay"]
    failed = scene.fail()
    assert scene.faults() == FAILED
    assert [(each.run, each.since, each.state) for each in scene.missing()] == [(failed, FIRST_ORDERS, "Missing")]
    scene.wait(DAY)
    scene.succeed()
    assert scene.entries() == ()


@with_open_runs()
def test_make_up_that_an_external_caller_cancels_must_be_retried():
    scene = skipped()
    (run,) = scene.send(commands.RunSchedule("dump", scene.schedule(), scene.new_id(), True, instant=FIRST_ORDERS)).runs
    scene.send(commands.CancelRun(run, False))
    assert [each.remedy for each in scene.entries()] == [f"slimjobs retry dump/{run_id_text(run)}"]
    scene.succeed(retry(scene, run, "orders"))
    assert scene.entries() == ()


@pytest.mark.parametrize("is_queued", [False, True])
@pytest.mark.parametrize("end", [commands.CancelRun, lambda run, internal: commands.DeleteRun("dump", run, internal)])
@pytest.mark.parametrize(("internal", "expected"), [(True, []), (False, LATE)])
@with_open_runs()
def test_only_a_caller_with_a_role_excuses_a_time(internal, expected, end, is_queued):
    scene = Scene((plan("0 2 15 * *", "orders"),))
    ahead = scene.trigger() if is_queued else None
    scene.wait(2 * HOUR)
    (run,) = scene.state.queued if is_queued else scene.active()
    scene.send(end(run, internal))
    if is_queued:
        scene.succeed(ahead)
    scene.wait(DAY + 2 * HOUR * is_queued)  # the run ahead has set the usual time
    assert scene.faults() == expected
    assert [each.remedy for each in scene.entries()] == [f"slimjobs retry dump/{run_id_text(run)}"] * len(expected)
    assert not any(run_id_text(run) in repr(each) for each in scene.entries(EXTERNAL))


@pytest.mark.parametrize(("internal", "expected"), [(True, []), (False, FAILED)])
@with_open_runs()
def test_only_a_caller_with_a_role_excuses_a_failure_by_deleting_it(internal, expected):
    scene = Scene((ORDERS,))
    scene.wait(2 * HOUR)
    scene.send(commands.DeleteRun("dump", scene.fail(), internal))
    assert scene.faults() == expected


def test_success_settles_the_times_that_it_has_blocked():
    scene = Scene((plan("0 * * * *", concurrency=ConcurrencyPolicy.FORBID),))
    scene.wait(10 * HOUR)
    scene.succeed()
    assert (scene.entries(), scene.state.owed.by_id) == ((), {})


def test_dismissal_settles_failures_and_skips_but_not_later_ones():
    scene = orders_failed()
    scene.outage(DAY)
    scene.fail(scene.trigger())
    assert [each.missing for each in scene.entries()] == [3]
    scene.send(commands.DismissJob("dump", True))
    assert (scene.entries(from_history=(failure_entry("dump", "a" * 16, MIDNIGHT_MS),)), scene.metric()) == ((), 0)
    scene.fail(next_orders(scene))
    assert scene.faults() == FAILED


def test_overdue_job_is_advised_the_work_that_it_owes():
    scene = Scene((ORDERS,), {"dump": replace(JOB, expect_success_seconds=HOUR)})

    def remedy():
        return next(each.remedy for each in scene.entries() if each.kind == "JobOverdue")

    by_hand = f"slimjobs schedule run dump/{schedule_id_text(scene.schedule())}"
    scene.wait(HOUR)
    assert remedy() == by_hand
    scene.outage(2 * DAY)
    assert remedy() == f"{by_hand} --for 2023-11-16T02:00:00Z"
    scene.wait(HOUR)
    run = scene.fail()
    assert remedy() == f"slimjobs retry dump/{run_id_text(run)}"


# Edits --------------------------------------------------------------------------------------------------------------


def paused(scene):
    return [each.plan for each in scene.state.schedules.of("dump") if each.is_paused]


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ((ORDERS,), (plan("15 2 * * *", "orders"),)),
        ((ORDERS,), (plan("15 2 * * *", "invoices"),)),
        ((ORDERS, USERS), (plan("0 3 * * *", "orders"), plan("0 4 * * *", "users"))),
        ((ORDERS, USERS), (plan("0 2 * * *", "orders", "--all"), plan("0 3 * * *", "users", "--all"))),
        ((ORDERS, USERS), (plan("0 5 * * *", "orders", "--all"), USERS)),
    ],
)
def test_edit_keeps_the_pause(before, after):
    scene = Scene(before)
    scene.send(commands.PauseSchedule("dump", scene.schedule(), paused=True, internal=True))
    scene.declare(after)
    assert (paused(scene), scene.notices()) == ([after[0]], [("SchedulePaused", "dump")])


def test_pause_that_no_schedule_can_take_is_a_fault_until_it_is_dismissed():
    scene = Scene((ORDERS,))
    scene.send(commands.PauseSchedule("dump", scene.schedule(), paused=True, internal=True))
    scene.declare((plan("0 0 1 1 *", "a"), plan("0 0 2 1 *", "b")))
    scene.wait(3 * DAY)
    [fault] = scene.entries()
    assert fault.is_fault
    assert "dropped a pause" in fault.text
    scene.send(commands.DismissJob("dump", internal=True))
    assert scene.entries() == ()


def test_edit_keeps_the_unfinished_run_under_forbid():
    forbid = plan("5 * * * *", concurrency=ConcurrencyPolicy.FORBID)
    scene = Scene((forbid,), {"dump": replace(JOB, number_parallel_job=4)})
    scene.wait(10 * MINUTE)
    scene.declare((replace(forbid, expression="35 * * * *"),))
    scene.wait(30 * MINUTE)
    assert len(scene.active()) == 1
    scene.succeed()
    assert (scene.entries(), scene.state.owed.by_id) == ((), {})


def test_edit_of_the_times_keeps_a_failure():
    scene = orders_failed()
    scene.declare((plan("15 2 * * *", "orders"), USERS))
    assert [each.remedy for each in scene.entries()] == [f"slimjobs retry dump/{run_id_text(scene.failed)}"]
    scene.succeed(retry(scene, scene.failed, "orders"))
    assert scene.entries() == ()


@pytest.mark.parametrize("is_edited_first", [False, True])
def test_failure_with_outdated_input_is_made_up_for_instead_of_retried(is_edited_first):
    scene = Scene((replace(ORDERS, alias="orders"), USERS))
    scene.wait(2 * HOUR)
    steps = [scene.fail, lambda: scene.declare((plan("0 2 * * *", "corrected", alias="orders"), USERS))]
    for step in reversed(steps) if is_edited_first else steps:
        step()
    scene.wait(HOUR)
    scene.succeed()
    assert_make_up_is_the_remedy(scene, *scene.entries())


def test_skipped_time_that_an_edit_has_removed_can_be_made_up_for():
    scene = skipped()
    scene.declare((plan("15 2 * * *", "orders"),))
    assert_make_up_is_the_remedy(scene, *scene.entries())


def test_retry_of_an_older_follow_up_does_not_hide_a_newer_failure():
    scene = Scene()
    monday, tuesday = (scene.fail(scene.trigger(scheduled_at=MIDNIGHT_MS - days * DAY * 1000)) for days in (2, 1))
    scene.succeed(scene.trigger(retry_of=monday, scheduled_at=MIDNIGHT_MS - 2 * DAY * 1000))
    assert [each.subject for each in scene.entries()] == [run_id_text(tuesday)]


@pytest.mark.parametrize(("args", "expected"), [("orders", []), ("other", LATE)])
def test_run_that_replaces_a_queued_one_settles_its_time_only_with_its_input(args, expected):
    keyed = Overrides(args=("orders",), concurrency_key="db")
    scene = Scene((replace(plan("0 2 15 * *"), overrides=keyed),), {"dump": replace(JOB, replace_queued=True)})
    scene.trigger()
    scene.wait(3 * HOUR)
    newer = scene.trigger(overrides=replace(keyed, args=(args,)))
    scene.succeed()
    scene.succeed(newer)
    scene.wait(DAY + 2 * HOUR)  # the usual time of three hours began an hour ago
    assert scene.faults() == expected


def test_failure_of_a_run_that_was_active_at_a_dismissal_is_listed():
    scene = Scene((ORDERS, USERS))
    scene.wait(2 * HOUR)
    scene.send(commands.DismissJob("dump", True))
    scene.fail()
    scene.wait(HOUR)
    scene.succeed()
    assert scene.faults() == FAILED


def test_hung_run_of_an_external_schedule_stays_a_notice_when_a_later_one_succeeds():
    scene = Scene(jobs={"dump": replace(JOB, number_parallel_job=2)})
    scene.send(commands.AddSchedule(b"schedule-1", "dump", plan("0 2 * * *"), internal=False))
    scene.wait(DAY + 3 * HOUR)
    scene.succeed(scene.active()[1])
    scene.send(commands.DismissJob("dump", True))
    assert (scene.faults(), scene.notices()) == ([], LATE)


@pytest.mark.slow
def test_schedule_that_fails_for_months_keeps_a_few_times():
    scene = Scene((ORDERS,))
    for _ in range(100):
        scene.wait(DAY)
        scene.fail()
    owed = scene.state.owed.by_id[scene.schedule()]
    listed = [each.instant for each in owed.unmet() if each.run]
    assert listed == [FIRST_ORDERS + day * DAY * 1000 for day in (0, *range(69, 100))]
    assert owed.missing_count == 100
