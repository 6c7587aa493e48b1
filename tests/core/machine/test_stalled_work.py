"""Work that is not being done is listed in `Problems`, and no longer once its cause is gone."""

import pytest

from slimjobs.core.decide.commands import AddSchedule, Configure, DeclaredDefinition, PauseSchedule, RemoveSchedule
from slimjobs.core.decide.decision import Limits
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.problems.problem import LISTED_PER_KIND
from slimjobs.core.machine.problems.stalled_work import (
    DEPENDENCY_WAIT_MS,
    REFUSAL_LISTED_MS,
    StallFinder,
)
from slimjobs.core.machine.requests.queries import ShowStatus
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.node.problem_log import new_problems
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source
from slimjobs.eventlog.events.schedules import Plan, ScheduleId, schedule_id_text
from tests.core.decide.support.log_builder import LogBuilder
from tests.core.machine.support.cluster_steps import NAMES, three_nodes
from tests.core.machine.support.requests import trigger
from tests.simulation.engine.world import World

RUNNABLE = Definition(command=("run",))
ID = ScheduleId(b"schedule-1")
EVERY_MINUTE = Plan("* * * * *", "UTC")


def configure(world, job):
    definitions = {"default": Definition(), job: RUNNABLE}
    world.request(
        Configure({name: DeclaredDefinition(each, Source.CONFIGURATION) for name, each in definitions.items()})
    )


def problems(world):
    return world.request(ShowStatus(internal=True)).problems


def scheduled(*ids, **settings):
    world = World({"fib": RUNNABLE}, MachineSettings(**settings))
    world.settle()
    for schedule in ids:
        world.request(AddSchedule(schedule, "fib", EVERY_MINUTE, internal=True))
    assert problems(world) == ()
    return world


def test_schedule_of_renamed_job_is_listed():
    world = scheduled(ID)
    configure(world, "fibonacci")
    (problem,) = problems(world)
    assert problem.startswith(f"Schedule {schedule_id_text(ID)} of job 'fib' cannot fire: The job 'fib' was removed")
    configure(world, "fib")
    assert problems(world) == ()


def test_paused_or_removed_schedule_is_no_problem():
    world = scheduled(ID)
    configure(world, "fibonacci")
    for command, listed in (
        (PauseSchedule("fib", ID, paused=True, internal=True), 0),
        (PauseSchedule("fib", ID, paused=False, internal=True), 1),
        (RemoveSchedule("fib", ID, internal=True), 0),
    ):
        world.request(command)
        assert len(problems(world)) == listed


def test_list_of_schedules_is_bounded():
    world = scheduled(*(ScheduleId(number.to_bytes(10)) for number in range(LISTED_PER_KIND + 3)))
    configure(world, "fibonacci")
    assert problems(world)[LISTED_PER_KIND:] == ("3 more schedules do not fire",)


def test_refused_instant_is_logged_and_listed():
    world = scheduled(ID, limits=Limits(queued_jobs=1))
    world.request(trigger(1, overrides=Overrides(depends_on=("db",))))
    world.pass_time(60 * SECOND)
    world.settle_node()
    assert "schedule did not fire" in world.messages
    refused, full = problems(world)
    assert "was refused when it was last due" in refused
    assert "SlimFaas__MaxQueuedJobs" in full
    later = Now(world.now.wall_ms + REFUSAL_LISTED_MS, world.now.monotonic_ns)
    assert world.machine.problems(later) == (full,)


def test_long_awaited_dependency_is_listed():
    log, stalled = LogBuilder(), StallFinder(MachineSettings())

    def problems_at(now_ms):
        stalled.observe(log.state, now_ms)
        return [each.text for each in stalled.problems(log.state)]

    log.configure({"fib": Definition(command=("run",), depends_on=("db",))})
    log.depend("db", False)
    assert problems_at(0) == problems_at(DEPENDENCY_WAIT_MS) == []
    log.enqueue("fib")
    assert problems_at(DEPENDENCY_WAIT_MS) == problems_at(2 * DEPENDENCY_WAIT_MS - 1) == []
    (problem,) = problems_at(2 * DEPENDENCY_WAIT_MS)
    assert problem.startswith("Runs have waited over 15 minutes for the dependency 'db'")
    log.depend("db", True)
    assert problems_at(2 * DEPENDENCY_WAIT_MS) == []


def test_list_of_dependencies_is_bounded():
    log, stalled = LogBuilder(), StallFinder(MachineSettings())
    names = tuple(f"db-{number}" for number in range(LISTED_PER_KIND + 3))
    log.configure({"fib": Definition(command=("run",), depends_on=names)})
    for name in names:
        log.depend(name, False)
    log.enqueue("fib")
    for now_ms in (0, DEPENDENCY_WAIT_MS):
        stalled.observe(log.state, now_ms)
    assert [each.text for each in stalled.problems(log.state)][LISTED_PER_KIND:] == [
        "3 more dependencies are not ready"
    ]


@pytest.mark.parametrize(
    ("limits", "of_job", "setting"),
    [(Limits(queued_bytes=1100), None, "SlimFaas__MaxQueuedBytes"), (Limits(), 1, "its MaxQueuedJobs of 1")],
)
def test_every_kind_of_full_queue_is_listed(limits, of_job, setting):
    log, stalled = LogBuilder(), StallFinder(MachineSettings(limits))
    log.configure({"fib": Definition(command=("run",), depends_on=("db",), max_queued_jobs=of_job)})
    assert list(stalled.problems(log.state)) == []
    log.enqueue("fib", Overrides(args=("x" * 1000,)))
    (problem,) = stalled.problems(log.state)
    assert setting in problem.text


def test_growing_queue_is_logged_once():
    log, stalled = LogBuilder(), StallFinder(MachineSettings(Limits(queued_bytes=1100)))
    log.configure({"fib": Definition(command=("run",), depends_on=("db",))})
    log.enqueue("fib", Overrides(args=("x" * 1000,)))
    before = list(stalled.problems(log.state))
    log.enqueue("fib", Overrides(args=("x",)))
    after = list(stalled.problems(log.state))
    assert before != after
    assert new_problems(before, after) == []


def test_leaderless_node_lists_missing_members():
    world = three_nodes()
    for name in NAMES[1:]:
        world.crash(name)
    world.run_for(5)
    token = world.query(NAMES[0], ShowStatus(internal=True), stale=True)
    world.run_until(lambda: token in world.clients.responses)
    expected = "No run is accepted or started: no leader is known; not reachable: node-1, node-2"
    assert world.value_of(token).problems == (expected,)
