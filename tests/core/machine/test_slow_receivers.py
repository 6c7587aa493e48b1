"""Requests that time out, in virtual time: a slow handler holds back no others, and a silent receiver is spared."""

from typing import NamedTuple

import msgspec
import pytest

from slimjobs.core.machine.inputs import DeliveryEnded
from slimjobs.core.machine.outputs import StartDelivery
from slimjobs.eventlog.events.definitions import NotifyOutcome, Subscription
from tests.core.machine.support.notifying import SECOND, end_runs, wait, work
from tests.simulation.engine.world import World, definition

TIMEOUT_SECONDS = 15


class Request(NamedTuple):
    second: float
    run: bytes


class Application:
    """A node, and a receiver that responds at once, unless it `is_down` or the run is one of `slow`."""

    def __init__(self):
        notify = (Subscription("app", (NotifyOutcome.FAILED,)),)
        self.world = World({"job": msgspec.structs.replace(definition(1), notify=notify, keep_failed_output_bytes=0)})
        self.is_down = False
        self.slow = set()
        self.failing = set()
        self.requests: list[Request] = []
        self.hanging: list[tuple[int, StartDelivery]] = []
        wait(self.world, 1)

    @property
    def second(self):
        return self.world.now.monotonic_ns / SECOND

    def end_slow_runs(self, count):
        self.slow.update(end_runs(self.world, count))

    def delays(self, count, seconds_apart):
        """End that many runs, and return after how many seconds each was first sent."""
        ended_at = {}
        for _ in range(count):
            self.receive(seconds_apart)
            [run] = end_runs(self.world)
            ended_at[run] = self.second
        self.receive(100)
        return [self.seconds_of(run)[0] - second for run, second in ended_at.items()]

    def seconds_of(self, run):
        return [each.second for each in self.requests if each.run == run]

    def receive(self, seconds):
        """Time passes only up to the node's timers and the timeouts of its requests."""
        world = self.world
        end_ns = world.now.monotonic_ns + round(seconds * SECOND)
        while True:
            self._respond()
            if world.now.monotonic_ns >= end_ns:
                return
            next_ns = min(world.wake_at or end_ns, end_ns, *(at_ns for at_ns, _ in self.hanging))
            world.pass_time(max(next_ns - world.now.monotonic_ns, 0))
            work(world)

    def _respond(self):
        world = self.world
        while self.hanging and self.hanging[0][0] <= world.now.monotonic_ns:
            _, started = self.hanging.pop(0)
            world.turn(DeliveryEnded("app", started.id, "no response", is_timeout=True))
            work(world)
        while world.deliveries:
            started = world.deliveries.pop(0)
            run = started.notification.run
            self.requests.append(Request(self.second, run))
            if self.is_down or run in self.slow:
                self.hanging.append((world.now.monotonic_ns + TIMEOUT_SECONDS * SECOND, started))
            else:
                error = "status 500" if run in self.failing else ""
                world.turn(DeliveryEnded("app", started.id, error, delays_others=False))
                work(world)


@pytest.fixture
def app():
    return Application()


@pytest.mark.parametrize("slow", [1, 3, 7])
def test_slow_handlers_delay_no_other_notification(app, slow):
    app.end_slow_runs(slow)
    assert max(app.delays(60, seconds_apart=2)) == 0


def test_slow_handler_delays_no_rare_notification(app):
    app.end_slow_runs(1)
    assert max(app.delays(20, seconds_apart=37)) == 0


@pytest.mark.slow
def test_repeats_of_many_slow_notifications_leave_room_for_others(app):
    for _ in range(12):
        app.end_slow_runs(1)
        app.delays(1, seconds_apart=2)
    assert max(app.delays(60, seconds_apart=5)) == 0


def test_every_slow_notification_is_repeated_until_it_arrives(app):
    app.end_slow_runs(3)
    app.delays(10, seconds_apart=10)
    assert min(len(app.seconds_of(run)) for run in app.slow) >= 3
    app.slow.clear()
    app.receive(300)
    assert not any(queue.pending for queue in app.world.machine.state.notifications.queues.values())


def test_rejected_notification_is_repeated_while_a_slow_one_is_in_flight(app):
    app.end_slow_runs(1)
    app.receive(2)
    [rejected] = end_runs(app.world)
    app.failing.add(rejected)
    app.receive(2)
    first, second = app.seconds_of(rejected)
    assert second - first <= 1


@pytest.mark.parametrize("slow", [0, 3])
@pytest.mark.parametrize("has_worked", [False, True])
def test_receiver_that_never_responds_gets_one_request_a_minute(app, has_worked, slow):
    app.end_slow_runs(slow)
    if has_worked:
        app.delays(3, seconds_apart=2)
    app.is_down = True
    end_runs(app.world, 50)
    app.receive(300)
    before = len(app.requests)
    app.receive(600)
    assert 8 <= len(app.requests) - before <= 10
    [problem] = [each for each in app.world.machine.problems(app.world.now) if each.startswith("Webhook")]
    assert "no response" in problem


@pytest.mark.slow
def test_backlog_goes_at_once_when_a_silent_receiver_responds_again(app):
    app.is_down = True
    end_runs(app.world, 50)
    app.receive(300)
    app.is_down = False
    app.receive(TIMEOUT_SECONDS + 60)
    assert not any(queue.pending for queue in app.world.machine.state.notifications.queues.values())
