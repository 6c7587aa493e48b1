"""What an application knows of its customers' schedules, compared with the log and with its responses.

The model has its own calendar and rules. From the log it takes only which request took effect when, and what became of
each due time and each run.
"""

from dataclasses import dataclass

from slimjobs.core.decide import commands, errors
from slimjobs.eventlog.events import runs, schedules
from slimjobs.eventlog.events.cluster import ClockReset, ClusterFounded, DefinitionDeclared, DefinitionRemoved
from slimjobs.eventlog.events.faults import FaultMessageQueued
from tests.simulation.checkers.client_checker import NOT_APPLIED
from tests.simulation.checkers.customer_catch_up import CatchUpChecker
from tests.simulation.checkers.customer_faults import FaultChecker
from tests.simulation.checkers.customer_model import Customer, Report, Run, Subscription, day_of
from tests.simulation.checkers.customer_moves import MoveChecker
from tests.simulation.checkers.customer_periods import PeriodJudge
from tests.simulation.checkers.customer_waits import WaitChecker
from tests.simulation.checkers.invariants import Invariant

CHANGES = (schedules.ScheduleAdded, schedules.ScheduleRemoved, schedules.SchedulePaused, schedules.ScheduleResumed)
DISMISSALS = (schedules.JobDismissed, schedules.ScheduleDismissed, schedules.RunDismissed)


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

    `declared`: the customer of each report that a configuration has had. `count_case` is called with the name of each
    interesting case that occurs.
    """

    def __init__(self, customers, checked, count_case):
        self.customers = customers
        self.requests = {}
        self.by_schedule = {}
        self.declared = {}
        self.waits = WaitChecker(checked, count_case)
        self.catch_up = CatchUpChecker(self.waits, checked, count_case)
        self.faults = FaultChecker(customers, self.catch_up, self.by_schedule, checked)
        self.periods = PeriodJudge(checked, count_case)
        self._moves = MoveChecker(self.catch_up, checked)
        self._owners = {}
        self._runs = {}
        self._left_behind = {}
        """For each removed job, the ids of its schedules that have not been set since."""
        self._checked, self._count_case = checked, count_case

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
            self._read_events(index, record)
        self.waits.read(self.customers, record)
        for customer in self.customers:
            self._follow_key(customer, record.at)

    def _follow_key(self, customer, at):
        self.catch_up.follow_key(customer)
        self._moves.follow_key(customer)
        self.periods.follow_key(customer, at, has_key=bool(self.catch_up.of(customer).window_ms))

    def _read_events(self, index, record):
        for event in record.events:
            customer = self.by_schedule.get(getattr(event, "schedule", None))
            if isinstance(event, DISMISSALS):
                self._read_dismissal(event, record.at)
            elif isinstance(event, schedules.ScheduleAdded) and self._declarer_of(event) is not None:
                self._read_declaration(event, index, record)
            elif isinstance(event, schedules.ScheduleRemoved) and customer is not None and customer.is_declared:
                self._read_declared_removal(customer, event, index, record)
            elif customer is not None:
                self._checked.count(Invariant.CUSTOMERS_APART)
                assert not isinstance(event, CHANGES), f"{customer} has not requested {event}"
                self._read_outcome(customer, event, record)
            elif getattr(event, "run", None) in self._owners:
                self._read_run(self._owners[event.run], event, record)
            elif isinstance(event, runs.RunEnqueued) and event.retry_of in self._owners:
                self._read_retry(event, record)
            elif isinstance(event, ClusterFounded) or (isinstance(event, schedules.BackupRestored) and event.is_full):
                for each in self.customers:
                    self.catch_up.of(each).restore()
                self.periods.restore([run.id for run in self._runs.values() if run.is_queued], record.at)
            elif isinstance(event, FaultMessageQueued):
                self.faults.read_message(event)
            elif isinstance(event, DefinitionRemoved):
                of_job = (schedule for schedule, each in self.by_schedule.items() if each.job == event.name)
                self._left_behind[event.name] = set(of_job)
            elif isinstance(event, DefinitionDeclared):
                self._left_behind.pop(event.name, None)

    def _declarer_of(self, added):
        return self.declared.get(Report.of(added.plan))

    def _read_declaration(self, event, index, record):
        customer = self._declarer_of(event)
        self.by_schedule[event.schedule] = customer
        before = customer.subscription
        after = Subscription(Report.of(event.plan), before is not None and before.is_paused)
        self._change(customer, after, index, record.at, [event])
        self._count_case("declared" if before is None else "declared otherwise")

    def _read_declared_removal(self, customer, event, index, record):
        self._checked.count(Invariant.CUSTOMERS_APART)
        added = (each for each in record.events if isinstance(each, schedules.ScheduleAdded))
        successor = next((each.schedule for each in added if self._declarer_of(each) is customer), None)
        assert event.successor == successor, f"{event} does not name the successor of {customer}"
        if successor is None:
            self._change(customer, None, index, record.at, [])
            self._count_case("no longer declared")

    def _read_dismissal(self, event, at):
        self._count_case(type(event).__name__)
        if isinstance(event, schedules.RunDismissed):
            run = runs.parse_run_id(event.run_id)
            customer, time = self._owners[run], self._runs[run].time
            if None not in customer.subscriptions_since(time):
                self.catch_up.read_dismissal(customer, time)
                self.periods.give_up(customer, time.instant, time.day)
        elif isinstance(event, schedules.ScheduleDismissed):
            self.catch_up.read_dismissal(self.by_schedule[event.schedule], None)
            self.periods.dismiss(self.by_schedule[event.schedule], at)
        else:
            for customer in (each for each in self.customers if each.job == event.job):
                self.catch_up.read_dismissal(customer, None)
                self.catch_up.dismiss_removed_schedule(customer)
                self.periods.dismiss(customer, at)
                self.periods.dismiss_removed_schedule(customer)

    def _change(self, customer, after, index, at, events):
        """`events` are those of the change that give the schedule a next time."""
        customer.advance(at)
        before = customer.subscription
        if before is not None:
            self._moves.read_outcomes_until(customer, at + 1)
        self._checked.count(Invariant.CUSTOMER_TIMES)
        assert not customer.due, f"a change of {customer} passes over the times {list(customer.due)}"
        customer.change(index, after, at)
        self.periods.change(customer, after, at)
        self.catch_up.of(customer).follow_edit()
        self._follow_key(customer, at)
        for event in events:
            customer.schedule = event.schedule
            if isinstance(event, schedules.ScheduleAdded):
                self._moves.read_edit(customer, before, event, at)
            self._moves.read_next_time(customer, event.next_due, at)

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
        if after != before:
            self._count_change(request, before, after, record.at)
        timed = [
            each for each in record.events if isinstance(each, schedules.ScheduleAdded | schedules.ScheduleResumed)
        ]
        self._change(customer, after, index, record.at, timed)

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
        elif isinstance(event, schedules.ScheduleRetimed):
            self._moves.read_next_time(customer, event.next_due, record.at)
        elif isinstance(event, schedules.ScheduleSkipped):
            self._skipped(customer, event, record, request)

    def _skipped(self, customer, event, record, request):
        self._moves.read_outcomes_until(customer, event.first)
        instants = [each for each in customer.due if event.first <= each <= event.last]
        assert len(instants) == event.count, f"{event} differs from the times of {customer}: {instants}"
        backlog = self.catch_up.of(customer)
        stays_behind = self.catch_up.may_stay_behind(customer, instants, record.at)
        action = _action_of(customer, event, record, request)
        for instant in instants:
            is_good = _is_good_reason(event.reason, customer, backlog, instant, record.at, action)
            assert is_good or (stays_behind and event.reason in ("Deadline", "NoLeader")), f"{customer} loses {event}"
            if event.reason != "Paused":
                self._moves.read_outcome(customer, instant)
            customer.times[instant].is_dropped_by_forbid = event.reason == "Overlap" and not backlog.window_ms
            customer.decide(instant, str(event.reason))
            self._count_case(f"times skipped as {event.reason}")
        self.catch_up.read_skip(customer, event, instants, record.at)

    def _fired(self, customer, event, record):
        self._moves.read_outcomes_until(customer, event.instant)
        assert event.instant in customer.due, f"{event} is not due for {customer}"
        report, is_paused = customer.due[event.instant]
        assert not is_paused, f"{event} fires while {customer} is paused"
        self.catch_up.check_fire(customer, event.instant)
        self._moves.read_outcome(customer, event.instant)
        customer.decide(event.instant, event.run)
        self._read_new_run(customer, event, record, report)
        self._count_case("times with a run")

    def _made_up(self, customer, event, record):
        self._checked.count(Invariant.CUSTOMER_MAKE_UPS)
        backlog = self.catch_up.of(customer)
        if event.instant in customer.ever_left_out.keys() - customer.times.keys():
            left_out = customer.times[event.instant] = customer.ever_left_out[event.instant]
            is_needed = backlog.lacks(left_out.period) or not backlog.window_ms
            assert is_needed, f"{event} is for a time that was left out"
        time = customer.times.get(event.instant)
        assert time is not None, f"{event} was never due for {customer}"
        assert not time.subscription.is_paused, f"{event} is for a time during a pause of {customer}"
        assert not time.is_dropped_by_forbid, f"{event} is for a time that Forbid skipped"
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
        [run] = (each for each in record.events if isinstance(each, runs.RunEnqueued) and each.run == event.run)
        expected = event.run, customer.job, report.arguments, event.instant
        assert (run.run, run.job, run.overrides.args, run.scheduled_at) == expected, f"{run} is not {report}"
        assert run.run not in self._owners, f"{run} has the id of an earlier run"
        assert bool(run.overrides.parameters) == report.has_format, f"{run} is not {report}"
        time = customer.times[event.instant]
        assert run.scheduled_date == time.day, f"{run} does not have the date {time.day}"
        self._own(customer, Run(run.run, time, record.at, _is_by_schedule(record)), run, record.at)
        self.catch_up.of(customer).take_over(event.instant, event.instead_of)

    def _read_retry(self, event, record):
        original = self._runs[event.retry_of]
        assert event.scheduled_date == original.time.day, f"{event} does not have the date {original.time.day}"
        is_by_schedule = original.is_by_schedule and bool(event.requeues)
        customer = self._owners[event.retry_of]
        is_missing = original.time.instant in self.catch_up.of(customer).missing
        need = original.need if event.requeues else "Needed" if is_missing else "Doubtful"
        run = Run(event.run, original.time, original.input_at, is_by_schedule, need)
        is_void = original.time.instant not in customer.times
        run.is_in_advance = original.is_in_advance if event.requeues else is_void
        self._own(customer, run, event, record.at)
        if event.requeues:
            run.holds_back = original.holds_back

    def _own(self, customer, run, enqueued, at):
        self.periods.start(customer, run.id, enqueued.scheduled_at, enqueued.scheduled_date, at)
        has_key = bool(self.catch_up.of(customer).window_ms)
        run.holds_back = has_key and customer.subscription.report.policy == "Forbid"
        self._owners[run.id] = customer
        self._runs[run.id] = run
        run.time.runs.append(run)
        customer.unfinished[run.id] = run

    def _read_run(self, customer, event, record):
        self.catch_up.read_run(customer, self._runs[event.run], event)
        self.catch_up.check_dismissed_run(self._runs[event.run], event, record)
        actor = record.actor_at(0)
        if isinstance(event, runs.RunDeleted) and actor is not None and actor.schedule:
            self._checked.count(Invariant.CUSTOMERS_APART)
            assert self.by_schedule.get(actor.schedule) is customer, f"another schedule deletes a run of {customer}"
            assert customer.subscription.report.policy == "Replace", f"{customer} has not asked for {event}"
            self._count_case("runs replaced")
        if isinstance(event, runs.RunAdmitted):
            self._runs[event.run].is_queued = False
        if isinstance(event, runs.RunStopping) and event.reason == "Cancelled":
            self._runs[event.run].is_stopping = True
        if isinstance(event, runs.RunSucceeded | runs.RunFailed | runs.RunDeleted) and event.run in customer.unfinished:
            customer.unfinished.pop(event.run).state = _end_state(event)
            self.periods.end(event.run, _end_state(event))

    # Responses --------------------------------------------------------------------------------------------------------

    def check_response(self, request, response):
        """A response must be true at the index that it names."""
        self._checked.count(Invariant.CUSTOMER_REQUESTS)
        value, found = response.value, request.customer.subscription_at(response.index)
        if isinstance(value, errors.UnknownSchedule):
            assert found is None or request.customer.is_declared, f"{request} does not find its schedule"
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


def _action_of(customer, skip, record, request):
    """What has caused a skip; None if the leader has only found the schedule due."""
    if request is not None:
        return request.action
    if skip.detail == schedules.RESTORE_DETAIL:
        return "restore"
    removed = (each.schedule for each in record.events if isinstance(each, schedules.ScheduleRemoved))
    return "remove" if customer.schedule in removed else None


def _is_good_reason(reason, customer, backlog, instant, at, action):
    """Whether this due time may go without a run."""
    report, is_paused = customer.due[instant]
    has_key = bool(backlog.window_ms)
    if action == "pause" and has_key and not is_paused:
        return reason == "NoLeader"
    if is_paused or action == "pause":
        return reason == "Paused"
    if action is not None:
        return action in ("remove", "restore") and reason == "NoLeader"
    if reason == "Overlap":
        return report.policy == "Forbid" and bool(customer.unfinished or (has_key and backlog.waiting_besides(instant)))
    if reason in ("Deadline", "NoLeader"):
        return at - customer.times[instant].due_since > 1000 * report.deadline_seconds or instant < max(customer.due)
    return reason == "Refused"
