"""Stops that come after a job has exited with 0, while its pod's phase is still `Running`."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.decide.errors import UnknownRun, WrongState
from slimjobs.core.decide.runs.finishing import MAY_HAVE_FINISHED, logged_finish
from slimjobs.core.decide.runs.stopping import BulkEnding
from slimjobs.core.machine.journal import Journal
from slimjobs.core.ports import ObservedAttempt, ObservedResult, Phase
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events import runs, schedules
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.raft import EntryKind
from slimjobs.projections.runs.selection import Selection
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.views import RunStatus
from slimjobs.projections.work.queries import owing_schedules
from tests.compatibility import frozen_logs
from tests.core.audit.what_if.support.reproduction import check_reproduced
from tests.core.decide.support.log_builder import run_of
from tests.core.decide.support.schedule_clock import ID
from tests.core.machine.support.levels import with_open_runs
from tests.core.machine.support.requests import delete, trigger
from tests.core.machine.support.world_steps import logged, pass_seconds, status_of
from tests.simulation.engine.world import World, definition

RUN = run_of(1)
CANCEL = commands.CancelRun(RUN, internal=True)
FIB = replace(definition(cap=1), on_success=("next",), on_failure=("mend",))
DEFINITIONS = {"fib": FIB, "next": definition(cap=1), "mend": definition(cap=1)}
PROMISED_SECONDS = 30


def new_world(settings=None, **definitions):
    world = World(DEFINITIONS | definitions, settings)
    world.settle()
    return world


def catch_up(world):
    """Take all steps, except those of objects and of the clock."""
    while steps := [
        each for each in world.possible() if getattr(each, "func", each) not in (world.orchestrator.move, world.wake)
    ]:
        steps[0]()


def change(world, *, is_seen=True, **fields):
    """Change the first object."""
    world.orchestrator._change(replace(next(iter(world.orchestrator.objects.values())), **fields))
    if is_seen:
        catch_up(world)


def start(world):
    catch_up(world)
    change(world, phase=Phase.RUNNING, attempts=(ObservedAttempt(1, 1),))


def exit_with_0(world, reason="Completed", **fields):
    change(world, attempts=(ObservedAttempt(1, 1, world.now.wall_ms, 0, reason),), **fields)


def running(**definitions):
    world = new_world(**definitions)
    world.request(trigger(1))
    start(world)
    return world


def exited(**fields):
    world = running()
    exit_with_0(world, **fields)
    return world


def stop(world, command):
    """The response to a command that may have to wait for the orchestrator."""
    token = world.call(command)
    catch_up(world)
    return world.value_of(token)


def ends(world, run=RUN):
    """Settles, and checks that what-if reproduces the log. Returns how the run has ended, and its follow-ups."""
    world.settle()
    world.check_log()
    entries = [each for each in world.disk.history.values() if each.kind is EntryKind.RECORD]
    check_reproduced([(each.index, decode_record(each.payload)) for each in entries])
    outcomes = ["Succeeded" for each in logged(world, runs.RunSucceeded) if each.run == run]
    outcomes += [each.reason for each in logged(world, runs.RunFailed) if each.run == run]
    return [*outcomes, *(each.target for each in logged(world, runs.FollowUpEnqueued) if each.run == run)]


def warnings_of(world):
    return [each.warning for each in logged(world, runs.AttemptEnded) if each.warning]


def test_status_stays_running():
    assert status_of(exited(), 1) is RunStatus.RUNNING


def test_exit_that_level_7_has_recorded_counts_as_a_finish():
    assert logged_finish(frozen_logs.state_of("7-finishing-run").active[RUN]).exit_code == 0


def test_cancellation_is_refused():
    world = exited()
    refusal = stop(world, CANCEL)
    assert isinstance(refusal, WrongState)
    assert "exited with 0" in refusal.detail
    assert ends(world) == ["Succeeded", "next"]
    assert not logged(world, runs.RunStopping)


def test_new_leader_refuses_before_it_has_listed_the_objects():
    world = exited()
    world.crash()
    assert isinstance(world.request(CANCEL), WrongState)
    assert ends(world) == ["Succeeded", "next"]


def test_run_can_still_fail():
    world = exited()
    assert isinstance(stop(world, CANCEL), WrongState)
    exit_with_0(world, runs.INTERRUPTED, phase=Phase.FAILED)
    assert logged(world, runs.RunFailed)[0].reason != runs.CANCELLED
    assert ends(world)[1:] == ["mend"]


def test_bulk_cancellation_skips_it():
    world = exited()
    world.request(trigger(2))
    assert stop(world, commands.EndRuns((RUN, run_of(2)), delete=False, keep_slots=False)).count == 1
    assert (ends(world), ends(world, run_of(2))) == (["Succeeded", "next"], ["Cancelled"])


@pytest.mark.parametrize("command", [delete(1), commands.EndRuns((RUN,), delete=True, keep_slots=False)], ids=type)
def test_deletion_keeps_the_outcome(command):
    world = exited()
    assert isinstance(stop(world, command), commands.Deleted | commands.RunsEnded)
    assert ends(world) == ["Succeeded", "next"]
    assert logged(world, runs.RunDeleted) == [runs.RunDeleted(RUN)]


def test_deletion_keeps_the_result():
    world = running(fib=replace(FIB, keep_result=True))
    exit_with_0(world, has_finished=True, result=ObservedResult(b"42"))
    stop(world, delete(1))
    assert logged(world, runs.ResultKept) == [runs.ResultKept(RUN, b"42")]


def without_pod(world):
    """Restart the node. Meanwhile the pod is removed with its result, and the object completes."""
    world.crash()
    change(world, phase=Phase.SUCCEEDED, attempts=(), result=None, has_finished=None)


def test_result_outlasts_a_restart_and_its_pod():
    world = running(fib=replace(FIB, keep_result=True))
    exit_with_0(world, has_finished=True, result=ObservedResult(b"the answer"))
    frames = list(snapshot_frames(world.machine.state))
    assert b"the answer" not in b"".join(frames)
    assert restore(frames).active[RUN].has_result
    without_pod(world)
    assert ends(world) == ["Succeeded", "next"]
    assert logged(world, runs.ResultKept) == [runs.ResultKept(RUN, b"the answer")]
    assert logged(world, runs.RunSucceeded)[0] == runs.RunSucceeded(RUN)


def test_deletion_waits_for_a_backlog_of_follow_ups(monkeypatch):
    world = exited()
    with monkeypatch.context() as patch:
        patch.setattr(Journal, "has_backlog", lambda *_: True)
        token = world.call(delete(1))
        catch_up(world)
    pass_seconds(world, 1)
    assert world.value_of(token) == commands.Deleted(promised=True)
    assert ends(world) == ["Succeeded", "next"]


def test_refused_deletion_does_not_end_the_run():
    world = exited()
    assert isinstance(stop(world, delete(1, job="next")), UnknownRun)
    assert status_of(world, 1) is RunStatus.RUNNING


@pytest.mark.parametrize("is_restarted", [False, True])
def test_deadline_changes_nothing(is_restarted):
    world = exited()
    change(world, phase=Phase.FAILED, reason="DeadlineExceeded", attempts=(), is_seen=not is_restarted)
    if is_restarted:
        world.crash()
    assert ends(world) == ["Succeeded", "next"]


def test_pod_that_stays_can_be_stopped():
    world = exited()
    pass_seconds(world, PROMISED_SECONDS - 1)
    assert isinstance(stop(world, CANCEL), WrongState)
    pass_seconds(world, 1)
    assert stop(world, CANCEL) == commands.Deleted(promised=True)
    change(world, phase=Phase.FAILED, reason="DeadlineExceeded", ending=True)
    assert ends(world) == ["Succeeded", "next"]


@pytest.mark.parametrize(("reason", "exit_code"), [(runs.INTERRUPTED, 0), ("Evicted", 0), ("Error", 1)])
@pytest.mark.parametrize("seemed_finished", [False, True])
def test_run_that_gets_another_attempt_is_cancelled(reason, exit_code, seemed_finished):
    world = exited() if seemed_finished else running()
    change(world, phase=Phase.PENDING, attempts=(ObservedAttempt(1, 1, 2, exit_code, reason),), has_finished=False)
    assert status_of(world, 1) is RunStatus.PENDING
    change(world, attempts=(), has_finished=None)  # its pod is gone
    assert stop(world, CANCEL) == commands.Deleted(promised=True)
    assert ends(world) == ["Cancelled"]


@pytest.mark.parametrize(
    ("exit_delay_ms", "has_finished", "expected", "warnings"),
    [
        (-500, True, ["Succeeded", "next"], []),
        (-500, None, ["Cancelled"], []),
        (500, True, ["Cancelled"], [MAY_HAVE_FINISHED]),
    ],
    ids=["earlier exit", "exit on the signal, by a slow clock", "later exit"],
)
def test_exit_that_is_seen_after_the_cancellation(exit_delay_ms, has_finished, expected, warnings):
    world = running()
    attempt = ObservedAttempt(1, 1, world.now.wall_ms + exit_delay_ms, 0, "Completed")
    world.call(CANCEL)
    world.settle_node()
    change(world, attempts=(attempt,), has_finished=has_finished)
    change(world, phase=Phase.SUCCEEDED)
    assert ends(world) == expected
    assert warnings_of(world) == warnings


def test_late_exit_that_is_seen_with_the_end_has_a_warning():
    """A runner of release 0.9.0 reports this after a stall, whenever the job has exited."""
    world = running()
    attempt = ObservedAttempt(1, 1, world.now.wall_ms + 2000, 0, "Completed")
    world.call(CANCEL)
    world.settle_node()
    change(world, phase=Phase.SUCCEEDED, attempts=(attempt,), has_finished=True)
    assert ends(world) == ["Cancelled"]
    assert warnings_of(world) == [MAY_HAVE_FINISHED]


@pytest.mark.parametrize("has_background_processes", [False, True])
def test_earlier_exit_that_is_seen_with_the_end_succeeds_without_a_warning(has_background_processes):
    world = running()
    world.orchestrator.finished.add(RUN)  # the runner stalls, and reports the exit only after the stop
    attempt = ObservedAttempt(1, 1, world.now.wall_ms - 500, 0, "Completed")
    world.call(CANCEL)
    world.settle_node()
    if has_background_processes:
        change(world, has_finished=True)
    change(world, phase=Phase.SUCCEEDED, attempts=(attempt,), has_finished=True)
    assert ends(world) == ["Succeeded", "next"]
    assert warnings_of(world) == []


def test_background_processes_get_their_time():
    world = running()
    change(world, has_finished=True)
    assert isinstance(stop(world, CANCEL), WrongState)
    assert ends(world) == ["Succeeded", "next"]


def test_deletion_ends_the_wait_for_background_processes():
    world = running()
    change(world, has_finished=True)
    stop(world, delete(1))
    assert [each.exit_code for each in logged(world, runs.AttemptEnded)] == [0]
    assert ends(world) == ["Succeeded", "next"]


# Groups and schedules -----------------------------------------------------------------------------------------------


def exited_item():
    world = new_world(all=replace(definition(cap=1), command=(), group_of=("fib",)))
    items = (commands.ItemRequest("fib"),) * 2
    world.request(commands.Trigger((commands.RunRequest(RUN, "all", items=items),), internal=True))
    start(world)
    exit_with_0(world)
    return world, *(each.run for each in logged(world, runs.RunEnqueued) if each.group)


@pytest.mark.parametrize(
    ("command", "other"), [(CANCEL, ["Cancelled"]), (delete(1, "all"), [])], ids=["cancel", "delete"]
)
def test_item_of_a_stopped_group_succeeds(command, other):
    world, first, second = exited_item()
    world.call(command)
    catch_up(world)
    assert (ends(world, first), ends(world, second)) == (["Succeeded", "next"], other)
    assert runs.RunStopping(first, runs.CANCELLED) not in logged(world, runs.RunStopping)
    assert logged(world, runs.GroupEnded) == [runs.GroupEnded(RUN, 2, 1)]
    assert (runs.RunDeleted(first) in logged(world, runs.RunDeleted)) == (command is not CANCEL)


def test_bulk_cancellation_does_not_count_a_spared_item():
    world, *items = exited_item()
    selection = Selection()
    for run in (RUN, *items):
        selection.add(world.machine.state, run)
    ending = BulkEnding(selection, delete=False)
    for command in ending.commands():
        ending.confirm(stop(world, command))
    assert ending.count == 2


def test_cancelled_group_stops_a_pod_that_stays():
    world, item, _ = exited_item()
    began_ns = world.now.monotonic_ns
    world.call(CANCEL)
    while runs.RunStopping(item, runs.CANCELLED) not in logged(world, runs.RunStopping):
        assert world.now.monotonic_ns - began_ns < PROMISED_SECONDS * SECOND
        world.wake()
        catch_up(world)
    assert world.now.monotonic_ns - began_ns == PROMISED_SECONDS * SECOND
    assert ends(world, item) == ["Succeeded", "next"]


def scheduled(fib=FIB):
    """A world in which a schedule for every minute has just started a run."""
    world = new_world(fib=fib)
    plan = schedules.Plan("* * * * *", "UTC", concurrency=schedules.ConcurrencyPolicy.REPLACE)
    world.request(commands.AddSchedule(ID, "fib", plan, internal=True))
    while not logged(world, schedules.ScheduleFired):
        pass_seconds(world, 1)
    start(world)
    return world, logged(world, schedules.ScheduleFired)[0].run


@pytest.mark.parametrize(("seconds_before", "is_deleted"), [(2, False), (50, True)], ids=["lags", "stays"])
def test_replace_keeps_the_outcome(seconds_before, is_deleted):
    world, run = scheduled()
    pass_seconds(world, 60 - seconds_before)
    exit_with_0(world)
    pass_seconds(world, seconds_before)
    assert len(logged(world, schedules.ScheduleFired)) == 2
    assert ends(world, run) == ["Succeeded", "next"]
    assert [each.run for each in logged(world, runs.RunDeleted)] == [run] * is_deleted
    assert not list(owing_schedules(world.machine.state, "fib"))


@with_open_runs()
def test_stop_by_an_external_caller_leaves_no_time_owed():
    world, run = scheduled(replace(definition(cap=1), visibility=Visibility.PUBLIC))
    exit_with_0(world)
    pass_seconds(world, PROMISED_SECONDS)
    stop(world, commands.CancelRun(run, internal=False))
    assert logged(world, runs.RunStopping)[0].stays_owed
    assert ends(world, run) == ["Succeeded"]
    assert not list(owing_schedules(world.machine.state, "fib"))
