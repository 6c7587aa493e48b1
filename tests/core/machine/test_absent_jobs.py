"""A wrong deployment lacks a job or a schedule. That gives no work up, and neither loses nor doubles a day."""

import pytest
from msgspec.structs import replace

from slimjobs.core.audit.schedules import ScheduleAudit
from slimjobs.core.decide import commands
from slimjobs.core.decide.definitions import decide_configuration
from slimjobs.core.machine.attention.missing_work import MissingWork
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.machine.requests.queries import ShowGauges
from slimjobs.eventlog.events.cluster import Checkpoint
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL
from slimjobs.eventlog.events.schedules import BackupRestored, ScheduleSkipped
from slimjobs.projections.fold import apply_events, apply_without_runs
from slimjobs.projections.schedules.listing import schedules_of
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.state import State
from slimjobs.projections.work import absence_folds
from tests.core.machine.support.catch_up_scene import CATCHING_UP, CatchUpScene, at, daily
from tests.core.machine.support.requests import records_of
from tests.core.machine.support.work_scene import DAY, HOUR, JOB

PRIVATE = replace(JOB, visibility=Visibility.PRIVATE)
REPORT = (daily(),)


def without_job(scene):
    scene.jobs = {"default": JOB}
    scene.declare({})


def without_schedule(scene):
    scene.declare([])


def bring_back(scene, schedules=REPORT, job=CATCHING_UP):
    scene.jobs = {"dump": job}
    scene.declare(schedules)
    scene.wait(10)


def missing_days(scene):
    return sorted(15 + (each.instant - at(15, 0)) // (1000 * DAY) for each in scene.missing())


def after_checkpoint(scene):
    state = restore(snapshot_frames(scene.state))
    state.at = scene.world.now.wall_ms
    apply_events(state, [Checkpoint()])
    return state


def done_on_15th(**options):
    scene = CatchUpScene((), [daily()], **options)
    scene.until(15, 10)
    scene.work_off()
    return scene


either_absence = pytest.mark.parametrize("deploy", [without_job, without_schedule])


@pytest.mark.slow
@pytest.mark.parametrize("job", [JOB, CATCHING_UP])
def test_items_of_an_absent_job_stay_a_fault_until_it_is_dismissed(job):
    scene = CatchUpScene((), [daily()], job=job)
    scene.until(15, 10)
    scene.fail()
    scene.fail(scene.trigger("order"))
    scene.wait(60)
    without_job(scene)
    scene.until(29, 10)
    assert scene.fault().missing == 2
    assert "the job is not in the configuration" in scene.fault().text
    assert scene.fault().remedy == "declare the job again, then: slimjobs retry --missing dump"
    assert after_checkpoint(scene).schedules.absent_count == 1
    assert scene.ends() == []
    scene.send(commands.DismissJob("dump", internal=True))
    assert scene.faults() == []
    assert [outcome for outcome, _ in scene.ends()] == ["Closed"]
    assert after_checkpoint(scene).schedules.by_id == {}


def test_dismissal_of_default_leaves_the_work_of_an_absent_job():
    scene = CatchUpScene((), [daily()])
    scene.until(15, 10)
    scene.fail()
    without_job(scene)
    scene.send(commands.DismissJob("default", internal=True))
    assert missing_days(scene) == [15]


@pytest.mark.parametrize("job", [JOB, CATCHING_UP])
def test_runs_that_fail_meanwhile_join_the_items_of_their_job(job):
    scene = CatchUpScene((), [daily()], job=replace(job, number_parallel_job=2))
    scene.until(15, 9.5)
    scene.trigger("order")
    without_job(scene)
    assert scene.faults() == []
    scene.fail()
    scene.fail()
    scene.wait(HOUR)
    assert scene.faults() == [("RunFailed", "dump")]
    assert [each.instant for each in scene.missing()] == [None, at(15)]
    assert scene.missing("default") == []


def test_external_callers_do_not_learn_of_a_private_job_through_default():
    scene = CatchUpScene((), job=PRIVATE)
    scene.fail(scene.trigger("order"))
    without_job(scene)
    scene.wait(HOUR)
    assert "dump" not in scene.state.queues
    assert scene.faults(EXTERNAL) == []
    assert MissingWork(scene.state, EXTERNAL).jobs() == []
    assert list(MissingWork(scene.state, EXTERNAL).items("dump")) == []
    bring_back(scene, (), JOB)
    assert scene.faults(EXTERNAL) == []
    assert scene.faults() == [("RunFailed", "dump")]


@pytest.mark.slow_after(1)
@either_absence
@pytest.mark.parametrize("is_down", [False, True])
def test_days_in_between_are_missing_and_do_not_start(deploy, is_down):
    scene = done_on_15th()
    deploy(scene)
    (scene.down_until if is_down else scene.until)(17, 12)
    assert scene.faults() == []
    bring_back(scene)
    scene.down_until(17, 13)
    scene.until(18, 12)
    scene.work_off()
    assert scene.queued_days() == [15, 18]
    assert missing_days(scene) == [16, 17]
    assert scene.states() == ["Missing", "Missing"]
    assert scene.fault().remedy == "slimjobs retry --missing dump"
    assert "because the configuration lacked its schedule" in scene.fault().text


@either_absence
def test_days_of_an_outage_before_the_absence_are_kept(deploy):
    scene = done_on_15th()
    scene.jobs, scene.schedules = ({"default": JOB}, {}) if deploy is without_job else (scene.jobs, {})
    scene.down_until(17, 12)
    scene.until(18, 12)
    bring_back(scene)
    assert scene.queued_days() == [15]
    assert missing_days(scene) == [16, 17, 18]


@either_absence
def test_short_absence_raises_no_alarm_and_repeats_no_day(deploy):
    scene = done_on_15th()
    deploy(scene)
    scene.wait(HOUR)
    bring_back(scene)
    scene.until(16, 12)
    scene.work_off()
    assert scene.queued_days() == [15, 16]
    assert scene.entries() == ()


@pytest.mark.slow
@either_absence
def test_pause_returns_with_its_schedule(deploy):
    scene = done_on_15th()
    scene.send(commands.PauseSchedule("dump", scene.schedule(), True, internal=True))
    deploy(scene)
    scene.until(17, 12)
    assert ("SchedulePaused", "dump") not in scene.notices()
    bring_back(scene)
    scene.until(18, 12)
    scene.send(commands.PauseSchedule("dump", scene.schedule(), False, internal=True))
    scene.until(19, 12)
    assert scene.queued_days() == [15, 19]
    assert scene.missing() == []


@either_absence
def test_dismissed_day_stays_dismissed(deploy):
    scene = CatchUpScene((), [daily()])
    scene.until(15, 10)
    scene.fail()
    deploy(scene)
    scene.send(commands.DismissSchedule("dump", scene.schedule(), internal=True))
    scene.until(16, 12)
    bring_back(scene)
    assert missing_days(scene) == [16]


@pytest.mark.slow
@pytest.mark.parametrize("hour", [8, 11])
def test_job_that_returns_with_another_time_gives_each_day_one_run(hour):
    scene = done_on_15th()
    without_job(scene)
    scene.until(17, 8.5)
    bring_back(scene, [daily("acme", f"0 {hour} * * *")])
    scene.until(18, 12)
    assert missing_days(scene) == [16]
    assert scene.queued_days() == [15, 17, 18]


def test_job_that_returns_with_a_later_time_does_not_repeat_the_day():
    scene = done_on_15th()
    without_job(scene)
    bring_back(scene, [daily("acme", "0 15 * * *")])
    scene.until(16, 16)
    assert scene.queued_days() == [15, 16]


def test_schedule_that_returns_with_other_settings_is_the_same():
    scene = done_on_15th()
    without_schedule(scene)
    scene.until(16, 12)
    bring_back(scene, [daily(deadline=900)])
    assert missing_days(scene) == [16]
    assert scene.state.schedules.absent_count == 0


@pytest.mark.slow
def test_schedule_that_returns_before_its_job_does_not_start_default():
    scene = done_on_15th()
    without_schedule(scene)
    without_job(scene)
    scene.until(16, 12)
    scene.declare([daily()])
    scene.until(19, 12)
    bring_back(scene)
    assert scene.queued_days() == [15]
    assert missing_days(scene) == [16, 17, 18, 19]


@pytest.mark.slow
def test_runtime_schedule_of_an_absent_job_loses_no_day():
    scene = CatchUpScene()
    without_job(scene)
    scene.until(18, 9.01)
    bring_back(scene, ())
    scene.wait(HOUR)
    assert scene.queued_days() == []
    assert missing_days(scene) == [15, 16, 17, 18]


@either_absence
def test_pause_holds_no_work_while_nobody_can_resume_the_schedule(deploy):
    scene = CatchUpScene((), [daily()])
    scene.until(15, 10)
    scene.fail()
    scene.send(commands.PauseSchedule("dump", scene.schedule(), True, internal=True))
    assert not any(each.is_fault for each in scene.entries())
    deploy(scene)
    assert [each.missing for each in scene.entries() if each.is_fault and each.missing] == [1]
    assert [each.state for each in scene.missing()] == ["Missing"]
    bring_back(scene)
    assert [each.state for each in scene.missing()] == ["Paused"]


@pytest.mark.slow
@either_absence
def test_after_the_window_only_the_missing_work_is_left(deploy):
    scene = CatchUpScene((), [daily()])
    scene.until(15, 10)
    scene.fail()
    scene.send(commands.PauseSchedule("dump", scene.schedule(), True, internal=True))
    deploy(scene)
    scene.until(23, 12)
    bring_back(scene)
    scene.until(24, 12)
    assert missing_days(scene) == [15]
    assert scene.queued_days() == [15, 24]


@pytest.mark.slow
@either_absence
def test_deliberate_removal_raises_no_alarm_and_is_forgotten(deploy):
    scene = done_on_15th()
    deploy(scene)
    scene.until(21, 12)
    assert scene.entries() == ()
    assert schedules_of(scene.state, "dump", viewer=ADMINISTRATOR).rows == ()
    assert scene._ask(ShowGauges(True)).schedules == 0
    assert after_checkpoint(scene).schedules.absent_count == 1
    scene.until(23, 12)
    assert after_checkpoint(scene).schedules.by_id == {}
    assert scene.alerts("Faults") == []


@pytest.mark.parametrize("other", [daily("bolt"), daily("acme", "0 18 * * *")])
def test_later_schedule_does_not_inherit_the_days_of_a_removed_one(other):
    scene = done_on_15th()
    without_schedule(scene)
    scene.until(17, 12)
    bring_back(scene, [other])
    assert scene.entries() == ()


def test_days_may_have_run_if_an_edit_that_replaced_the_schedule_is_taken_back():
    scene = done_on_15th()
    scene.declare([daily("acme-2", "0 8 * * *"), daily("bolt", "0 1 1 1 *")])
    scene.until(16, 12)
    scene.work_off()
    bring_back(scene)
    assert [each.may_have_run for each in scene.missing()] == [True]


@pytest.mark.parametrize(("schedule", "may_have_run"), [(daily(), True), (daily("bolt"), False)])
def test_days_may_have_run_if_the_job_had_another_name_meanwhile(schedule, may_have_run):
    scene = done_on_15th()
    scene.jobs = {"renamed": CATCHING_UP}
    scene.declare({"renamed": [schedule]})
    scene.until(16, 12)
    bring_back(scene)
    assert [each.may_have_run for each in scene.missing()] == [may_have_run]


def test_many_returning_schedules_are_skipped_in_small_records():
    schedules = [daily(f"customer-{number}") for number in range(100)]
    scene = CatchUpScene((), schedules)
    without_job(scene)
    scene.until(15, 9.01)
    scene.jobs = {"dump": CATCHING_UP}
    decision = decide_configuration(
        scene.state, replace(scene._configuration(), schedules={"dump": schedules}), TimetableCache(), at(15, 9.01)
    )
    assert not any(isinstance(each, ScheduleSkipped) for each in decision.events)
    bring_back(scene, schedules)
    assert scene.fault().missing == 100
    assert scene.queued_days() == []


@pytest.mark.slow
@pytest.mark.parametrize("expression", ["0 9 * * *", "0 8 * * *"])
def test_offline_readers_account_for_each_day(expression):
    scene = CatchUpScene((), [daily()])
    scene.until(15, 10)
    scene.fail()
    without_job(scene)
    scene.until(17, 12)
    bring_back(scene, [daily("acme", expression)])
    scene.until(18, 12)
    state = State()
    audit = ScheduleAudit(state.schedules)
    for index, record in enumerate(records_of(scene.world.disk.history.values()), 1):
        audit.read(record)
        apply_without_runs(state, index, record)
    lines = audit.lines(at(15, 0), at(18, 12), TimetableCache())
    assert [(each.outcome, each.count) for each in lines] == [("Fired", 1), ("Skipped", 2), ("Fired", 1)]
    assert state.schedules.next_due() == scene.state.schedules.next_due()


def test_days_may_have_run_if_the_events_of_the_absence_were_lost():
    scene = done_on_15th()
    without_job(scene)
    scene.until(16, 12)
    apply_events(scene.state, [BackupRestored("lost", 1, 0, is_full=True)])
    bring_back(scene)
    assert [each.may_have_run for each in scene.missing()] == [True]


def test_beyond_the_bound_the_oldest_are_forgotten_and_their_times_counted(monkeypatch):
    monkeypatch.setattr(absence_folds, "MAX_SCHEDULES", 3)
    monkeypatch.setattr(absence_folds, "MIN_ABSENT", 1)
    scene = CatchUpScene((), [daily("acme"), daily("bolt"), daily("cirrus")])
    scene.until(15, 10)
    scene.work_off(failing=[15])
    without_schedule(scene)
    scene.declare([daily("delta", "0 1 * * *"), daily("echo", "0 1 * * *")])
    assert scene.state.schedules.absent_count == 1
    assert len(scene.missing()) == 1
    assert scene.fault().missing == 4
    assert "a removed schedule has left 2 missing times" in scene.fault().text


@pytest.mark.slow
def test_schedule_that_is_forgotten_within_its_window_is_a_fault(monkeypatch):
    monkeypatch.setattr(absence_folds, "MAX_SCHEDULES", 1)
    monkeypatch.setattr(absence_folds, "MIN_ABSENT", 0)
    scene = done_on_15th()
    without_schedule(scene)
    scene.declare([daily("bolt", "0 1 1 1 *")])
    scene.until(18, 12)
    bring_back(scene)
    assert "an absent schedule was forgotten" in scene.fault().text
    scene.send(commands.DismissJob("dump", internal=True))
    assert scene.entries() == ()
