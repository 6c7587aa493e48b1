"""`DoneBy` on one machine: which work has a deadline, and the fault when that passes."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Overrides, Requeue
from slimjobs.eventlog.events.roles import EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, Plan
from tests.core.machine.support.deadlines import (
    AT_TWO,
    BY_SIX,
    CHAIN,
    IN_15M,
    PRIVATE,
    at,
    backfill,
    edit,
    late,
    late_entry,
    pause_queue,
    retry,
    run_of,
    wait_until,
    whole,
)
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, Scene, plan


def nightly(jobs=None, job="dump"):
    """At 02:00, with the run that has just started."""
    scene = Scene({job: (AT_TWO,)}, jobs or {"dump": BY_SIX})
    wait_until(scene, 2 * HOUR)
    return scene, scene.active(job)[0]


def assert_late_from(scene, second, count=1):
    wait_until(scene, second - 1)
    assert late(scene) == {}
    scene.wait(1)
    assert late(scene) == {"dump": count}


# Unfinished runs ----------------------------------------------------------------------------------------------------


def test_running_work_is_late_from_its_deadline_until_it_succeeds():
    scene, run = nightly()
    assert_late_from(scene, 6 * HOUR)
    entry = late_entry(scene)
    name = f"dump/{run_id_text(run)}"
    assert entry.text == (
        "its work for 2023-11-15T02:00:00+00:00 was not done by 2023-11-15T06:00:00+00:00: "
        f"run {name} has been running since 2023-11-15T02:00:00+00:00"
    )
    assert entry.remedy == f"slimjobs show {name}"
    assert (entry.at, entry.deadline) == (at(2 * HOUR), at(6 * HOUR))
    assert entry.is_fault
    scene.succeed(run)
    assert scene.entries() == ()


def test_work_in_a_paused_queue_is_late():
    scene = Scene((), {"dump": IN_15M})
    pause_queue(scene)
    scene.trigger("a")
    scene.trigger("b")
    scene.wait(MINUTE)
    scene.trigger("c")
    assert_late_from(scene, 15 * MINUTE, count=2)
    assert late_entry(scene).text.startswith("2 runs are late; the oldest, for 2023-11-15T00:00:00+00:00, was not")


def test_entry_names_the_run_of_another_job_that_has_the_slot():
    scene = Scene((), {"dump": replace(IN_15M, pool="db"), "other": replace(PRIVATE, pool="db")}, pools=[("db", 1)])
    blocker = scene.trigger(job="other")
    scene.trigger()
    scene.wait(15 * MINUTE)
    assert late_entry(scene).remedy == f"slimjobs show other/{run_id_text(blocker)}"


def test_delayed_run_counts_from_its_not_before():
    scene = Scene((), {"dump": IN_15M})
    scene.trigger(overrides=Overrides(not_before=at(HOUR)))
    assert_late_from(scene, HOUR + 15 * MINUTE)


def test_try_keeps_the_deadline_of_the_trigger():
    scene = Scene((), {"dump": replace(IN_15M, requeue=Requeue(2, HOUR, ()))})
    scene.trigger()
    scene.wait(10 * MINUTE)
    scene.fail()
    assert_late_from(scene, 15 * MINUTE)


def test_time_of_day_is_in_the_zone_of_the_schedule_also_for_a_follow_up():
    scene = Scene({"load": (Plan("0 11 * * *", "Asia/Tokyo"),)}, CHAIN, default_time_zone="Europe/Paris")
    wait_until(scene, 2 * HOUR)
    scene.succeed(job="load")
    assert run_of(scene, scene.active()[0]).deadline == at(21 * HOUR)
    assert run_of(scene, scene.trigger()).deadline == at(5 * HOUR)


@pytest.mark.parametrize(
    ("expression", "done_by", "minutes"),
    [
        ("30 2 31 3 *", "03:00", 30),
        ("15 2 31 3 *", "02:45", 30),
        ("30 2 31 3 *", "03:10", 10),
        ("30 2 31 3 *", "02:00", 23 * 60),
        ("0 3 31 3 *", "03:00", 24 * 60),
    ],
)
@pytest.mark.parametrize("fails", [False, True])
def test_time_that_the_clocks_move_keeps_the_deadline_of_its_day(expression, done_by, minutes, fails):
    scene = Scene({"load": (Plan(expression, "Europe/Paris"),)}, {**CHAIN, "dump": replace(PRIVATE, done_by=done_by)})
    clocks_change = 137 * DAY + HOUR  # 2024-03-31T01:00Z
    wait_until(scene, clocks_change)
    if fails:
        scene.fail(job="load")
    else:
        scene.succeed(job="load")
    assert_late_from(scene, clocks_change + minutes * MINUTE)


def test_runs_outside_a_chain_with_the_key_store_nothing():
    scene = Scene((), {**CHAIN, "other": PRIVATE})
    assert run_of(scene, scene.trigger(job="other")).due_time is None
    assert run_of(scene, scene.trigger(job="import")).due_time is not None


def test_undefined_names_have_the_deadline_of_default():
    scene = Scene((), {"default": IN_15M})
    scene.trigger(job="anything")
    scene.wait(15 * MINUTE)
    assert late(scene) == {"default": 1}


# Missing work -------------------------------------------------------------------------------------------------------


def test_failed_trigger_is_late_from_the_deadline_of_its_run_until_a_retry_succeeds():
    scene = Scene((), {"dump": IN_15M})
    scene.trigger("a")
    scene.wait(5 * MINUTE)
    failed = whole(scene, scene.fail())
    assert_late_from(scene, 15 * MINUTE)
    assert late_entry(scene).text.endswith("its run failed at 2023-11-15T00:05:00+00:00")
    again = retry(scene, failed)
    assert run_of(scene, again).deadline is None
    assert late(scene) == {"dump": 1}
    scene.succeed(again)
    assert scene.faults() == []
    assert not scene.state.failed_due_times


def test_failure_under_default_keeps_its_due_time_when_the_name_gets_a_definition():
    scene = Scene((), {"default": IN_15M})
    scene.fail(scene.trigger("a"))
    scene.jobs = {**scene.jobs, "dump": IN_15M}
    scene.declare(())
    scene.succeed(scene.trigger("b"))
    assert_late_from(scene, 15 * MINUTE)


def test_failure_from_a_clock_that_was_ahead_counts_from_the_reset():
    scene = Scene((), {"dump": IN_15M})
    scene.wait(20 * DAY)
    scene.fail(scene.trigger())
    scene.world.now = replace(scene.world.now, wall_ms=at(0))
    scene.send(commands.ResetClock())
    assert_late_from(scene, 15 * MINUTE)


@pytest.mark.parametrize("is_scheduled", [False, True])
def test_failure_and_its_retry_before_the_deadline_count_once(is_scheduled):
    scene = Scene((AT_TWO,) if is_scheduled else (), {"dump": BY_SIX})
    wait_until(scene, 2 * HOUR)
    failed = whole(scene, scene.fail(None if is_scheduled else scene.trigger()))
    scene.wait(HOUR)
    assert run_of(scene, retry(scene, failed)).deadline == at(6 * HOUR)
    assert_late_from(scene, 6 * HOUR)


def test_retry_of_a_cancelled_run_keeps_its_deadline():
    scene, run = nightly()
    hung = whole(scene, run)
    scene.send(commands.CancelRun(run, True))
    retry(scene, hung)
    assert_late_from(scene, 6 * HOUR)


def test_time_that_an_outage_has_skipped_is_late():
    scene = Scene((AT_TWO,), {"dump": BY_SIX})
    scene.outage(3 * HOUR)
    assert_late_from(scene, 6 * HOUR)
    assert late_entry(scene).text.endswith("its run was skipped because the service was down")


@pytest.mark.parametrize(("catch_up_seconds", "count"), [(None, 1), (7 * DAY, 3)])
def test_several_nights_count_as_the_missing_work_does(catch_up_seconds, count):
    scene = Scene((AT_TWO,), {"dump": replace(BY_SIX, catch_up_seconds=catch_up_seconds)})
    scene.outage(2 * DAY + 7 * HOUR)
    scene.wait(2 * MINUTE)
    assert late(scene) == {"dump": count}
    assert late_entry(scene).deadline == at(2 * DAY + 6 * HOUR)


def test_entry_names_the_customers():
    plans = [plan("0 2 * * *", name, alias=name) for name in ("acme", "bolt", "cirrus", "delta", "echo")]
    scene = Scene(plans, {"dump": BY_SIX})
    wait_until(scene, 2 * HOUR)
    scene.succeed()
    scene.fail()
    wait_until(scene, 6 * HOUR)
    late_aliases = [each.alias for each in scene.state.schedules.of("dump") if each.schedule in scene.state.owed.by_id]
    assert late_entry(scene).text.startswith(
        f"4 runs are late, for {', '.join(late_aliases[:3])} and others; the oldest"
    )


# Chains and groups --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("succeeded", [(), ("import",), ("import", "load")])
@pytest.mark.parametrize("fails", [False, True])
@pytest.mark.parametrize("is_scheduled", [False, True])
def test_follow_up_is_late_once_wherever_its_chain_stands(succeeded, fails, is_scheduled):
    scene = Scene({"import": (AT_TWO,) if is_scheduled else ()}, CHAIN)
    wait_until(scene, 2 * HOUR)
    if not is_scheduled:
        scene.trigger(job="import")
    for job in succeeded:
        scene.succeed(job=job)
    if fails:
        scene.fail(job=list(CHAIN)[len(succeeded)])
    wait_until(scene, 6 * HOUR - 1)
    assert "dump" not in late(scene)
    scene.wait(1)
    assert late(scene)["dump"] == 1


@pytest.mark.parametrize("is_scheduled", [False, True])
@pytest.mark.parametrize("by_hand", [False, True])
def test_follow_up_stays_late_through_the_repair_of_its_parent(is_scheduled, by_hand):
    scene = Scene({"import": (AT_TWO,) if is_scheduled else ()}, CHAIN)
    wait_until(scene, 2 * HOUR)
    failed = whole(scene, scene.fail(None if is_scheduled else scene.trigger(job="import"), job="import"))
    wait_until(scene, 7 * HOUR)
    if by_hand:
        scene.trigger(job="import")
    else:
        retry(scene, failed)
    for job in CHAIN:
        assert late(scene) == {"dump": 1}
        scene.succeed(job=job)
    assert scene.faults() == []


def test_follow_up_of_the_next_night_has_its_own_deadline():
    scene, run = nightly(CHAIN, "load")
    scene.fail(run)
    wait_until(scene, DAY + 2 * HOUR)
    scene.succeed(job="load")
    assert run_of(scene, scene.active()[0]).deadline == at(DAY + 6 * HOUR)


def test_dropped_follow_up_is_late():
    scene, run = nightly({**CHAIN, "dump": replace(BY_SIX, max_queued_jobs=1)}, "load")
    scene.trigger("a")
    scene.trigger("b")
    scene.succeed(run)
    scene.succeed()
    scene.succeed()
    assert_late_from(scene, 6 * HOUR)
    assert "its run could not be enqueued" in late_entry(scene).text


def test_follow_up_on_failure_is_not_awaited():
    scene, _ = nightly({"load": replace(PRIVATE, on_failure=("dump",)), "dump": BY_SIX}, "load")
    wait_until(scene, 7 * HOUR)
    assert "dump" not in late(scene)


def test_reader_of_the_follow_up_learns_nothing_of_the_job_before_it():
    scene = Scene({"load": (replace(AT_TWO, alias="acme"),)}, CHAIN)
    wait_until(scene, 6 * HOUR)
    (run,) = scene.active("load")
    entry = late_entry(scene, Rights(False, Grant(Role.READ, "billing", ("dump",))))
    assert entry.text.endswith("it waits for a job before it")
    assert not [each for each in ("load", "acme", run_id_text(run)) if each in repr(entry)]
    assert entry.late_schedules == ()


def test_external_caller_learns_nothing_of_a_private_parent():
    scene, _ = nightly({**CHAIN, "dump": replace(JOB, done_by="06:00")}, "load")
    wait_until(scene, 6 * HOUR)
    assert late(scene, EXTERNAL) == {}


GROUP = {"all": replace(PRIVATE, command=(), group_of=("dump", "other")), "dump": BY_SIX, "other": PRIVATE}


@pytest.mark.parametrize("other_ends", [False, True])
@pytest.mark.parametrize(("end", "expected"), [(None, 1), ("fail", 1), ("succeed", None)])
def test_item_is_late_only_by_its_own_outcome(end, expected, other_ends):
    scene, _ = nightly(GROUP, "all")
    if end:
        getattr(scene, end)()
    if other_ends:
        scene.fail(job="other")
    wait_until(scene, 6 * HOUR)
    assert late(scene).get("dump") == expected


def test_group_with_the_key_is_late_as_one():
    scene, _ = nightly({**GROUP, "all": replace(GROUP["all"], done_by="1h"), "dump": PRIVATE}, "all")
    scene.wait(HOUR)
    assert late(scene)["all"] == 1


# Work without a deadline --------------------------------------------------------------------------------------------


def test_run_of_an_external_caller_and_its_follow_up_have_no_deadline():
    public = replace(JOB, done_by="1m", allow_public_parents=True)
    scene = Scene((), {"load": replace(public, on_success=("dump",)), "dump": public})
    scene.succeed(scene.trigger(job="load", internal=False))
    scene.fail(scene.trigger("a", job="load", internal=False))
    scene.wait(10 * MINUTE)
    assert late(scene) == {}


@pytest.mark.parametrize("has_key_first", [False, True])
def test_schedule_of_an_external_caller_has_no_deadline(has_key_first):
    scene = Scene((), {"dump": replace(JOB, done_by="1m" if has_key_first else None)})
    scene.send(commands.AddSchedule(scene.new_id(), "dump", AT_TWO, internal=False))
    wait_until(scene, 2 * HOUR)
    edit(scene, done_by="1m")
    scene.wait(10 * MINUTE)
    assert scene.active()
    assert late(scene) == {}


def test_times_in_a_pause_have_no_deadline():
    scene = Scene((AT_TWO,), {"dump": BY_SIX})
    scene.send(commands.PauseSchedule("dump", scene.schedule(), paused=True, internal=True))
    wait_until(scene, 3 * HOUR)
    scene.send(commands.PauseSchedule("dump", scene.schedule(), paused=False, internal=True))
    wait_until(scene, 7 * HOUR)
    assert late(scene) == {}


@pytest.mark.parametrize("catch_up_seconds", [None, 7 * DAY])
@pytest.mark.parametrize("failing", ["load", "dump"])
def test_backfill_has_no_deadline_also_if_it_fails(failing, catch_up_seconds):
    jobs = {"load": replace(CHAIN["load"], done_by="1h", catch_up_seconds=catch_up_seconds), "dump": BY_SIX}
    scene = Scene({"load": (AT_TWO,)}, jobs)
    run = backfill(scene, 2 * HOUR - 3 * DAY, "load")
    assert late(scene) == {}
    if failing == "dump":
        scene.succeed(run)
        assert late(scene) == {}
    scene.fail(job=failing)
    assert scene.faults() == [("RunFailed", failing)]


def test_failed_make_up_of_a_missing_time_leaves_it_late():
    scene = Scene((AT_TWO,), {"dump": BY_SIX})
    scene.outage(7 * HOUR)
    scene.fail(backfill(scene, 2 * HOUR))
    assert late(scene) == {"dump": 1}


@pytest.mark.parametrize(("catch_up_seconds", "expected"), [(None, {}), (DAY, {"dump": 1})])
def test_cancelled_work_is_late_only_if_it_is_missing(catch_up_seconds, expected):
    scene, run = nightly({"dump": replace(BY_SIX, catch_up_seconds=catch_up_seconds)})
    scene.send(commands.CancelRun(run, True))
    wait_until(scene, 7 * HOUR)
    assert late(scene) == expected


def test_replaced_time_has_no_deadline():
    scene = Scene(
        (plan("0 * * * *", concurrency=ConcurrencyPolicy.REPLACE),), {"dump": replace(PRIVATE, done_by="90m")}
    )
    wait_until(scene, 2 * HOUR + 40 * MINUTE)
    assert scene.faults() == []


# The guess, edits and dismissals ------------------------------------------------------------------------------------


def test_deadline_replaces_the_guess():
    scene = Scene((plan("0 * * * *"),), {"dump": replace(PRIVATE, done_by="3d")})
    wait_until(scene, HOUR)
    scene.succeed()
    wait_until(scene, 2 * DAY)
    assert late(scene) == {}


def test_hung_backfill_is_still_guessed_to_be_late():
    scene = Scene((plan("0 2 1 * *"),), {"dump": BY_SIX})
    backfill(scene, 2 * HOUR - 14 * DAY)
    scene.wait(2 * DAY)
    assert late(scene) == {"dump": 0}


def test_hung_run_whose_time_a_later_success_has_done_is_still_guessed_to_be_late():
    scene = Scene((AT_TWO,), {"dump": replace(BY_SIX, number_parallel_job=2)})
    for day in (1, 2):
        wait_until(scene, day * DAY + 2 * HOUR)
        scene.succeed(scene.active()[1])
    assert late(scene) == {"dump": 0}
    assert scene.faults() == [("WorkLate", "dump")]


def test_key_is_refused_while_the_former_release_may_return():
    scene = Scene((), {"dump": PRIVATE}, event_level=11)
    scene.world.settings = replace(scene.world.settings, event_level=12, hold_event_level=True)
    scene.outage(1)
    with pytest.raises(AssertionError, match=r"level 12 is required for DoneBy.*nothing was changed"):
        edit(scene, done_by="15m")
    assert run_of(scene, scene.trigger()).due_time is None


def test_run_keeps_the_deadline_with_which_it_was_accepted():
    scene, _ = nightly()
    edit(scene, done_by="09:00")
    assert_late_from(scene, 6 * HOUR)
    edit(scene, done_by=None)
    assert scene.faults() == []


@pytest.mark.parametrize(("job", "succeeds"), [("dump", False), ("load", False), ("load", True)])
def test_scheduled_run_from_before_the_key_gets_it(job, succeeds):
    scene, run = nightly({**CHAIN, "dump": PRIVATE}, job)
    edit(scene, done_by="06:00")
    if succeeds:
        scene.succeed(run)
    wait_until(scene, 6 * HOUR - 1)
    assert "dump" not in [each for each, count in late(scene).items() if count]
    scene.wait(1)
    assert late(scene)["dump"] == 1


def test_trigger_from_before_the_key_has_no_deadline():
    scene = Scene((), {"dump": PRIVATE})
    scene.trigger()
    edit(scene, done_by="1m")
    scene.wait(10 * MINUTE)
    assert late(scene) == {}


def test_dismissal_gives_up_only_the_deadlines_that_have_passed():
    scene, run = nightly(CHAIN, "load")
    scene.fail(run)
    wait_until(scene, 7 * HOUR)
    scene.send(commands.DismissJob("dump", True))
    assert scene.faults() == [("RunFailed", "load")]
    wait_until(scene, DAY + 2 * HOUR)
    scene.fail(job="load")
    assert_late_from(scene, DAY + 6 * HOUR)
