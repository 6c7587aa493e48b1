"""Which work is expected to miss its deadline, and when it is expected to end. Every scene begins at midnight."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.machine.attention.early_warning import backlog
from slimjobs.core.machine.attention.early_warning.entries import Forecast
from slimjobs.core.machine.stepping import StepBudget
from slimjobs.eventlog.events.definitions import Overrides, Requeue
from slimjobs.eventlog.events.queues import PoolPaused, QueueLimitChanged, QueuePaused
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.runs import run_id_text
from tests.core.machine.support.warning_scene import BY_SIX, with_successes
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, Scene, plan

POOLED = replace(JOB, pool="db")


def scene_of(jobs, takes, **settings):
    return with_successes(Scene(jobs=jobs, **settings), takes)


def entries(scene, viewer=ADMINISTRATOR):
    return [each for each in scene.entries(viewer) if each.kind == "DeadlineAtRisk"]


def expected_ends(scene):
    """By job, in hours since today's midnight."""
    midnight = scene.world.now.wall_ms - scene.world.now.wall_ms % (1000 * DAY)
    return {each.job: round((each.expected_end - midnight) / (1000 * HOUR), 2) for each in entries(scene)}


def in_hours(scene, hours):
    return scene.world.now.wall_ms + int(1000 * HOUR * hours)


def test_run_that_starts_too_late_is_a_notice_until_its_deadline():
    scene = scene_of({"dump": BY_SIX}, {"dump": 2 * HOUR})
    scene.wait(5 * HOUR)
    run = scene.trigger()
    (entry,) = scene.entries()
    assert not entry.is_fault
    assert entry.text == (
        "its work must be done by 2023-11-16T06:00:00+00:00, but is expected to end at 2023-11-16T07:00:00+00:00"
    )
    assert entry.remedy == f"slimjobs show dump/{run_id_text(run)}"
    assert entry.deadline == in_hours(scene, 1)
    assert scene.metric() == 0

    scene.wait(HOUR)
    assert [each.kind for each in scene.entries()] == ["WorkLate"]


def test_run_that_just_fits_is_no_notice():
    scene = scene_of({"dump": BY_SIX}, {"dump": 2 * HOUR})
    scene.wait(4 * HOUR)
    scene.trigger()
    for _ in range(4):
        assert scene.entries() == ()
        scene.wait(30 * MINUTE - 1)


@pytest.mark.parametrize(("successes", "expected"), [(0, {}), (2, {}), (3, {"dump": 7})])
def test_job_needs_three_successes(successes, expected):
    scene = scene_of({"dump": BY_SIX}, {"dump": [2 * HOUR] * successes})
    scene.wait(5 * HOUR)
    scene.trigger()
    assert expected_ends(scene) == expected


@pytest.mark.parametrize(("starts", "expected"), [(4.9, {}), (5.1, {"dump": 7.1})])
def test_quickest_success_decides_and_the_usual_one_gives_the_expected_end(starts, expected):
    scene = scene_of({"dump": BY_SIX}, {"dump": [hours * HOUR for hours in (2, 1, 5, 2, 2)]})
    scene.wait(int(starts * HOUR))
    scene.trigger()
    assert expected_ends(scene) == expected


def test_one_run_without_work_does_not_silence_the_warnings():
    scene = scene_of({"dump": BY_SIX}, {"dump": [*[2 * HOUR] * 10, 1]})
    scene.wait(5 * HOUR)
    scene.trigger()
    assert expected_ends(scene) == {"dump": 7}


@pytest.mark.slow
def test_only_the_latest_successes_count():
    scene = scene_of({"dump": BY_SIX}, {"dump": [*[MINUTE] * 5, *[2 * HOUR] * 20]})
    scene.wait(5 * HOUR)
    scene.trigger()
    assert expected_ends(scene) == {"dump": 7}


def test_schedule_with_little_work_is_not_judged_by_the_long_runs_of_its_job():
    scene = scene_of({"dump": BY_SIX}, {})
    scene.declare((plan("0 5 * * *", "small"),))
    scene.wait(5 * HOUR + MINUTE)
    scene.succeed()
    scene.declare((plan("0 5 * * *", "small"), plan("0 6 1 1 *")))
    for _ in range(11):
        scene.trigger()
        scene.wait(2 * HOUR)
        scene.succeed()
    scene.wait(2 * HOUR)
    assert scene.active() != []
    assert entries(scene) == []


@pytest.mark.parametrize(("slots", "expected"), [(1, {"dump": 8}), (2, {})])
def test_run_waits_for_another_job_in_its_pool(slots, expected):
    jobs = {"dump": replace(BY_SIX, pool="db"), "backup": POOLED}
    scene = scene_of(jobs, {"dump": 2 * HOUR, "backup": 5 * HOUR}, pools=[("db", slots)])
    scene.wait(HOUR)
    scene.trigger(job="backup")
    scene.wait(HOUR)
    scene.trigger()
    assert expected_ends(scene) == expected
    assert all("backup" not in each.text + each.remedy for each in entries(scene))


def test_runs_that_wait_for_their_own_job_leave_the_pool_to_others():
    jobs = {"dump": replace(BY_SIX, pool="db"), "backup": POOLED, "short": POOLED}
    scene = scene_of(jobs, {"dump": 2 * HOUR, "backup": 5 * HOUR, "short": HOUR}, pools=[("db", 2)])
    for job in ("backup", "backup", "backup", "short", "dump"):
        scene.trigger(job=job)
    assert entries(scene) == []


@pytest.mark.parametrize(("priority", "expected"), [(0, {"dump": 8}), (1, {})])
def test_priority_passes_the_runs_ahead(priority, expected):
    jobs = {"dump": replace(BY_SIX, pool="db"), "backup": POOLED}
    scene = scene_of(jobs, {"dump": 2 * HOUR, "backup": 3 * HOUR}, pools=[("db", 1)])
    scene.trigger(job="backup")
    scene.trigger(job="backup")
    scene.trigger(overrides=Overrides(priority=priority))
    assert expected_ends(scene) == expected


def test_job_without_enough_successes_is_assumed_to_end_at_once():
    scene = scene_of({"dump": replace(BY_SIX, pool="db"), "new": POOLED}, {"dump": 2 * HOUR}, pools=[("db", 1)])
    scene.trigger(job="new")
    scene.trigger()
    scene.wait(4 * HOUR)
    assert entries(scene) == []
    scene.wait(HOUR)
    assert expected_ends(scene) == {"dump": 7}


def test_one_notice_counts_the_runs_that_the_parallel_slots_cannot_do():
    scene = scene_of({"dump": replace(BY_SIX, number_parallel_job=4)}, {"dump": HOUR})
    for _ in range(24):
        scene.trigger()
    assert entries(scene) == []
    for _ in range(5):
        scene.trigger()
    assert expected_ends(scene) == {"dump": 8}
    assert entries(scene)[0].late_count == 5
    assert entries(scene)[0].text.startswith("5 runs are expected to be late; the last must be done by")


@pytest.mark.parametrize(("keys", "expected"), [("aaaa", {"dump": 8}), ("aabb", {})])
def test_runs_with_one_key_take_turns(keys, expected):
    scene = scene_of({"dump": replace(BY_SIX, number_parallel_job=9, number_parallel_per_key=1)}, {"dump": 2 * HOUR})
    for key in keys:
        scene.trigger(overrides=Overrides(concurrency_key=key))
    assert expected_ends(scene) == expected


def test_hold_of_a_pool_spaces_the_starts():
    settings = {"pools": [("db", 1)], "min_hold_seconds": [("db", HOUR)]}
    scene = scene_of({"dump": replace(BY_SIX, pool="db")}, {"dump": [HOUR, HOUR, 30 * MINUTE]}, **settings)
    scene.succeed(scene.trigger())
    for _ in range(6):
        scene.trigger()
    assert list(expected_ends(scene)) == ["dump"]
    assert entries(scene)[0].late_count == 1


@pytest.mark.parametrize(("delay", "expected"), [(2, {}), (4, {"dump": 7})])
def test_next_try_waits_for_its_delay(delay, expected):
    scene = scene_of({"dump": replace(BY_SIX, requeue=Requeue(1, delay * HOUR))}, {"dump": 2 * HOUR})
    scene.trigger()
    scene.wait(HOUR)
    scene.fail()
    assert expected_ends(scene) == expected


def test_run_that_is_not_due_yet_is_no_notice():
    scene = scene_of({"dump": replace(JOB, done_by="1h")}, {"dump": 2 * HOUR})
    scene.trigger(overrides=Overrides(not_before=in_hours(scene, 3)))
    assert entries(scene) == []
    scene.wait(3 * HOUR)
    assert expected_ends(scene) == {"dump": 5}


@pytest.mark.parametrize("command", [commands.RestrictQueue, commands.PausePool])
@pytest.mark.parametrize(("until", "expected"), [(3, {}), (5, {"dump": 7})])
def test_run_waits_for_the_declared_end_of_a_pause(command, until, expected):
    scene = scene_of({"dump": BY_SIX}, {"dump": 2 * HOUR})
    pause = QueuePaused("dump") if command is commands.RestrictQueue else PoolPaused("all")
    scene.send(command(replace(pause, until_ms=in_hours(scene, until))))
    scene.trigger()
    assert expected_ends(scene) == expected


def test_pause_without_an_end_is_a_notice_once_resuming_is_too_late():
    scene = scene_of({"dump": BY_SIX}, {"dump": 2 * HOUR})
    scene.send(commands.RestrictQueue(QueuePaused("dump")))
    scene.trigger()
    scene.wait(4 * HOUR)
    assert entries(scene) == []
    scene.wait(HOUR)
    assert expected_ends(scene) == {"dump": 7}


def test_paused_job_takes_no_slot_of_the_pool():
    jobs = {"dump": replace(BY_SIX, pool="db"), "backup": POOLED}
    scene = scene_of(jobs, {"dump": 2 * HOUR, "backup": 5 * HOUR}, pools=[("db", 1)])
    scene.send(commands.RestrictQueue(QueuePaused("backup")))
    for job in ("dump", "backup", "dump"):
        scene.trigger(job=job)
    assert entries(scene) == []


@pytest.mark.parametrize(("until", "expected"), [(None, {"dump": 8}), (2, {})])
def test_limit_withholds_slots_until_its_end(until, expected):
    scene = scene_of({"dump": replace(BY_SIX, number_parallel_job=4)}, {"dump": 2 * HOUR})
    scene.send(commands.RestrictQueue(replace(QueueLimitChanged("dump", 1), until_ms=until and in_hours(scene, until))))
    for _ in range(4):
        scene.trigger()
    assert expected_ends(scene) == expected


def test_hung_run_is_a_notice_once_a_fresh_start_would_be_too_late():
    scene = scene_of({"dump": BY_SIX}, {"dump": HOUR})
    scene.trigger()
    scene.wait(5 * HOUR)
    assert entries(scene) == []
    scene.wait(6 * MINUTE)
    assert expected_ends(scene) == {"dump": 6.1}


def test_run_that_is_only_slow_may_end_at_any_moment():
    scene = scene_of({"dump": BY_SIX}, {"dump": 3 * HOUR})
    scene.trigger()
    scene.wait(5 * HOUR + 50 * MINUTE)
    assert entries(scene) == []


def test_cancelled_run_and_run_of_an_external_caller_are_no_notice():
    scene = scene_of({"dump": BY_SIX}, {"dump": 2 * HOUR})
    scene.wait(5 * HOUR)
    scene.send(commands.CancelRun(scene.trigger(), True))
    scene.trigger(internal=False)
    assert entries(scene) == []


# Chains ---------------------------------------------------------------------------------------------------------------


def chain():
    jobs = {"import": replace(JOB, on_success=("clean",)), "clean": replace(JOB, on_success=("report",))}
    return scene_of(jobs | {"report": BY_SIX}, {"import": HOUR, "clean": HOUR, "report": 2 * HOUR})


@pytest.mark.parametrize(("starts", "expected"), [(2, {}), (3, {"report": 7})])
def test_follow_up_waits_for_the_jobs_before_it(starts, expected):
    scene = chain()
    scene.wait(starts * HOUR)
    scene.trigger(job="import")
    assert expected_ends(scene) == expected


def test_slow_parent_makes_its_follow_up_a_notice():
    scene = chain()
    scene.wait(90 * MINUTE)
    scene.trigger(job="import")
    scene.wait(90 * MINUTE)
    assert entries(scene) == []
    scene.wait(15 * MINUTE)
    assert expected_ends(scene) == {"report": 6.25}


def test_reader_learns_nothing_of_a_job_that_it_may_not_read():
    scene = chain()
    scene.wait(3 * HOUR)
    run = run_id_text(scene.trigger(job="import"))
    assert entries(scene)[0].remedy == f"slimjobs show import/{run}"

    (entry,) = entries(scene, Rights(False, Grant(Role.READ, "billing", ("report",))))
    assert "import" not in repr(entry)
    assert run not in repr(entry)
    assert entries(scene, Rights(False, Grant(Role.READ, "data", ("import",)))) == []
    assert entries(scene, EXTERNAL) == []


def groups(**changes):
    jobs = {"all": replace(BY_SIX, group_of=("part",)), "part": replace(JOB, number_parallel_job=2)}
    return scene_of(jobs | changes, {"all": 0, "part": HOUR})


@pytest.mark.parametrize(("items", "expected"), [(12, {}), (13, {"all": 7})])
def test_group_ends_with_its_last_item(items, expected):
    scene = groups()
    scene.trigger(job="all", items=(commands.ItemRequest(),) * items)
    assert expected_ends(scene) == expected


def test_items_wait_for_the_slot_of_their_group():
    scene = groups()
    for _ in range(7):
        scene.trigger(job="all")
    assert expected_ends(scene) == {"all": 7}


def test_group_that_follows_a_job_gets_its_default_items():
    jobs = {
        "import": replace(JOB, on_success=("all",)),
        "all": replace(BY_SIX, group_of=("a", "b")),
        "a": JOB,
        "b": JOB,
    }
    scene = scene_of(jobs, {"import": HOUR, "all": 0, "a": HOUR, "b": 3 * HOUR})
    scene.wait(3 * HOUR)
    scene.trigger(job="import")
    assert expected_ends(scene) == {"all": 7}


def test_group_with_a_failed_item_is_left_to_its_fault():
    scene = groups()
    scene.trigger(job="all", items=(commands.ItemRequest(),) * 20)
    scene.fail(job="part")
    assert entries(scene) == []


def test_job_that_is_no_longer_a_group_keeps_the_forecast_working():
    scene = groups()
    scene.trigger(job="all", items=(commands.ItemRequest(),) * 20)
    scene.jobs["all"] = BY_SIX
    scene.declare(())
    assert entries(scene) == []


# Long queues ----------------------------------------------------------------------------------------------------------


def long_queue(runs):
    scene = scene_of({"dump": BY_SIX}, {"dump": MINUTE})
    scene.send(commands.Trigger(tuple(commands.RunRequest(scene.new_id(), "dump") for _ in range(runs)), internal=True))
    return scene


def test_forecast_is_of_one_state_although_runs_end_between_its_steps():
    scene = long_queue(400)
    forecast = Forecast(scene.state, scene.world.now.wall_ms)
    steps = 0
    for _ in forecast.find(["dump"], StepBudget(500)):
        scene.succeed()
        steps += 1
    assert steps >= 10
    assert forecast.risks["dump"].count == 40


def test_only_the_oldest_runs_are_read(monkeypatch):
    monkeypatch.setattr(backlog, "MAX_RUNS", 379)
    assert entries(long_queue(400))[0].late_count == 20
