"""What each caller learns about the schedules behind an entry."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.roles import EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, schedule_id_text
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, Scene, plan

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
