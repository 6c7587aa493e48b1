"""Which runs by hand end the waiting of a refused time in the customers' model."""

import pytest

from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import RunEnqueued, RunSucceeded
from tests.core.decide.support.log_builder import run_of
from tests.simulation.checkers.customer_model import Customer, Report, Subscription
from tests.simulation.checkers.customer_waits import WaitChecker
from tests.simulation.checkers.invariants import CheckCounter

DUE = 60_000


@pytest.mark.parametrize(
    ("triggered_at", "argument", "waiting"), [(DUE, "acme", None), (DUE - 1, "acme", DUE), (DUE, "other", DUE)]
)
def test_success_counts_if_it_was_triggered_between_the_time_and_its_refusal(triggered_at, argument, waiting):
    customer = Customer("report", "acme")
    customer.change(1, Subscription(Report("* * * * *", ("acme",), "Allow", 200), is_paused=False), 0)
    checker = WaitChecker(CheckCounter(), lambda _: None)
    declared = DefinitionDeclared(1, "report", Source.CONFIGURATION, Definition())
    enqueued = RunEnqueued(run_of(1), "report", 1, Overrides(args=(argument,)))
    checker.read([customer], Record(triggered_at, "test", (declared, enqueued)))
    customer.advance(DUE)
    customer.decide(DUE, "Refused")
    checker.read([customer], Record(DUE + 1000, "test", (RunSucceeded(run_of(1)),)))
    assert customer.waiting == waiting
