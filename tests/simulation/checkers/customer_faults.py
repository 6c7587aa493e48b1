"""Compares what an operator is told with the customers' backlogs: the list, its fault, that fault's end, and the gauge.

The model knows each missing time of a schedule with `CatchUpSeconds`. Any other schedule is at most one item.
"""

from collections import defaultdict

from tests.simulation.checkers.invariants import Invariant

MISSING_KINDS = ("RunFailed", "ScheduleSkipped")


class FaultChecker:
    """`by_schedule` has the customer of each schedule."""

    def __init__(self, customers, catch_up, by_schedule, checked):
        self._customers = customers
        self._catch_up = catch_up
        self._by_schedule = by_schedule
        self._checked = checked

    def _backlogs(self, job):
        return {each: self._catch_up.of(each) for each in self._customers if each.job == job}

    def check_list(self, job, items):
        self._checked.count(Invariant.MISSING_TIMES)
        by_customer = defaultdict(list)
        for item in (each for each in items if each.schedule is not None):
            by_customer[self._by_schedule.get(item.schedule.schedule)].append(item)
        for customer, backlog in self._backlogs(job).items():
            listed = {item.instant: item for item in by_customer[customer]}
            if not backlog.window_ms:
                assert len(listed) <= 1, f"{customer} has no key, but the items {listed}"
                continue
            omitted = backlog.missing.keys() - backlog.counted - listed.keys()
            assert not omitted or backlog.doubtful, f"the list omits {omitted} of {customer}"
            further = listed.keys() - backlog.missing.keys() - backlog.doubtful
            assert not further, f"the list has {further} of {customer}, which lacks only {backlog.missing}"
            for instant in sorted(listed.keys() & backlog.missing.keys() - backlog.counted):
                self._check_item(customer, listed[instant], backlog.missing[instant])

    def _check_item(self, customer, item, cause):
        is_under_way = item.instant in self._catch_up.of(customer).waiting or _has_unfinished_run(
            customer, item.instant
        )
        state = "Paused" if customer.subscription.is_paused else "UnderWay" if is_under_way else "Missing"
        assert item.state == state, f"{item.instant} of {customer} is {item.state} instead of {state}"
        assert item.may_have_run == (cause == "Unknown"), f"{item.instant} of {customer} is {cause}, not {item.cause}"
        self._catch_up.count_case(f"items {state}")

    def _check_count(self, job, items, count, where):
        """Returns whether the model knows the exact count."""
        self._checked.count(Invariant.MISSING_TIMES)
        backlogs = self._backlogs(job)
        counting = [its for each, its in backlogs.items() if its.window_ms and not each.subscription.is_paused]
        left = sum(len(each.left_with_job) for each in backlogs.values())
        others = sum(each.state != "Paused" and not (each.schedule and each.has_own_time) for each in items)
        least = left + others + sum(len(each.missing) for each in counting)
        most = left + others + sum(len(each.missing.keys() | each.doubtful | each.perhaps_counted) for each in counting)
        missing = {str(each): its.missing for each, its in backlogs.items() if its.missing}
        assert least <= count <= most, f"{where} counts {count} items, not {least} to {most}: {missing}"
        if left:
            self._catch_up.count_case("faults about removed schedules")
        return least == most > others

    def check_gauge(self, job, items, count):
        if self._check_count(job, items, count, "the gauge"):
            self._catch_up.count_case("gauges compared exactly")

    def check_count_of_default(self, job, items, count):
        """It has the items of a removed job, beside those of other names."""
        self._checked.count(Invariant.MISSING_TIMES)
        own = sum(each.state != "Paused" for each in items)
        assert (count or 0) >= own, f"{job} is removed, and default counts {count} of its {own} items"

    def check_entries(self, job, items, entries):
        """`entries` are all of `GET /attention`."""
        faults = [each for each in entries if each.job == job and each.is_fault and each.kind in MISSING_KINDS]
        assert len(faults) <= 1, f"{job} has several faults for its missing work: {faults}"
        assert all(each.missing for each in faults), f"nothing is missing in {faults}"
        if self._check_count(job, items, sum(each.missing for each in faults), "the fault"):
            self._catch_up.count_case("faults compared exactly")

    def read_message(self, message):
        """No fault is resolved while one of its job's times is missing."""
        for fault in (each for each in message.ended.listed if each.kind in (*MISSING_KINDS, "WorkLate")):
            self._checked.count(Invariant.MISSING_TIMES)
            backlogs = self._backlogs(fault.job)
            for customer, backlog in backlogs.items():
                missing = backlog.missing or backlog.left_with_job
                assert fault.outcome != "Resolved" or not missing, f"{fault} ends, but {customer} lacks {missing}"
            if any(each.window_ms for each in backlogs.values()):
                self._catch_up.count_case(f"faults {fault.outcome}")


def _has_unfinished_run(customer, instant):
    """After `cluster reset-clock`, the times that the wrong clock had passed are due again, and need new runs."""
    time = customer.times.get(instant)
    runs = (run for run in customer.unfinished.values() if not run.is_stopping)
    return any(run.time is time or (run.is_in_advance and run.time.instant == instant) for run in runs)
