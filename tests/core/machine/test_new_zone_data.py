"""A restart with new time zone data keeps a schedule's pending local time."""

import io
import zoneinfo
from importlib import resources

import pytest
from msgspec.structs import replace

from slimjobs.core.configuration.cron import instants
from slimjobs.core.decide import commands
from tests.core.machine.support.catch_up_scene import CATCHING_UP, CatchUpScene, at, daily
from tests.core.machine.support.subscriptions import ACME, subscribe
from tests.core.machine.support.work_scene import JOB

ZONE = "Africa/Casablanca"


@pytest.fixture
def set_offset(monkeypatch):
    def setter(hours):
        data = resources.files("tzdata").joinpath("zoneinfo", "Etc", f"GMT{-hours:+}").read_bytes()
        monkeypatch.setattr(instants, "ZoneInfo", lambda key: zoneinfo.ZoneInfo.from_file(io.BytesIO(data), key))

    return setter


def subscribed(expression="0 9 * * *", **keys):
    scene = CatchUpScene((), **keys)
    subscribe(scene, replace(daily("acme", expression, deadline=7200), time_zone=ZONE))
    return scene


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
    scene.send(commands.RunSchedule("dump", ACME, scene.new_id(), internal=True, instant=at(16, 22.5)))
    scene.wait(10)
    scene.work_off()
    assert scene.queued_days() == [16, 15]
    assert scene.faults() == []


@pytest.mark.parametrize(("old", "new"), [(0, 1), (1, 0)])
@pytest.mark.parametrize("hour", [7.5, 8.5, 9.5, 11.5])
def test_times_that_are_more_than_twice_the_shift_apart_get_one_run_each(set_offset, old, new, hour):
    set_offset(old)
    scene = subscribed("0 9,12 * * *")
    scene.until(16, hour)
    set_offset(new)
    scene.outage(1)
    scene.until(16, 23)
    assert scene.queued_days() == [15, 15, 16, 16]
