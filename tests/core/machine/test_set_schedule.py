"""A schedule that is set by its alias: what a replacement keeps, which plan a due time gets, and repeated commands."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands, errors
from slimjobs.core.decide.decision import Limits
from slimjobs.core.machine.requests.queries import ShowBackup, ShowStatus
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides, Parameter, ParameterValue
from slimjobs.eventlog.events.roles import Grant, Role
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, ScheduleSkipped, SkipReason
from slimjobs.projections.schedules.backups import Backup, BackupSchedule
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.core.machine.support.requests import records_of
from tests.core.machine.support.subscriptions import NEEDS_FORMAT, deploy
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MIDNIGHT_MS, MINUTE, Scene, plan

ACME = id_of_alias("dump", "acme")
EIGHT, NINE = plan("0 8 * * *", "old"), plan("0 9 * * *", "new")


def setting(wanted, alias="acme", **fields):
    return commands.SetSchedule(id_of_alias("dump", alias), "dump", wanted, internal=True, alias=alias, **fields)


def events(scene, kind):
    records = records_of(scene.world.disk.history.values())
    return [event for record in records for event in record.events if type(event) is kind]


def runs(scene):
    """The hour and the argument of each run."""
    return [
        ((each.scheduled_at - MIDNIGHT_MS) / 1000 / HOUR, *each.overrides.args) for each in events(scene, RunEnqueued)
    ]


def jump(scene, seconds):
    """Move the clock without waking the node, so that a request arrives before its timer."""
    scene.world.now = replace(scene.world.now, wall_ms=scene.world.now.wall_ms + 1000 * seconds)


@pytest.fixture
def scene():
    made = Scene()
    assert made.send(setting(EIGHT)).is_new
    return made


def test_new_times_count_from_the_request(scene):
    scene.wait(8 * HOUR + 30 * MINUTE)
    row = scene.send(setting(NINE)).row
    assert (row.last_fired, row.next_due) == (MIDNIGHT_MS + 8 * HOUR * 1000, MIDNIGHT_MS + 9 * HOUR * 1000)
    scene.wait(DAY + HOUR)
    assert runs(scene) == [(8, "old"), (9, "new"), (33, "new")]
    assert len(list(scene.state.schedules.by_id[ACME].rows())) == 3


@pytest.mark.parametrize("expression", ["0 8 * * *", "0 7 * * *"])
@pytest.mark.parametrize("paused", [None, True])
def test_time_that_is_due_fires_once_with_the_old_plan(scene, expression, paused):
    jump(scene, 8 * HOUR)
    scene.send(setting(plan(expression, "new"), paused=paused))
    scene.wait(HOUR)
    assert (runs(scene), events(scene, ScheduleSkipped)) == ([(8, "old")], [])


def test_alias_that_is_removed_and_set_again_at_its_time_fires_once(scene):
    scene.wait(8 * HOUR)
    scene.send(commands.RemoveSchedule("dump", ACME, internal=True))
    assert scene.send(setting(EIGHT)).is_new
    scene.wait(DAY)
    assert runs(scene) == [(8, "old"), (32, "old")]


def test_pause_stays_unless_it_is_given_and_its_times_are_skipped(scene):
    scene.send(setting(EIGHT, paused=True))
    scene.wait(2 * DAY)
    assert scene.send(setting(NINE)).row.paused
    scene.wait(DAY)
    assert scene.entries() == ()
    assert not scene.send(setting(NINE, paused=False)).row.paused
    scene.wait(DAY)
    assert [(each.reason, each.count) for each in events(scene, ScheduleSkipped)] == [
        (SkipReason.PAUSED, 2),
        (SkipReason.PAUSED, 1),
    ]
    assert runs(scene) == [(81, "new")]


@pytest.mark.parametrize("paused", [False, True])
def test_unchanged_schedule_writes_nothing_even_after_a_restore(scene, paused):
    caller = {"grant": Grant(Role.OPERATE, "app"), "internal": False}
    scene.send(replace(setting(EIGHT, paused=paused), **caller))
    scene.wait(DAY)
    restored = Scene()
    restored.wait(DAY)
    restored.send(commands.RestoreBackup(scene.world.request(ShowBackup()).backup))
    for each in scene, restored:
        index = each.state.index
        results = [each.send(replace(setting(EIGHT, paused=given), **caller)) for given in (None, paused)]
        assert [(result.is_new, result.row.paused) for result in results] == [(False, paused)] * 2
        assert (each.state.index, len(each.state.schedules.by_id)) == (index, 1)


def test_failed_time_stays_owed_and_needs_a_new_run_after_its_input_has_changed(scene):
    scene.wait(8 * HOUR)
    scene.fail()
    scene.send(setting(NINE))
    assert scene.faults() == [("RunFailed", "dump")]
    assert [each.is_outdated for each in scene.state.owed.by_id[ACME].unmet()] == [True]
    owed = MIDNIGHT_MS + 8 * HOUR * 1000
    scene.send(commands.RunSchedule("dump", ACME, scene.new_id(), internal=True, instant=owed))
    scene.succeed()
    assert (scene.faults(), runs(scene)) == ([], [(8, "old"), (8, "new")])


def test_owed_time_keeps_its_day_when_the_schedule_moves_from_midnight():
    scene = Scene()
    scene.send(setting(plan("0 0 * * *", "old")))
    scene.outage(DAY + HOUR)
    scene.send(setting(EIGHT))
    scene.send(commands.RunSchedule("dump", ACME, scene.new_id(), internal=True, instant=MIDNIGHT_MS + DAY * 1000))
    assert [each.scheduled_date for each in events(scene, RunEnqueued)] == ["2023-11-16"]


def problems(scene):
    return scene.world.request(ShowStatus(internal=True)).problems


@pytest.mark.parametrize("removes_first", [False, True])
def test_invalid_schedule_is_no_problem_once_it_is_corrected(scene, removes_first):
    scene.jobs = {"dump": replace(JOB, parameters=(Parameter("CUSTOMER", required=True),))}
    scene.declare(())
    assert ["cannot fire" in each for each in problems(scene)] == [True]
    if removes_first:
        scene.send(commands.RemoveSchedule("dump", ACME, internal=True))
    scene.send(setting(replace(EIGHT, overrides=Overrides(parameters=(ParameterValue("CUSTOMER", "17"),)))))
    assert problems(scene) == ()


def test_schedule_from_an_edited_backup_gets_its_alias_and_an_author():
    scene, unsafe = Scene(), replace(EIGHT, overrides=Overrides(environments=(EnvironmentVariable("BASH_ENV", "x"),)))
    saved = BackupSchedule(ACME, "dump", unsafe, MIDNIGHT_MS + 8 * HOUR * 1000)
    scene.send(commands.RestoreBackup(Backup("old", 1, MIDNIGHT_MS, (saved,))))
    assert len(problems(scene)) == 1
    assert scene.send(setting(unsafe)).row.alias == scene.state.schedules.by_id[ACME].alias == "acme"
    assert problems(scene) == ()


@pytest.mark.parametrize("before", [ConcurrencyPolicy.ALLOW, ConcurrencyPolicy.FORBID])
def test_forbid_counts_the_run_from_before_a_replacement(before):
    scene = Scene()
    scene.send(setting(replace(EIGHT, concurrency=before)))
    scene.wait(8 * HOUR)
    scene.send(setting(replace(NINE, concurrency=ConcurrencyPolicy.FORBID)))
    scene.wait(HOUR)
    assert [each.reason for each in events(scene, ScheduleSkipped)] == [SkipReason.OVERLAP]
    scene.succeed()
    scene.wait(DAY)
    assert runs(scene) == [(8, "old"), (33, "new")]


def test_replacement_keeps_its_place_and_passes_the_limits_on_numbers():
    scene = Scene(limits=Limits(schedules=2, schedules_per_job=2, queued_bytes=200))
    for alias in "acme", "globex":
        scene.send(setting(EIGHT, alias))
    assert isinstance(scene.world.request(setting(EIGHT, "initech")), errors.QueueFull)
    scene.send(setting(NINE))
    assert [(each.alias, each.plan) for each in scene.state.schedules.of("dump")] == [("acme", NINE), ("globex", EIGHT)]
    assert "SlimFaas__MaxQueuedBytes" in scene.world.request(setting(plan("@daily", "x" * 200))).detail


REMOVAL = commands.RemoveSchedule("dump", ACME, internal=True)
PAUSE = commands.PauseSchedule("dump", ACME, True, internal=True)


@pytest.mark.parametrize(
    ("first", "between"),
    [
        (setting(NINE), [setting(EIGHT)]),
        (setting(NINE), [REMOVAL]),
        (setting(EIGHT, paused=True), [replace(PAUSE, paused=False)]),
        (REMOVAL, [setting(EIGHT)]),
        (PAUSE, [REMOVAL, setting(EIGHT)]),
    ],
)
def test_second_delivery_undoes_no_later_change(scene, first, between):
    scene.wait(HOUR)
    for each in first, *between:
        scene.send(each)
    index = scene.state.index
    assert isinstance(scene.world.request(replace(first, repeated=True)), errors.OutcomeUnknown)
    assert scene.state.index == index


def test_second_delivery_succeeds_if_nothing_came_between(scene):
    scene.wait(HOUR)
    assert [scene.send(setting(NINE, repeated=True)).row.plan for _ in range(2)] == [NINE, NINE]


@pytest.mark.parametrize(("alias", "between"), [("acme", []), ("new", []), ("acme", [REMOVAL])])
def test_second_delivery_is_not_refused_for_a_deployment_after_the_first(scene, alias, between):
    scene.wait(HOUR)
    for each in setting(NINE, alias), *between:
        scene.send(each)
    deploy(scene, NEEDS_FORMAT)
    assert isinstance(scene.world.request(setting(NINE, alias, repeated=True)), errors.OutcomeUnknown)
    assert isinstance(scene.world.request(setting(NINE, alias)), errors.Invalid)


def test_second_delivery_is_not_refused_for_the_hidden_values_of_the_first(scene):
    scene.wait(HOUR)
    hidden = replace(NINE, overrides=Overrides(environments=(EnvironmentVariable("TOKEN", "secret"),)))
    edit = replace(setting(hidden, was_read=True, grant=Grant(Role.OPERATE, "ops")), internal=False)
    scene.send(edit)
    assert isinstance(scene.world.request(replace(edit, repeated=True)), errors.OutcomeUnknown)


@pytest.mark.parametrize("alias", ["acme", "new"])
def test_second_delivery_is_refused_if_the_first_has_changed_nothing(scene, alias):
    scene.wait(HOUR)
    deploy(scene, NEEDS_FORMAT)
    assert isinstance(scene.world.request(setting(NINE, alias, repeated=True)), errors.Invalid)


def test_schedules_share_the_text_of_their_expression(scene):
    scene.send(setting(EIGHT, "globex"))
    first, second = restore(snapshot_frames(scene.state)).schedules.of("dump")
    assert first.plan.expression is second.plan.expression
