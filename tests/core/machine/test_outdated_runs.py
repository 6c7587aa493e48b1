"""Which runs the remedy of `RunBlocked` takes after a correction. `e2e/test_blocked_runs.py` executes its commands."""

import re
from functools import partial

import pytest
from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionSeverity
from slimjobs.core.decide import commands
from slimjobs.core.machine.attention.blocked_runs import for_viewer
from slimjobs.core.machine.stepping import UNLIMITED, at_once
from slimjobs.eventlog.events.definitions import Definition, Overrides, Requeue
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.runs import parse_run_id, run_id_text
from tests.core.machine.support.pod_scene import NO_SECRET, PodScene
from tests.core.machine.support.work_scene import JOB, MIDNIGHT_MS, MINUTE
from tests.support.work import lines_of

LATER = Overrides(not_before=MIDNIGHT_MS + 3_600_000)
KEYED = Overrides(concurrency_key="acme")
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
    holder = scene.trigger()
    queued = scene.trigger()
    scene.trigger(overrides=LATER)
    scene.send(commands.CancelRun(scene.trigger(), True))
    correct(scene)
    scene.trigger()
    assert named(remedy(scene)) == [queued, holder]
    assert remedy(scene, EXTERNAL).startswith("slimjobs show")


def test_alert_has_no_command_that_could_later_kill_a_running_job():
    scene = new_scene()
    scene.trigger()
    correct(scene)
    [alert] = scene.wait(5 * MINUTE)
    assert alert.data["Began"][0]["Remedy"] == "slimjobs status"
    assert "cancel" not in alert.message.text


def test_runs_of_another_old_definition_are_left_alone():
    scene = new_scene()
    blocked = scene.trigger()
    correct(scene)
    scene.trigger()
    scene.jobs["dump"] = replace(scene.jobs["dump"], description="edited again")
    scene.declare(())
    assert named(remedy(scene)) == [blocked]


def test_run_is_only_cancelled_while_a_newer_one_has_its_work():
    scene = new_scene(replace_queued=True, number_parallel_per_key=1)
    older = run_id_text(scene.trigger(overrides=KEYED))
    correct(scene)
    scene.trigger(overrides=KEYED)
    newest = scene.trigger(overrides=KEYED)
    assert remedy(scene).endswith(f"Newer runs have taken over their work, so cancel them: slimjobs cancel {older}")
    scene.send(commands.CancelRun(newest, True))
    assert remedy(scene).endswith(f"slimjobs retry {older}")


@pytest.mark.parametrize(("end", "is_retried"), [(PodScene.succeed, False), (PodScene.fail, True)])
def test_run_is_retried_unless_its_successor_succeeds(end, is_retried):
    scene = new_scene(replace_queued=True, number_parallel_job=2)
    scene.trigger(overrides=KEYED)
    correct(scene)
    newer = scene.start(scene.trigger(overrides=KEYED))
    assert "slimjobs retry" not in remedy(scene)
    end(scene, newer)
    assert ("slimjobs retry" in remedy(scene)) == is_retried


def test_groups_are_named_instead_of_their_items():
    scene = new_scene()
    groups = [scene.trigger(job="album", items=ITEMS) for _ in range(2)]
    scene.trigger(job="album", items=ITEMS, overrides=LATER)
    correct(scene)
    assert named(remedy(scene)) == groups[::-1]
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


def test_long_queue_is_named_in_parts_and_the_holder_with_its_successor_last():
    scene = new_scene(replace_queued=True)
    holder = scene.trigger(overrides=KEYED)
    successor = scene.trigger(overrides=KEYED)
    queued = [scene.trigger() for _ in range(60)]
    correct(scene)
    assert named(remedy(scene)) == queued[:50]
    assert "'slimjobs status' will name" in remedy(scene)
    for run in queued[:50]:
        scene.send(commands.CancelRun(run, True))
    assert named(remedy(scene)) == [*queued[50:], successor, holder]
    assert remedy(scene).endswith(f"done) && slimjobs cancel {run_id_text(holder)}")


@pytest.mark.parametrize(("job", "overrides"), [("one", Overrides()), ("one", LATER), ("other", Overrides())])
def test_cost_does_not_grow_with_the_queue(job, overrides):
    scene = PodScene(jobs={"default": JOB}, wakes_when_idle=False)
    blocked = scene.trigger(job="one")
    costs = []
    for _ in range(2):
        scene.jobs["default"] = JOB
        scene.declare({})
        requests = tuple(commands.RunRequest(scene.new_id(), job, overrides) for _ in range(600))
        scene.send(commands.Trigger(requests, internal=True))
        scene.jobs["default"] = replace(JOB, command=("corrected",))
        scene.declare({})
        entry = AttentionEntry("RunBlocked", AttentionSeverity.FAULT, "", "", subject=run_id_text(blocked))
        costs.append(lines_of(partial(at_once, for_viewer(scene.state, entry, ADMINISTRATOR, UNLIMITED))))
    assert costs[1] < 1.1 * costs[0]
