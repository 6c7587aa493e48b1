"""Which runs the remedy of `RunBlocked` takes after a correction. `e2e/test_blocked_runs.py` executes its commands."""

import re

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Definition, Overrides, Requeue
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.runs import parse_run_id, run_id_text
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy
from tests.core.machine.support.pod_scene import NO_SECRET, PodScene
from tests.core.machine.support.work_scene import JOB, MIDNIGHT_MS, MINUTE, plan

LATER = Overrides(not_before=MIDNIGHT_MS + 3_600_000)
ITEMS = (commands.ItemRequest(),) * 3


def new_scene(**fields):
    return PodScene(jobs={"dump": replace(JOB, **fields), "album": Definition(group_of=("dump",))})


def correct(scene):
    scene.show(scene.active()[-1], NO_SECRET)
    scene.wait(MINUTE)
    scene.jobs["dump"] = replace(scene.jobs["dump"], command=("corrected",))
    scene.declare(scene.schedules)


def remedy(scene, viewer=ADMINISTRATOR):
    (entry,) = (each for each in scene.entries(viewer) if each.kind == "RunBlocked")
    return entry.remedy


def named(advice):
    assert "slimjobs cancel" in advice
    return list(dict.fromkeys(map(parse_run_id, re.findall(r"\b[a-z2-7]{16}\b", advice))))


def test_unchanged_job_gets_no_commands_that_cancel():
    scene = new_scene()
    scene.show(scene.trigger(), NO_SECRET)
    scene.wait(MINUTE)
    assert remedy(scene).startswith("slimjobs show dump/")


def test_only_due_runs_with_the_old_definition_that_never_started_are_named():
    scene = new_scene(number_parallel_job=2, requeue=Requeue(3, 1000))
    scene.fail(scene.trigger())  # its next try is delayed
    scene.start(scene.trigger())
    waiting = [scene.trigger(), scene.trigger()]
    scene.trigger(overrides=LATER)
    scene.send(commands.CancelRun(scene.trigger(), True))
    correct(scene)
    scene.trigger()
    assert named(remedy(scene)) == waiting
    assert remedy(scene, EXTERNAL).startswith("slimjobs show")
    [alert] = scene.wait(5 * MINUTE)
    assert named(alert.data["Began"][0]["Remedy"]) == waiting


def test_run_whose_work_a_newer_one_has_taken_over_is_only_cancelled():
    scene = new_scene(replace_queued=True, number_parallel_per_key=1)
    older = scene.trigger(overrides=Overrides(concurrency_key="acme"))
    correct(scene)
    scene.trigger(overrides=Overrides(concurrency_key="acme"))
    assert remedy(scene).endswith(f": slimjobs cancel {run_id_text(older)}")


def test_groups_are_named_instead_of_their_items():
    scene = new_scene()
    groups = [scene.trigger(job="album", items=ITEMS) for _ in range(2)]
    scene.trigger(job="album", items=ITEMS, overrides=LATER)
    correct(scene)
    assert named(remedy(scene)) == groups
    assert remedy(scene, Rights(False, Grant(Role.OPERATE, "team", ("dump",)))).startswith("slimjobs show")


@pytest.mark.parametrize("change", [PodScene.start, lambda scene, run: scene.send(commands.CancelRun(run, True))])
def test_group_with_a_started_or_cancelled_item_is_left_to_the_reader(change):
    scene = new_scene(number_parallel_job=2)
    group = scene.trigger(job="album", items=ITEMS)
    change(scene, scene.active()[0])
    single = scene.trigger()
    correct(scene)
    assert named(remedy(scene)) == [single]
    scene.send(commands.CancelRun(single, True))
    assert named(remedy(scene)) == [group]
    assert "If you want that: " in remedy(scene)


def test_long_queue_gets_filters_but_not_in_an_alert():
    scene = new_scene()
    first, *_ = [scene.trigger() for _ in range(60)]
    correct(scene)
    scene.trigger()
    assert "cancel --job dump --status Queued --until 2023-11-15T00:02:00.001Z" in remedy(scene)
    assert "retry --job dump --reason Cancelled --since 2023-11-15T00:03:00.001Z" in remedy(scene)
    assert named(remedy(scene)) == [first]
    [alert] = scene.wait(5 * MINUTE)
    assert "--job" not in alert.message.text
    assert "will name any that these commands leave" in alert.message.text


@pytest.mark.parametrize(
    "spoil",
    [
        lambda scene: scene.trigger(overrides=LATER),
        lambda scene: scene.declare([plan("0 5 * * *", concurrency=ConcurrencyPolicy.REPLACE)]),
    ],
)
def test_filters_that_might_take_other_runs_are_not_advised(spoil):
    scene = new_scene()
    spoil(scene)
    runs = [scene.trigger() for _ in range(60)]
    correct(scene)
    assert named(remedy(scene)) == runs[:50]
