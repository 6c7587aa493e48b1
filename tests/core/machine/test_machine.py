"""Scenarios with a single node: a full or stalled disk, request timeouts, waiting for a run, deletions."""

from __future__ import annotations

import re

import msgspec
import pytest

from slimjobs.core import ports
from slimjobs.core.decide.commands import Configure, Configured, Deleted, RunsAccepted, Trigger
from slimjobs.core.decide.decision import Limits
from slimjobs.core.decide.errors import DiskFull, Invalid, OutcomeUnknown, Unavailable, UnknownRun
from slimjobs.core.machine.disk_gauge import HEADROOM_BYTES
from slimjobs.core.machine.inputs import Abandoned, CommandRequest, JobObserved, Now, ProblemsReported, Tick, Token
from slimjobs.core.machine.outputs import Response
from slimjobs.core.machine.requests.dispatcher import MAX_WAITING
from slimjobs.core.machine.requests.queries import ListRuns, ShowStatus
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.supervisor.supervisor import FAILURES_TO_REPORT
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.runs import job_object_name, run_id_text
from slimjobs.projections.runs.states import RunState
from slimjobs.projections.runs.tables import MIN_LISTED_SECONDS
from slimjobs.projections.snapshot import state_hash
from slimjobs.projections.views import RunDetail, RunPage, RunStatus, Status, WhyKind
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.requests import delete, show, trigger
from tests.core.machine.support.world_steps import DEFINITIONS, run_until, status_of
from tests.simulation.engine.world import InFlight, World, definition

BIG = Overrides(args=("x" * 10_000,))


@pytest.fixture
def world() -> World:
    world = World(DEFINITIONS)
    world.settle()
    return world


def test_stalled_disk_is_logged_and_not_ready(world: World) -> None:
    world.call(trigger(1))
    world.pass_time(4 * SECOND)
    assert world.machine.ready
    world.pass_time(2 * SECOND)
    assert world.machine.not_ready == "the disk accepts no writes: it is full or does not respond"
    world.write()
    assert world.machine.ready


# Responses ----------------------------------------------------------------------------------------------------------


def test_trigger_response_waits_until_durable(world: World) -> None:
    token = world.call(trigger(1))
    assert token not in world.responses
    world.write()
    assert world.value_of(token) == RunsAccepted((run_of(1),))


def test_record_time_never_goes_back(world: World) -> None:
    before = world.machine.state.at
    world.now = Now(world.now.wall_ms - 3_600_000, world.now.monotonic_ns)
    world.request(trigger(1))
    assert world.machine.state.at == before
    world.turn(Tick())
    status = world.request(ShowStatus(True))
    assert isinstance(status, Status)
    [problem] = status.problems
    assert problem.startswith("The log's time is ahead of this node's clock: ")
    world.turn(Tick())
    assert len([message for message in world.messages if message.startswith("the log's time is ahead")]) == 1


def test_concurrent_triggers_share_one_write(world: World) -> None:
    calls = [CommandRequest(Token(100 + number), trigger(number), "test") for number in range(1, 65)]
    world.pending_requests |= {call.token: call.command for call in calls}
    world.turn(*calls)
    assert len(world.disk.pending) == 1
    world.write()
    assert len([token for token in world.responses if token >= 100]) == 64


@pytest.fixture
def full(world: World) -> World:
    """Both slots are taken, so further runs wait in the queue."""
    world.request(trigger(1, 2))
    return world


def request_together(world: World, *requests: Trigger | ListRuns) -> list[Response]:
    """Send all of these in one call of the machine, and return the responses."""
    tokens = world.call_together(requests)
    world.write()
    return [world.responses[token] for token in tokens]


def test_triggers_that_only_queue_share_a_record(full: World) -> None:
    responses = request_together(full, *(trigger(number) for number in range(10, 74)))
    assert [response.value for response in responses] == [RunsAccepted((run_of(number),)) for number in range(10, 74)]
    assert {response.index for response in responses} == {full.machine.state.index}
    full.check_log()


def test_triggers_of_different_causes_share_no_record(full: World) -> None:
    causes = ("internal", "external", "external", "internal")
    calls = [CommandRequest(Token(100 + number), trigger(number), cause) for number, cause in enumerate(causes, 10)]
    full.pending_requests |= {call.token: call.command for call in calls}
    full.turn(*calls)
    full.write()
    internal, external, another, later = (full.responses[call.token].index for call in calls)
    assert internal < external == another < later


def test_admitting_trigger_has_own_record(world: World) -> None:
    responses = request_together(world, *map(trigger, range(1, 6)))  # two of them get a slot
    first, second, *queued = (response.index for response in responses)
    assert first < second < queued[0]
    assert len(set(queued)) == 1


def test_read_reflects_all_writes_at_its_index(full: World) -> None:
    before, read, after = request_together(full, trigger(10), ListRuns("fib", True), trigger(11))
    assert isinstance(read.value, RunPage)
    assert {row.id for row in read.value.rows} == {run_id_text(run_of(number)) for number in (1, 2, 10)}
    assert before.index == read.index < after.index


def test_refusal_reflects_all_writes_at_its_index(full: World) -> None:
    first, repeated, after = request_together(full, trigger(10), trigger(10), trigger(11))
    assert first.index == repeated.index < after.index


def test_shared_record_size_is_bounded(full: World) -> None:
    responses = request_together(full, *(trigger(number, overrides=BIG) for number in range(10, 34)))
    assert len({response.index for response in responses}) == 4, "six of ten kilobytes fit into one"


def test_read_waits_until_durable(world: World) -> None:
    world.call(trigger(1))
    read = world.query(show(1))
    assert read not in world.responses
    world.write()
    assert isinstance(world.value_of(read), RunDetail)
    assert world.responses[read].index == world.machine.state.index


def test_idle_node_serves_read_at_once(world: World) -> None:
    assert isinstance(world.value_of(world.query(ListRuns("fib", True))), RunPage)


def test_refusal_is_linearizable(world: World) -> None:
    world.call(trigger(1))
    refused = world.call(delete(9))
    assert refused not in world.responses
    world.write()
    assert world.value_of(refused) == UnknownRun("fib", run_of(9))


def test_unconfigured_node_refuses_and_is_not_ready() -> None:
    world = World(DEFINITIONS)
    assert not world.machine.ready
    token = world.call(trigger(1))
    world.settle()
    assert isinstance(world.value_of(token), RunsAccepted), "it waited for the configuration that came before it"
    assert world.machine.ready


def test_invalid_cursor_is_refused(world: World) -> None:
    assert isinstance(world.request(ListRuns("fib", True, cursor="nonsense")), Invalid)


def test_configuration_problems_are_internal(world: World) -> None:
    world.turn(ProblemsReported("configuration", ("no such key",)))
    for internal, problems in ((True, ("no such key",)), (False, ())):
        status = world.request(ShowStatus(internal))
        assert isinstance(status, Status)
        assert status.problems == problems
    world.turn(ProblemsReported("configuration", ()))
    status = world.request(ShowStatus(True))
    assert isinstance(status, Status)
    assert status.problems == ()


# Timeouts -----------------------------------------------------------------------------------------------------------


def stalled_world() -> World:
    """A node whose disk has not responded yet, so it does not lead."""
    return World(DEFINITIONS)


def test_request_without_leader_times_out() -> None:
    world = stalled_world()
    token = world.call(trigger(1))
    world.pass_time(5 * SECOND - 1)
    assert token not in world.responses
    world.pass_time(1)
    assert isinstance(world.value_of(token), Unavailable)
    world.settle()
    assert isinstance(world.request(show(1)), UnknownRun)


def test_machine_wakes_for_request_timeout() -> None:
    world = stalled_world()
    world.call(trigger(1))
    assert world.wake_at == 5 * SECOND


def test_full_request_queue_refuses_at_once() -> None:
    world = stalled_world()
    world.call_together(trigger(number) for number in range(1, MAX_WAITING))
    refused = world.call(trigger(MAX_WAITING))
    assert isinstance(world.value_of(refused), Unavailable)
    assert len(world.responses) == 1


def test_stalled_disk_times_out_with_unknown_outcome(world: World) -> None:
    triggered, read, refused = world.call(trigger(1)), world.query(show(1)), world.call(delete(9))
    deleted = world.call(delete(1))
    world.pass_time(5 * SECOND - 1)
    assert not {triggered, read, refused, deleted} & set(world.responses)
    world.pass_time(1)
    assert world.value_of(triggered) == OutcomeUnknown((run_of(1),))
    assert isinstance(world.value_of(read), Unavailable)
    assert isinstance(world.value_of(refused), Unavailable)
    assert world.value_of(deleted) == OutcomeUnknown()
    world.settle()
    assert isinstance(world.request(show(1)), UnknownRun), "both were done in the end"


def test_commit_at_deadline_succeeds(world: World) -> None:
    token = world.call(trigger(1))
    world.now = msgspec.structs.replace(world.now, monotonic_ns=world.now.monotonic_ns + 5 * SECOND)
    world.write()
    assert isinstance(world.value_of(token), RunsAccepted)


# A full disk --------------------------------------------------------------------------------------------------------


def fill(world: World) -> int:
    """Trigger runs until there is no space for new work. Returns how many were accepted."""
    for number in range(1, 1000):
        if world.request(trigger(number, overrides=BIG)) == DiskFull():
            return number - 1
    raise AssertionError("it never was full")


def test_full_disk_refuses_only_new_work() -> None:
    world = World(DEFINITIONS, free_bytes=HEADROOM_BYTES + 200_000)
    world.settle()
    accepted = fill(world)
    assert accepted > 10
    assert world.request(trigger(2000, overrides=BIG)) == DiskFull()
    assert isinstance(world.request(show(2000)), UnknownRun)
    assert status_of(world, accepted) is RunStatus.QUEUED
    assert world.request(delete(accepted)) == Deleted(promised=True)
    world.settle()
    assert not world.unfinished(), "ends and admissions found space"
    world.check_log()


def test_trigger_waits_for_lagging_disk() -> None:
    world = World(DEFINITIONS, free_bytes=HEADROOM_BYTES + 50_000)
    world.settle()
    tokens = [world.call(trigger(number, overrides=BIG)) for number in range(1, 4)]
    world.disk.writable_bytes += 50_000  # as if a new segment was ready after the first write
    crowded = [world.call(trigger(number, overrides=BIG)) for number in range(4, 8)]
    assert not {*tokens, *crowded} & set(world.responses)
    world.settle()
    responses = [world.value_of(token) for token in tokens + crowded]
    assert all(isinstance(each, RunsAccepted) for each in responses), responses


def test_writes_resume_when_space_returns() -> None:
    world = World(DEFINITIONS, free_bytes=HEADROOM_BYTES + 200_000)
    world.settle()
    fill(world)
    world.turn(world.disk.grow(100_000))
    assert isinstance(world.request(trigger(2000, overrides=BIG)), RunsAccepted)


def test_founding_waits_for_space() -> None:
    world = World(DEFINITIONS, free_bytes=200)
    world.settle_node()
    assert world.machine.state.cluster == ""
    world.turn(world.disk.grow(10 * HEADROOM_BYTES))
    assert world.machine.state.cluster == "c1"
    world.call(Configure({}))
    world.boot()
    world.settle()
    assert isinstance(world.request(trigger(1)), RunsAccepted)
    world.settle()
    world.check()


@pytest.mark.parametrize("writable_bytes", range(0, 3000, 200))
def test_deferred_records_are_written_when_they_fit(world: World, writable_bytes: int) -> None:
    world.request(trigger(1, 2, 3))
    taken = world.disk.writable_bytes - writable_bytes
    world.turn(world.disk.grow(-taken))
    for _ in range(60):
        if steps := [step for step in world.possible() if step != world.wake]:
            steps[0]()
    world.turn(world.disk.grow(taken))
    world.settle()
    world.check()


def test_deferred_readiness_and_admissions_are_written(world: World) -> None:
    world.request(trigger(1, overrides=Overrides(depends_on=("db",))))
    writable_bytes = world.disk.writable_bytes
    world.turn(world.disk.grow(-writable_bytes))
    world.list_services(ports.ObservedService("db", ready=True))
    assert status_of(world, 1) is RunStatus.QUEUED
    world.turn(world.disk.grow(writable_bytes))
    world.settle()
    assert status_of(world, 1) is RunStatus.SUCCEEDED


# Waiting for a run --------------------------------------------------------------------------------------------------


def test_wait_ends_at_status_change(world: World) -> None:
    world.request(trigger(1))
    waiting = world.query(show(1, wait_seconds=30))
    run_until(world, 1, RunStatus.RUNNING)
    detail = world.value_of(waiting)
    assert isinstance(detail, RunDetail)
    assert detail.row.status is RunStatus.RUNNING


def test_wait_ignores_other_runs(world: World) -> None:
    world.request(trigger(1, 2))
    world.call(trigger(3))
    waiting = world.query(show(3, wait_seconds=30))
    world.write()
    assert waiting not in world.responses, "that it is durable now is no change of status"
    run_until(world, 3, RunStatus.PENDING)
    detail = world.value_of(waiting)
    assert isinstance(detail, RunDetail)
    assert detail.row.status is RunStatus.PENDING


def test_wait_times_out(world: World) -> None:
    world.request(trigger(1))
    waiting = world.query(show(1, wait_seconds=2.5))
    world.pass_time(int(2.5 * SECOND) - 1)
    assert waiting not in world.responses
    world.pass_time(1)
    assert isinstance(world.value_of(waiting), RunDetail)


def test_wait_for_ended_run_returns_at_once(world: World) -> None:
    world.request(trigger(1))
    world.settle()
    assert isinstance(world.value_of(world.query(show(1, wait_seconds=30))), RunDetail)


def test_wait_ends_at_deletion(world: World) -> None:
    world.request(trigger(1, 2, 3))
    waiting = world.query(show(3, wait_seconds=30))
    world.request(delete(3))
    assert isinstance(world.value_of(waiting), UnknownRun)


# Otherwise a thousand callers that wait for a run with long arguments would get them a thousand times in one call.
def test_wait_response_omits_definition(world: World) -> None:
    world.request(trigger(1, overrides=BIG))
    waiting = world.query(show(1, wait_seconds=30))
    world.settle()
    for view in (world.value_of(waiting), world.request(show(1, wait_seconds=30))):
        assert isinstance(view, RunDetail)
        assert not view.definition.args
    view = world.request(show(1))
    assert isinstance(view, RunDetail)
    assert view.definition.args == BIG.args


def test_abandoned_request_gets_no_response(world: World) -> None:
    world.request(trigger(1))
    waiting = world.query(show(1, wait_seconds=30))
    world.turn(Abandoned(waiting))
    world.settle()
    assert waiting not in world.responses


# Deleting -----------------------------------------------------------------------------------------------------------


def test_queued_run_deletion_confirmed_when_durable(world: World) -> None:
    world.request(trigger(1, 2, 3))
    token = world.call(delete(3))
    assert token not in world.responses
    world.write()
    assert world.value_of(token) == Deleted(promised=True)


def test_bound_run_deletion_waits_for_orchestrator(world: World) -> None:
    world.request(trigger(1))
    run_until(world, 1, RunStatus.RUNNING)
    token = world.call(delete(1))
    while world.disk.pending:
        world.write()
    assert token not in world.responses
    (sent,) = [each for each in world.in_flight if isinstance(each.effect, ports.Delete)]
    world.arrive(sent)
    assert token not in world.responses
    world.reply(sent)
    assert world.value_of(token) == Deleted(promised=True)


def test_deletion_without_job_confirmed_when_durable(world: World) -> None:
    world.request(trigger(1))
    run_until(world, 1, RunStatus.RUNNING)
    world.orchestrator.vanish(job_object_name("fib", run_of(1)))
    world.watch()
    assert status_of(world, 1) is RunStatus.FAILED
    token = world.call(delete(1))
    assert token not in world.responses
    while world.disk.pending:
        world.write()
    assert world.value_of(token) == Deleted(promised=True)


def test_deletion_is_unconfirmed_after_timeout(world: World) -> None:
    world.request(trigger(1))
    run_until(world, 1, RunStatus.RUNNING)
    token = world.call(delete(1))
    while world.disk.pending:
        world.write()
    world.pass_time(5 * SECOND)
    assert world.value_of(token) == Deleted(promised=False)
    world.settle()
    assert not world.orchestrator.objects


def test_late_job_of_deleted_run_never_starts(world: World) -> None:
    world.request(trigger(1))
    (sent,) = world.in_flight
    assert world.request(delete(1)) == Deleted(promised=True)
    world.arrive(sent)
    world.reply(sent)
    world.settle()
    assert not world.orchestrator.objects
    assert not world.orchestrator.released


def test_late_event_of_lost_creation_is_ignored(world: World) -> None:
    def sent(kind: type[ports.Create | ports.Release]) -> InFlight:
        [found] = [each for each in world.in_flight if isinstance(each.effect, kind)]
        return found

    world.request(trigger(1, 2, job="web"))
    lost = sent(ports.Create)
    world.arrive(lost)
    world.reply(lost, ports.Unavailable("no answer"))
    world.orchestrator.vanish(job_object_name("web", run_of(1)))
    world.wake()
    for kind in (ports.Create, ports.Release):
        world.arrive(sent(kind))
        world.reply(sent(kind))
        world.settle_node()
    world.watch()
    world.settle_node()
    state = world.machine.state
    assert (state.run_state(run_of(1)), state.run_state(run_of(2))) == (RunState.BOUND, RunState.QUEUED)
    world.settle()
    assert len(world.orchestrator.released) == 2


@pytest.mark.parametrize("by_its_caller", [True, False])
def test_job_gone_before_list_frees_its_slot(world: World, by_its_caller: bool) -> None:
    def carry_out_everything() -> None:
        while world.in_flight:
            world.arrive(world.in_flight[0])
            world.reply(world.in_flight[0])
            world.settle_node()

    world.orchestrator.lose_watch()
    world.watch()
    assert world.orchestrator.watch is not None
    assert not world.orchestrator.watch.listed  # the list has begun, and is made when the node gets it
    world.request(trigger(1, 2, job="web"))
    carry_out_everything()
    if by_its_caller:
        world.request(delete(1, "web"))
        carry_out_everything()
    world.orchestrator.vanish(job_object_name("web", run_of(1)))
    world.settle()
    assert world.machine.state.run_state(run_of(2)) is RunState.ENDED


def test_idle_node_deletes_orphan(world: World) -> None:
    name = job_object_name("fib", run_of(9))
    orphan = ports.ObservedJob(name, "uid-9", "c1", run_of(9), ports.Phase.SUSPENDED)
    world.orchestrator._jobs[name] = "fib"
    world.orchestrator._change(orphan)
    world.watch()
    assert not world.in_flight, "a quorum read must confirm the orphan first"
    assert world.wake_at == world.now.monotonic_ns
    world.wake()
    assert [sent.effect for sent in world.in_flight] == [ports.Delete(run_of(9), name, "uid-9", has_expired=True)]


def test_foreign_job_is_left_alone(world: World) -> None:
    name = job_object_name("fib", run_of(9))
    world.orchestrator._jobs[name] = "fib"
    world.orchestrator._change(ports.ObservedJob(name, "uid-9", "another", run_of(9), ports.Phase.SUSPENDED))
    world.request(trigger(9))
    for _ in range(200):
        next(iter(world.possible()))()
    assert world.orchestrator.objects[name].uid == "uid-9"
    detail = world.request(show(9))
    assert isinstance(detail, RunDetail)
    assert [(why.kind, why.detail) for why in detail.why] == [
        (WhyKind.RETRY, f"'{name}' already exists and belongs to somebody else")
    ]


# Effects ------------------------------------------------------------------------------------------------------------


def test_rejected_creation_fails_run_and_frees_slot(world: World) -> None:
    world.request(trigger(1, 2, 3))
    (sent, _) = world.in_flight
    world.reply(sent, ports.Rejected("no such field"))
    world.settle_node()
    detail = world.request(show(1))
    assert isinstance(detail, RunDetail)
    assert (detail.row.status, detail.row.reason) == (RunStatus.FAILED, "CreateRejected")
    assert status_of(world, 3) is RunStatus.PENDING


def test_failed_run_is_logged_once(world: World) -> None:
    world.request(trigger(1))
    (sent,) = world.in_flight
    world.reply(sent, ports.Rejected("no such field"))
    world.settle_node()
    world.crash()
    world.boot()
    world.settle()
    assert status_of(world, 1) is RunStatus.FAILED
    assert world.messages.count("run failed") == 1


def test_transient_error_keeps_slot_and_shows_reason(world: World) -> None:
    world.request(trigger(1))
    (sent,) = world.in_flight
    world.reply(sent, ports.Unavailable("quota exceeded"))
    detail = world.request(show(1))
    assert isinstance(detail, RunDetail)
    assert [(why.kind, why.detail) for why in detail.why] == [(WhyKind.RETRY, "quota exceeded")]
    world.pass_time(3 * SECOND // 2)  # a second, and its jitter
    assert len(world.in_flight) == 1


@pytest.mark.parametrize("kind", [ports.Create, ports.Release])
@pytest.mark.parametrize("ending", ["allowed", "done unanswered", "deleted"])
def test_failing_effect_is_listed_as_problem(
    world: World, kind: type[ports.Create | ports.Release], ending: str
) -> None:
    def problems() -> tuple[str, ...]:
        status = world.request(ShowStatus(internal=True))
        assert isinstance(status, Status)
        return status.problems

    world.request(trigger(1))
    while not any(isinstance(sent.effect, kind) for sent in world.in_flight):
        next(iter(world.possible()))()
    tries: list[InFlight] = []
    for _ in range(FAILURES_TO_REPORT):
        assert problems() == ()
        while not world.in_flight:
            world.wake()
        tries += world.in_flight
        world.reply(tries[-1], ports.Unavailable("forbidden"))
    (problem,) = problems()
    assert re.fullmatch(r"A write to the orchestrator has been failing since 2023-\S+: forbidden", problem)
    if ending == "done unanswered":
        world.arrive(tries[-1])
    elif ending == "deleted":
        world.call(delete(1))
    world.settle()
    world.pass_time(SECOND // 5)  # conditions are recorded at the next tick
    assert problems() == ()


def test_queued_run_shows_error_of_deleted_slot_holder(world: World) -> None:
    world.request(trigger(1, 2, 3))
    while not all(run.uid for run in world.machine.state.active.values()) or world.in_flight:
        next(iter(world.possible()))()
    world.call(delete(1))
    world.write()
    (sent,) = world.in_flight
    world.reply(sent, ports.Unavailable("nothing is deleted on Fridays"))
    detail = world.request(show(3))
    assert isinstance(detail, RunDetail)
    assert [(why.kind, why.ids) for why in detail.why][1:] == [(WhyKind.RETRY, (run_id_text(run_of(1)),))]
    assert detail.why[1].detail == "nothing is deleted on Fridays"


def test_effects_wait_for_commit(world: World) -> None:
    world.call(trigger(1))
    assert not world.in_flight
    world.write()
    world.arrive(world.in_flight[0])
    world.reply(world.in_flight[0])
    assert not world.in_flight, "not released before it is bound in the log"
    world.write()
    assert isinstance(world.in_flight[0].effect, ports.Release)


def test_events_of_earlier_watch_are_ignored(world: World) -> None:
    world.request(trigger(1))
    name = job_object_name("fib", run_of(1))
    world.turn(JobObserved(0, ports.Changed(ports.ObservedJob(name, "uid", "c1", run_of(1), ports.Phase.SUSPENDED))))
    assert not world.disk.pending


# Configuration, dependencies, time ----------------------------------------------------------------------------------


def test_unchanged_configuration_writes_nothing(world: World) -> None:
    before = state_hash(world.machine.state)
    world.crash()
    world.settle()
    assert Configured(changed=False) in [response.value for response in world.responses.values()]
    assert state_hash(world.machine.state) == before


def test_dependency_must_be_observed_after_restart(world: World) -> None:
    world.list_services(ports.ObservedService("db", ready=True))
    world.request(trigger(1, 2, 3, overrides=Overrides(depends_on=("db",))))
    assert len(world.machine.state.active) == 2
    world.crash()
    world.settle()
    assert status_of(world, 3) is RunStatus.QUEUED
    world.list_services(ports.ObservedService("db", ready=True))
    world.settle()
    assert status_of(world, 3) is RunStatus.SUCCEEDED


@pytest.mark.slow
def test_ended_run_expires_after_ttl_and_min_display() -> None:
    world = World({"fib": definition(cap=1, ttl_seconds=0)})
    world.settle()
    world.request(trigger(1))
    world.settle()
    ended = world.now.monotonic_ns
    while world.now.monotonic_ns < ended + MIN_LISTED_SECONDS * SECOND:
        assert isinstance(world.request(show(1)), RunDetail)
        assert world.wake_at is not None
        assert world.wake_at - world.now.monotonic_ns <= SECOND, "the wall clock is looked at every second"
        world.wake()
    world.settle_node()
    assert isinstance(world.request(show(1)), UnknownRun)
    world.settle()
    assert not world.orchestrator.objects


def test_lower_finished_limit_applies_at_restart() -> None:
    world = World(DEFINITIONS)
    for number in range(1, 8):
        world.call(trigger(number))
        world.settle()
    world.settings = MachineSettings(limits=Limits(finished_jobs=2))
    world.crash()
    world.settle()
    assert list(world.machine.state.finished) == [run_of(6), run_of(7)]


def test_idle_node_sets_no_timer(world: World) -> None:
    assert world.wake_at is None
    outputs = world.machine.handle([Tick()], world.now)
    assert len(outputs) == 1


def test_machine_is_deterministic() -> None:
    def run_once() -> tuple[list[Response], bytes]:
        world = World(DEFINITIONS)
        for number in range(1, 20):
            world.call(trigger(number))
            world.settle()
        return list(world.responses.values()), state_hash(world.machine.state)

    assert run_once() == run_once()
