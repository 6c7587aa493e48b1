"""What an application knows of its customers' schedules, compared with the log and with its responses.

The model has its own calendar and rules. From the log it takes only which request took effect when, and what became of
each due time and each run.
"""

from dataclasses import dataclass

from slimjobs.core.decide import commands, errors
from slimjobs.eventlog.events import runs, schedules
from slimjobs.eventlog.events.cluster import ClockReset, DefinitionDeclared, DefinitionRemoved
from slimjobs.eventlog.events.faults import FaultMessageQueued
from tests.simulation.checkers.client_checker import NOT_APPLIED
from tests.simulation.checkers.customer_catch_up import CatchUpChecker
from tests.simulation.checkers.customer_faults import FaultChecker
from tests.simulation.checkers.customer_model import Customer, Report, Run, Subscription, day_of
from tests.simulation.checkers.customer_waits import WaitChecker
from tests.simulation.checkers.invariants import Invariant

CHANGES = (schedules.ScheduleAdded, schedules.ScheduleRemoved, schedules.SchedulePaused, schedules.ScheduleResumed)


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
        self.waits = WaitChecker(checked, count_case)
        self.catch_up = CatchUpChecker(self.waits, checked, count_case)
        self.faults = FaultChecker(customers, self.catch_up, self._customer_of, checked)
        self._owners = {}
        self._runs = {}
        self._left_behind = {}
        """For each removed job, the ids of its schedules that have not been set since."""
        self._checked, self._count_case = checked, count_case

    def _customer_of(self, schedule_text):
        return self.by_schedule.get(runs.parse_run_id(schedule_text))

    # The log ----------------------------------------------------------------------------------------------------------

    def read(self, index, record):
        """Check a committed record."""
        if isinstance(record.events[0], ClockReset):
            for customer in self.customers:
                self.catch_up.of(customer).reset_clock(record.at)
                customer.reset_clock(record.at)
        actor = record.actor_at(0)
        if actor is not None and actor.request_id in self.requests:
            self._read_request(self.requests[actor.request_id], index, record)
        else:
            self._read_events(record)
        self.waits.read(self.customers, record)
        for customer in self.customers:
            self.catch_up.follow_key(customer)

    def _read_events(self, record):
        for event in record.events:
            if (customer := self.by_schedule.get(getattr(event, "schedule", None))) is not None:
                self._checked.count(Invariant.CUSTOMERS_APART)
                assert not isinstance(event, CHANGES), f"{customer} has not requested {event}"
                self._read_outcome(customer, event, record)
            elif getattr(event, "run", None) in self._owners:
                self._read_run(self._owners[event.run], event, record)
            elif isinstance(event, runs.RunEnqueued) and event.retry_of in self._owners:
                self._read_retry(event)
            elif isinstance(event, schedules.JobDismissed):
                for dismissed in (each for each in self.customers if each.job == event.job):
                    self.catch_up.of(dismissed).dismiss()
            elif isinstance(event, FaultMessageQueued):
                self.faults.read_message(event)
            elif isinstance(event, DefinitionRemoved):
                of_job = (schedule for schedule, each in self.by_schedule.items() if each.job == event.name)
                self._left_behind[event.name] = set(of_job)
            elif isinstance(event, DefinitionDeclared):
                self._left_behind.pop(event.name, None)

    def _read_request(self, request, index, record):
        customer = request.customer
        before, after = customer.subscription, request.applied_to(customer.subscription)
        self._checked.count(Invariant.CUSTOMERS_APART)
        for event in record.events:
            assert hasattr(event, "schedule"), f"{request} causes {event}"
            assert self.by_schedule.setdefault(event.schedule, customer) is customer, f"{request} causes {event}"
        self._checked.count(Invariant.CUSTOMER_REQUESTS)
        left_behind = self._left_behind.get(customer.job, set())
        is_set_again = request.action == "set" and record.events[0].schedule in left_behind
        if is_set_again:
            left_behind.remove(record.events[0].schedule)
        assert after != before or is_set_again, f"{request} changes nothing, but writes {record.events}"
        assert not request.is_refused, f"{request} was refused, and takes effect"
        assert request.index is None, f"{request} takes effect again, and undoes a later request"
        request.index = index
        customer.advance(record.at)
        for event in record.events:
            if not isinstance(event, CHANGES):
                self._read_outcome(customer, event, record, request)
        self._checked.count(Invariant.CUSTOMER_TIMES)
        assert not customer.due, f"{request} passes over the times {list(customer.due)}"
        if after != before:
            self._count_change(request, before, after, record.at)
        customer.change(index, after, record.at)
        self.catch_up.of(customer).follow_edit()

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
        if isinstance(event, schedules.ScheduleFired | schedules.ScheduleMadeUp):
            assert event.schedule not in self._left_behind.get(customer.job, ()), f"the job of {event} was removed"
        if isinstance(event, schedules.ScheduleFired):
            self._fired(customer, event, record)
        elif isinstance(event, schedules.ScheduleMadeUp):
            self._made_up(customer, event, record)
        elif isinstance(event, schedules.MakeUpGivenUp) and self.catch_up.of(customer).waiting:
            self.catch_up.read_give_up(customer, event, record.at)
        elif isinstance(event, schedules.MakeUpGivenUp):  # `RefusalChecker` judges its time
            customer.waiting = None
            self._count_case("refused times given up")
        elif isinstance(event, schedules.ScheduleSkipped):
            instants = [each for each in customer.due if event.first <= each <= event.last]
            assert len(instants) == event.count, f"{event} differs from the times of {customer}: {instants}"
            catches_up = self.catch_up.of(customer).catches_up(instants, record.at)
            has_key = bool(self.catch_up.of(customer).window_ms)
            for instant in instants:
                is_good = _is_good_reason(event.reason, customer, instant, record.at, request, has_key=has_key)
                stays_behind = catches_up and len(instants) > 1 and event.reason in ("Deadline", "NoLeader")
                assert is_good or stays_behind, f"{customer} loses {event}"
                customer.decide(instant, str(event.reason))
                self._count_case(f"times skipped as {event.reason}")
            self.catch_up.read_skip(customer, event, instants, record.at)

    def _fired(self, customer, event, record):
        assert event.instant in customer.due, f"{event} is not due for {customer}"
        report, is_paused = customer.due[event.instant]
        assert not is_paused, f"{event} fires while {customer} is paused"
        customer.decide(event.instant, event.run)
        self._read_new_run(customer, event, record, report)
        self._count_case("times with a run")

    def _made_up(self, customer, event, record):
        self._checked.count(Invariant.CUSTOMER_MAKE_UPS)
        time = customer.times.get(event.instant)
        assert time is not None, f"{event} was never due for {customer}"
        assert not time.subscription.is_paused, f"{event} is for a time during a pause of {customer}"
        assert customer.outcomes[event.instant] != "Overlap", f"{event} is for a time that Forbid skipped"
        backlog = self.catch_up.of(customer)
        is_stopped_but_missing = time.state == "Cancelled" and backlog.may_be_missing(time.instant)
        assert time.state in ("Missed", "Failed") or is_stopped_but_missing, (
            f"{event} is for a time that is {time.state}"
        )
        assert event.after_failure == bool(time.runs), f"{event} is for a time with the runs {time.runs}"
        assert customer.still_wants(time), f"{event} is outside the bounds of {customer}"
        if _is_by_schedule(record) and backlog.waiting:
            self.catch_up.check_make_up(customer, event.instant, record.at)
        elif _is_by_schedule(record):
            self.waits.check_make_up(customer, event.instant, record.at)
        else:
            self._count_case("new runs after a failure" if time.runs else "times made up by a command")
        self._count_former_plan(time, customer.subscription.report)
        backlog.waiting.discard(event.instant)
        customer.made_up.append((event.instant, event.run))
        self._read_new_run(customer, event, record, customer.subscription.report)

    def _count_former_plan(self, time, present):
        if not present.matches(time.instant):
            self._count_case("make-ups after a move")
        if time.day != day_of(time.instant, present.zone):
            self._count_case("make-ups with the date of a former zone")
        if time.subscription.report.not_after != present.not_after:
            self._count_case("make-ups after a change of the end")

    def _read_new_run(self, customer, event, record, report):
        [run] = (each for each in record.events if isinstance(each, runs.RunEnqueued))
        expected = event.run, customer.job, report.arguments, event.instant
        assert (run.run, run.job, run.overrides.args, run.scheduled_at) == expected, f"{run} is not {report}"
        assert run.run not in self._owners, f"{run} has the id of an earlier run"
        assert bool(run.overrides.parameters) == report.has_format, f"{run} is not {report}"
        time = customer.times[event.instant]
        assert run.scheduled_date == time.day, f"{run} does not have the date {time.day}"
        self._own(customer, Run(run.run, time, record.at, _is_by_schedule(record)))
        self.catch_up.of(customer).take_over(event.instant)

    def _read_retry(self, event):
        original = self._runs[event.retry_of]
        assert event.scheduled_date == original.time.day, f"{event} does not have the date {original.time.day}"
        is_by_schedule = original.is_by_schedule and bool(event.requeues)
        customer = self._owners[event.retry_of]
        is_missing = original.time.instant in self.catch_up.of(customer).missing
        need = original.need if event.requeues else "Needed" if is_missing else "Doubtful"
        run = Run(event.run, original.time, original.input_at, is_by_schedule, need)
        is_void = original.time.instant not in customer.times
        run.is_in_advance = original.is_in_advance if event.requeues else is_void
        self._own(customer, run)

    def _own(self, customer, run):
        self._owners[run.id] = customer
        self._runs[run.id] = run
        run.time.runs.append(run)
        customer.unfinished[run.id] = run

    def _read_run(self, customer, event, record):
        self.catch_up.read_run(customer, self._runs[event.run], event)
        actor = record.actor_at(0)
        if isinstance(event, runs.RunDeleted) and actor is not None and actor.schedule:
            self._checked.count(Invariant.CUSTOMERS_APART)
            assert self.by_schedule.get(actor.schedule) is customer, f"another schedule deletes a run of {customer}"
            assert customer.subscription.report.policy == "Replace", f"{customer} has not asked for {event}"
            self._count_case("runs replaced")
        if isinstance(event, runs.RunStopping) and event.reason == "Cancelled":
            self._runs[event.run].is_stopping = True
        if isinstance(event, runs.RunSucceeded | runs.RunFailed | runs.RunDeleted) and event.run in customer.unfinished:
            customer.unfinished.pop(event.run).state = _end_state(event)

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


def _is_by_schedule(record):
    return record.cause.startswith("schedule ")


def _end_state(event):
    if isinstance(event, runs.RunSucceeded):
        return "Succeeded"
    return "Failed" if isinstance(event, runs.RunFailed) and event.reason != "Cancelled" else "Cancelled"


def _is_good_reason(reason, customer, instant, at, request, *, has_key):
    """Whether this due time may go without a run. `request` is the one whose record skips it, if any."""
    report, is_paused = customer.due[instant]
    action = None if request is None else request.action
    if action == "pause" and has_key and not is_paused:
        return reason == "NoLeader"
    if is_paused or action == "pause":
        return reason == "Paused"
    if action is not None:
        return action == "remove" and reason == "NoLeader"
    if reason == "Overlap":
        return report.policy == "Forbid" and bool(customer.unfinished)
    if reason in ("Deadline", "NoLeader"):
        return at - instant > 1000 * report.deadline_seconds or instant < max(customer.due)
    return reason == "Refused"
