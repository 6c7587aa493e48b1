"""`DoneBy` of a job that runs as an item, after its group has failed."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from tests.core.machine.support.deadlines import AT_TWO, BY_SIX, PRIVATE, late, pause_queue, retry, wait_until, whole
from tests.core.machine.support.work_scene import DAY, HOUR, Scene

JOBS = {"all": replace(PRIVATE, command=(), group_of=("dump", "other")), "dump": BY_SIX, "other": PRIVATE}


def started(is_scheduled=True, **of_group):
    scene = Scene({"all": (AT_TWO,) if is_scheduled else ()}, {**JOBS, "all": replace(JOBS["all"], **of_group)})
    wait_until(scene, 2 * HOUR)
    if not is_scheduled:
        scene.trigger(job="all")
    return scene, whole(scene, scene.active("all")[0])


def retry_group(scene, group, *items):
    return scene.trigger(
        job="all",
        retry_of=group.run,
        scheduled_at=group.scheduled_at,
        due_time=group.due_time,
        items=tuple(commands.ItemRequest(each.job, retry_of=each.run) for each in items),
    )


def fail_both(scene):
    return [whole(scene, scene.fail(job=job)) for job in ("dump", "other")]


@pytest.mark.parametrize("is_scheduled", [False, True])
@pytest.mark.parametrize("repair", ["group", "item", "trigger"])
@pytest.mark.parametrize("hour", [3, 7])
def test_item_is_late_until_its_own_repair_succeeds(is_scheduled, repair, hour):
    scene, group = started(is_scheduled)
    items = fail_both(scene)
    wait_until(scene, hour * HOUR)
    if repair == "group":
        retry_group(scene, group, *items)
    elif repair == "item":
        retry(scene, items[0])
    else:
        scene.trigger()
    assert late(scene).get("dump") == (1 if hour == 7 else None)
    scene.succeed()
    wait_until(scene, 8 * HOUR)
    assert "dump" not in late(scene)
    if repair == "group":
        scene.fail(job="other")
        assert "dump" not in late(scene)


@pytest.mark.parametrize("is_scheduled", [False, True])
def test_item_and_its_retry_in_a_group_count_once(is_scheduled):
    scene, group = started(is_scheduled)
    retry_group(scene, group, *fail_both(scene))
    wait_until(scene, 6 * HOUR)
    assert late(scene)["dump"] == 1
    fail_both(scene)
    assert late(scene)["dump"] == 1


def test_failed_item_of_one_group_does_not_make_that_of_another_late():
    scene, _ = started(is_scheduled=False)
    scene.succeed()
    scene.fail(job="other")
    scene.trigger(job="all")
    fail_both(scene)
    wait_until(scene, 6 * HOUR)
    assert late(scene)["dump"] == 1


@pytest.mark.parametrize(("catch_up_seconds", "count"), [(None, None), (7 * DAY, 1)])
def test_item_of_the_next_night_does_the_work_unless_each_time_counts(catch_up_seconds, count):
    scene, _ = started(catch_up_seconds=catch_up_seconds)
    fail_both(scene)
    wait_until(scene, DAY + 2 * HOUR)
    scene.succeed()
    scene.fail(job="other")
    assert late(scene).get("dump") == count


@pytest.mark.parametrize("paused", [None, "all", "dump"])
def test_items_of_a_cancelled_group_are_late_if_its_time_is_missing(paused):
    scene = Scene({"all": (AT_TWO,)}, {**JOBS, "all": replace(JOBS["all"], catch_up_seconds=DAY)})
    if paused:
        pause_queue(scene, paused)
    wait_until(scene, 2 * HOUR)
    (group,) = scene.state.groups
    scene.send(commands.CancelRun(group, True))
    wait_until(scene, 6 * HOUR)
    assert late(scene)["dump"] == 1


def test_state_forgets_the_items_of_groups_that_were_given_up():
    scene, _ = started(catch_up_seconds=DAY)
    fail_both(scene)
    scene.send(commands.DismissJob("all", True))
    assert scene.state.failed_items
    wait_until(scene, DAY + 2 * HOUR)
    scene.succeed()
    scene.succeed(job="other")
    assert not scene.state.failed_items
