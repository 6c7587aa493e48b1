"""What the one fault of a job's missing work tells each caller, and what it advises."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.roles import EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, schedule_id_text
from tests.core.machine.support.alert_scene import AlertScene
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MIDNIGHT_MS, MINUTE, Scene, plan

WIDE = {"dump": replace(JOB, number_parallel_job=2)}
PRIVATE = replace(JOB, visibility=Visibility.PRIVATE)
REPAIR = "slimjobs retry --missing dump"


def reader_of(*jobs):
    return Rights(False, Grant(Role.READ, "reader", jobs))


def failing(*aliases):
    """Their runs for 01:00 have failed, a second apart, the first at 01:12:01."""
    scene = AlertScene()
    for minute, alias in enumerate(aliases):
        wanted = plan(f"{minute} 1 * * *")
        scene.send(commands.SetSchedule(id_of_alias("dump", alias), "dump", wanted, True, alias))
    scene.wait(HOUR + 10 * MINUTE)
    for _ in aliases:
        scene.wait(1)
        scene.last_failed = scene.fail()
    return scene


# Schedules ----------------------------------------------------------------------------------------------------------


def test_reader_gets_the_aliases_and_the_commands():
    scene = failing("acme", "bolt", "cirrus", "delta")
    [entry] = scene.entries(reader_of())
    assert entry.text == (
        "4 runs are missing since 2023-11-15T01:00:00+00:00, for delta, cirrus, bolt and 1 more; "
        "the latest failed at 2023-11-15T01:12:04+00:00"
    )
    assert entry.subject == run_id_text(scene.last_failed)
    assert entry.missing == entry.failing_schedules == 4
    assert entry.alias == entry.newest_failing == "delta"
    assert entry.remedy == entry.make_up_command == REPAIR
    assert entry.dismiss_command == "slimjobs dismiss dump"


def test_external_caller_gets_only_the_count_of_a_public_job():
    [entry] = failing("acme", "bolt").entries(EXTERNAL)
    assert entry.text.startswith("2 runs are missing since 2023-11-15T01:00:00+00:00, in 2 schedules; ")
    assert entry.failing_schedules == 2
    assert entry.remedy == "ask an operator to run 'slimjobs missing dump'"
    assert entry.alias == entry.newest_failing == entry.make_up_command == entry.dismiss_command == ""


def test_newest_schedule_without_an_alias_is_named_by_its_id():
    scene = Scene([plan("0 1 * * *"), plan("0 2 * * *")], WIDE)
    for _ in range(2):
        scene.wait(HOUR)
        scene.fail()
    [entry] = scene.entries()
    assert entry.newest_failing == schedule_id_text(scene.schedule(1))


def test_times_that_forbid_has_skipped_are_not_missing():
    jobs = {"dump": replace(WIDE["dump"], expect_success_seconds=DAY)}
    scene = Scene([plan("0 1 * * *", name, concurrency=ConcurrencyPolicy.FORBID) for name in "ab"], jobs)
    scene.wait(3 * DAY)
    assert ("JobOverdue", "dump") in scene.faults()
    assert scene.missing() == []


def test_several_skipped_times_are_one_item_with_the_released_sentence():
    scene = Scene([plan("0 9 * * *")])
    scene.outage(3 * DAY)
    [entry] = scene.entries()
    assert entry.text == (
        "its run for 2023-11-17T09:00:00+00:00 was skipped because the service was down; "
        "its work has been missing since 2023-11-15T09:00:00+00:00"
    )
    assert entry.remedy == REPAIR
    assert entry.dismiss_command == f"slimjobs dismiss dump/{schedule_id_text(scene.schedule())}"
    scene.send(commands.RunSchedule("dump", scene.schedule(), scene.new_id(), True, instant=entry.at))
    scene.succeed()
    assert scene.entries() == ()


def test_clock_reset_takes_back_the_times_in_the_future():
    scene = Scene([plan("0 9 * * *")])
    scene.outage(10 * DAY)
    scene.world.now = replace(scene.world.now, wall_ms=MIDNIGHT_MS + 1000 * DAY)
    scene.send(commands.ResetClock())
    assert [each.instant for each in scene.missing()] == [MIDNIGHT_MS + 1000 * 9 * HOUR]


@pytest.mark.parametrize(("catch_up_seconds", "missing"), [(None, 1), (1, 2)])
def test_skip_after_a_failure_is_the_latest_cause_and_the_failed_run_stays_the_subject(catch_up_seconds, missing):
    scene = Scene([plan("0 * * * *")], {"dump": replace(JOB, catch_up_seconds=catch_up_seconds)})
    scene.wait(HOUR)
    failed = scene.fail()
    scene.outage(HOUR + HOUR // 2)
    [entry] = scene.entries()
    assert entry.kind == "RunFailed"
    assert entry.missing == missing
    assert entry.subject == run_id_text(failed)
    assert entry.newest_failing == schedule_id_text(scene.schedule())
    assert "its run for 2023-11-15T02:00:00+00:00 was skipped because the service was down" in entry.text
    assert "; a run failed at 2023-11-15T01:00:00+00:00" in entry.text
    assert entry.remedy == REPAIR
    assert entry.dismiss_command == f"slimjobs dismiss dump/{schedule_id_text(scene.schedule())}"


def test_external_caller_does_not_get_a_private_run_because_of_a_later_skip():
    scene = Scene([plan("0 * * * *")], {"dump": PRIVATE})
    scene.wait(HOUR)
    failed = scene.fail()
    scene.jobs = {"dump": JOB}
    scene.declare(scene.schedules)
    scene.outage(HOUR + HOUR // 2)
    assert run_id_text(failed) not in repr(scene.entries(EXTERNAL))


# Triggered runs and follow-ups --------------------------------------------------------------------------------------


def test_lone_failure_reads_as_released_until_a_newer_run_succeeds():
    scene = Scene()
    failed = run_id_text(scene.fail(scene.trigger("acme")))
    [entry] = scene.entries()
    assert entry.text == "last run failed at 2023-11-15T00:00:00+00:00"
    assert entry.remedy == f"slimjobs show {failed}"
    assert entry.dismiss_command == f"slimjobs dismiss dump/{failed}"
    scene.succeed(scene.trigger("bolt"))
    [entry] = scene.entries()
    assert entry.text == (
        "a run failed at 2023-11-15T00:00:00+00:00; a newer run has succeeded, so a retry would run old input after it"
    )
    assert entry.failed_runs == (failed,)
    assert entry.remedy == f"slimjobs retry dump/{failed}"


def test_only_an_administrator_gets_the_words_that_refused_a_follow_up():
    scene = AlertScene(jobs={"dump": replace(JOB, on_success=("load",)), "load": replace(JOB, max_queued_jobs=1)})
    scene.trigger("first", job="load")
    scene.trigger("second", job="load")
    scene.succeed_once()
    text = "a follow-up run could not be enqueued at 2023-11-15T00:02:00+00:00"

    def text_for(*viewer):
        return next(each.text for each in scene.entries(*viewer) if each.missing)

    assert text_for().startswith(f"{text}: 1 run is queued for 'load'")
    assert text_for(reader_of("load")) == text
    began = [each for message in scene.wait(MINUTE) for each in message.data["Began"]]
    assert [each["Text"] for each in began if each["Key"] == "RunFailed/load"] == [text]


@pytest.mark.parametrize(
    ("viewer", "expected"),
    [
        (reader_of(), [3]),
        (reader_of("*"), [3]),
        (reader_of("default", "shop-*"), [2]),
        (reader_of("default", "blog"), [1]),
        (reader_of("default"), []),
        (reader_of("other"), []),
        (EXTERNAL, [2]),
    ],
)
def test_fault_of_default_counts_the_names_that_the_caller_may_read(viewer, expected):
    scene = Scene(jobs={"default": JOB})
    for name in ("shop-1", "shop-2", "blog"):
        scene.fail(scene.trigger(job=name))
    scene.jobs = {"default": JOB, "blog": PRIVATE}
    scene.declare({})
    assert [each.missing for each in scene.entries(viewer)] == expected
