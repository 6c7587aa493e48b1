"""An application that keeps a schedule for each customer, by alias. It is there in the seeds that have schedules.

Its customers set, pause, resume and remove their schedules at random, also at the instant when they are due. It loses
some responses, and then sends the request again. `CustomerChecker` has the model. The simulator's summary counts the
cases that occurred, as `customers: ...`.

An action is a generator, which yields how many nanoseconds it waits.
"""

from functools import partial
from random import Random

from slimjobs.core.decide.commands import PauseSchedule, RemoveSchedule, SetSchedule
from slimjobs.core.decide.errors import OutcomeUnknown, Unavailable
from slimjobs.deploy.simulation.timeline import MILLISECOND, SECOND
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, Plan
from tests.simulation.checkers.customer_audit import check_audit, check_replay
from tests.simulation.checkers.customer_checker import MINUTE_MS, TIMES, Customer, CustomerChecker, Report, Request
from tests.simulation.checkers.invariants import Invariant

ALIASES = (("fib", "customer-17"), ("fib", "customer-170"), ("fib", "Customer-17"), ("web", "customer-17"))
"""They are easy to confuse."""

CHOICES = {
    "times": (*TIMES, "* * * * *", "* * * * *"),
    "policy": ("Allow", "Forbid", "Replace"),
    "deadline_seconds": (5, 30, 200),
}
OFFSETS_NS = (-MILLISECOND, 0, 0, 0, 0, MILLISECOND)
"""When a customer acts, from a full minute on the leader's clock."""

LOST_SHARE = 0.1
ATTEMPTS = 3
CASE_PREFIX = "customers: "


class Customers:
    def __init__(self, simulation):
        self._simulation, self._world = simulation, simulation.world
        self._random = Random(f"{simulation.scenario.seed} customers")
        self._customers = [Customer(job, alias) for job, alias in ALIASES]
        self._wanted = {}
        self._edits = 0
        self.checker = CustomerChecker(self._customers, self._world.consistency.checked, self._count_case)

    def start(self):
        if self._simulation.has_schedules and self._simulation.scenario.calls is None:
            self._advance(self._act_at_random())
            self._advance(self._act_when_due())

    def leave(self):
        """Remove the schedules that are left, after the faults."""
        for customer in self._customers:
            if customer.subscription is not None:
                self._advance(self._send(Request(customer, "remove")))

    def check(self):
        """Compare the whole log with the model, once all have left."""
        if self.checker.by_schedule:
            self._world.consistency.checked.count(Invariant.CUSTOMERS_AUDITED)
            records = self._world.consistency.records()
            check_audit(self.checker, records)
            check_replay(self.checker, records)

    def _count_case(self, name):
        self._world.fault_counts[CASE_PREFIX + name] += 1

    def _advance(self, action):
        if (nanoseconds := next(action, None)) is not None:
            self._world.timeline.after(nanoseconds, partial(self._advance, action))

    # What customers do ------------------------------------------------------------------------------------------------

    def _act_at_random(self):
        self._wanted = {customer: self._new_report(customer) for customer in self._customers}
        self._send_all()
        while self._simulation.faults_active:
            if self._random.random() < 0.05:
                self._send_all()
            else:
                self._act(self._random.choice(self._customers))
            yield self._random.randint(1, 16_000) * MILLISECOND

    def _act_when_due(self):
        """Aim at each full minute of the leader's clock. A request to it may then share a turn with its timer."""
        world, random = self._world, self._random
        while self._simulation.faults_active:
            if (leader := world.leader) is not None:
                now = leader.clock.now(world.timeline.now_ns)
                left_ns = (MINUTE_MS - now.wall_ms % MINUTE_MS) * MILLISECOND - now.monotonic_ns % MILLISECOND
                left_ns = leader.clock.delay_until(now.monotonic_ns + left_ns, world.timeline.now_ns)
                for customer in random.sample(self._customers, 2) if left_ns <= SECOND else ():
                    delay_ns = max(left_ns + random.choice(OFFSETS_NS), 0)
                    world.timeline.after(delay_ns, partial(self._act, customer, leader))
            yield SECOND

    def _send_all(self):
        """As at each start of the application."""
        for customer, report in self._wanted.items():
            self._advance(self._send(Request(customer, "set", report)))

    def _act(self, customer, host=None):
        if not self._simulation.faults_active:
            return
        weights = {self._edit: 5, self._send_again: 2, self._switch: 2, self._remove: 1, self._change_mind: 2}
        [action] = self._random.choices(list(weights), list(weights.values()))
        self._advance(action(customer, host))

    def _edit(self, customer, host):
        new, random = self._new_report(customer), self._random
        changed = random.sample(Report._fields, random.randint(1, len(Report._fields)))
        report = self._wanted.get(customer, new)._replace(**{name: getattr(new, name) for name in changed})
        self._wanted[customer] = report
        return self._send(Request(customer, "set", report, random.choice([None, None, None, False, False, True])), host)

    def _send_again(self, customer, host):
        return self._send(Request(customer, "set", self._wanted.setdefault(customer, self._new_report(customer))), host)

    def _switch(self, customer, host):
        return self._send(Request(customer, self._random.choice(["pause", "resume", "resume"])), host)

    def _remove(self, customer, host):
        self._wanted.pop(customer, None)
        return self._send(Request(customer, "remove"), host)

    def _change_mind(self, customer, host):
        """Remove the schedule and set it again, or the reverse, without waiting for the first response."""
        first, second = self._random.choice([(self._remove, self._edit)] * 2 + [(self._edit, self._remove)])
        self._advance(first(customer, host))
        yield self._random.choice([0, 0, 5, 500]) * MILLISECOND
        yield from second(customer, host)

    def _new_report(self, customer):
        self._edits += 1
        chosen = {name: self._random.choice(values) for name, values in CHOICES.items()}
        return Report(arguments=(str(customer), f"edit {self._edits}"), **chosen)

    # Requests ---------------------------------------------------------------------------------------------------------

    def _send(self, request, host=None):
        """Send a request, first to this host if it is given. Without a clear response, send it again as a new one."""
        world, random = self._world, self._random
        for _ in range(ATTEMPTS):
            if not world.live:
                return
            host = host if host in world.live else random.choice(world.live)
            actor = Actor(ActorKind.INTERNAL, "10.0.0.2", f"customer-request-{len(self.checker.requests)}")
            self.checker.requests[actor.request_id] = request
            token = world.call(host.name, _command(request), actor)
            if self._simulation.faults_active and random.random() < LOST_SHARE:
                yield random.randint(1, 5) * MILLISECOND
                world.abandon(token)
            while token in world.clients.waiting:
                yield 100 * MILLISECOND
            if (response := world.clients.responses.get(token)) is None:
                self._count_case("responses lost")
            else:
                self.checker.check_response(request, response)
                if not isinstance(response.value, OutcomeUnknown | Unavailable):
                    return
            yield random.randint(1, 2000) * MILLISECOND
            if not self._simulation.faults_active:
                return
            request, host = Request(request.customer, request.action, request.report, request.paused), None


def _command(request):
    """The command that the route makes of a request."""
    job, alias, report = request.customer.job, request.customer.alias, request.report
    schedule = id_of_alias(job, alias)
    if request.action == "remove":
        return RemoveSchedule(job, schedule, internal=True)
    if request.action != "set":
        return PauseSchedule(job, schedule, paused=request.action == "pause", internal=True)
    overrides, policy = Overrides(args=report.arguments), ConcurrencyPolicy(report.policy)
    plan = Plan(report.times, "UTC", overrides, policy, report.deadline_seconds)
    return SetSchedule(schedule, job, plan, internal=True, alias=alias, paused=request.paused)
