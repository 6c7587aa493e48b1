"""A receiver that rejects notifications, in virtual time: what still arrives at once, and how many requests it gets."""

from collections import Counter
from itertools import pairwise
from typing import NamedTuple

import msgspec
import pytest

from slimjobs.core.machine.inputs import DeliveryEnded, WebhooksLoaded
from slimjobs.eventlog.events.definitions import NotifyOutcome, Subscription
from slimjobs.eventlog.events.notifications import WebhookFailing
from tests.core.machine.support.notifying import SECOND, end_runs, wait, work
from tests.core.machine.support.world_steps import logged
from tests.simulation.engine.world import World, definition

MINUTES = 300
"""Long enough for the pause of repeats to reach its limit."""


class Request(NamedTuple):
    second: float
    run: bytes
    status: int


class Application:
    """A node, and a receiver that responds at once: with `statuses` for each run, and with `status` for the others."""

    def __init__(self):
        notify = (Subscription("app", (NotifyOutcome.FAILED,)),)
        self.world = World({"job": msgspec.structs.replace(definition(1), notify=notify, keep_failed_output_bytes=0)})
        self.status, self.statuses = 204, {}
        wait(self.world, 1)

    def end_runs(self, count=1, status=None):
        runs = end_runs(self.world, count)
        if status is not None:
            self.statuses |= dict.fromkeys(runs, status)
        return runs

    def restart(self):
        self.world.crash()
        wait(self.world, 1)

    def receive(self, seconds):
        """The requests of that many seconds. Time passes only up to the timers that the node has set."""
        world, requests = self.world, []
        began = world.now.monotonic_ns
        end = began + round(seconds * SECOND)
        while True:
            while world.deliveries:
                started = world.deliveries.pop(0)
                run = started.notification.run
                status = self.statuses.get(run, self.status)
                requests.append(Request((world.now.monotonic_ns - began) / SECOND, run, status))
                error = "" if status == 204 else f"status {status}"
                world.turn(DeliveryEnded("app", started.id, error, delays_others=status == 503))
                work(world)
            if world.now.monotonic_ns >= end:
                return requests
            world.pass_time(max(min(world.wake_at or end, end) - world.now.monotonic_ns, 0))
            work(world)

    @property
    def problems(self):
        return [each for each in self.world.machine.problems(self.world.now) if each.startswith("Webhook")]


@pytest.fixture
def app():
    return Application()


def arrivals(requests):
    return {each.run: each.second for each in requests if each.status == 204}


def pauses(requests):
    return [later.second - earlier.second for earlier, later in pairwise(requests)]


def test_notification_behind_rejected_ones_arrives_at_once(app):
    app.end_runs(12, 404)
    [behind] = app.end_runs()
    assert arrivals(app.receive(MINUTES)) == {behind: 0}
    later = app.end_runs(3)
    assert arrivals(app.receive(MINUTES)) == dict.fromkeys(later, 0)


def test_receiver_that_rejects_everything_gets_few_repeats_and_is_reported(app):
    runs = app.end_runs(50, 500)
    requests = app.receive(MINUTES)
    assert requests[:50] == [Request(0, run, 500) for run in runs]
    longest = [1, 2, 4, 8, 16, 32] + [60] * 10
    assert all(0.75 <= pause / full <= 1 for pause, full in zip(pauses(requests[49:]), longest, strict=False))
    assert len(requests) >= 50 + 9
    assert logged(app.world, WebhookFailing) == [WebhookFailing("app", "status 500")]
    [problem] = app.problems
    assert problem.endswith("status 500. Pending notifications: 50")


@pytest.mark.slow
def test_stream_of_rejected_notifications_neither_stops_nor_hastens_the_repeats(app):
    app.status, requests = 404, []
    for _ in range(60):
        app.end_runs()
        requests += app.receive(5)
    assert 6 + 3 <= len(requests) - 60 <= 6 + 6  # six in the first minute, then one every 45 to 60 s
    assert "has been failing" in app.problems[0]


def test_receiver_that_rejects_gets_new_notifications_together_and_repeats_one_by_one(app):
    rejected = app.end_runs(12, 404)
    app.receive(MINUTES)
    wait(app.world, MINUTES)
    [repeat] = app.world.deliveries
    assert repeat.notification.run in rejected
    new = app.end_runs(20)
    assert [each.notification.run for each in app.world.deliveries[1:]] == new[:7]


def test_receiver_that_becomes_unavailable_gets_one_request_at_a_time(app):
    app.end_runs()
    app.end_runs(1, 503)
    app.receive(0)
    app.end_runs(20)
    wait(app.world, MINUTES)
    assert len(app.world.deliveries) == 1


@pytest.mark.slow
@pytest.mark.parametrize("outage", [0.1, 2])
def test_notification_that_met_an_outage_does_not_wait_for_rejected_ones(app, outage):
    app.end_runs(100, 404)
    app.receive(MINUTES)
    [unlucky] = app.end_runs(1, 503)
    failures = [each for each in app.receive(outage) if each.run == unlucky]
    del app.statuses[unlucky]
    assert arrivals(app.receive(MINUTES))[unlucky] <= 2 ** len(failures)


def test_notification_that_failed_once_is_repeated_before_those_that_always_fail(app):
    app.end_runs(12, 404)
    app.receive(2 * MINUTES)  # each has failed twice by then
    [unlucky] = app.end_runs(1, 500)
    app.receive(0)
    del app.statuses[unlucky]
    assert arrivals(app.receive(MINUTES))[unlucky] <= 61


def test_every_rejected_notification_gets_its_repeats(app):
    runs = app.end_runs(12, 404)
    counts = Counter(each.run for each in app.receive(3 * MINUTES))
    assert min(counts[run] for run in runs) >= max(counts.values()) - 1


def test_unavailable_receiver_pauses_everything_however_long_the_repeats_wait(app):
    app.end_runs(12, 404)
    app.receive(MINUTES)
    app.status = 503
    runs = app.end_runs(3)
    requests = [each for each in app.receive(3) if each.run in runs]
    assert [each.second for each in requests[:3]] == [0, 0, 0]  # they were in flight together
    first, second = pauses(requests[2:])
    assert (0.75 <= first <= 1, 1.5 <= second <= 2) == (True, True)


def test_rejections_leave_a_rate_limited_webhook_one_request_a_second(app):
    app.world.turn(WebhooksLoaded(frozenset({"app"}), rate_limited=frozenset({"app"})))
    app.end_runs(12, 404)
    [behind] = app.end_runs()
    requests = app.receive(MINUTES)
    assert arrivals(requests) == {behind: 12}
    assert min(pauses(requests)) >= 1


@pytest.mark.slow
def test_new_leader_tries_inherited_notifications_ten_a_second_and_new_ones_at_once(app):
    rejected = app.end_runs(50, 404)
    app.receive(MINUTES)
    [unsent] = app.end_runs()
    app.restart()
    before = app.receive(0.95)
    assert [each.run for each in before[:2]] == [rejected[0], unsent]
    assert arrivals(before)[unsent] <= 0.11
    assert len({each.run for each in before}) <= 10 + 8  # after a success, eight go together
    [new] = app.end_runs()
    after = app.receive(MINUTES)
    assert arrivals(after)[new] == 0
    counts = Counter(each.run for each in before + after)
    assert (set(rejected) <= counts.keys(), max(counts.values())) == (True, 2)


def test_new_leader_sends_a_backlog_at_once_to_a_receiver_that_works(app):
    runs = app.end_runs(50)
    app.restart()
    assert arrivals(app.receive(1)) == dict.fromkeys(runs, 0)
