"""The times that were missing in a backup, or due after it, may have run."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.commands import RestoreBackup
from slimjobs.core.decide.recovery import end_active_runs, hold_back, hold_back_catch_up, recover
from slimjobs.core.machine.attention.missing_work import MissingWork
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.schedules import JobDismissed
from slimjobs.projections.fold import apply_events
from slimjobs.projections.schedules.backups import backup_of
from slimjobs.projections.schedules.listing import listed_row
from slimjobs.projections.snapshot import restore, snapshot_frames, state_hash
from slimjobs.projections.work import owed
from slimjobs.projections.work.unmet import Cause
from tests.core.machine.support.catch_up_scene import CATCHING_UP, CatchUpScene, at, daily
from tests.core.machine.support.subscriptions import ACME, subscribe
from tests.core.machine.support.work_scene import JOB


def restored(saved, day, hold=hold_back, is_copy=False):
    state = restore(snapshot_frames(saved))
    state.at = at(day, 12)
    held = tuple(hold(state, TimetableCache(), state.at))
    ended = end_active_runs(state) if is_copy else recover(state, "c2", "a", 1)
    apply_events(state, (*held, *ended))
    return state


@pytest.mark.parametrize(("hold", "is_copy"), [(hold_back, False), (hold_back, True), (hold_back_catch_up, False)])
def test_failed_running_and_skipped_times_are_listed_as_unknown(hold, is_copy):
    scene = CatchUpScene()
    scene.until(15, 10)
    scene.fail()
    scene.until(16, 10)
    state = restored(scene.state, 17, hold, is_copy)
    unmet = state.owed.by_id[ACME].unmet()
    assert [(each.instant, each.cause) for each in unmet] == [(at(day), Cause.UNKNOWN) for day in (15, 16, 17)]
    schedule = state.schedules.by_id[ACME]
    assert listed_row(state, schedule, ()).unknown_until == at(17, 12)


def test_times_beyond_the_list_may_have_run_too(monkeypatch):
    monkeypatch.setattr(owed, "MAX_ENTRIES", 0)
    row = restored(CatchUpScene().state, 30).owed.by_id[ACME]
    assert row.unlisted_total == 8
    assert row.unknown_count == 16


def test_time_beyond_the_list_counts_once_although_its_make_up_is_unfinished(monkeypatch):
    monkeypatch.setattr(owed, "MAX_ENTRIES", 0)
    scene = CatchUpScene()
    scene.down_until(22)
    assert set(scene.queued_days()) & set(range(15, 23))
    days = range(15, 31)
    assert restored(scene.state, days[-1]).owed.by_id[ACME].unknown_count == len(days)


@pytest.mark.parametrize(("hold", "is_copy"), [(hold_back, False), (hold_back, True), (hold_back_catch_up, False)])
@pytest.mark.parametrize("is_queued", [False, True])
def test_fired_time_beyond_the_list_counts_once_through_restores(monkeypatch, hold, is_copy, is_queued):
    monkeypatch.setattr(owed, "MAX_ENTRIES", 0)
    scene = CatchUpScene()
    if is_queued:
        scene.trigger("other")
    scene.until(15, 10)
    state = scene.state
    for day in (30, 31):
        state = restored(state, day, hold, is_copy)
        assert state.owed.by_id[ACME].unknown_count == len(range(15, day + 1))


@pytest.mark.parametrize(("hold", "is_copy"), [(hold_back, False), (hold_back, True), (hold_back_catch_up, False)])
@pytest.mark.parametrize("has_failed", [False, True])
def test_without_the_key_the_lost_times_are_one_item_that_may_have_run(hold, is_copy, has_failed):
    scene = CatchUpScene(job=JOB)
    scene.until(15, 10)
    (scene.fail if has_failed else scene.succeed)()
    state = restored(scene.state, 18, hold, is_copy)
    (item,) = MissingWork(state, ADMINISTRATOR).items("dump")
    assert item.may_have_run
    assert item.state == "Missing"
    assert item.since == at(15 if has_failed else 16)
    assert item.instant == at(18)


@pytest.mark.slow
@pytest.mark.parametrize(("job", "items"), [(JOB, 1), (CATCHING_UP, 3)])
def test_backup_of_only_the_schedules_leaves_a_fault(job, items):
    backup = backup_of(CatchUpScene(job=job).state)
    scene = CatchUpScene((), job=job)
    scene.until(17, 12)
    scene.send(RestoreBackup(backup, None))
    scene.wait(60)
    assert scene.fault().missing == items
    assert all(each.may_have_run for each in scene.missing())
    assert len(scene.alerts("Began")) == 1
    assert scene.notices() == []
    scene.until(18, 10)
    scene.work_off()
    assert scene.queued_days() == [18]
    assert len(scene.missing()) == (0 if job is JOB else items)


@pytest.mark.parametrize("hold", [hold_back, hold_back_catch_up])
def test_queued_time_may_have_run_so_its_queue_is_paused_and_a_dismissal_cancels_it(hold):
    scene = CatchUpScene()
    scene.trigger("other")
    scene.until(15, 10)
    state = restored(scene.state, 15, hold)
    assert state.owed.by_id[ACME].unknown_count == 1
    assert state.restrictions.pauses.keys() == {"dump"}
    apply_events(state, (JobDismissed("dump"),))
    assert state.dismissed_runs.keys() == set(state.queued)


@pytest.mark.slow
@pytest.mark.parametrize("customers", [("acme", "bolt"), ("bolt", "acme")])
def test_node_that_has_loaded_a_snapshot_gives_the_last_room_to_the_same_schedule(monkeypatch, customers):
    monkeypatch.setattr(owed, "MAX_ENTRIES", 2 * owed.SURE_ENTRIES + 1)
    scene = CatchUpScene((), job=replace(CATCHING_UP, number_parallel_job=5))
    for hour, customer in enumerate(customers, 9):
        subscribe(scene, daily(customer, f"0 {hour} * * *"))
    for day in range(15, 24):
        scene.until(day, 11)
        scene.work_off(failing=[day])
    scene.until(24, 11)
    states = scene.state, restore(snapshot_frames(scene.state))
    held = tuple(hold_back(scene.state, TimetableCache(), scene.state.at))
    for state in states:
        apply_events(state, held)
    assert state_hash(states[0]) == state_hash(states[1])


@pytest.mark.parametrize(("customers", "is_recorded"), [(["acme"], True), ([], False)])
def test_recovery_is_recorded_as_a_restore_if_there_is_a_schedule(customers, is_recorded):
    scene = CatchUpScene(customers, job=JOB)
    assert (restored(scene.state, 17, hold_back_catch_up).schedules.restored is not None) is is_recorded
