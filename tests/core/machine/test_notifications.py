"""Notifications on one machine: what is sent when, and how each one ends."""

from itertools import pairwise

import msgspec
import pytest

from slimjobs.core.decide.commands import (
    AddSchedule,
    CancelRun,
    DeleteRun,
    EndRuns,
    ItemRequest,
    ResetClock,
    RunRequest,
    Trigger,
)
from slimjobs.core.machine.inputs import Now, WebhooksLoaded
from slimjobs.core.machine.leader.notifier import OUTPUT_WAIT_MS, REQUESTS_PER_WEBHOOK, SHARED_REQUESTS
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.node.event_feed.cursor import EventQuery
from slimjobs.core.node.event_feed.filter import EventFilter, StateResolver
from slimjobs.eventlog.events.definitions import JOB_OUTCOMES, Definition, Parameter, Subscription
from slimjobs.eventlog.events.notifications import (
    GiveUpReason,
    NotificationDelivered,
    NotificationGivenUp,
    WebhookFailing,
)
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, Plan, ScheduleId, ScheduleSkipped
from slimjobs.eventlog.storage.requests import FreeSpace
from slimjobs.projections.metrics.webhooks import WebhookGauges, webhook_gauges
from slimjobs.projections.notifications.health import FAILING_NAMES_KEPT
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.core.machine.support.notifying import SECOND, deliver, end_runs, respond, trigger, wait, work
from tests.core.machine.support.world_steps import logged
from tests.simulation.engine.world import World, definition

FAILED, SUCCEEDED, SKIPPED, FIRST_FAILURE, OVERDUE, RECOVERED, CANCELLED = JOB_OUTCOMES


def notifying(*webhooks, on=(FAILED, SUCCEEDED, SKIPPED), **settings):
    notify = tuple(Subscription(name, on) for name in webhooks or ["ops"])
    job = msgspec.structs.replace(definition(1), notify=notify, keep_failed_output_bytes=0)
    world = World({"job": job}, MachineSettings(**settings))
    wait(world, 1)
    return world


def problems(world):
    return [each for each in world.machine.problems(world.now) if each.startswith("Webhook")]


@pytest.mark.parametrize("outcome", [FAILED, SUCCEEDED])
def test_only_wanted_outcomes_are_sent(outcome):
    world = notifying(on=(outcome,))
    runs = {FAILED: end_runs(world)[0], SUCCEEDED: end_runs(world, succeeds=True)[0]}
    [sent] = deliver(world)
    assert (sent.notification.run, sent.notification.outcome) == (runs[outcome], outcome)
    assert logged(world, NotificationDelivered) == [
        NotificationDelivered(runs[outcome], "job", sent.id, "ops", outcome)
    ]
    world.check_log()


def test_cancelled_and_deleted_runs_notify_nobody():
    world = notifying()
    running, queued, deleted = trigger(world, 3)
    work(world)
    for command in (DeleteRun("job", deleted, True), CancelRun(queued, True), CancelRun(running, True)):
        world.call(command)
    world.settle()
    assert not world.unfinished()
    assert not world.machine.state.notifications.queues


def test_notification_waits_for_commit():
    world = notifying()
    trigger(world)
    work(world)
    while not world.machine.state.notifications.queues:
        work(world)
        world.orchestrator.move(world.orchestrator.moving()[0], succeeds=True)
        world.watch()
    world.pass_time(SECOND)
    assert not world.deliveries
    world.settle_node()
    world.wake()
    assert len(world.deliveries) == 1


def test_restart_repeats_only_what_is_not_recorded():
    world = notifying()
    end_runs(world, 2)
    respond(world, world.deliveries[0])
    [unanswered] = world.deliveries
    world.crash()
    wait(world, 1)
    assert deliver(world) == [unanswered]
    assert len(logged(world, NotificationDelivered)) == 2


def test_dead_receiver_backs_off_and_recovers():
    world = notifying()
    runs, times = end_runs(world, 20), []
    for _ in range(9):
        while not world.deliveries:
            world.wake()
        [started] = world.deliveries
        times.append(world.now.monotonic_ns / SECOND)
        respond(world, started, "refused")
    pauses = [later - earlier for earlier, later in pairwise(times)]
    shares = {pause / full for pause, full in zip(pauses, [1, 2, 4, 8, 16, 32, 60, 60], strict=True)}
    assert all(0.75 <= share <= 1 for share in shares)
    assert len(shares) == len(pauses), "each has its own jitter"
    [problem] = problems(world)
    assert "'ops' has been failing since 20" in problem
    assert problem.endswith("refused. Pending notifications: 20")
    wait(world, 60)
    assert sorted(each.notification.run for each in deliver(world)) == runs
    assert not problems(world)


def test_retry_after_is_honoured_up_to_five_minutes():
    world = notifying()
    end_runs(world)
    for requested, waited in ((30, 30), (10**6, 300)):
        respond(world, world.deliveries[0], "429", requested)
        wait(world, waited - 1)
        assert not world.deliveries
        wait(world, 1)
        assert world.deliveries


def test_rate_limited_webhook_gets_one_request_a_second():
    world = notifying("chat", "ops")
    world.turn(WebhooksLoaded(frozenset({"chat", "ops"}), rate_limited=frozenset({"chat"})))
    end_runs(world, 6)
    assert len(deliver(world, "ops")) == 6
    times = []
    for error in ("", "", "500", "", "", "", ""):
        while not world.deliveries:
            world.wake()
        [started] = world.deliveries
        times.append(world.now.monotonic_ns)
        respond(world, started, error)
    assert [later - earlier for earlier, later in pairwise(times)] == [SECOND] * 6
    assert len(logged(world, NotificationDelivered)) == 12


def test_rejected_notification_holds_back_no_other():
    world = notifying()
    rejected, *others = end_runs(world, 4)
    respond(world, world.deliveries[0], "400")
    wait(world, 1)
    assert [each.notification.run for each in deliver(world)] == [*others, rejected]


def test_deadline_gives_up_on_record():
    world = notifying(notification_deadline_seconds=100)
    [run] = end_runs(world)
    for seconds in (1, 98):
        respond(world, world.deliveries[0], "refused")
        wait(world, seconds)
    respond(world, started := world.deliveries[0], "refused")
    assert not logged(world, NotificationGivenUp)
    wait(world, 1)
    expected = NotificationGivenUp(run, "job", started.id, "ops", FAILED, GiveUpReason.DEADLINE, "refused")
    assert logged(world, NotificationGivenUp) == [expected]
    assert ["has missed notifications" in each for each in problems(world)] == [True]
    wait(world, 3600)
    assert not problems(world)
    assert not world.deliveries


def test_overdue_request_in_flight_sets_no_timer():
    world = notifying(notification_deadline_seconds=100)
    end_runs(world)
    wait(world, 101)
    assert world.machine._parts.leader.notifier.next_due_ms is None
    respond(world, world.deliveries[0], "no response")
    assert len(logged(world, NotificationGivenUp)) == 1


def test_overflow_hits_only_the_longest_queue():
    world = notifying("dead", "ops", max_pending_notifications=10)
    runs = []
    for _ in range(6):
        runs += end_runs(world, 5)
        assert [each.notification.run for each in deliver(world)] == runs[-5:]
    given_up = logged(world, NotificationGivenUp)
    assert {(each.webhook, each.reason) for each in given_up} == {("dead", GiveUpReason.OVERFLOW)}
    assert [each.run for each in given_up] == runs[1:26]  # the first is in flight
    state = world.machine.state
    since = state.notifications.queues["dead"].oldest_since
    rows = WebhookGauges("dead", 5, since, 0, 25), WebhookGauges("ops", 0, -1, 30, 0)
    assert webhook_gauges(state, viewer=ADMINISTRATOR) == rows
    assert webhook_gauges(state, viewer=EXTERNAL) == (WebhookGauges("(hidden)", 5, since, 30, 25),)


def test_overflow_drops_cancellations_first():
    world = notifying(on=(FAILED, CANCELLED), max_pending_notifications=5)
    failed, cancelled = end_runs(world, 3), trigger(world, 6)
    for run in cancelled:
        world.call(DeleteRun("job", run, True))
    failed += end_runs(world, 3)
    assert [each.run for each in logged(world, NotificationGivenUp)] == [*cancelled, failed.pop(1)]  # one is in flight
    assert [each.notification.run for each in deliver(world)] == failed


@pytest.mark.parametrize("delete", [False, True])
@pytest.mark.parametrize("as_group", [False, True])
def test_ending_many_runs_queues_long_notifications_in_small_steps(as_group, delete):
    job = msgspec.structs.replace(
        definition(1),
        parameters=tuple(Parameter(f"{'N' * 120}{number}", default="value", shown=True) for number in range(20)),
        notify=tuple(Subscription(name, (CANCELLED,)) for name in "abcdefgh"),
    )
    world = World(
        {"job": job, "group": Definition(group_of=("job",))}, MachineSettings(max_pending_notifications=10**6)
    )
    wait(world, 1)
    if as_group:
        runs = [RunId(b"the group!")]
        world.call(Trigger((RunRequest(runs[0], "group", items=(ItemRequest(),) * 100),), True))
    else:
        runs = trigger(world, 100)
    work(world)

    world.call(EndRuns(tuple(runs), delete, keep_slots=False))

    queues = world.machine.state.notifications.queues.values()
    assert 0 < sum(len(each) for queue in queues for each in queue.pending.values()) < 1 << 20


def test_dead_receiver_displaces_no_cancellation_of_another():
    jobs = {
        name: msgspec.structs.replace(definition(1), notify=(Subscription(name, (FAILED, CANCELLED)),))
        for name in ("dead", "ops")
    }
    world = World(jobs, MachineSettings(max_pending_notifications=5))
    wait(world, 1)
    end_runs(world, 5, job="dead")
    [run] = trigger(world, job="ops")
    world.call(DeleteRun("ops", run, True))
    wait(world, 1)
    assert [each.notification.run for each in deliver(world)] == [run]


def test_hanging_receivers_leave_a_request_for_each_other():
    world = notifying("a", "b", "c", "ops")
    end_runs(world, 30)
    for started in [each for each in world.deliveries if each.webhook != "ops"]:
        respond(world, started)
    assert sum(each.webhook == "a" for each in world.deliveries) == REQUESTS_PER_WEBHOOK
    assert len(world.deliveries) == SHARED_REQUESTS + 4
    assert len(deliver(world)) == 30
    wait(world, 60)
    assert [each.partition(".")[0] for each in problems(world)] == [f"Webhook '{name}' is behind" for name in "abc"]


def test_full_disk_stops_sending_and_loses_nothing():
    world = notifying()
    end_runs(world, 3)
    world.turn(FreeSpace(0))
    respond(world, world.deliveries[0])
    assert not world.deliveries
    world.turn(FreeSpace(1 << 30))
    wait(world, 1)
    assert len(deliver(world)) == 2
    assert len(logged(world, NotificationDelivered)) == 3


def test_skipped_instants_are_collected():
    world = notifying(on=(SKIPPED,))
    plan = Plan("* * * * *", "UTC", concurrency=ConcurrencyPolicy.FORBID)
    for number in range(3):
        world.request(AddSchedule(ScheduleId(bytes([number]) * 10), "job", plan, True))
    counts = []
    for _ in range(22):
        wait(world, 60)
        wait(world, 0)
        counts += [each.notification.details.count for each in deliver(world)]
    assert counts == [1, 32, 30]
    assert sum(counts) == sum(each.count for each in logged(world, ScheduleSkipped))
    world.check_log()


def test_unknown_webhook_is_listed_and_given_up_once_unused():
    world = notifying()
    world.turn(WebhooksLoaded(frozenset()))
    assert problems(world) == ["Webhook 'ops', which 'job' notifies, is not in this node's configuration"]
    end_runs(world)
    respond(world, world.deliveries[0], "unknown")
    assert not logged(world, NotificationGivenUp)
    world.definitions["job"] = definition(1)
    world.crash()
    world.turn(WebhooksLoaded(frozenset()))
    wait(world, 1)
    assert [each.reason for each in logged(world, NotificationGivenUp)] == [GiveUpReason.WEBHOOK_REMOVED]


def test_clock_reset_moves_the_deadline_but_not_the_content():
    world = notifying(notification_deadline_seconds=100)
    right = world.now.wall_ms
    world.now = Now(right + 10**9, world.now.monotonic_ns)
    end_runs(world)
    respond(world, first := world.deliveries[0], "refused")
    world.now = Now(right, world.now.monotonic_ns)
    world.request(ResetClock())
    wait(world, 1)
    respond(world, second := world.deliveries[0], "refused")
    assert (second.id, second.notification.at) == (first.id, first.notification.at)
    wait(world, 100)
    assert len(logged(world, NotificationGivenUp)) == 1


def test_snapshot_keeps_pending_notifications():
    world = notifying("a", "b")
    end_runs(world, 70)
    state = world.machine.state
    assert [len(queue.pending) for queue in state.notifications.queues.values()] == [70, 70]
    assert restore(snapshot_frames(state)).notifications.queues == state.notifications.queues


def test_external_callers_see_no_event_of_a_private_job():
    world = notifying()
    end_runs(world)
    for error in ("refused", "refused", ""):
        respond(world, world.deliveries[0], error)
        wait(world, 2)
    [failing], [delivered] = logged(world, WebhookFailing), logged(world, NotificationDelivered)
    of_forgotten_run = msgspec.structs.replace(delivered, run=RunId(b"forgotten!"))
    events = (failing, delivered, of_forgotten_run, msgspec.structs.replace(delivered, run=None))
    resolver = StateResolver(world.machine.state)
    internal, external = (EventFilter(resolver, EventQuery(None, each)) for each in (ADMINISTRATOR, EXTERNAL))
    assert [internal.select(event).job for event in events] == [None, "job", "job", "job"]
    assert not any(map(external.select, events))


def with_first_failures(name="job", output_lines=None, **fields):
    notify = (Subscription("ops", (FIRST_FAILURE, RECOVERED), output_lines),)
    world = World({name: msgspec.structs.replace(definition(1), notify=notify, **fields)})
    wait(world, 1)
    return world


def test_failure_is_remembered_beyond_expiry_restart_and_cancellation():
    world = with_first_failures(ttl_seconds_after_finished=1)
    [first] = end_runs(world)
    wait(world, 10)
    world.crash()
    wait(world, 1)
    end_runs(world)
    [recovered] = end_runs(world, succeeds=True)
    world.call(CancelRun(trigger(world, 2)[1], True))
    work(world, succeeds=True)
    assert [each.notification.run for each in deliver(world)] == [first, recovered]


@pytest.mark.slow
def test_names_under_default_fail_and_recover_separately():
    world = with_first_failures("default")
    for job, succeeds in [("one", False), ("two", True), ("two", False), ("one", False), ("one", True)]:
        end_runs(world, succeeds=succeeds, job=job)
    sent = [(each.notification.job, each.notification.outcome) for each in deliver(world)]
    assert sent == [("one", FIRST_FAILURE), ("two", FIRST_FAILURE), ("one", RECOVERED)]
    for number in range(FAILING_NAMES_KEPT):
        end_runs(world, job=f"job-{number}")
    assert len(world.machine.state.health.of("default").failing) == FAILING_NAMES_KEPT


@pytest.mark.parametrize("restarts", [False, True])
def test_notification_waits_until_its_output_is_committed(restarts):
    world = with_first_failures(output_lines=5)
    end_runs(world)
    end_runs(world, succeeds=True)
    if restarts:
        world.crash()
        wait(world, 1)
    while world.output_reads:
        world.read_output(world.output_reads[0])
        assert not world.deliveries
        wait(world, 0)
    sent = [(each.notification.outcome, each.notification.output_lines) for each in deliver(world)]
    assert sent == [(FIRST_FAILURE, 5), (RECOVERED, 5)]


def test_output_that_does_not_come_delays_only_briefly():
    world = with_first_failures(output_lines=5)
    end_runs(world)
    for _ in range(OUTPUT_WAIT_MS // 1000):
        assert not world.deliveries
        wait(world, 1)
    assert len(world.deliveries) == 1


def test_runner_gets_no_outcomes_that_it_may_not_know():
    world = with_first_failures()
    trigger(world)
    world.settle_node()
    assert [each.effect.job.definition.notify for each in world.in_flight] == [()]
