"""The schedules of a removed job start nothing, although `Default` would accept their runs."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands, errors
from slimjobs.core.machine.requests.queries import ShowBackup
from slimjobs.core.node.backups.document import document, head_of, read, read_head
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.roles import ADMINISTRATOR, Grant, Rights, Role
from slimjobs.eventlog.events.runs import RunEnqueued
from tests.core.machine.support.alert_scene import AlertScene
from tests.core.machine.support.requests import records_of
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MIDNIGHT_MS, plan

PAYROLL = replace(JOB, command=("./payroll",))
GENERIC = replace(JOB, command=("./generic",))
NIGHTLY = plan("0 2 * * *")
ID = id_of_alias("payroll", "nightly")
APP = Rights(False, Grant(Role.OPERATE, "app"))
MISSING = ("ScheduleSkipped", "payroll")
FIRST_TIME = MIDNIGHT_MS + 1000 * 2 * HOUR


def deploy(scene, **jobs):
    scene.jobs = jobs
    scene.declare(scene.schedules)


def put(scene, alias="nightly", rights=ADMINISTRATOR):
    scene.send(
        commands.SetSchedule(id_of_alias("payroll", alias), "payroll", NIGHTLY, alias=alias, **rights.as_fields())
    )


def after_removal(former=PAYROLL, rights=ADMINISTRATOR):
    scene = AlertScene(jobs={"default": GENERIC, "payroll": former})
    put(scene, rights=rights)
    deploy(scene, default=GENERIC)
    return scene


def programs(scene):
    """The program of each run so far."""
    events = [event for record in records_of(scene.world.disk.history.values()) for event in record.events]
    commands_by_number = {each.number: each.definition.command for each in events if hasattr(each, "number")}
    return [commands_by_number[each.definition][0] for each in events if type(each) is RunEnqueued]


def upgraded(frozen_log):
    return AlertScene(jobs={"default": GENERIC}).upgrade_from(frozen_log, 1)


@pytest.mark.parametrize("rights", [ADMINISTRATOR, APP])
@pytest.mark.parametrize("former", [PAYROLL, GENERIC], ids=["other program", "same program"])
def test_times_after_the_removal_are_missing(former, rights):
    scene = after_removal(former, rights)
    assert scene.faults() == [("Problem", "")]
    scene.outage(5)
    scene.wait(3 * HOUR)
    assert programs(scene) == []
    assert MISSING in scene.faults()


@pytest.mark.parametrize(
    "changes",
    [
        [commands.DismissJob("payroll", internal=True)],
        [commands.DismissSchedule("payroll", ID, internal=True)],
        [commands.PauseSchedule("payroll", ID, paused, internal=True) for paused in (True, False)],
    ],
)
def test_neither_a_dismissal_nor_a_pause_lets_it_start_default(changes):
    scene = after_removal()
    scene.wait(3 * HOUR)
    for change in changes:
        scene.send(change)
    scene.wait(DAY)
    assert programs(scene) == []
    assert MISSING in scene.faults()


@pytest.mark.parametrize(
    "command",
    [
        commands.RunSchedule("payroll", ID, b"by-hand-01", internal=True),
        commands.RunSchedule("payroll", ID, b"make-up-01", internal=True, instant=FIRST_TIME),
        commands.EditSchedule(ID, "payroll", commands.PlanPatch(plan("0 4 * * *"), (("Schedule",),)), internal=True),
    ],
)
def test_it_is_neither_run_by_hand_nor_edited(command):
    scene = after_removal()
    scene.wait(3 * HOUR)
    refusal = scene.world.request(command)
    assert isinstance(refusal, errors.NotPossible)
    assert "The job 'payroll' was removed" in refusal.detail
    assert programs(scene) == []


def test_default_does_not_catch_up_its_times():
    scene = after_removal()
    deploy(scene, default=replace(GENERIC, catch_up_seconds=7 * DAY))
    scene.outage(2 * DAY)
    scene.wait(HOUR)
    assert programs(scene) == []


def test_job_that_returns_can_make_up_the_time():
    scene = after_removal()
    scene.wait(3 * HOUR)
    deploy(scene, default=GENERIC, payroll=PAYROLL)
    scene.send(commands.RunSchedule("payroll", ID, b"make-up-01", internal=True, instant=FIRST_TIME))
    scene.succeed(job="payroll")
    assert scene.faults() == []
    scene.wait(DAY)
    assert programs(scene) == ["./payroll", "./payroll"]


@pytest.mark.parametrize("rights", [ADMINISTRATOR, APP])
def test_only_the_schedule_that_is_set_again_starts_default(rights):
    scene = AlertScene(jobs={"default": GENERIC, "payroll": PAYROLL})
    put(scene, rights=rights)
    put(scene, "other", rights)
    deploy(scene, default=GENERIC)
    put(scene, rights=rights)
    index = scene.state.index
    put(scene, rights=rights)
    assert scene.state.index == index
    scene.wait(3 * HOUR)
    assert programs(scene) == ["./generic"]
    assert scene.state.schedules.by_id[ID].last_fired == FIRST_TIME


def test_second_removal_stops_a_schedule_that_was_set_again():
    scene = after_removal()
    put(scene)
    deploy(scene, default=GENERIC, payroll=PAYROLL)
    deploy(scene, default=GENERIC)
    scene.wait(3 * HOUR)
    assert programs(scene) == []


def test_name_that_was_never_declared_starts_default():
    scene = AlertScene({"payroll": (NIGHTLY,)}, {"default": GENERIC})
    put(scene)
    deploy(scene, default=replace(GENERIC, number_parallel_job=2), other=PAYROLL)
    scene.wait(3 * HOUR)
    assert programs(scene) == ["./generic", "./generic"]


def test_declared_schedule_starts_nothing_until_its_entry_changes():
    scene = AlertScene({"payroll": (NIGHTLY,)}, {"default": GENERIC, "payroll": PAYROLL})
    deploy(scene, default=GENERIC, salaries=PAYROLL)
    scene.wait(3 * HOUR)
    assert programs(scene) == []
    assert MISSING in scene.faults()
    scene.declare({"payroll": (plan("0 2 * * *", "payroll"),)})
    scene.wait(DAY)
    assert programs(scene) == ["./generic"]


@pytest.mark.parametrize(("jobs", "expected"), [({}, []), ({"payroll": PAYROLL}, ["./payroll"])])
def test_restored_schedule_still_needs_its_job(jobs, expected):
    content = document(head_of(after_removal().world.request(ShowBackup()).backup))
    scene = AlertScene(jobs={"default": GENERIC} | jobs)
    scene.send(commands.RestoreBackup(read(read_head(content))))
    scene.wait(3 * HOUR)
    assert programs(scene) == expected


@pytest.mark.parametrize("log", ["10-removed-job-with-other-program", "10-removed-job-with-schedule-of-a-role"])
def test_removal_before_the_upgrade_counts(log):
    """A second schedule was added after the removal, so that one starts Default."""
    scene = upgraded(log)
    scene.wait(3 * HOUR)
    assert programs(scene) == ["./generic"]
    assert scene.state.schedules.by_id[ID].last_fired == -1
    assert scene.world.request(ShowBackup()).backup.schedules[0].job_removed


def test_removal_that_was_dismissed_as_intended_before_the_upgrade_does_not_count():
    scene = upgraded("10-dismissed-removal")
    scene.wait(3 * HOUR)
    assert programs(scene) == ["./generic"]


def test_dismissal_after_the_upgrade_does_not_let_default_start():
    scene = upgraded("10-removed-job-with-other-program")
    scene.wait(3 * HOUR)
    scene.send(commands.DismissJob("payroll", internal=True))
    assert MISSING not in scene.faults()
    scene.wait(DAY)
    assert scene.state.schedules.by_id[ID].last_fired == -1


def test_refusal_advises_a_replacement():
    by_hand = commands.RunSchedule("payroll", ID, b"by-hand-01", internal=True)
    assert "--replace" in after_removal().world.request(by_hand).detail


def test_trigger_that_starts_default_does_not_do_the_missing_work():
    scene = after_removal()
    scene.wait(3 * HOUR)
    scene.succeed(scene.trigger(job="payroll"), job="payroll")
    assert programs(scene) == ["./generic"]
    assert MISSING in scene.faults()
