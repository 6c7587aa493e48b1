"""What each caller learns about the schedules behind an entry."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.roles import EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, schedule_id_text
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MIDNIGHT_MS, Scene, plan

WIDE = {"dump": replace(JOB, number_parallel_job=2)}


@pytest.fixture
def failing():
    scene = Scene(jobs=WIDE)
    for alias in ("acme", "globex"):
        scene.send(commands.SetSchedule(id_of_alias("dump", alias), "dump", plan("0 1 * * *"), True, alias))
    scene.wait(HOUR)
    scene.fail()
    scene.wait(1)
    scene.fail()
    return scene


def test_reader_gets_the_aliases_and_the_command(failing):
    [entry] = failing.entries(Rights(False, Grant(Role.READ, "reader")))
    assert entry.failing_schedules == 2
    assert entry.alias in ("acme", "globex")
    assert entry.newest_failing == entry.alias
    assert entry.make_up_command == "slimjobs schedule run --from 2023-11-15 --to 2023-11-15 dump"


def test_external_caller_gets_only_the_count_of_a_public_job(failing):
    [entry] = failing.entries(EXTERNAL)
    assert entry.failing_schedules == 2
    assert entry.alias == ""
    assert entry.newest_failing == ""
    assert entry.make_up_command == ""


def test_newest_schedule_without_an_alias_is_named_by_its_id():
    scene = Scene([plan("0 1 * * *"), plan("0 2 * * *")], WIDE)
    for _ in range(2):
        scene.wait(HOUR)
        scene.fail()
    [entry] = scene.entries()
    assert entry.newest_failing == schedule_id_text(scene.schedule(1))


def test_times_that_forbid_has_skipped_get_no_command():
    jobs = {"dump": replace(WIDE["dump"], expect_success_seconds=DAY)}
    scene = Scene([plan("0 1 * * *", name, concurrency=ConcurrencyPolicy.FORBID) for name in "ab"], jobs)
    scene.wait(3 * DAY)
    assert ("JobOverdue", "dump") in scene.faults()
    assert {each.make_up_command for each in scene.entries()} == {""}


def test_command_still_begins_with_the_outage_after_its_first_day_is_settled():
    """The evening reports missed the 15th, and have succeeded since. The morning reports missed the 16th."""
    plans = [plan(f"0 {hour} * * *", name) for hour in (9, 18) for name in "ab"]
    scene = Scene(plans, WIDE)
    scene.wait(9 * HOUR)
    scene.succeed()
    scene.succeed()
    scene.outage(DAY + 7 * HOUR)
    scene.wait(2 * HOUR)
    scene.succeed()
    scene.succeed()
    advised = {each.make_up_command for each in scene.entries() if each.is_fault}
    assert advised == {"slimjobs schedule run --from 2023-11-15 --to 2023-11-16 dump"}


def test_command_does_not_reach_back_to_an_earlier_outage():
    scene = Scene([plan("0 9 * * *", name) for name in "ab"], WIDE)
    scene.outage(DAY)
    for end in (scene.succeed, scene.succeed, scene.fail):
        scene.wait(DAY)
        end()
        end()
    [entry] = scene.entries()
    assert entry.make_up_command == "slimjobs schedule run --from 2023-11-18 --to 2023-11-18 dump"


def advised_days(scene):
    """The first and the last day of November in the command."""
    [command] = {each.make_up_command for each in scene.entries() if each.is_fault}
    words = command.split()
    return tuple(int(words[words.index(flag) + 1].removeprefix("2023-11-")) for flag in ("--from", "--to"))


def end_two_runs_at(scene, *steps):
    """Each step has an hour since the scene's beginning, and how the two runs of that hour end."""
    for hour, end in steps:
        scene.wait(hour * HOUR - (scene.world.now.wall_ms - MIDNIGHT_MS) // 1000)
        end()
        end()


def twice_daily(**fields):
    return [plan(f"0 {hour} * * *", f"{name}{hour}", **fields) for hour in (9, 18) for name in "ab"]


@pytest.mark.parametrize("is_edited", [False, True])
@pytest.mark.parametrize("is_outage", [False, True])
def test_command_includes_the_day_of_those_who_have_succeeded_since(is_outage, is_edited):
    scene = Scene(twice_daily(), WIDE)
    end_two_runs_at(scene, (9, scene.succeed))
    if is_outage:
        scene.outage(DAY + HOUR)
    else:
        end_two_runs_at(scene, (18, scene.fail), (24 + 9, scene.fail))
    end_two_runs_at(scene, (24 + 18, scene.succeed))
    if is_edited:
        scene.declare(twice_daily(concurrency=ConcurrencyPolicy.FORBID))
    assert advised_days(scene) == (15, 16)


def test_command_includes_settled_failures_after_the_last_owed_time():
    scene = Scene([plan(times, name) for times in ("0 8 15 * *", "0 9 * * *") for name in "ab"], WIDE)
    end_two_runs_at(scene, (8, scene.fail), (9, scene.fail), (24 + 9, scene.fail), (48 + 9, scene.succeed))
    assert advised_days(scene) == (15, 16)


def test_command_does_not_reach_back_to_earlier_failures():
    scene = Scene([plan("0 9 * * *", name) for name in "ab"], WIDE)
    end_two_runs_at(scene, (9, scene.fail), (24 + 9, scene.succeed), (48 + 9, scene.fail))
    assert advised_days(scene) == (17, 17)


@pytest.mark.parametrize("incident", ["outage", "failure", "failure after the edit"])
@pytest.mark.parametrize("is_declared", [True, False])
@pytest.mark.parametrize(
    ("former", "hour", "new", "day"),
    [("America/Los_Angeles", 18, "Europe/Paris", 14), ("Europe/Paris", 3, "America/Los_Angeles", 15)],
)
def test_command_covers_the_day_in_the_former_zone(former, hour, new, day, is_declared, incident):
    """Both schedules are due at 02:00 UTC on the 15th."""

    def move_to(zone):
        plans = {name: replace(plan(f"0 {hour} * * *", name), time_zone=zone) for name in "ab"}
        if is_declared:
            scene.declare(plans.values())
            return
        for alias, moved in plans.items():
            scene.send(commands.SetSchedule(id_of_alias("dump", alias), "dump", moved, True, alias))

    scene = Scene(jobs=WIDE)
    move_to(former)
    pass_time = scene.outage if incident == "outage" else scene.wait
    pass_time(3 * HOUR)
    if incident == "failure":
        end_two_runs_at(scene, (3, scene.fail))
    move_to(new)
    for run in scene.active():
        scene.fail(run)
    first, last = advised_days(scene)
    assert day - 1 <= first <= day <= last <= day + 1


@pytest.mark.parametrize("skipped_hour", [1, 2])
def test_skip_and_failure_each_have_the_remedy_for_their_own_time(skipped_hour):
    scene = Scene([plan("0 * * * *")])
    scene.wait(HOUR // 2)
    for hour in (1, 2):
        if hour == skipped_hour:
            scene.outage(HOUR)
        else:
            scene.wait(HOUR)
            failed = scene.fail()
    scene.succeed(scene.trigger("other"))
    assert {each.kind: each.remedy for each in scene.entries()} == {
        "RunFailed": f"slimjobs retry dump/{run_id_text(failed)}",
        "ScheduleSkipped": f"slimjobs schedule run dump/{schedule_id_text(scene.schedule())} "
        f"--for 2023-11-15T0{skipped_hour}:00:00Z",
    }
