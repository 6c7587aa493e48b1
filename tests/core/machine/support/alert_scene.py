"""A `Scene` whose webhooks have `Faults`. Time passes from one timer of the machine to the next."""

from typing import NamedTuple

import msgspec

from slimjobs.core.machine.inputs import DeliveryEnded, ProblemsReported, WebhooksLoaded
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.messages import Message, render
from tests.core.machine.support.work_scene import JOB, MIDNIGHT_MS, Scene

OUTAGE = "Outage", None
"""The notice of an outage in a `summary`."""


class Received(NamedTuple):
    second: float
    """Since the scene's beginning."""
    webhook: str
    message: Message

    @property
    def data(self):
        return msgspec.to_builtins(self.message.payload.data)

    @property
    def summary(self):
        """The kind and job of each entry, by its list."""
        lists = {name: self.data[name] for name in ("Began", "Ended", "Ongoing", "Notices") if self.data[name]}
        return {name: [(each["Kind"], each["Job"]) for each in entries] for name, entries in lists.items()}


def summaries(received):
    return [each.summary for each in received]


def of(webhook, received):
    return [each for each in received if each.webhook == webhook]


def entries(received, *lists):
    return [entry for each in received for name in lists for entry in each.data[name]]


def counts(received):
    return [tuple(each.data[f"{name}Count"] for name in ("Began", "Ended", "Ongoing")) for each in received]


def failures(received):
    return [
        entry["Failures"] for each in received for name in ("Began", "Ended", "Ongoing") for entry in each.data[name]
    ]


def many_jobs(count):
    return {f"job-{number}": JOB for number in range(count)}


class AlertScene(Scene):
    """`errors` has what each failing webhook responds. Without `wakes_when_idle`, days pass quickly."""

    def __init__(self, *arguments, webhooks=("ops",), wakes_when_idle=False, **keywords):
        self.errors, self.delays_others, self._received = {}, True, []
        super().__init__(*arguments, wakes_when_idle=wakes_when_idle, **keywords)
        self.load(*webhooks)
        self.wait(120)

    def load(self, *webhooks, **fields):
        self._loaded = WebhooksLoaded(frozenset(webhooks), faults=dict.fromkeys(webhooks, 0), **fields)
        self.tell(self._loaded)

    def subscribe(self, jobs=(), **scopes):
        """Each scope is True, or patterns with spaces between them. `jobs` has the job of each webhook with one."""
        patterns = {name: tuple(scope.split()) for name, scope in scopes.items() if scope is not True}
        self.load(*scopes, fault_patterns=patterns, jobs=dict(jobs))
        return self

    def tell(self, *inputs):
        self.world.turn(*inputs)
        self._flush()

    def report(self, *problems, source="proxy"):
        self.tell(ProblemsReported(source, problems))

    def outage(self, seconds):
        super().outage(seconds)
        self.tell(self._loaded)

    @property
    def second(self):
        return (self.world.now.wall_ms - MIDNIGHT_MS) / 1000

    def wait(self, seconds):
        """Returns what has arrived since the last call."""
        world = self.world
        end = world.now.monotonic_ns + seconds * 10**9
        while world.now.monotonic_ns < end:
            self._pass(max((min(world.wake_at or end, end) - world.now.monotonic_ns) // 10**6, 1))
        received, self._received = self._received, []
        return received

    def wait_for_timer(self):
        self._pass(max((self.world.wake_at - self.world.now.monotonic_ns) // 10**6, 1))

    def fail_once(self, job="dump", *args):
        self.trigger(*args, job=job)
        return self.fail(job=job)

    def succeed_once(self, job="dump", *args):
        self.trigger(*args, job=job)
        return self.succeed(job=job)

    def _flush(self):
        super()._flush()
        while self.world.deliveries:
            started = self.world.deliveries.pop(0)
            error = self.errors.get(started.webhook, self.errors.get(started.id, ""))
            if not error:
                message = render(started.notification, NotificationLinks("https://jobs.test"), {})
                self._received.append(Received(self.second, started.webhook, message))
            kind = {"is_rejected": started.id in self.errors, "delays_others": self.delays_others}
            self.world.turn(DeliveryEnded(started.webhook, started.id, error, **kind))
            super()._flush()
