"""Steps of a `World` whose jobs notify webhooks."""

from itertools import count

from slimjobs.core.decide.commands import RunRequest, Trigger
from slimjobs.core.machine.inputs import DeliveryEnded
from slimjobs.eventlog.events.runs import RunId

SECOND = 10**9
NUMBERS = count()


def work(world, succeeds=None):
    """Do all that needs neither time nor a receiver. Runs end only if `succeeds` says how."""
    while True:
        if world.disk.pending:
            world.write()
        elif world.in_flight:
            world.arrive(world.in_flight[0])
            world.reply(world.in_flight[0])
        elif world.orchestrator.watch is not None and world.orchestrator.watch.ahead:
            world.watch()
        elif succeeds is not None and (moving := world.orchestrator.moving()):
            world.orchestrator.move(moving[0], succeeds=succeeds)
        else:
            return


def wait(world, seconds):
    work(world)
    world.pass_time(seconds * SECOND)
    work(world)


def trigger(world, runs=1, job="job"):
    ids = [RunId(next(NUMBERS).to_bytes(10)) for _ in range(runs)]
    world.call(Trigger(tuple(RunRequest(run, job) for run in ids), True))
    return ids


def end_runs(world, runs=1, succeeds=False, job="job"):
    ids = trigger(world, runs, job)
    work(world, succeeds)
    wait(world, 0)
    return ids


def respond(world, started, error="", retry_after=0):
    world.deliveries.remove(started)
    world.turn(DeliveryEnded(started.webhook, started.id, error, retry_after))
    work(world)


def deliver(world, webhook="ops"):
    """Accept the requests to a webhook until none follows, and return them."""
    received = []
    while started := next((each for each in world.deliveries if each.webhook == webhook), None):
        received.append(started)
        respond(world, started)
    return received
