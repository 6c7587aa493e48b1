"""Checks by the log that the leader makes up each skipped time of a job with `CatchUpSeconds`, or gives it up.

`CustomerChecker` calls this for each event that concerns a customer. `customer_backlog` has the rules.
"""

from collections import Counter
from math import inf

from slimjobs.eventlog.events import causes, runs
from slimjobs.eventlog.events.schedules import RESTORE_DETAIL
from tests.simulation.checkers.customer_backlog import Backlog
from tests.simulation.checkers.customer_model import day_of
from tests.simulation.checkers.customer_waits import runs_in_the_way
from tests.simulation.checkers.invariants import Invariant

CASE_PREFIX = "catch-up: "


class CatchUpChecker:
    """`waits` is the `WaitChecker`, which knows the definitions and the queues."""

    def __init__(self, waits, checked, count_case):
        self._waits = waits
        self._checked = checked
        self._count_case = count_case
        self._backlogs = {}
        self._outage_ends = {}
        """For each job, when a new leader last left times waiting."""
        self._dismissed = {}
        """The runs that were queued when their times were dismissed; False if the time was only doubtful."""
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

    def may_stay_behind(self, customer, instants, at):
        """Whether these due times may be skipped within their deadline, so that they are made up in order."""
        backlog = self.of(customer)
        first = customer.times[instants[0]]
        is_behind_own = first.due_since > first.instant and backlog.waiting_besides(first.instant)
        is_behind_others = first.instant <= self._outage_ends.get(customer.job, 0)
        return (len(instants) > 1 or is_behind_own or is_behind_others) and backlog.catches_up(instants, at)

    def read_skip(self, customer, event, instants, at):
        backlog = self.of(customer)
        if event.reason == "Paused" or (event.reason == "Overlap" and not backlog.window_ms):
            return
        self._checked.count(Invariant.CATCH_UP)
        assert bool(event.instants) == bool(backlog.window_ms), f"{event} has a window of {backlog.window_ms} ms"
        if event.reason == "NoLeader" and event.waiting:
            self._outage_ends[customer.job] = at
        if event.detail == RESTORE_DETAIL:
            assert not event.waiting, f"{event} may have run"
            backlog.skip_until_restore(instants, event.instead_of)
        else:
            backlog.skip(instants, at, event)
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

    def check_fire(self, customer, instant):
        """Under `Forbid`, no time overtakes another. Nor does a time that a move has passed over."""
        backlog = self.of(customer)
        if not backlog.window_ms:
            return
        self._checked.count(Invariant.CATCH_UP)
        time = customer.times[instant]
        assert not runs_in_the_way(customer, is_certain=True), f"{time} of {customer} fires beside another run"
        keeps_order = time.subscription.report.policy == "Forbid" or time.due_since > instant
        earlier = backlog.waiting_besides(instant)
        assert not (keeps_order and earlier), f"{time} of {customer} fires, but {earlier} wait"

    def read_dismissal(self, customer, time):
        """The leader must cancel the queued runs of the missing times. `time` is None if it covers them all."""
        backlog = self.of(customer)
        for run in customer.unfinished.values():
            instant = run.time.instant
            if not run.is_queued or run.need == "Left" or time not in (None, run.time):
                continue
            if instant in backlog.missing and instant not in backlog.counted:
                self._dismissed[run] = True
            elif instant in backlog.doubtful:
                self._dismissed.setdefault(run, False)
        if time is None:
            backlog.dismiss()
        else:
            backlog.dismiss_time(time)

    def dismiss_removed_schedule(self, customer):
        backlog = self.of(customer)
        for run in customer.unfinished.values():
            if run.is_queued and run.need == "Left" and run.time in backlog.left_with_job:
                self._dismissed[run] = True
        backlog.left_with_job.clear()

    def check_dismissed_run(self, run, event, record):
        if record.cause == causes.DISMISSAL and isinstance(event, runs.RunFailed | runs.RunStopping):
            self._checked.count(Invariant.CATCH_UP)
            assert run in self._dismissed, f"{run} is cancelled, but no dismissal has given up {run.time}"
            self.count_case("queued runs cancelled by a dismissal")
        if isinstance(event, runs.RunAdmitted):
            assert not self._dismissed.get(run), f"{run} starts, although {run.time} was dismissed"

    def check_planned(self, customer, instant, recurrence, *, includes_unknown):
        """A command for the whole job would run this time. The key has always applied."""
        self._checked.count(Invariant.CATCH_UP)
        backlog = self.of(customer)
        times, zone = recurrence
        period = customer.subscription.report._replace(times=times, zone=zone).period_of(instant)
        causes = [why for each, why in backlog.missing.items() if customer.times[each].period == period]
        is_overdue = instant > customer.seen_until or instant in customer.due
        assert backlog.lacks(period) or is_overdue, f"the plan runs {instant} for {customer}, which is not missing"
        assert includes_unknown or "Unknown" not in causes, (
            f"the plan runs {instant} for {customer}, which may have run"
        )

    def check_make_up(self, customer, instant, at):
        """The leader makes up this time by itself, while some time of the customer waits."""
        self._checked.count(Invariant.CATCH_UP)
        backlog = self.of(customer)
        assert instant == min(backlog.waiting), f"{customer} gets {instant}, but {sorted(backlog.waiting)} wait"
        assert not backlog.expired(at), f"{customer} gets {instant}, which is beyond the window"
        obstacle = self._obstacle(customer, at, is_certain=True)
        assert not obstacle, f"the leader makes up {instant} for {customer} despite {obstacle}"
        for other, its_backlog in self._backlogs.items():
            is_older = other.job == customer.job and min(its_backlog.waiting, default=instant) < instant
            assert not is_older or self._obstacle(other, at), (
                f"{customer} gets {instant} before an older time of {other}"
            )
        self.count_case("times made up by the leader")
        time = customer.times[instant]
        since = customer.subscriptions_since(time)
        if customer.outcomes[instant] == "Overlap":
            self.count_case("times made up after an overlap")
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
            if run.need == "Left":
                backlog.left_with_job.discard(run.time)
            elif run.need != "Dropped":
                backlog.succeed(run)
        elif is_cancellation or isinstance(event, runs.RunDeleted):
            if not event.stays_owed:
                backlog.cancel(run)
            elif run.need != "Dropped":
                run.need = "Doubtful"  # it may be a make-up, or dismissed, and it may still succeed
                backlog.fail(run, "Stopped")
        elif isinstance(event, runs.RunFailed) and event.requeued_as is None:
            backlog.fail(run, "Unknown" if run.is_from_backup else "Failed")

    def _check_first_success(self, customer, run):
        """Only a caller can ask for the work of a time twice."""
        self._checked.count(Invariant.CATCH_UP)
        done = [each for each in run.time.runs if each.state == "Succeeded" and each.is_by_schedule]
        assert not (done and run.is_by_schedule), f"{run.time} of {customer} is done twice"

    def check_at_rest(self, at):
        """Call it if the leader has had nothing to write for some seconds after this time."""
        self._checked.count(Invariant.CATCH_UP)
        queued = [run for run, is_certain in self._dismissed.items() if is_certain and run.state == "Unfinished"]
        assert not queued, f"{queued} are not cancelled, although their times were dismissed"
        for customer, backlog in self._backlogs.items():
            if backlog.waiting:
                assert not backlog.expired(at), f"{sorted(backlog.expired(at))} of {customer} are not given up"
                obstacle = self._obstacle(customer, at) or self._older_time(customer, at)
                assert obstacle, f"{customer} gets no run for {min(backlog.waiting)}"
                self.count_case(f"waits because of {obstacle}")

    def _older_time(self, customer, at):
        """While the job is paused, a time that `Forbid` holds back keeps its place before other schedules' times."""
        oldest = min(self.of(customer).waiting)
        older = (each for each, its in self._backlogs.items() if min(its.waiting, default=inf) <= oldest)
        is_held = any(each.job == customer.job and self._obstacle(each, at) == "an earlier run" for each in older)
        return "an older time" if is_held and customer.job in self._waits.paused_jobs else ""

    def _obstacle(self, customer, at, *, is_certain=False):
        """Why the customer's oldest waiting time gets no run now; empty if it should get one."""
        backlog = self.of(customer)
        if customer.subscription.is_paused:
            return "a pause"
        if backlog.awaits_new_time(min(backlog.waiting), at):
            return "the day's new time"
        if runs_in_the_way(customer, is_certain=is_certain):
            return "an earlier run"
        return self._waits.refusal(customer)
