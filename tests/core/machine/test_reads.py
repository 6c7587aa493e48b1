"""The visibility of the state to external callers."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.problem import Problem
from slimjobs.core.machine.requests.queries import ListRuns, ListSchedules, ShowRun, ShowStatus
from slimjobs.core.machine.requests.reads import ReadContext, show_status
from slimjobs.core.machine.requests.table import QUERIES
from slimjobs.core.machine.stepping import at_once
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.projections.state import State
from slimjobs.projections.views import Status
from tests.core.decide.support.log_builder import FIB, LogBuilder


def test_private_name_is_hidden_in_shared_queue() -> None:
    log = LogBuilder()
    log.configure({})
    log.trigger("payroll", "payroll", "open")
    log.configure({"payroll": msgspec.structs.replace(FIB, visibility=Visibility.PRIVATE)})
    outside, inside = (
        at_once(show_status(ShowStatus(internal), ReadContext(log.state, (), lambda _: (), 0)))
        for internal in (False, True)
    )
    assert "payroll" not in repr(outside)
    assert "open-slimfaas-job" in repr(outside)
    assert "payroll-slimfaas-job" in repr(inside)


# Finding the problems reads every schedule, and runs are read thousands of times a second.
def test_problems_are_computed_only_on_demand() -> None:
    log, calls = LogBuilder(), list[State]()

    def problems(state: State) -> Sequence[Problem]:
        calls.append(state)
        return (Problem("the disk is full", ProblemKind.DISK_FULL),)

    log.configure({"fib": FIB})
    run = log.enqueue("fib")
    for query in (ListRuns("fib", True), ShowRun("fib", run, True), ListSchedules("fib", True)):
        QUERIES[type(query)].read(query, ReadContext(log.state, (), problems, 0))
    assert calls == []
    status = at_once(show_status(ShowStatus(True), ReadContext(log.state, (), problems, 0)))
    assert isinstance(status, Status)
    assert status.problems == ("the disk is full",)
