"""What an application knows of its customers' schedules, compared with the log and with its responses.

The model has its own calendar and rules. From the log it takes only which request took effect when, and what became of
each due time.
"""

from bisect import bisect_right
from dataclasses import dataclass, field
from typing import NamedTuple

from slimjobs.core.decide import commands, errors
from slimjobs.eventlog.events import runs, schedules
from slimjobs.eventlog.events.cluster import ClockReset
from tests.simulation.checkers.client_checker import NOT_APPLIED
from tests.simulation.checkers.invariants import Invariant

MINUTE_MS = 60_000
TIMES = {"* * * * *": (1, 0), "*/2 * * * *": (2, 0), "1-59/2 * * * *": (2, 1), "*/3 * * * *": (3, 0)}
"""For each expression: a divisor, and the remainder of the minutes at which it is due."""

CHANGES = (schedules.ScheduleAdded, schedules.ScheduleRemoved, schedules.SchedulePaused, schedules.ScheduleResumed)


class Report(NamedTuple):
    """What a customer has chosen."""

    times: str
    arguments: tuple
    policy: str
    deadline_seconds: int

    @classmethod
    def of(cls, plan):
        return cls(plan.expression, plan.overrides.args, plan.concurrency, plan.starting_deadline_seconds)

    def is_due(self, minute):
        divisor, remainder = TIMES[self.times]
        return minute % divisor == remainder


class Subscription(NamedTuple):
    """A schedule in force."""

    report: Report
    is_paused: bool


@dataclass(eq=False)
class Customer:
    """Everything that is known of one alias of one job."""

    job: str
    alias: str
    history: list = field(default_factory=lambda: [(0, None)])
    """Its `Subscription`, or None, from each index of the log on."""
    seen_until: int = 0
    due: dict = field(default_factory=dict, repr=False)
    """The times without an outcome yet, each with the `Subscription` that was in force then."""
    outcomes: dict = field(default_factory=dict, repr=False)
    """For each time, its run or the reason why it has none."""
    unfinished: set = field(default_factory=set, repr=False)

    def __str__(self):
        return f"{self.job}/{self.alias}"

    @property
    def subscription(self):
        return self.history[-1][1]

    def subscription_at(self, index):
        return self.history[bisect_right(self.history, index, key=lambda each: each[0]) - 1][1]

    def advance(self, at):
        """Note the times that have come by now."""
        if self.subscription is not None:
            for minute in range(self.seen_until // MINUTE_MS + 1, at // MINUTE_MS + 1):
                if self.subscription.report.is_due(minute):
                    self.due[minute * MINUTE_MS] = self.subscription
        self.seen_until = at

    def reset_clock(self, at):
        """Later times have not come after all."""
        self.seen_until = min(self.seen_until, at)
        self.due = {instant: each for instant, each in self.due.items() if instant <= at}
        self.outcomes = {instant: each for instant, each in self.outcomes.items() if instant <= at}


@dataclass
class Request:
    """`action` is set, pause, resume or remove. Only set has a `report`, and may have `paused`."""

    customer: Customer
    action: str
    report: Report | None = None
    paused: bool | None = None
    index: int | None = None
    """Where it took effect."""
    is_refused: bool = False

    def __str__(self):
        return f"{self.action} {self.customer}"

    def applied_to(self, before):
        """The subscription after this request."""
        if self.action == "set":
            was_paused = before is not None and before.is_paused
            return Subscription(self.report, was_paused if self.paused is None else self.paused)
        if self.action == "remove" or before is None:
            return None
        return Subscription(before.report, self.action == "pause")


class CustomerChecker:
    """`requests`: all that were sent, by request id. `by_schedule`: the customers, by the ids that the log gave them.

    `count_case` is called with the name of each interesting case that occurs.
    """

    def __init__(self, customers, checked, count_case):
        self.customers = customers
        self.requests = {}
        self.by_schedule = {}
        self._owners = {}
        self._checked, self._count_case = checked, count_case

    # The log ----------------------------------------------------------------------------------------------------------

    def read(self, index, record):
        """Check a committed record."""
        if isinstance(record.events[0], ClockReset):
            for customer in self.customers:
                customer.reset_clock(record.at)
        actor = record.actor_at(0)
        if actor is not None and actor.request_id in self.requests:
            self._read_request(self.requests[actor.request_id], index, record)
            return
        for event in record.events:
            if (customer := self.by_schedule.get(getattr(event, "schedule", None))) is not None:
                self._checked.count(Invariant.CUSTOMERS_APART)
                assert not isinstance(event, CHANGES), f"{customer} has not requested {event}"
                self._read_outcome(customer, event, record)
            elif getattr(event, "run", None) in self._owners:
                self._read_run(self._owners[event.run], event, record)

    def _read_request(self, request, index, record):
        customer = request.customer
        before, after = customer.subscription, request.applied_to(customer.subscription)
        self._checked.count(Invariant.CUSTOMERS_APART)
        for event in record.events:
            assert hasattr(event, "schedule"), f"{request} causes {event}"
            assert self.by_schedule.setdefault(event.schedule, customer) is customer, f"{request} causes {event}"
        self._checked.count(Invariant.CUSTOMER_REQUESTS)
        assert after != before, f"{request} changes nothing, but writes {record.events}"
        assert not request.is_refused, f"{request} was refused, and takes effect"
        assert request.index is None, f"{request} takes effect again, and undoes a later request"
        request.index = index
        customer.advance(record.at)
        for event in record.events:
            if not isinstance(event, CHANGES):
                self._read_outcome(customer, event, record, request)
        self._checked.count(Invariant.CUSTOMER_TIMES)
        assert not customer.due, f"{request} passes over the times {list(customer.due)}"
        self._count_change(request, before, after, record.at)
        customer.history.append((index, after))

    def _count_change(self, request, before, after, at):
        customer = request.customer
        if before is None:
            self._count_case("set again after a removal" if len(customer.history) > 1 else "set for the first time")
        elif after is None:
            self._count_case("removed")
        elif before.report == after.report:
            self._count_case("paused" if after.is_paused else "resumed")
        else:
            self._count_case("replaced while paused" if before.is_paused else "replaced")
            if before.report.policy != after.report.policy and customer.unfinished:
                self._count_case("policy replaced beside an unfinished run")
        if at in customer.outcomes:
            self._count_case(f"{request.action} in the millisecond of a due time")

    def _read_outcome(self, customer, event, record, request=None):
        self._checked.count(Invariant.CUSTOMER_TIMES)
        customer.advance(record.at)
        if isinstance(event, schedules.ScheduleFired):
            self._fired(customer, event, record)
        elif isinstance(event, schedules.ScheduleSkipped):
            instants = [each for each in customer.due if event.first <= each <= event.last]
            assert len(instants) == event.count, f"{event} differs from the times of {customer}: {instants}"
            for instant in instants:
                assert _is_good_reason(event.reason, customer, instant, record.at, request), f"{customer} loses {event}"
                del customer.due[instant]
                customer.outcomes[instant] = str(event.reason)
                self._count_case(f"times skipped as {event.reason}")

    def _fired(self, customer, event, record):
        assert event.instant in customer.due, f"{event} is not due for {customer}"
        report, is_paused = customer.due.pop(event.instant)
        assert not is_paused, f"{event} fires while {customer} is paused"
        [run] = (each for each in record.events if isinstance(each, runs.RunEnqueued))
        expected = event.run, customer.job, report.arguments, event.instant
        assert (run.run, run.job, run.overrides.args, run.scheduled_at) == expected, f"{run} is not {report}"
        assert run.run not in self._owners, f"{run} has the id of an earlier run"
        customer.outcomes[event.instant] = run.run
        self._own(customer, run.run)
        self._count_case("times with a run")

    def _own(self, customer, run):
        self._owners[run] = customer
        customer.unfinished.add(run)

    def _read_run(self, customer, event, record):
        actor = record.actor_at(0)
        if isinstance(event, runs.RunDeleted) and actor is not None and actor.schedule:
            self._checked.count(Invariant.CUSTOMERS_APART)
            assert self.by_schedule.get(actor.schedule) is customer, f"another schedule deletes a run of {customer}"
            assert customer.subscription.report.policy == "Replace", f"{customer} has not asked for {event}"
            self._count_case("runs replaced")
        if isinstance(event, runs.RunFailed) and event.requeued_as is not None:
            self._own(customer, event.requeued_as)
        if isinstance(event, runs.RunSucceeded | runs.RunFailed | runs.RunDeleted):
            customer.unfinished.discard(event.run)

    # Responses --------------------------------------------------------------------------------------------------------

    def check_response(self, request, response):
        """A response must be true at the index that it names."""
        self._checked.count(Invariant.CUSTOMER_REQUESTS)
        value, found = response.value, request.customer.subscription_at(response.index)
        if isinstance(value, errors.UnknownSchedule):
            assert found is None, f"{request} does not find its schedule"
            assert request.action != "set", f"{request} does not add its schedule"
        elif isinstance(value, NOT_APPLIED):
            assert request.index is None, f"{request} took effect, and is refused with {value}"
            request.is_refused = True
            self._count_case("requests refused")
        elif isinstance(value, errors.OutcomeUnknown):
            self._count_case("outcomes unknown")
        else:
            self._check_success(request, response, found)

    def _check_success(self, request, response, found):
        assert found == request.applied_to(found), f"{request} is acknowledged, but {found} is in force"
        assert found is not None or request.action == "remove", f"{request} is acknowledged without a schedule"
        if request.index is None:
            self._count_case(f"{request.action} without a change")
        elif request.index < response.index:
            self._count_case("requests forwarded again after they took effect")
        if request.action == "set":
            assert isinstance(response.value, commands.ScheduleInForce), response
            row, customer = response.value.row, request.customer
            assert (row.job, row.alias, Report.of(row.plan), row.paused) == (customer.job, customer.alias, *found), row
            is_new = request.index == response.index and customer.subscription_at(response.index - 1) is None
            assert is_new or not response.value.is_new, f"{request} has added nothing"


def _is_good_reason(reason, customer, instant, at, request):
    """Whether this due time may go without a run. `request` is the one whose record skips it, if any."""
    report, is_paused = customer.due[instant]
    action = None if request is None else request.action
    if is_paused or action == "pause":
        return reason == "Paused"
    if action is not None:
        return action == "remove" and reason == "NoLeader"
    if reason == "Overlap":
        return report.policy == "Forbid" and bool(customer.unfinished)
    if reason in ("Deadline", "NoLeader"):
        return at - instant > 1000 * report.deadline_seconds or instant < max(customer.due)
    return reason == "Refused"
