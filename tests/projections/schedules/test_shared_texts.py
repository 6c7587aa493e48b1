"""Ten thousand customers' schedules keep each equal text once."""

import msgspec

from slimjobs.eventlog.events.definitions import Overrides, ParameterValue, Source
from slimjobs.eventlog.events.schedules import Plan, ScheduleId
from slimjobs.projections.schedules.tables import Schedule, Schedules


def decoded_schedule(customer):
    parameters = ParameterValue("CUSTOMER", customer), ParameterValue("FORMAT", "pdf")
    plan = Plan("0 8 * * *", "UTC", Overrides(concurrency_key=customer, parameters=parameters))
    schedule = Schedule(ScheduleId(customer.encode()), "report", Source.API, plan, added_at=0, next_due=1000)
    return msgspec.msgpack.decode(msgspec.msgpack.encode(schedule), type=Schedule)


def test_schedules_share_their_parameters_names_and_a_value_that_is_also_the_key():
    table, customers = Schedules(), ("customer-1", "customer-2")
    for customer in customers:
        table.enter(decoded_schedule(customer))
    assert list(table.by_id.values()) == [decoded_schedule(each) for each in customers]
    first, second = (each.plan.overrides for each in table.by_id.values())
    assert first.parameters[0].name is second.parameters[0].name
    assert first.parameters[0].value is first.concurrency_key
