"""A refusal has no names or counts of jobs that its reader may not see. Every reader of a job sees recorded ones."""

import pytest

from slimjobs.core.decide import commands
from slimjobs.core.decide.decision import Limits
from slimjobs.core.decide.runs.trigger import decide_trigger
from slimjobs.core.decide.schedules.addition import decide_add_schedule
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source, Visibility
from slimjobs.eventlog.events.roles import Grant, Role
from slimjobs.eventlog.events.schedules import Plan, ScheduleId, ScheduleSkipped
from tests.core.decide.support.log_builder import LogBuilder, run_of
from tests.core.machine.support.requests import records_of
from tests.simulation.engine.world import World

DEFINITIONS = {
    "open": Definition(command=("true",), visibility=Visibility.PUBLIC),
    "open-all": Definition(group_of=("open",), visibility=Visibility.PUBLIC),
}
ARGS = Overrides(args=("1",))


@pytest.mark.parametrize(
    ("caller", "has_totals"),
    [
        ({"internal": True}, True),
        ({"internal": False, "grant": Grant(Role.OPERATE, "ops")}, True),
        ({"internal": False, "grant": Grant(Role.OPERATE, "ops", ("open*",))}, False),
        ({"internal": False}, False),
    ],
)
def test_totals_are_for_callers_that_see_all_jobs(caller, has_totals):
    log = LogBuilder()
    log.configure(DEFINITIONS)
    runs = commands.RunRequest(run_of(1), "open", ARGS), commands.RunRequest(run_of(2), "open-all", Overrides())
    trigger = commands.Trigger(runs, **caller)
    schedule = commands.AddSchedule(ScheduleId(run_of(3)), "open", Plan("@yearly", "UTC", overrides=ARGS), **caller)
    refusals = [
        decide_trigger(log.state, trigger, limits, False, log.now)
        for limits in (Limits(queued_jobs=0), Limits(queued_bytes=0), Limits(groups=0))
    ] + [
        decide_add_schedule(log.state, schedule, limits, None, False, log.now)
        for limits in (Limits(schedules=0), Limits(queued_bytes=0))
    ]
    assert ["0" in each.detail.partition("; the limit is 0")[0] for each in refusals] == [has_totals] * 5


@pytest.mark.parametrize(("is_removed", "cause"), [(False, "MaxQueuedJobs"), (True, "'payrolls' was removed")])
def test_skipped_instant_names_no_other_job(is_removed, cause):
    other = Definition(command=("true",), max_queued_jobs=1, depends_on=("absent",))
    world = World({"payroll": other, "payrolls": Definition(group_of=("payroll",))})
    world.settle()
    world.request(commands.Trigger((commands.RunRequest(run_of(1), "payroll", Overrides()),), internal=True))
    world.request(commands.AddSchedule(ScheduleId(run_of(2)), "payrolls", Plan("* * * * *", "UTC"), internal=True))
    if is_removed:
        left = {"default": Definition(), "payroll": other}
        declared = {name: commands.DeclaredDefinition(each, Source.CONFIGURATION) for name, each in left.items()}
        world.request(commands.Configure(declared))
    world.pass_time(60 * SECOND)
    world.settle_node()
    events = [event for record in records_of(world.disk.history.values()) for event in record.events]
    [detail] = [each.detail for each in events if isinstance(each, ScheduleSkipped)]
    assert cause in detail
    assert "'payroll'" not in detail
