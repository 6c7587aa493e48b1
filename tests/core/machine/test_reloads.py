"""Reloads that rename and remove jobs and pools: what stays in force, and what is reported."""

import pytest
from msgspec.structs import replace

from slimjobs.core.configuration.cron import Timetable, parse_cron
from slimjobs.core.decide import commands
from slimjobs.core.machine.leader.first_instants import MAX_INSTANTS_PER_TURN
from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.definitions import Definition, Overrides, Requeue, Source
from slimjobs.eventlog.events.queues import PoolPaused, PoolResumed, QueueLimitChanged, QueuePaused, QueueResumed
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.projections.views import RunStatus
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.notifying import work
from tests.core.machine.support.requests import delete, trigger
from tests.core.machine.support.world_steps import run_until
from tests.simulation.engine.world import DEFAULT, World, definition

JOB = definition(cap=5)
OLD, NEW = {"fib": replace(JOB, pool="db")}, {"new": replace(JOB, pool="database")}


def reload(world, jobs, schedules=None, **pools):
    everything = {"default": DEFAULT, **jobs}
    declared = {name: commands.DeclaredDefinition(each, Source.CONFIGURATION) for name, each in everything.items()}
    result = world.request(commands.Configure(declared, schedules or {}, pools=tuple(pools.items())))
    world.pass_time(SECOND)
    return result


def started(jobs, settings=None, **pools):
    world = World({"fib": JOB}, settings or MachineSettings())
    world.settle()
    reload(world, jobs, **pools)
    return world


def problems(world):
    return world.machine.problems(world.now)


def test_renamed_pool_limits_the_runs_of_the_old_job_until_they_have_ended():
    world = started(OLD, db=1)
    world.request(trigger(1, 2, 3, 4, 5))
    assert [reload(world, NEW, database=1).changed for _ in range(2)] == [True, False]
    assert list(world.machine.state.active) == [run_of(1)]
    world.settle()
    assert (len(world.machine.state.queued), world.machine.state.pools.slots) == (0, {"database": 1})
    world.check_log()


def test_pool_that_is_declared_again_stays():
    world = started(OLD, db=1)
    world.request(trigger(1, 2))
    reload(world, {})
    reload(world, {}, db=1)
    world.settle()
    assert world.machine.state.pools.slots == {"db": 1}


@pytest.mark.parametrize(("pool", "jobs"), [("db", {"fib": JOB}), ("all", {})])
def test_limit_that_is_removed_on_purpose_ends_at_once(pool, jobs):
    world = started({"fib": replace(JOB, pool=pool)}, **{pool: 1})
    world.request(trigger(1, 2))
    reload(world, jobs)
    assert (len(world.machine.state.active), world.machine.state.pools.slots) == (2, {})


def test_pause_of_a_removed_job_holds_the_try_of_its_active_run():
    world = started({"fib": replace(JOB, requeue=Requeue(1, 1))})
    world.request(trigger(1))
    run_until(world, 1, RunStatus.RUNNING)
    world.request(commands.RestrictQueue(QueuePaused("fib")))
    reload(world, {})
    work(world, succeeds=False)
    world.pass_time(7200 * SECOND)
    assert len(world.machine.state.queued) == 1
    [problem] = problems(world)
    assert "slimjobs queue resume fib" in problem
    world.request(commands.RestrictQueue(QueueResumed("fib")))
    assert (len(world.machine.state.active), problems(world)) == (1, ())


@pytest.mark.parametrize("restriction", [QueuePaused("fib"), QueueLimitChanged("fib", 1), "schedule"])
def test_pause_that_ended_with_its_job_is_listed_for_an_hour(restriction):
    world = started({})
    reload(world, {"fib": JOB, "other": JOB}, {"fib": (Plan("0 0 1 1 *", "UTC"),)})
    if restriction == "schedule":
        world.request(commands.PauseSchedule("fib", *world.machine.state.schedules.by_id, True, True))
    else:
        world.request(commands.RestrictQueue(restriction))
    assert problems(world) == ()
    reload(world, {"new": JOB})
    [problem] = problems(world)
    assert problem.startswith("Job 'fib' was removed while")
    world.pass_time(3600 * SECOND)
    assert problems(world) == ()


def test_rename_that_is_undone_with_its_pause_intact_is_no_problem():
    world = started({"fib": JOB})
    world.request(commands.RestrictQueue(QueuePaused("fib")))
    world.request(trigger(1))
    reload(world, {"new": JOB})
    reload(world, {"fib": JOB})
    assert problems(world) == ()


def test_pause_of_a_renamed_pool_is_listed_until_it_is_resumed():
    world = started(OLD, db=1)
    for pool in ("db", "all"):
        world.request(commands.PausePool(PoolPaused(pool)))
    assert problems(world) == ()
    reload(world, NEW, database=1)
    [problem] = problems(world)
    assert "slimjobs pool resume db" in problem
    world.request(commands.PausePool(PoolResumed("db")))
    assert problems(world) == ()


@pytest.mark.parametrize(("cap", "key", "is_stuck"), [(1, None, True), (2, None, False), (2, "acme", True)])
def test_groups_that_wait_for_each_other_are_listed(cap, key, is_stuck):
    limits = {"number_parallel_job": cap, "number_parallel_per_key": 1}
    world, overrides = started({}), Overrides(concurrency_key=key)
    world.request(commands.PausePool(PoolPaused("all")))
    for number, (group, item) in enumerate([("one", "two"), ("two", "one")], 1):
        reload(world, {group: Definition(group_of=(item,), **limits), item: replace(JOB, **limits)})
        assert problems(world) == ()
        items = (commands.ItemRequest(item, overrides),)
        request = commands.RunRequest(run_of(number), group, replace(overrides, priority=number), items=items)
        world.request(replace(trigger(), runs=(request,)))
    assert len(problems(world)) == 2 * is_stuck
    world.request(commands.PausePool(PoolResumed("all")))
    work(world, succeeds=True)
    assert len(world.machine.state.groups) == len(problems(world)) == 2 * is_stuck
    world.request(delete(1, "one"))
    world.settle()
    assert (world.machine.state.groups, problems(world)) == ({}, ())


def test_many_new_schedules_are_timed_over_several_turns(monkeypatch):
    world, searches = started({"fib": JOB}), [0]
    handle, next_after = Machine.handle, Timetable.next_after

    def search(*arguments):
        searches[-1] += 1
        return next_after(*arguments)

    monkeypatch.setattr(Machine, "handle", lambda *arguments: searches.append(0) or handle(*arguments))
    monkeypatch.setattr(Timetable, "next_after", search)
    for word in ("added", "changed"):
        plans = tuple(Plan(f"{n % 60} {n // 60} 29 2 *", "UTC", Overrides(args=(word,))) for n in range(120))
        assert reload(world, {"fib": JOB}, {"fib": plans}).changed
        assert (max(searches), sum(searches)) == (MAX_INSTANTS_PER_TURN, len(plans))
    expected = [Timetable(parse_cron(each.expression), "UTC").next_after(world.now.wall_ms) for each in plans]
    assert [each.next_due for each in world.machine.state.schedules.of("fib")] == expected
