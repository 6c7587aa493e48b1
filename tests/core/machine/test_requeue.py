"""`Requeue` and early starts on one machine. `check_log` also checks that each failure is requeued once."""

from functools import partial

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands, errors
from slimjobs.core.decide.clock import decide_clock_reset
from slimjobs.core.decide.recovery import recover
from slimjobs.core.decide.runs.requeue import delay_ms, delay_range
from slimjobs.core.machine.requests.queries import ShowRun
from slimjobs.core.retries import describe_exhausted
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.definitions import NotifyOutcome, Overrides, Requeue, Subscription, Visibility
from slimjobs.eventlog.events.queues import QueuePaused, QueueResumed
from slimjobs.eventlog.events.roles import Grant, Role
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, Plan, ScheduleId
from slimjobs.projections.fold import apply_events, begin_record
from slimjobs.projections.runs import tables
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.state import unpack_queued
from slimjobs.projections.views import RunStatus
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.notifying import deliver, work
from tests.core.machine.support.requests import show, trigger
from tests.core.machine.support.world_steps import configure, logged, run_until
from tests.simulation.engine.world import World, definition

ONE = definition(1, 3600)
FLAKY = replace(ONE, requeue=Requeue(2, 30), on_failure=("mend",))
DAY_MS = 86_400_000
EXIT_1 = "Error with exit code 1"
ONLY_ATTEMPT = describe_exhausted(1, "Error", 1)


def running(**keys):
    world = World({"fib": replace(FLAKY, **keys), "mend": ONE})
    world.settle()
    world.request(trigger(1, overrides=Overrides(args=("7",))))
    run_until(world, 1, RunStatus.RUNNING)
    return world


def fail(world):
    """Fails all that runs, and returns the queued runs."""
    work(world, succeeds=False)
    world.check_log()
    return [world.request(ShowRun("fib", run, True)) for run in list(world.machine.state.queued)]


def test_delays_grow_and_only_the_last_failure_has_follow_ups():
    world = running()
    for number, seconds in ((1, 30), (2, 60)):
        [waiting] = fail(world)
        assert 1000 * seconds <= waiting.row.not_before_timestamp - waiting.row.in_queue_timestamp <= 1250 * seconds
        assert waiting.why[0].detail.startswith(f"This is try {number + 1} of 3")
        assert world.machine.state.queues["fib"].free == 1
        assert "mend" not in world.machine.state.jobs
        world.pass_time(2 * seconds * SECOND)
    assert fail(world) == []
    queues = world.machine.state.queues
    assert (queues["fib"].counters.requeued, queues["mend"].counters.accepted) == (2, 1)


@pytest.mark.parametrize(
    ("first", "requeues", "seconds"),
    [(40, 0, (40, 50)), (40, 3, (320, 400)), (40, 999, (2880, 3600)), (7200, 5, (7200, 7200))],
)
def test_delay_is_bounded(first, requeues, seconds):
    assert delay_range(Requeue(1000, first), requeues) == (1000 * seconds[0], 1000 * seconds[1])


def test_delay_has_jitter():
    assert len({delay_ms(FLAKY.requeue, 0, run_of(number)) for number in range(10)}) == 10


@pytest.mark.parametrize(("code", "tries"), [(1, 0), (2, 1)])
def test_excepted_exit_code_is_final(code, tries):
    assert len(fail(running(requeue=Requeue(2, 30, (code,))))) == tries


@pytest.mark.parametrize(
    ("detail", "policy", "expected"),
    [
        (ONLY_ATTEMPT, Requeue(1, 30), [f"try {n} of 2 failed: {EXIT_1}" for n in (1, 2)]),
        (ONLY_ATTEMPT, Requeue(1, 30, (1,)), ["try 1 of 2 failed, which ExceptExitCodes makes final: " + EXIT_1]),
        (ONLY_ATTEMPT, None, [ONLY_ATTEMPT]),
        ("too slow", Requeue(1, 30), ["try 1 of 2 failed: too slow", "try 2 of 2 failed: too slow"]),
        ("", Requeue(1, 30), ["try 1 of 2 failed", "try 2 of 2 failed"]),
    ],
)
def test_failure_names_its_try(detail, policy, expected, monkeypatch):
    world = running(requeue=policy, on_failure=())
    change = world.orchestrator._change
    monkeypatch.setattr(world.orchestrator, "_change", lambda job: change(replace(job, detail=detail)))
    while fail(world):
        world.pass_time(100 * SECOND)
    assert [each.detail for each in logged(world, runs.RunFailed)] == expected


def test_notification_knows_the_earlier_tries():
    world = running(requeue=Requeue(1, 30), notify=(Subscription("ops", (NotifyOutcome.FAILED,)),))
    while fail(world):
        world.pass_time(100 * SECOND)
    assert [each.notification.requeues for each in deliver(world)] == [1]


def test_try_keeps_the_version_and_respects_a_pause():
    world = running()
    configure(world, fib=replace(ONE, image="other"))
    world.request(commands.RestrictQueue(QueuePaused("fib")))
    fail(world)
    world.pass_time(100 * SECOND)
    [waiting] = fail(world)
    assert (waiting.definition.image, waiting.definition.args, waiting.row.requeues) == (FLAKY.image, ("7",), 1)
    world.request(commands.RestrictQueue(QueueResumed("fib")))
    assert [each.row.requeues for each in fail(world)] == [2]


def test_cancellation_and_recovery_are_final():
    world = running()
    assert not any(isinstance(each, runs.RunEnqueued) for each in recover(world.machine.state, "c2", "a", 1))
    world.call(commands.CancelRun(run_of(1), True))
    assert fail(world) == []
    assert world.request(show(1)).row.reason == runs.CANCELLED


@pytest.mark.parametrize("kept", [0, 1])
@pytest.mark.parametrize("steps", range(5))
def test_crash_repeats_no_try(steps, kept):
    world = running()
    world.orchestrator.move(next(iter(world.orchestrator.objects)), succeeds=False)
    for _ in range(steps):
        for step in world.possible()[:1]:
            step()
    world.crash(kept)
    world.settle()
    world.check_log()
    assert list(world.machine.state.finished) == [run_of(1), runs.parse_run_id(world.request(show(1)).row.requeued_as)]


@pytest.mark.parametrize("cause", ["MaxQueuedJobs", "disk is full"])
def test_dropped_try_makes_the_failure_final(cause):
    world = running(max_queued_jobs=1)
    if cause == "MaxQueuedJobs":
        world.request(trigger(2, overrides=Overrides(not_before=world.machine.state.at + DAY_MS)))
    else:
        world.turn(world.disk.grow(500_000 - world.disk.writable_bytes))
    fail(world)
    failed = world.request(show(1))
    assert [cause in each.detail for each in failed.events if each.type == "RequeueDropped"] == [True]
    assert [each.job for each in failed.follow_ups] == ["mend"]
    assert world.machine.state.queues["fib"].counters.requeues_dropped == 1


def test_forbid_counts_the_waiting_try():
    world = World({"fib": replace(ONE, requeue=Requeue(1, 600))})
    world.settle()
    plan = Plan("* * * * *", "UTC", concurrency=ConcurrencyPolicy.FORBID)
    world.request(commands.AddSchedule(ScheduleId(b"schedule-1"), "fib", plan, True))
    for _ in range(3):
        world.pass_time(60 * SECOND)
        assert [each.row.requeues for each in fail(world)] == [1]


def test_start_can_be_repeated_and_names_the_next_try():
    world = running()
    [waiting] = fail(world)
    assert waiting.row.id in world.request(commands.StartRun(run_of(1), True)).detail
    run = runs.parse_run_id(waiting.row.id)
    assert isinstance(world.request(commands.StartRun(run, internal=False)), errors.UnknownRun)
    assert [world.request(commands.StartRun(run, True)) for _ in range(2)] == [commands.DelayEnded()] * 2
    assert run not in world.machine.state.queued


def test_clock_reset_delays_neither_a_try_nor_a_started_run():
    world = running()
    fail(world)
    world.request(commands.RestrictQueue(QueuePaused("fib")))
    state = world.machine.state
    for number in (2, 3):
        world.request(trigger(number, overrides=Overrides(not_before=state.at + DAY_MS)))
    world.request(commands.StartRun(run_of(2), True))
    reset = decide_clock_reset(state, state.at - DAY_MS)
    begin_record(state, state.index + 1, reset.result.to_ms)
    apply_events(state, reset.events)
    assert [unpack_queued(each).is_delayed for each in state.queued.values()] == [False, False, True]


def keyed(number, caller, **overrides):
    request = commands.RunRequest(run_of(number), "fib", Overrides(concurrency_key="a", **overrides))
    grant = None if caller in ("admin", "external") else Grant(Role.TRIGGER, caller)
    return commands.Trigger((request,), caller == "admin", grant=grant)


def running_with_key(caller):
    job = replace(FLAKY, on_failure=(), replace_queued=True, visibility=Visibility.PUBLIC)
    world = World({"fib": replace(job, allowed_overrides=("ConcurrencyKey",))})
    world.settle()
    world.request(keyed(1, caller))
    run_until(world, 1, RunStatus.RUNNING)
    world.request(commands.RestrictQueue(QueuePaused("fib")))
    return world


@pytest.mark.parametrize("is_active", [False, True])
@pytest.mark.parametrize("first", ["admin", "ci", "other", "external"])
@pytest.mark.parametrize(
    ("second", "replaces"),
    [("admin", {"admin", "ci", "other", "external"}), ("ci", {"ci", "external"}), ("external", {"external"})],
)
def test_try_is_replaced_where_its_first_run_could_be(first, second, replaces, is_active):
    world = running_with_key(first)
    if not is_active:
        fail(world)
    world.request(keyed(2, second))
    assert restore(snapshot_frames(world.machine.state)).active == world.machine.state.active
    assert len(fail(world)) == (1 if first in replaces else 2)
    assert run_of(2) in world.machine.state.queued


def test_replacement_of_a_try_keeps_its_own_delay():
    world = running_with_key("admin")
    fail(world)
    world.request(keyed(2, "admin", not_before=(due := world.machine.state.at + DAY_MS)))
    assert [each.row.not_before_timestamp for each in fail(world)] == [due]


@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.parametrize("kind", [commands.CancelRun, partial(commands.DeleteRun, "fib")], ids=["cancel", "delete"])
def test_stopping_a_forgotten_run_ends_its_try(kind, is_running, monkeypatch):
    monkeypatch.setattr(tables, "TOMBSTONES_KEPT", 1)
    world = running(ttl_seconds_after_finished=0)
    fail(world)
    world.pass_time(60 * SECOND)
    fail(world)
    world.pass_time((80 if is_running else 20) * SECOND)
    state = world.machine.state
    assert (state.run_state(run_of(1)), len(state.active), len(state.queued)) == (None, is_running, not is_running)
    assert world.request(kind(run_of(1), False, grant=Grant(Role.OPERATE, "ci", ("mend",)))).detail
    assert world.request(kind(run_of(1), True)) == commands.Deleted(promised=True)
    assert world.request(kind(run_of(1), True, repeated=True)) == commands.Deleted(promised=True)
    assert (fail(world), state.active, state.queues["mend"].counters.accepted) == ([], {}, 0)
