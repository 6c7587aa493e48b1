"""The preview of an edit names the times that the schedule then has."""

import random

import pytest
from msgspec.structs import replace

from slimjobs.core.machine.requests.queries import PreviewEdit
from slimjobs.eventlog.events.runs import RunEnqueued
from tests.core.machine.support.catch_up_scene import CATCHING_UP, CatchUpScene, at, daily
from tests.core.machine.support.subscriptions import events, subscribe
from tests.core.machine.support.work_scene import HOUR, JOB

ZONES = ("UTC", "UTC", "Asia/Tokyo", "America/Los_Angeles")


def preview(scene, plan, catches_up=None):
    return scene.world.request(PreviewEdit("dump", scene.schedule(), plan, catches_up, internal=True))


def scheduled_seconds(scene):
    return [each.scheduled_at // 1000 for each in events(scene, RunEnqueued)]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("job", [JOB, CATCHING_UP], ids=["plain", "catching up"])
@pytest.mark.parametrize("is_declared", [False, True])
@pytest.mark.parametrize("seed", range(4))
def test_runs_after_random_moves_are_the_previewed_ones(job, is_declared, seed):
    rng = random.Random(seed)
    scene = CatchUpScene((), job=job)

    def save(plan):
        return scene.declare([plan]) if is_declared else subscribe(scene, plan)

    save(daily())
    for _ in range(6):
        plan = replace(daily(expression=f"7 {rng.randrange(24)} * * *"), time_zone=rng.choice(ZONES))
        before = len(scheduled_seconds(scene))
        effect = preview(scene, plan)
        saved = save(plan)
        if not is_declared:
            assert saved.effect == replace(effect, instants=())
        scene.wait(rng.randrange(1, 30) * HOUR)
        scene.work_off()
        expected = [each // 1000 for each in effect.instants if each <= scene.world.now.wall_ms]
        assert scheduled_seconds(scene)[before:] == expected


def test_preview_works_while_event_level_11_is_held():
    scene = CatchUpScene(event_level=11)
    scene.until(15, 8.5)
    effect = preview(scene, daily(expression="0 8 * * *"))
    assert effect.due_at_once == (at(15, 8),)
    assert effect.instants[:2] == (scene.world.now.wall_ms, at(16, 8))
    subscribe(scene, daily(expression="0 8 * * *"))
    scene.wait(10)
    assert scene.queued_days() == [15]


@pytest.mark.parametrize(
    ("hour", "catches_up", "expected"),
    [
        (8.5, True, {"due_at_once": (at(15, 8),)}),
        (8.5, False, {"passed_over": at(15, 8)}),
        (9.5, True, {"left_out": at(15, 10)}),
        (9.5, False, {"repeated": at(15, 10)}),
    ],
)
@pytest.mark.parametrize("job", [JOB, CATCHING_UP], ids=["plain", "catching up"])
def test_preview_follows_the_key_that_the_same_edit_would_set(job, hour, catches_up, expected):
    scene = CatchUpScene(job=job)
    scene.until(15, hour)
    effect = preview(scene, daily(expression="0 8 * * *" if hour < 9 else "0 10 * * *"), catches_up)
    assert effect == type(effect)(effect.instants, **expected)
