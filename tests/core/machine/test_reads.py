"""What callers from outside see of the state."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from slimjobs.core.machine.requests.queries import ListRuns, ListSchedules, ShowRun, ShowStatus
from slimjobs.core.machine.requests.reads import read
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.projections.state import State
from slimjobs.projections.views import Status
from tests.core.decide.support.log_builder import FIB, LogBuilder


def test_a_name_that_became_private_is_hidden_in_the_queue_that_it_shared() -> None:
    chronicle = LogBuilder()
    chronicle.configure({})
    chronicle.trigger("payroll", "payroll", "open")
    chronicle.configure({"payroll": msgspec.structs.replace(FIB, visibility=Visibility.PRIVATE)})
    outside, inside = (read(chronicle.state, ShowStatus(internal), (), lambda _: ()) for internal in (False, True))
    assert "payroll" not in repr(outside)
    assert "open-slimfaas-job" in repr(outside)
    assert "payroll-slimfaas-job" in repr(inside)


# Finding the problems takes a look at every schedule, and runs are read thousands of times a second.
def test_problems_are_put_into_words_for_who_asks_for_them_alone() -> None:
    chronicle, asked = LogBuilder(), list[State]()

    def problems(state: State) -> Sequence[str]:
        asked.append(state)
        return ("the disk is full",)

    chronicle.configure({"fib": FIB})
    run = chronicle.enqueue("fib")
    for query in (ListRuns("fib", True), ShowRun("fib", run, True), ListSchedules("fib", True)):
        read(chronicle.state, query, (), problems)
    assert asked == []
    status = read(chronicle.state, ShowStatus(True), (), problems)
    assert isinstance(status, Status)
    assert status.problems == ("the disk is full",)
