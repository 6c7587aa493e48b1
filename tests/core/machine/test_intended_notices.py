"""Which entries alerts send as notices after a day, and how a dismissal marks them as intended."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.machine.attention.lasting import LASTING_MS, lasting_since
from slimjobs.core.machine.attention.state_entries import StateEntries
from slimjobs.core.machine.requests.queries import Holdups
from slimjobs.eventlog.events.queues import PoolPaused, QueueLimitChanged, QueuePaused, QueueResumed
from slimjobs.eventlog.events.roles import ADMINISTRATOR, Grant, Rights, Role
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy
from slimjobs.projections.schedules.backups import backup_of
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MIDNIGHT_MS, Scene, plan

WORKER, PAUSED = ["WorkLate"], ["SchedulePaused"]
YEARLY = plan("0 0 1 7 *")
NEXT_MONTH = MIDNIGHT_MS + 30_000 * DAY


def lasting(scene):
    """The kinds of the day-old notices, in a state that is restored from a snapshot."""
    state, now = restore(snapshot_frames(scene.state)), scene.world.now.wall_ms
    items = StateEntries(state, ADMINISTRATOR, now, 0).items(state.schedules.by_id.values(), Holdups(), (), ())
    return [each.kind for each in items if now - (lasting_since(state, each) or now) >= LASTING_MS]


def dismiss(scene, job="dump", caller=ADMINISTRATOR):
    return [
        each.kind for each in scene.send(commands.DismissJob(job, only_notices=True, **caller.as_fields())).intended
    ]


def pause(scene, number=0, paused=True):
    scene.send(commands.PauseSchedule("dump", scene.schedule(number), paused=paused, internal=True))


def add_paused(scene, internal=True):
    scene.send(commands.AddSchedule(scene.new_id(), "dump", YEARLY, internal=internal, paused=True))


def test_worker_stays_intended_across_restarts_until_its_job_succeeds():
    scene = Scene()
    run = scene.trigger()
    scene.wait(DAY)
    assert scene.faults() == [("WorkLate", "dump")]
    assert dismiss(scene) == WORKER
    assert scene.faults() == []
    assert scene.notices() == [("WorkLate", "dump")]
    scene.send(commands.CancelRun(run, True))
    scene.fail(scene.trigger())
    scene.trigger()
    scene.outage(2 * DAY)
    assert (lasting(scene), dismiss(scene), lasting(scene)) == ([], [], [])
    scene.fail()
    scene.succeed(scene.trigger())
    scene.trigger()
    scene.wait(DAY + HOUR)
    assert lasting(scene) == WORKER


@pytest.mark.parametrize("policy", [ConcurrencyPolicy.FORBID, ConcurrencyPolicy.REPLACE])
def test_worker_that_a_schedule_keeps_running_stays_intended(policy):
    scene = Scene((plan("0 */6 * * *", concurrency=policy),))
    scene.wait(2 * DAY)
    assert dismiss(scene) == WORKER
    scene.wait(3 * DAY)
    assert (lasting(scene), scene.faults()) == ([], [])


def test_dismissal_of_a_failure_does_not_mark_a_hung_run():
    scene = Scene()
    scene.fail(scene.trigger())
    scene.trigger()
    scene.wait(2 * DAY)
    assert scene.send(commands.DismissJob("dump", True)).intended == ()
    assert scene.faults() == [("WorkLate", "dump")]


def test_run_that_has_just_begun_to_hang_is_not_marked():
    scene = Scene()
    scene.trigger()
    scene.wait(DAY - 1)
    assert dismiss(scene) == []
    scene.wait(1)
    assert lasting(scene) == WORKER


@pytest.mark.parametrize("policy", [None, ConcurrencyPolicy.FORBID])
def test_worker_that_became_a_day_old_during_an_outage_can_be_dismissed_at_once(policy):
    scene = Scene((plan("0 1 15 * *", concurrency=policy),) if policy else ())
    if policy is None:
        scene.trigger()
    scene.wait(2 * HOUR)
    scene.outage(2 * DAY)
    assert dismiss(scene) == WORKER
    scene.wait(2 * HOUR)
    assert lasting(scene) == []


def test_intended_worker_is_a_fault_when_another_run_waits_for_its_slot():
    scene = Scene()
    scene.trigger()
    scene.wait(DAY)
    assert dismiss(scene) == WORKER
    scene.trigger()
    scene.wait(DAY + HOUR)
    assert (scene.faults(), dismiss(scene)) == ([("WorkLate", "dump")], [])


def test_paused_schedule_stays_intended_across_successes_and_edits_until_it_is_resumed():
    scene = Scene((YEARLY,))
    pause(scene)
    scene.wait(DAY)
    assert (lasting(scene), dismiss(scene)) == (PAUSED, PAUSED)
    scene.succeed(scene.trigger())
    scene.declare((plan("0 0 2 7 *"),))
    scene.wait(2 * DAY)
    assert (lasting(scene), scene.notices()) == ([], [("SchedulePaused", "dump")])
    pause(scene, paused=False)
    pause(scene)
    scene.wait(DAY)
    assert lasting(scene) == PAUSED


def test_younger_and_later_pauses_of_the_job_are_not_marked():
    scene = Scene()
    add_paused(scene)
    scene.wait(1)
    add_paused(scene)
    scene.wait(DAY - 1)
    assert dismiss(scene) == PAUSED
    add_paused(scene)
    scene.wait(DAY)
    assert (dismiss(scene), lasting(scene)) == (2 * PAUSED, [])


def test_schedules_of_external_callers_cause_no_notice():
    scene = Scene()
    add_paused(scene, internal=False)
    hanging = plan("0 1 * * *", concurrency=ConcurrencyPolicy.FORBID)
    scene.send(commands.AddSchedule(scene.new_id(), "dump", hanging, internal=False))
    scene.wait(3 * DAY)
    assert (len(scene.active()), lasting(scene)) == (1, [])


@pytest.mark.parametrize(
    ("begin", "end", "kind"),
    [
        (QueuePaused("dump"), QueueResumed("dump"), "QueuePaused"),
        (QueueLimitChanged("dump", 1), QueueLimitChanged("dump"), "QueueLimited"),
    ],
)
def test_restriction_is_marked_only_if_it_has_an_end_and_until_it_ends(begin, end, kind):
    scene = Scene(jobs={"dump": replace(JOB, number_parallel_job=2)})
    planned = commands.RestrictQueue(replace(begin, until_ms=NEXT_MONTH))
    scene.send(commands.RestrictQueue(begin))
    scene.wait(DAY)
    assert dismiss(scene) == []
    scene.send(planned)
    assert (dismiss(scene), lasting(scene), scene.faults()) == ([kind], [], [(kind, "dump")])
    scene.send(commands.RestrictQueue(end))
    scene.send(planned)
    scene.wait(DAY)
    assert lasting(scene) == [kind]


def test_pause_of_a_pool_belongs_to_no_job():
    scene = Scene()
    scene.send(commands.PausePool(PoolPaused("all", NEXT_MONTH)))
    scene.wait(DAY)
    assert (dismiss(scene), lasting(scene)) == ([], ["PoolPaused"])


def test_names_that_fall_back_to_default_are_marked_one_by_one_and_forgotten():
    scene = Scene(jobs={"default": replace(JOB, number_parallel_job=3)})
    first = scene.trigger(job="first")
    scene.trigger(job="second")
    scene.wait(DAY)
    assert (dismiss(scene, "default"), dismiss(scene, "first")) == ([], WORKER)
    scene.succeed(scene.trigger(job="third"))
    assert lasting(scene) == WORKER
    scene.send(commands.DeleteRun("first", first, True))
    assert (dismiss(scene, "second"), list(scene.state.intended)) == (WORKER, ["second"])


def test_role_marks_only_the_job_that_it_names():
    scene = Scene(jobs={"dump": JOB, "other": JOB})
    scene.trigger()
    scene.trigger(job="other")
    scene.wait(DAY)
    operator = Rights(False, Grant(Role.OPERATE, "ops", ("dump",)))
    assert (dismiss(scene, caller=operator), dismiss(scene, "other")) == (WORKER, WORKER)


def test_marks_end_with_their_job():
    scene = Scene((YEARLY,))
    pause(scene)
    scene.wait(DAY)
    assert dismiss(scene) == PAUSED
    scene.jobs = {"other": JOB}
    scene.declare({})
    assert scene.state.intended == {}


def test_restored_pause_is_not_covered_by_an_earlier_dismissal():
    scene = Scene()
    add_paused(scene)
    backup = backup_of(scene.state)
    scene.send(commands.RemoveSchedule("dump", scene.schedule(), internal=True))
    add_paused(scene)
    scene.wait(DAY)
    assert dismiss(scene) == PAUSED
    scene.send(commands.RestoreBackup(backup))
    assert lasting(scene) == 2 * PAUSED


def test_dismissal_under_a_wrong_clock_covers_no_pause_after_the_reset():
    scene = Scene((YEARLY,))
    pause(scene)
    scene.wait(100 * DAY)
    assert dismiss(scene) == PAUSED
    scene.world.now = replace(scene.world.now, wall_ms=MIDNIGHT_MS + 2000 * DAY)
    scene.send(commands.ResetClock())
    add_paused(scene)
    scene.wait(DAY)
    assert lasting(scene) == PAUSED


def test_many_schedules_are_all_marked_and_the_answer_counts_the_rest():
    scene = Scene()
    for _ in range(103):
        add_paused(scene)
    scene.wait(DAY)
    marked = scene.send(commands.DismissJob("dump", True)).intended
    assert (len(marked), marked[-1].text, lasting(scene)) == (101, "3 more schedules are paused", [])
