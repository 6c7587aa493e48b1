"""Compares what an operator is told about missing times with the customers' backlogs: faults, their ends, the gauge.

The times of a paused schedule, and of one to which the key does not apply, are not counted.
"""

import re

from tests.simulation.checkers.invariants import Invariant

COUNT = re.compile(
    r"; (?:at least )?(\d+) times? since (\S+) (?:is|are) missing(?:, and slimjobs is making (?:up (\d+)|(\w+) up))?"
)
UNKNOWN = re.compile(r"; (\d+) may have run before a restore")
LEFT = re.compile(r"a removed schedule has left (\d+) missing")
KINDS_ABOUT_WORK = ("RunFailed", "ScheduleSkipped", "WorkLate")


class FaultChecker:
    """`customer_of` finds a customer by the text of its schedule's id."""

    def __init__(self, customers, catch_up, customer_of, checked):
        self._customers = customers
        self._catch_up = catch_up
        self._customer_of = customer_of
        self._checked = checked

    def _counting(self, customers):
        return [each for each in customers if self._catch_up.of(each).window_ms and not each.subscription.is_paused]

    def _left_with(self, job):
        return sum(len(self._catch_up.of(each).left_with_job) for each in self._customers if each.job == job)

    def _concerned(self, kind, job, subject):
        if kind != "ScheduleSkipped":
            return [each for each in self._customers if each.job == job]
        customer = self._customer_of(subject)
        return [] if customer is None else [customer]

    def _check_count(self, customers, count, where):
        """Returns whether the model knows the exact count."""
        self._checked.count(Invariant.MISSING_TIMES)
        backlogs = {str(each): self._catch_up.of(each) for each in customers}
        least = sum(len(each.missing) for each in backlogs.values())
        most = sum(len(each.missing.keys() | each.doubtful | each.perhaps_counted) for each in backlogs.values())
        missing = {name: each.missing for name, each in backlogs.items() if each.missing}
        assert least <= count <= most, f"{where} counts {count} missing times, not {least} to {most}: {missing}"
        return least == most

    def check_gauge(self, job, count, *, has_key):
        assert (count is not None) == has_key, f"the gauge of {job} is {count}"
        customers = self._counting(each for each in self._customers if each.job == job)
        left = self._left_with(job) if has_key else 0
        if self._check_count(customers, (count or 0) - left, "the gauge") and count:
            self._catch_up.count_case("gauges compared exactly")

    def check_entries(self, job, entries):
        """`entries` are all of `GET /attention`."""
        covered = set()
        left = 0
        for entry in entries:
            if entry.job == job and entry.is_fault and entry.kind == "ScheduleSkipped" and not entry.subject:
                left += int(LEFT.match(entry.text)[1])
                self._catch_up.count_case("faults about removed schedules")
            elif entry.job == job and entry.is_fault and entry.kind in KINDS_ABOUT_WORK:
                customers = self._counting(self._concerned(entry.kind, job, entry.subject))
                self._check_text(customers, entry.text)
                covered.update(customers)
        assert left == self._left_with(job), f"removed schedules have left {self._left_with(job)} times, not {left}"
        for customer in self._counting(each for each in self._customers if each.job == job):
            for instant, why in self._catch_up.of(customer).missing.items():
                is_repeated = why == "Failed" and _has_unfinished_run(customer, instant)
                assert customer in covered or is_repeated, f"no fault counts {instant} of {customer} ({why})"

    def _check_text(self, customers, text):
        found = COUNT.search(text)
        count = 0 if found is None else int(found[1])
        if not self._check_count(customers, count, repr(text)) or not count:
            return
        self._catch_up.count_case("faults compared exactly")
        times = [(each, instant) for each in customers for instant in self._catch_up.of(each).missing]
        first_day = min(each.times[instant - instant % 1000].day for each, instant in times)  # see `count_other_day`
        assert found[2] == first_day, f"{text!r} does not begin with {first_day}"
        in_progress = sum(self._is_in_progress(each, instant) for each, instant in times)
        told = count if found[4] else int(found[3] or 0)
        assert told == in_progress, f"{text!r}, but {in_progress} times wait or have a run"
        found = UNKNOWN.search(text)
        told = 0 if found is None else int(found[1])
        unknown = sum(self._catch_up.of(each).missing[instant] == "Unknown" for each, instant in times)
        counted = sum(len(self._catch_up.of(each).counted) for each in customers)
        assert unknown <= told <= unknown + counted, f"{text!r}, but {unknown} times may have run"

    def _is_in_progress(self, customer, instant):
        backlog = self._catch_up.of(customer)
        return instant in backlog.waiting or (instant not in backlog.counted and _has_unfinished_run(customer, instant))

    def read_message(self, message):
        """No fault is resolved while one of its times is missing."""
        for fault in message.ended.listed:
            if fault.kind not in KINDS_ABOUT_WORK:
                continue
            if fault.key == f"ScheduleSkipped/{fault.job}":
                assert not self._left_with(fault.job), f"{fault} ends, but removed schedules have left times"
            for customer in self._concerned(fault.kind, fault.job, fault.key.rpartition("/")[2]):
                self._checked.count(Invariant.MISSING_TIMES)
                missing = self._catch_up.of(customer).missing
                assert fault.outcome != "Resolved" or not missing, f"{fault} ends, but {customer} lacks {missing}"
            if self._counting(self._concerned(fault.kind, fault.job, fault.key.rpartition("/")[2])):
                self._catch_up.count_case(f"faults {fault.outcome}")


def _has_unfinished_run(customer, instant):
    """After `cluster reset-clock`, the times that the wrong clock had passed are due again, and need new runs."""
    time = customer.times.get(instant)
    runs = (run for run in customer.unfinished.values() if not run.is_stopping)
    return any(run.time is time or (run.is_in_advance and run.time.instant == instant) for run in runs)
