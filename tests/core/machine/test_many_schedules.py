"""What is done for one customer does not read the schedules of all others."""

import pytest

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.aliases import id_of_alias
from tests.core.machine.support.work_scene import HOUR, Scene, plan
from tests.support.work import lines_of

FEW, MANY = 4, 24


def report(customer, times="0 8 * * *"):
    return plan(times, f"{customer:03}")


def setting(customer, wanted):
    alias = f"customer-{customer}"
    return commands.SetSchedule(id_of_alias("dump", alias), "dump", wanted, internal=True, alias=alias)


def with_customers(count):
    """The first ones are due at eight, and the last one at seven."""
    scene = Scene()
    for customer in range(count):
        scene.send(setting(customer, report(customer)))
    scene.send(setting(count, report(count, "0 7 * * *")))
    return scene


REQUESTS = {
    "new": lambda last: setting(last + 1, report(last + 1)),
    "unchanged": lambda last: setting(last, report(last, "0 7 * * *")),
    "changed": lambda last: setting(last, report(last)),
    "added": lambda last: commands.AddSchedule(bytes(10), "dump", report(last + 1), internal=True),
    "double": lambda last: commands.AddSchedule(bytes(10), "dump", report(last, "0 7 * * *"), internal=True),
}


@pytest.mark.parametrize("kind", REQUESTS)
def test_request_costs_the_same_beside_more_schedules(kind):
    def lines(count):
        scene = with_customers(count)
        return lines_of(lambda: scene.send(REQUESTS[kind](count)))

    few = lines(FEW)
    assert lines(MANY) - few < MANY - FEW


def test_run_ends_at_the_same_cost_while_another_customer_is_failing():
    def lines(count):
        scene = with_customers(count)
        scene.wait(7 * HOUR)
        scene.fail()
        scene.wait(HOUR)
        scene.succeed()
        return lines_of(scene.succeed)

    few = lines(FEW)
    assert lines(MANY) - few < MANY - FEW


def test_retry_compares_no_input_if_a_schedule_knows_the_failed_run():
    def lines(count):
        scene = with_customers(count)
        scene.wait(7 * HOUR)
        failed, instant = scene.fail(), scene.world.now.wall_ms
        scene.wait(HOUR)
        return lines_of(lambda: scene.trigger(f"{count:03}", retry_of=failed, scheduled_at=instant))

    few = lines(FEW)
    assert lines(MANY) - few < 6 * (MANY - FEW)  # it still looks for the run's id in each schedule that owes a time
