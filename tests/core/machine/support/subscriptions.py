"""Daily reports for customers, in a `Scene`."""

from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.definitions import Parameter
from tests.core.machine.support.requests import records_of
from tests.core.machine.support.work_scene import HOUR, JOB, MIDNIGHT_MS, plan

NINE = MIDNIGHT_MS + 9 * HOUR * 1000
NEEDS_FORMAT = replace(JOB, parameters=(Parameter("FORMAT", required=True),))
ACME = id_of_alias("dump", "acme")


def report(customer="acme", expression="0 9 * * *", deadline=6 * HOUR, **fields):
    return plan(expression, customer, starting_deadline_seconds=deadline, **fields)


def subscribe(scene, wanted, job="dump", **fields):
    alias = wanted.overrides.args[0]
    return scene.send(commands.SetSchedule(id_of_alias(job, alias), job, wanted, internal=True, alias=alias, **fields))


def pause_and_resume(scene):
    scene.send(commands.PauseSchedule("dump", ACME, True, internal=True))
    scene.send(commands.PauseSchedule("dump", ACME, False, internal=True))


def remove_and_set_again(scene):
    scene.send(commands.RemoveSchedule("dump", ACME, internal=True))
    subscribe(scene, report())


def deploy(scene, job, name="dump"):
    scene.jobs = scene.jobs | {name: job}
    scene.declare(scene.schedules)


def events(scene, kind):
    records = records_of(scene.world.disk.history.values())
    return [each for record in records for each in record.events if isinstance(each, kind)]
