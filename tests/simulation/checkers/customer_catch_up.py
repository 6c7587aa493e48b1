"""Checks by the log that the leader makes up each skipped time of a job with `CatchUpSeconds`, or gives it up.

`CustomerChecker` calls this for each event that concerns a customer. `customer_backlog` has the rules.
"""

from collections import Counter

from slimjobs.eventlog.events import runs
from tests.simulation.checkers.customer_backlog import Backlog
from tests.simulation.checkers.customer_model import day_of
from tests.simulation.checkers.invariants import Invariant

CASE_PREFIX = "catch-up: "


class CatchUpChecker:
    """`waits` is the `WaitChecker`, which knows the definitions and the queues."""

    def __init__(self, waits, checked, count_case):
        self._waits = waits
        self._checked = checked
        self._count_case = count_case
        self._backlogs = {}
        self.give_ups = set()
        """The `MakeUpGivenUp` events that were judged here. The others are about refused times without the key."""

    def count_case(self, name):
        self._count_case(CASE_PREFIX + name)

    def of(self, customer):
        if customer not in self._backlogs:
            self._backlogs[customer] = Backlog(customer, self.count_case)
        return self._backlogs[customer]

    def follow_key(self, customer):
        self.of(customer).follow_key(self._waits.key_seconds(customer))

    def take_given_up(self):
        """For each job, how many more times `schedule.skipped` must report."""
        counts = Counter()
        for customer, backlog in self._backlogs.items():
            counts[customer.job] += backlog.given_up
            backlog.given_up = 0
        return +counts

    def read_skip(self, customer, event, instants, at):
        backlog = self.of(customer)
        if event.reason in ("Paused", "Overlap"):
            return
        self._checked.count(Invariant.CATCH_UP)
        assert bool(event.instants) == bool(backlog.window_ms), f"{event} has a window of {backlog.window_ms} ms"
        backlog.skip(instants, at)
        if backlog.window_ms:
            customer.waiting = None
            assert list(event.instants) == instants[-len(event.instants) :], f"{event} does not list {instants}"
            for _ in instants:
                self.count_case(f"times skipped as {event.reason}")

    def read_give_up(self, customer, event, at):
        backlog = self.of(customer)
        self._checked.count(Invariant.CATCH_UP)
        expired = backlog.expired(at)
        assert event.instant == max(expired, default=None), f"{event}, but {sorted(expired)} of {customer} are expired"
        backlog.give_up(expired, "at the end of the window" if backlog.window_ms else "without the key")
        self.give_ups.add(event)

    def check_make_up(self, customer, instant, at):
        """The leader makes up this time by itself, while some time of the customer waits."""
        self._checked.count(Invariant.CATCH_UP)
        backlog = self.of(customer)
        assert instant == min(backlog.waiting), f"{customer} gets {instant}, but {sorted(backlog.waiting)} wait"
        assert not backlog.expired(at), f"{customer} gets {instant}, which is beyond the window"
        obstacle = self._obstacle(customer, at)
        assert not obstacle, f"the leader makes up {instant} for {customer} despite {obstacle}"
        self.count_case("times made up by the leader")
        time = customer.times[instant]
        since = customer.subscriptions_since(time)
        if any(each.is_paused for each in since):
            self.count_case("times made up after a pause")
        if time.subscription.report.input != since[-1].report.input:
            self.count_case("times made up with a new input")
        if time.day != day_of(instant, since[-1].report.zone):
            self.count_case("times made up with the date of a former zone")

    def read_run(self, customer, run, event):
        """Call it before the model's run changes."""
        backlog = self.of(customer)
        is_cancellation = isinstance(event, runs.RunStopping | runs.RunFailed) and event.reason == "Cancelled"
        if run.id not in customer.unfinished:
            if isinstance(event, runs.RunDeleted) and not event.stays_owed:
                backlog.delete_ended(run)
        elif isinstance(event, runs.RunSucceeded):
            self._check_first_success(customer, run)
            if run.need != "Dropped":
                backlog.succeed(run)
        elif is_cancellation or isinstance(event, runs.RunDeleted):
            if not event.stays_owed:
                backlog.cancel(run)
            elif run.need != "Dropped":
                run.need = "Doubtful"  # it may be a make-up, or dismissed, and it may still succeed
                backlog.fail(run, "Stopped")
        elif isinstance(event, runs.RunFailed) and event.requeued_as is None:
            backlog.fail(run)

    def _check_first_success(self, customer, run):
        """Only a caller can ask for the work of a time twice."""
        self._checked.count(Invariant.CATCH_UP)
        done = [each for each in run.time.runs if each.state == "Succeeded" and each.is_by_schedule]
        assert not (done and run.is_by_schedule), f"{run.time} of {customer} is done twice"

    def check_at_rest(self, at):
        """Call it if the leader has had nothing to write for some seconds after this time."""
        self._checked.count(Invariant.CATCH_UP)
        for customer, backlog in self._backlogs.items():
            if backlog.waiting:
                assert not backlog.expired(at), f"{sorted(backlog.expired(at))} of {customer} are not given up"
                obstacle = self._obstacle(customer, at)
                assert obstacle, f"{customer} gets no run for {min(backlog.waiting)}"
                self.count_case(f"waits because of {obstacle}")

    def _obstacle(self, customer, at):
        """Why the customer's oldest waiting time gets no run now; empty if it should get one."""
        backlog = self.of(customer)
        if customer.subscription.is_paused:
            return "a pause"
        if (backlog.new_time_of(min(backlog.waiting)) or 0) > at:
            return "the day's new time"
        return self._waits.refusal(customer)
