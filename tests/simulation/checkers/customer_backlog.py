"""Which times a customer lacks if the job has `CatchUpSeconds`, and which of them the leader must make up.

Like `customer_model`, this imports nothing from slimjobs. Take a daily report with a window of two days:

    Thu 12:00  the service is back, and skips Monday to Thursday   four times are *missing*, and the last two *wait*
    Thu 12:01  Wednesday succeeds, and Thursday fails              three are missing, and none waits

Where the key does not apply, the service keeps only some unmet times. Those of such a period are *doubtful*: once the
key applies, a fault may count them, but none may start. If times were missing when the key was removed, the service may
only count the later ones, so that their own successes do not end them.
"""

from math import inf

from tests.simulation.checkers.customer_model import DAY_MS

MAX_GAP_MS = 31 * DAY_MS
LIST_SIZE = 2500


class Backlog:
    """`list_size` is the number of entries that the service has for this customer."""

    def __init__(self, customer, count_case):
        self._customer = customer
        self._count_case = count_case
        self.list_size = LIST_SIZE
        self.window_ms = 0
        """0 while the key does not apply."""
        self.missing = {}
        """Why each time is missing: Skipped, Failed, Stopped, or Unknown if it may have run before a restore."""
        self._without_run = set()
        """The times that were skipped, and have no failure since. A restore changes their cause, but not this."""
        self.doubtful = set()
        self.waiting = set()
        self.counted = set()
        """The missing times that the list had no room for. Only a dismissal ends them."""
        self.perhaps_counted = set()
        """The same for doubtful times."""
        self._has_kept_list = False
        self.out_of_bounds = set()
        """The periods that bounds have dropped. A command runs them if the bounds include them again."""
        self.never_due = set()
        """Undecided periods that a move to the west has brought back. A command may run them too."""
        self.left_with_job = set()
        """Each missing `DueTime` that the removals of its declared schedule have left with the job."""
        self.given_up = 0
        """How many skipped times have never waited, or have stopped waiting, since the checker last took this."""

    def follow_key(self, key_seconds):
        """Call it whenever the job or the subscription may have changed."""
        subscription = self._customer.subscription
        if key_seconds and subscription is not None and subscription.report.policy != "Replace":
            self.window_ms = 1000 * max(key_seconds, subscription.report.deadline_seconds)
            return
        if self.window_ms:
            self._has_kept_list = bool(self.missing or self.doubtful or self.perhaps_counted)
        self.window_ms = 0
        self._doubt(list(self.missing))
        for run in self._customer.unfinished.values():
            if run.need == "Needed":
                run.need = "Doubtful"

    # Due times --------------------------------------------------------------------------------------------------------

    def catches_up(self, instants, at):
        """Whether these times may wait if they are skipped now."""
        return bool(self.window_ms) and at - instants[0] <= max(self.window_ms, MAX_GAP_MS)

    def skip(self, instants, at, event):
        """These times were skipped together, outside a pause. The event is believed only about doubtful times."""
        if not self.window_ms:
            self.give_up(set(self.waiting), "without the key")
            self.doubtful.update(instants)
            self._fit_kept_list()
            return
        for instant in instants:
            self.take_over(instant, event.instead_of)
            self.doubtful.discard(instant)
            self.missing[instant] = "Skipped"
        self._without_run.update(instants)
        is_long_gap = not self.catches_up(instants, at)
        too_old = {each for each in instants if is_long_gap or at - each > self.window_ms}
        self.waiting.update(set(instants) - self._retried_in_advance())
        if too_old:
            too_old |= {each for each in self.expired(at) if each < instants[0]}
            self.give_up(too_old, "after a long gap" if is_long_gap else "beyond the window")
        stopped = max(filter(self._has_stopped_waiting, self.missing.keys() - set(instants)), default=-inf)
        perhaps_stopped = max(self.doubtful - self.waiting, default=-inf)
        not_waiting = instants[: len(instants) - event.waiting]
        blocked = {each for each in instants if each < stopped or (each < perhaps_stopped and each in not_waiting)}
        self.give_up(self.waiting & blocked, "before a time that no longer waits")
        self._fit_list()

    def _has_stopped_waiting(self, instant):
        runs = self._customer.times[instant].runs
        return self.missing[instant] == "Skipped" and instant not in self.waiting | self.counted and not runs

    def skip_until_restore(self, instants, instead_of):
        for instant in instants:
            self.take_over(instant, instead_of)
            self.missing[instant] = "Unknown"
        self._without_run.update(instants)
        self.give_up({*instants, *(each for each in self.waiting if each < instants[0])}, "by a restore")
        self._fit_list()

    def owes(self, instant):
        """Whether the service has an entry or an unfinished run for this time."""
        with_run = {run.time.instant for run in self._customer.unfinished.values() if run.is_awaited}
        return instant in with_run or instant in self.missing.keys() - self.counted

    def count_other_day(self, instant, at):
        """A move passes over an instant that is owed for another day. The model keeps it a millisecond later.

        The service only counts it, and a fault gives it the other day's date.
        """
        self._customer.add_due_time(instant + 1, at)
        del self._customer.due[instant + 1]
        self.missing[instant + 1] = "Skipped"
        self.counted.add(instant + 1)
        self._count_case("passed-over times that are only counted")
        self._fit_list()

    def restore(self):
        """The lost cluster may have made up each missing time, and finished each run."""
        self._count_each(self.missing, "missing times that may have run")
        self.waiting.clear()
        runs = [run for run in self._customer.unfinished.values() if run.is_awaited and run.need == "Needed"]
        self.missing = dict.fromkeys([*self.missing, *(run.time.instant for run in runs)], "Unknown")
        self._fit_list()
        for run in runs:
            run.is_from_backup = True

    def _retried_in_advance(self):
        """These times have a run already. After a clock reset, a caller can retry the run of a later time."""
        return {run.time.instant for run in self._customer.unfinished.values() if run.is_in_advance}

    def take_over(self, instant, instead_of):
        """This time has fired, was skipped or is made up. It stands for the other times of its period.

        The service may have forgotten the period of a doubtful one, so only there the event's `instead_of` is believed.
        """
        customer = self._customer
        with_run = {run.time.instant for run in customer.unfinished.values()}
        for former in sorted({*self.missing, *self.doubtful, *with_run} - self.counted) if self.window_ms else ():
            if self.new_time_of(former) != instant:
                continue
            if customer.times[instant].period != customer.times[former].period:
                continue  # it was due in a former zone too, and has kept the date that it had there
            if former in self.doubtful:
                self.doubtful.add(instant)
                if former in instead_of:
                    self.waiting.discard(former)
                continue
            if former in self.missing:
                self.missing[instant] = self.missing[former]
                (self._without_run.add if former in self._without_run else self._without_run.discard)(instant)
                self._count_case("missing times taken over after a move")
            self._drop([former])

    def new_time_of(self, instant):
        """The other time that the present plan has for this time's period; None if it has none."""
        time = self._customer.times.get(instant)
        present = self._customer.subscription.report
        if time is None or present.period is None or time.subscription.report.period != present.period:
            return None
        new = present.instant_in(time.period)
        return new if new != instant and present.includes(new) else None

    def waiting_besides(self, instant):
        """The waiting times that this one does not take over."""
        return sorted(each for each in self.waiting if self.new_time_of(each) != instant)

    def awaits_new_time(self, instant, at):
        """Whether a time that is still to come will stand for this one."""
        new = self.new_time_of(instant)
        return new is not None and new > at and new not in self._customer.left_out

    def lacks(self, period):
        """Whether a command may run a time of this period."""
        times = (self._customer.times[each] for each in (*self.missing, *self.doubtful))
        return period in self.out_of_bounds | self.never_due or any(each.period == period for each in times)

    def may_be_missing(self, instant):
        """Whether a fault may count this time under the key."""
        return bool(self.window_ms) and (instant in self.missing or instant in self.doubtful)

    def expired(self, at):
        """The waiting times that the leader must give up."""
        if self.window_ms and self._customer.subscription.is_paused:
            return set()
        return {each for each in self.waiting if at - each > self.window_ms}

    def give_up(self, instants, why):
        self.waiting -= instants
        self.given_up += len(instants)
        for _ in instants:
            self._count_case(f"skipped times given up {why}")

    def _fit_list(self):
        """One entry counts all the times that have none of their own."""
        listed = sorted(self.missing.keys() - self.counted)
        if len(listed) + bool(self.counted) > self.list_size:
            oldest = set(listed[: 1 - self.list_size])
            self.counted |= oldest
            self.give_up(oldest & self.waiting, "for lack of room in the list")

    def _fit_kept_list(self):
        if self._has_kept_list and not self.window_ms:
            self.perhaps_counted |= self.doubtful

    # Runs -------------------------------------------------------------------------------------------------------------

    def succeed(self, run):
        instant = run.time.instant
        if not self.window_ms:
            self._drop_between(-inf, instant)
            if instant >= max(self.perhaps_counted, default=-inf):
                self.perhaps_counted.clear()
            if not self.doubtful and not self.perhaps_counted:
                self._has_kept_list = False
        elif instant not in self.counted:
            if instant in self.missing:
                self._count_case(f"successes of missing times that had {self.missing[instant]}")
            self._drop([instant])
            if min(self.missing, default=inf) < instant:
                self._count_case("successes that leave an earlier time missing")

    def fail(self, run, why="Failed"):
        """The run has ended without success, and has no next try."""
        instant = run.time.instant
        if run.need == "Dropped" or instant in self.counted:
            return
        if run.need == "Left":
            self.left_with_job.add(run.time)
            self._count_case("failures after the removal of a declared schedule")
        elif run.need == "Doubtful" and instant not in self.missing:
            self.doubtful.add(instant)
            self._fit_kept_list()
        elif why != "Stopped" or instant not in self.missing:
            self.doubtful.discard(instant)
            self.missing[instant] = why
            self._without_run.discard(instant)
            self._count_case(f"times missing as {why}")
            self._fit_list()

    def cancel(self, run):
        """An operator does not want this run, nor its time."""
        instant = run.time.instant
        if run.need == "Left":
            self.left_with_job.discard(run.time)
        elif run.need != "Dropped" and instant not in self.counted:
            self.missing.pop(instant, None)
            self.doubtful.discard(instant)
        run.need = "Dropped"

    def delete_ended(self, run):
        """That drops its time, unless another run has failed for it since."""
        if run.time.instant in self.missing:
            self._doubt([run.time.instant])

    # Requests ---------------------------------------------------------------------------------------------------------

    def follow_edit(self):
        """Call it after each change of the subscription."""
        customer = self._customer
        if customer.subscription is None:
            awaited = [run for run in customer.unfinished.values() if run.is_awaited and run.need != "Dropped"]
            lacking = [each if each in self.counted else customer.times[each] for each in self.missing]
            if not customer.is_declared:
                self._count_each(self.missing, "missing times dropped by a removal")
            self._drop_between(-inf, inf)
            if customer.is_declared:
                self._leave_with_job(lacking, awaited)
            self.perhaps_counted.clear()
            return
        unwanted = {each for each in self._known() if not self._is_wanted(each)}
        self._count_each(unwanted & self.missing.keys(), "missing times dropped by new bounds")
        self.out_of_bounds |= {customer.times[each].period for each in unwanted if each in customer.times}
        self._drop(unwanted)

    def _leave_with_job(self, times, runs):
        """A time that was only counted is given as its instant, so that no run of it ends it."""
        self._count_each(times, "missing times left with the job")
        self.left_with_job.update(times)
        for run in runs:
            run.need = "Left"

    def _is_wanted(self, instant):
        time = self._customer.times.get(instant)
        if time is None or self._customer.still_wants(time):
            return True
        later = (each for each in self._customer.times.values() if each.instant > instant and each.day < time.day)
        return any(map(self._customer.still_wants, later))  # after a move to the west

    def dismiss(self):
        """An unfinished run that fails later is missing again."""
        self._count_each(self.missing, "missing times dropped by a dismissal")
        for times in (self.missing, self.doubtful, self.waiting, self.counted, self.perhaps_counted):
            times.clear()

    def dismiss_time(self, time):
        """After a move, another time may have taken over its failure. One that was skipped is an item of its own."""
        times = self._customer.times
        others = [each for each in self.missing if time.period and times[each].period == time.period]
        for instant in {time.instant, *others} - self.counted:
            if instant == time.instant or instant not in self._without_run:
                self._count_each({instant} & self.missing.keys(), "missing times dropped by the dismissal of a run")
                self.missing.pop(instant, None)
                self.doubtful.discard(instant)

    def reset_clock(self, at):
        self._drop_between(at + 1, inf)

    def _known(self):
        return {*self.missing, *self.doubtful, *self.waiting} | {
            run.time.instant for run in self._customer.unfinished.values()
        }

    def _drop_between(self, first, last):
        self._drop([each for each in self._known() if first <= each <= last])

    def _drop(self, instants):
        """Nobody needs these times any more, whatever becomes of their runs."""
        for instant in instants:
            self.missing.pop(instant, None)
        for times in (self.doubtful, self.waiting, self.counted):
            times.difference_update(instants)
        for run in self._customer.unfinished.values():
            if run.time.instant in instants and run.need != "Left":
                run.need = "Dropped"

    def _doubt(self, instants):
        for instant in instants:
            del self.missing[instant]
        self.doubtful.update(instants)

    def _count_each(self, instants, case):
        for _ in instants:
            self._count_case(case)
