"""Jobs with `DoneBy`, and what people do with their runs."""

from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.queues import QueuePaused
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.projections.state import unpack_queued
from tests.core.machine.support.work_scene import JOB, MIDNIGHT_MS, plan

PRIVATE = replace(JOB, visibility=Visibility.PRIVATE)
BY_SIX = replace(PRIVATE, done_by="06:00")
IN_15M = replace(PRIVATE, done_by="15m")
AT_TWO = plan("0 2 * * *")

CHAIN = {
    "import": replace(PRIVATE, on_success=("load",)),
    "load": replace(PRIVATE, on_success=("dump",)),
    "dump": BY_SIX,
}


def at(second):
    return MIDNIGHT_MS + 1000 * second


def wait_until(scene, second):
    return scene.wait(second - (scene.world.now.wall_ms - MIDNIGHT_MS) // 1000)


def late(scene, viewer=ADMINISTRATOR):
    """The count of late work by job. It is 0 if the lateness is only guessed."""
    return {each.job: each.late_count for each in scene.entries(viewer) if each.kind == "WorkLate"}


def late_entry(scene, viewer=ADMINISTRATOR):
    (entry,) = (each for each in scene.entries(viewer) if each.kind == "WorkLate")
    return entry


def run_of(scene, run):
    return scene.state.active_or_finished(run) or unpack_queued(scene.state.queued[run])


def pause_queue(scene, job="dump"):
    scene.send(commands.RestrictQueue(QueuePaused(job)))


def backfill(scene, second, job="dump"):
    request = commands.RunSchedule(job, scene.schedule(job=job), scene.new_id(), True, instant=at(second))
    return scene.send(request).runs[0]


def retry(scene, original):
    """`original` is a `Run`. A route reads the same fields from the history."""
    return scene.trigger(
        job=original.job,
        overrides=original.overrides,
        retry_of=original.run,
        scheduled_at=original.scheduled_at,
        due_time=original.due_time,
    )


def whole(scene, run):
    return scene.state.with_input(run_of(scene, run))


def edit(scene, job="dump", **fields):
    scene.jobs = {**scene.jobs, job: replace(scene.jobs[job], **fields)}
    scene.declare(scene.schedules)
