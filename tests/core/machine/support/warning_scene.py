"""Gives the jobs of a scene the successes by which an early warning judges them."""

from msgspec.structs import replace

from tests.core.machine.support.work_scene import DAY, JOB

BY_SIX = replace(JOB, done_by="06:00")


def with_successes(scene, takes):
    """`takes` has each job's seconds: a list, or a number for three equal successes. It ends at the next midnight.

    Meanwhile the jobs have no deadlines, follow-ups or items.
    """
    jobs = scene.jobs
    scene.jobs = {name: replace(job, done_by=None, on_success=(), group_of=()) for name, job in jobs.items()}
    scene.declare(())
    for job, seconds in takes.items():
        for each in seconds if isinstance(seconds, list) else [seconds] * 3:
            run = scene.trigger(job=job)
            scene.wait(each)
            scene.succeed(run)
    scene.jobs = jobs
    scene.declare(())
    scene.wait(DAY - scene.world.now.wall_ms // 1000 % DAY)
    return scene
