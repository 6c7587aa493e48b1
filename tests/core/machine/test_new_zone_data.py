"""A restart with new time zone data keeps a schedule's pending local time."""

import io
import zoneinfo
from importlib import resources

import pytest
from msgspec.structs import replace

from slimjobs.core.audit.schedules import InstantOutcome
from slimjobs.core.configuration.cron import instants
from slimjobs.core.decide import commands
from slimjobs.core.machine import journal
from slimjobs.eventlog.events.runs import RunEnqueued
from tests.core.machine.support.catch_up_scene import CATCHING_UP, CatchUpScene, at, audited, daily
from tests.core.machine.support.subscriptions import ACME, events, subscribe
from tests.core.machine.support.work_scene import HOUR, JOB

ZONE = "Africa/Casablanca"


@pytest.fixture
def set_offset(monkeypatch):
    def setter(hours):
        data = resources.files("tzdata").joinpath("zoneinfo", "Etc", f"GMT{-hours:+}").read_bytes()
        monkeypatch.setattr(instants, "ZoneInfo", lambda key: zoneinfo.ZoneInfo.from_file(io.BytesIO(data), key))

    return setter


def subscribed(expression="0 9 * * *", deadline=7200, **keys):
    scene = CatchUpScene((), **keys)
    subscribe(scene, replace(daily("acme", expression, deadline=deadline), time_zone=ZONE))
    return scene


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("job", [JOB, CATCHING_UP])
@pytest.mark.parametrize(("old", "new"), [(0, 1), (1, 0)])
@pytest.mark.parametrize("hour", [7.5, 8.5, 9.5])
def test_each_day_gets_one_run(set_offset, job, old, new, hour):
    set_offset(old)
    scene = subscribed(job=job)
    scene.until(16, hour)
    set_offset(new)
    scene.outage(1)
    scene.until(17, 12)
    assert scene.queued_days() == [15, 16, 17]
    assert scene.schedule() == ACME
    assert scene.state.schedules.by_id[ACME].last_fired == at(17, 9 - new)


@pytest.mark.parametrize(("old", "new"), [(0, 1), (1, 0)])
def test_days_of_an_outage_with_new_data_are_made_up_once(set_offset, old, new):
    set_offset(old)
    scene = subscribed("30 23 * * *")
    set_offset(new)
    scene.down_until(18)
    scene.work_off()
    assert scene.queued_days() == [15, 16, 17]


def test_time_that_was_missing_with_the_old_data_keeps_its_day_and_gets_one_run(set_offset):
    set_offset(0)
    scene = subscribed("30 23 * * *")
    scene.outage((at(17, 12) - scene.world.now.wall_ms) // 1000)
    set_offset(1)
    scene.outage(1)
    scene.send(commands.RunSchedule("dump", ACME, scene.new_id(), internal=True, instant=at(16, 23.5)))
    scene.wait(10)
    scene.work_off()
    assert scene.queued_days() == [16, 15]
    assert scene.faults() == []


@pytest.mark.slow_after(3)
@pytest.mark.parametrize(("old", "new"), [(0, 1), (1, 0), (0, 2)])
@pytest.mark.parametrize("hour", [7.4, 8.4, 9.4, 10.4])
@pytest.mark.parametrize(("expression", "count"), [("0 9,10 * * *", 2), ("*/20 8-10 * * *", 9)])
@pytest.mark.parametrize("outage", [1, 3 * HOUR])
def test_each_local_time_gets_one_run_however_close_they_are(set_offset, old, new, hour, expression, count, outage):
    set_offset(old)
    scene = subscribed(expression, deadline=200)
    scene.until(15, hour)
    set_offset(new)
    scene.outage(outage)
    scene.until(15, 15)
    scene.work_off()
    assert scene.queued_days() == [15] * count
    assert scene.faults() == []


def test_time_that_new_rules_shift_beyond_its_deadline_runs_at_once(set_offset):
    set_offset(0)
    scene = subscribed(job=JOB, deadline=200)
    scene.until(15, 8.5)
    set_offset(1)
    scene.outage(1)
    scene.wait(10)
    assert scene.queued_days() == [15]
    scene.until(16, 12)
    fired = [each.scheduled_at for each in events(scene, RunEnqueued)]
    assert [instant for instant, _, _ in audited(scene)] == fired
    assert {outcome for _, outcome, _ in audited(scene)} <= {InstantOutcome.FIRED, InstantOutcome.LATE}


@pytest.mark.parametrize(("old", "new"), [(0, 1), (1, 0)])
def test_hourly_schedule_goes_on_every_hour(set_offset, old, new):
    set_offset(old)
    scene = subscribed("0 * * * *")
    scene.until(15, 2.5)
    set_offset(new)
    scene.outage(1)
    scene.until(15, 5.5)
    assert [each.scheduled_at for each in events(scene, RunEnqueued)] == [at(15, hour) for hour in range(1, 6)]


@pytest.mark.slow
@pytest.mark.parametrize(("old", "new"), [(0, 1), (1, 0)])
def test_daily_time_from_before_offsets_were_recorded_gets_one_run(set_offset, monkeypatch, old, new):
    set_offset(old)
    with monkeypatch.context() as patch:
        patch.setattr(journal, "with_utc_offsets", lambda _, events: events)
        scene = subscribed()
        scene.until(16, 7.5)
    set_offset(new)
    scene.outage(1)
    scene.until(17, 12)
    assert scene.queued_days() == [15, 16, 17]
