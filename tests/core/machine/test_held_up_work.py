"""What a team learns when its job waits for a job of another team."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.machine.attention.held_up import HeldUpWork, Wait
from slimjobs.core.machine.stepping import UNLIMITED, at_once
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.queues import PoolPaused, QueuePaused
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL, Grant, Rights, Role
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MIDNIGHT_MS, Scene, plan

PRIVATE = replace(JOB, visibility=Visibility.PRIVATE)
HELD_UP = [("WorkHeldUp", "billing-run")]
TWO_O_CLOCK = MIDNIGHT_MS + 2 * HOUR * 1000


def team(*patterns, role=Role.READ):
    return Rights(is_admin=False, grant=Grant(role, "team", patterns))


BILLING = team("billing-*")


def nightly(**changed):
    """`data-import` starts at 02:00, and `billing-run` follows it. The scene is at 02:00."""
    jobs = {"data-import": replace(PRIVATE, on_success=("billing-run",)), "billing-run": PRIVATE}
    jobs |= {name.replace("_", "-"): job for name, job in changed.items()}
    scene = Scene({"data-import": (plan("0 2 * * *"),)}, jobs)
    scene.wait(2 * HOUR)
    return scene


def held_up_by(scene, viewer):
    return {each.job: each.holds_up for each in scene.entries(viewer)}


def waits(scene, viewer, job=None):
    return at_once(HeldUpWork(scene.state, viewer, UNLIMITED).waits(job))


def test_team_that_cannot_see_the_failed_job_is_told_without_its_name():
    scene = nightly()
    assert scene.faults(BILLING) == []
    scene.fail(job="data-import")
    [fault] = scene.entries(BILLING)
    assert (fault.kind, fault.job) == HELD_UP[0]
    assert fault.is_fault
    assert fault.text == "since 2023-11-15T02:00:00+00:00, it waits for a job before it"
    assert "data" not in repr(fault)


def test_whoever_sees_both_gets_one_fault_that_names_the_follow_up():
    scene = nightly()
    scene.fail(job="data-import")
    assert held_up_by(scene, ADMINISTRATOR) == {"data-import": ("billing-run",)}
    assert held_up_by(scene, team("data-*", "billing-*")) == {"data-import": ("billing-run",)}


def test_team_of_the_failed_job_does_not_learn_the_name_of_a_hidden_follow_up():
    scene = nightly()
    scene.fail(job="data-import")
    assert held_up_by(scene, team("data-*")) == {"data-import": ()}
    assert scene.entries(team("shop-*")) == ()


def test_follow_up_waits_at_any_depth_and_as_the_item_of_a_group():
    scene = nightly(
        data_import=replace(PRIVATE, on_success=("data-all",)),
        data_all=replace(PRIVATE, group_of=("billing-run",), on_success=("billing-mail",)),
        billing_mail=PRIVATE,
    )
    scene.fail(job="data-import")
    assert scene.faults(BILLING) == [("WorkHeldUp", "billing-mail"), *HELD_UP]


def test_follow_up_on_failure_waits_for_nothing():
    scene = nightly(data_import=replace(PRIVATE, on_failure=("billing-run",)))
    scene.fail(job="data-import")
    assert scene.faults(BILLING) == []
    assert held_up_by(scene, ADMINISTRATOR) == {"data-import": ()}


def test_fault_ends_when_the_job_before_it_succeeds_or_is_given_up():
    scene = nightly()
    scene.fail(job="data-import")
    scene.wait(DAY)
    assert scene.faults(BILLING) == HELD_UP
    scene.succeed(job="data-import")
    assert scene.faults(BILLING) == []
    scene.succeed(job="billing-run")
    scene.wait(DAY)
    scene.fail(job="data-import")
    scene.send(commands.DismissJob("data-import", internal=True))
    assert scene.faults(BILLING) == []


def test_skipped_time_holds_the_follow_up_up():
    scene = nightly()
    scene.succeed(job="data-import")
    scene.succeed(job="billing-run")
    scene.outage(DAY + 20 * HOUR)
    assert scene.faults() == [("ScheduleSkipped", "data-import")]
    assert scene.faults(BILLING) == HELD_UP


def test_hung_run_holds_the_follow_up_up_once_it_is_a_fault():
    scene = nightly()
    scene.succeed(job="data-import")
    scene.succeed(job="billing-run")
    scene.wait(DAY + 3 * HOUR)
    assert scene.notices() == [("WorkLate", "data-import")]
    assert scene.entries(BILLING) == ()
    scene.wait(DAY)
    assert scene.faults(BILLING) == HELD_UP
    assert held_up_by(scene, ADMINISTRATOR) == {"data-import": ("billing-run",)}


def test_paused_queue_holds_the_follow_up_up_once_a_run_is_due():
    scene = nightly()
    scene.succeed(job="data-import")
    scene.succeed(job="billing-run")
    scene.send(commands.RestrictQueue(QueuePaused("data-import")))
    assert scene.faults(BILLING) == []
    scene.wait(DAY)
    assert scene.faults(BILLING) == HELD_UP


@pytest.mark.parametrize(("pool", "expected"), [(None, HELD_UP), ("db", [("PoolPaused", "")])])
def test_paused_pool_is_one_fault_for_the_team(pool, expected):
    jobs = {
        "data-import": replace(PRIVATE, on_success=("billing-run",), pool="db"),
        "billing-run": replace(PRIVATE, pool=pool),
    }
    scene = Scene({}, jobs, pools=[("db", 1)])
    scene.send(commands.PausePool(PoolPaused("db")))
    scene.trigger(job="data-import")
    assert scene.faults(BILLING) == expected


def test_paused_schedule_is_a_notice_for_the_team_too():
    scene = nightly()
    scene.send(commands.PauseSchedule("data-import", scene.schedule(job="data-import"), paused=True, internal=True))
    assert scene.faults(BILLING) == []
    assert scene.notices(BILLING) == HELD_UP


def shared_group():
    group = replace(PRIVATE, group_of=("data-part", "billing-part"), on_success=("billing-run",))
    return nightly(data_import=group, data_part=PRIVATE, billing_part=PRIVATE)


def test_item_that_has_succeeded_is_not_held_up_by_its_failed_group():
    scene = shared_group()
    for _ in range(2):
        scene.succeed(job="billing-part")
        assert ("WorkHeldUp", "billing-part") not in scene.faults(BILLING)
        scene.fail(job="data-part")
        assert scene.faults(BILLING) == HELD_UP
        scene.wait(DAY)


def test_team_is_told_of_its_failed_item_although_only_the_group_has_missing_work():
    scene = shared_group()
    scene.fail(job="billing-part")
    scene.succeed(job="data-part")
    assert scene.faults(BILLING) == [("WorkHeldUp", "billing-part"), *HELD_UP]


def test_paused_item_holds_up_the_follow_up_of_its_group():
    scene = shared_group()
    for job in ("data-part", "billing-part", "billing-run"):
        scene.succeed(job=job)
    scene.send(commands.RestrictQueue(QueuePaused("data-part")))
    scene.wait(DAY)
    scene.succeed(job="billing-part")
    assert scene.faults(BILLING) == HELD_UP


def test_failure_of_an_items_job_outside_its_group_holds_nothing_up():
    scene = shared_group()
    scene.succeed(job="data-part")
    scene.trigger("by hand", job="data-part")
    scene.fail(job="data-part")
    assert scene.faults() == [("RunFailed", "data-part")]
    assert scene.faults(BILLING) == []


@pytest.mark.parametrize("viewer", [EXTERNAL, team("billing-*", role=Role.TRIGGER)])
def test_caller_without_the_right_to_read_learns_nothing(viewer):
    scene = nightly(billing_run=JOB)
    scene.fail(job="data-import")
    assert scene.entries(viewer) == ()
    assert waits(scene, viewer) == []


def test_external_caller_does_not_learn_what_a_public_job_holds_up():
    scene = nightly(data_import=replace(JOB, on_success=("billing-run",)), billing_run=JOB)
    scene.fail(job="data-import")
    assert held_up_by(scene, EXTERNAL) == {"data-import": ()}


def test_list_of_missing_work_says_what_waits_for_work_outside_it():
    scene = nightly()
    assert waits(scene, BILLING) == []
    scene.fail(job="data-import")
    hidden = [Wait("billing-run", TWO_O_CLOCK, (), has_hidden_cause=True)]
    assert waits(scene, BILLING) == hidden
    assert waits(scene, BILLING, "billing-run") == hidden
    assert waits(scene, ADMINISTRATOR) == []
    named = Wait("billing-run", TWO_O_CLOCK, ("data-import",), has_hidden_cause=False)
    assert waits(scene, ADMINISTRATOR, "billing-run") == [named]
