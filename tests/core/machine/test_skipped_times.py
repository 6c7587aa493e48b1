"""Without `CatchUpSeconds`, a skip says how many times have no run, and advises the period that has them all."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.schedules import schedule_id_text
from tests.core.machine.support.catch_up_scene import CatchUpScene, at, daily
from tests.core.machine.support.subscriptions import ACME, subscribe
from tests.core.machine.support.work_scene import HOUR, JOB, plan

WIDE = replace(JOB, number_parallel_job=5)


def down_until(day, **keywords):
    scene = CatchUpScene(job=WIDE, **keywords)
    scene.down_until(day)
    scene.wait(120)
    return scene


def make_up(scene, day, **fields):
    command = commands.RunSchedule("dump", scene.schedule(), scene.new_id(), internal=True, instant=at(day), **fields)
    return scene.send(command).runs[0]


def period(first, last):
    return f"slimjobs schedule run --from 2023-11-{first} --to 2023-11-{last} dump"


def skip(scene):
    (entry,) = (each for each in scene.entries() if each.kind == "ScheduleSkipped")
    return entry.text.partition("; ")[2], entry.remedy


def end_of_skip(scene):
    scene.wait(2 * HOUR)
    (entry,) = (each for each in scene.alerts("Ended") if each["Kind"] == "ScheduleSkipped")
    return entry["Outcome"], entry["Text"].partition("; ")[2], entry["Remedy"]


def test_several_skipped_times_are_counted_after_the_released_sentence():
    scene = down_until(18)
    sentence = "its run for 2023-11-18T09:00:00+00:00 was skipped because the service was down"
    assert scene.fault().text == f"{sentence}; 4 times since 2023-11-15 have no run"
    assert scene.fault().remedy == period(15, 18)
    (began,) = scene.alerts("Began")
    assert began["Text"] == scene.fault().text
    assert began["Remedy"] == period(15, 18)


def test_single_skipped_time_keeps_its_text_and_command():
    command = f"slimjobs schedule run dump/{schedule_id_text(ACME)} --for 2023-11-15T09:00:00Z"
    assert skip(down_until(15)) == ("", command)


def test_count_covers_several_outages_but_not_the_failed_day_between_them():
    scene = down_until(16)
    scene.until(17, 10)
    failed = scene.fail()
    scene.down_until(19)
    scene.fail(make_up(scene, 17, instead_of=failed))
    assert skip(scene) == ("4 times since 2023-11-15 have no run", period(15, 19))


@pytest.mark.parametrize(("day", "first"), [(15, 16), (16, 15), (17, 15)])
def test_make_up_of_one_time_counts_only_for_that_time(day, first):
    scene = down_until(18)
    scene.succeed(make_up(scene, day))
    assert skip(scene) == (f"3 times since 2023-11-{first} have no run", period(first, 18))


def test_count_stays_exact_after_many_scattered_make_ups():
    scene = down_until(29)
    for day in (16, 26, 20, 24, 18, 22, 17):
        scene.succeed(make_up(scene, day))
    assert skip(scene) == ("8 times since 2023-11-15 have no run", period(15, 29))


def test_make_up_of_a_paused_time_does_not_lower_the_count():
    scene = down_until(16)
    scene.send(commands.PauseSchedule("dump", ACME, True, internal=True))
    scene.until(17, 12)
    scene.send(commands.PauseSchedule("dump", ACME, False, internal=True))
    scene.down_until(19)
    scene.succeed(make_up(scene, 17))
    assert skip(scene) == ("4 times since 2023-11-15 have no run", period(15, 19))


@pytest.mark.parametrize("edited", [plan("0 9 * * *", "corrected"), plan("0 7 * * *")])
@pytest.mark.parametrize("is_during_outage", [True, False])
def test_edit_of_a_declared_schedule_keeps_the_count(edited, is_during_outage):
    scene = CatchUpScene((), [plan("0 9 * * *")], WIDE)
    if is_during_outage:
        scene.schedules = {"dump": (edited,)}
    scene.down_until(18)
    scene.declare([edited])
    assert skip(scene) == ("4 times since 2023-11-15 have no run", period(15, 18))


def test_days_are_those_of_the_zone_before_a_move():
    scene = down_until(18)
    subscribe(scene, replace(daily(), time_zone="Pacific/Honolulu"))
    assert skip(scene) == ("4 times since 2023-11-15 have no run", period(15, 18))


@pytest.mark.parametrize(
    ("bound", "first", "last"), [({"not_before": "2023-11-17"}, 17, 18), ({"not_after": "2023-11-16"}, 15, 16)]
)
def test_new_start_or_end_leaves_times_out(bound, first, last):
    scene = down_until(18)
    subscribe(scene, daily(**bound))
    assert skip(scene) == (f"2 times since 2023-11-{first} have no run", period(first, last))


def test_later_success_resolves_the_fault_and_says_what_got_no_run():
    scene = down_until(18)
    scene.until(19, 10)
    scene.succeed()
    assert end_of_skip(scene) == ("Resolved", "4 times since 2023-11-15 got no run of their own", period(15, 18))
    assert f"If you need this work: {period(15, 18)}" in scene.messages[-1].message.text


def test_make_up_of_the_last_time_does_not_lose_the_others():
    scene = down_until(16)
    scene.succeed(make_up(scene, 16))
    assert end_of_skip(scene) == ("Resolved", "1 time since 2023-11-15 got no run of its own", period(15, 15))


def test_end_adds_nothing_if_every_time_was_made_up():
    scene = down_until(21)
    for day in range(15, 22):
        scene.succeed(make_up(scene, day))
    assert end_of_skip(scene) == ("Resolved", "", "")


def test_closed_skip_of_a_paused_schedule_has_the_count_too():
    scene = down_until(18)
    scene.send(commands.PauseSchedule("dump", ACME, True, internal=True))
    outcome, text, remedy = end_of_skip(scene)
    assert outcome == "Closed"
    assert text.endswith("; 4 times since 2023-11-15 got no run of their own")
    assert remedy.endswith(f"resume the schedule, then: {period(15, 18)}")


def test_times_of_a_dismissed_schedule_are_not_counted_again():
    scene = down_until(16)
    scene.send(commands.DismissSchedule("dump", ACME, internal=True))
    scene.down_until(18)
    assert skip(scene) == ("2 times since 2023-11-17 have no run", period(17, 18))


def test_unfinished_run_for_a_later_time_does_not_shorten_the_advice():
    scene = down_until(18)
    scene.until(19, 13)
    (reminder,) = scene.alerts("Ongoing")
    assert reminder["Text"].endswith("; 4 times since 2023-11-15 have no run")
    assert reminder["Remedy"] == period(15, 18)


def test_jobs_command_covers_a_schedule_whose_later_run_is_unfinished():
    scene = CatchUpScene(job=WIDE)
    subscribe(scene, daily("zeta", "0 10 18 * *"))
    scene.down_until(18)
    scene.until(19, 10)
    assert scene.fault().alias == "zeta"
    assert scene.fault().make_up_command == period(15, 18)


def test_times_of_a_fault_that_has_ended_are_forgotten():
    scene = down_until(18)
    for day in (19, 20):
        scene.until(day, 10)
        scene.succeed()
    assert scene.state.skipped_times == {}
    scene.down_until(22)
    assert skip(scene) == ("2 times since 2023-11-21 have no run", period(21, 22))


def test_clock_reset_takes_back_the_times_in_the_future():
    scene = down_until(28)
    scene.world.now = replace(scene.world.now, wall_ms=at(17, 12))
    scene.send(commands.ResetClock())
    assert skip(scene) == ("3 times since 2023-11-15 have no run", period(15, 17))
