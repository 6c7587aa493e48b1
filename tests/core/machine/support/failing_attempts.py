"""Drives one machine whose attempts all fail."""

from __future__ import annotations

from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.runs import RunId


def run_id(number):
    return RunId(number.to_bytes(10))


def work(world):
    """Do all that needs neither time nor a read of output. Every attempt fails."""
    while True:
        moving = world.orchestrator.moving()
        if world.disk.pending:
            world.write()
        elif world.in_flight:
            world.arrive(world.in_flight[0])
            world.reply(world.in_flight[0])
        elif world.orchestrator.watch is not None and world.orchestrator.watch.ahead:
            world.watch()
        elif moving:
            world.orchestrator.move(moving[0], succeeds=False)
        else:
            return


def wait(world, seconds):
    for _ in range(seconds):
        world.pass_time(SECOND)
        work(world)
