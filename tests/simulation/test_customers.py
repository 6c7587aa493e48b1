"""The model of an application with a schedule for each customer, in seeds with few other callers and chosen faults."""

from functools import cache

import pytest

from slimjobs.core.audit.what_if.comparison import compare_period
from slimjobs.core.decide.decision import Limits
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.eventlog.events.schedules import ScheduleFired, ScheduleSkipped
from slimjobs.projections.state import State
from tests.core.audit.what_if.support.reproduction import END_OF_TIME, periods
from tests.simulation.customers import CASE_PREFIX
from tests.simulation.faults import TABLE
from tests.simulation.scenario import Scenario
from tests.simulation.simulation import Simulation, play

SEEDS = (119, 259, 269)
"""They have schedules, three nodes with their disks in memory, and one configuration."""

TROUBLED_SEEDS = (940005, 940024)
"""Their customers have trouble."""

RATES = {"lose-forwarded-responses": 4, "transfer": 2, "crash": 1, "cut": 0.5}
CASES = {
    "set for the first time",
    "set again after a removal",
    "set without a change",
    "set in the millisecond of a due time",
    "remove in the millisecond of a due time",
    "replaced",
    "replaced while paused",
    "policy replaced beside an unfinished run",
    "paused",
    "resumed",
    "removed",
    "responses lost",
    "outcomes unknown",
    "requests forwarded again after they took effect",
    "times with a run",
    "times skipped as Paused",
    "times skipped as Overlap",
}

pytestmark = pytest.mark.slow


@cache
def played(seed):
    """A simulation that has passed all its checks, which include the model, the audit and the replay."""
    simulation = Simulation(Scenario(seed))
    simulation.table = {fault: RATES[fault.name] for fault in TABLE if fault.name in RATES}
    simulation.fault_interval_ns = simulation.load_ns = 15 * SECOND
    simulation.customers.has_trouble = False
    simulation.world.plans = {}
    simulation.world.moves_ms = (500, 8000)
    simulation.run()
    return simulation


@pytest.mark.parametrize("seed", SEEDS)
def test_model_agrees_with_log_audit_and_what_if(seed):
    checker, records = played(seed).customers.checker, played(seed).world.consistency.records()
    [(_, _, configuration), *_] = periods(records)
    decided = []
    compare_period(State(), records, configuration, Limits(), (0, END_OF_TIME), listener=decided.extend)
    arguments = {each.run: each.overrides.args for each in decided if isinstance(each, RunEnqueued)}
    recorded = {
        each.run: each.overrides.args
        for _, record in records
        for each in record.events
        if isinstance(each, RunEnqueued)
    }
    assert len(checker.by_schedule) == len(checker.customers)
    for schedule, customer in checker.by_schedule.items():
        own = [each for each in decided if getattr(each, "schedule", None) == schedule]
        fired = {each.instant: each.run for each in own if isinstance(each, ScheduleFired)}
        assert fired == {instant: each for instant, each in customer.outcomes.items() if isinstance(each, bytes)}
        assert all(arguments[run] == recorded[run] for run in fired.values())
        skipped = sum(each.count for each in own if isinstance(each, ScheduleSkipped))
        assert len(fired) + skipped == len(customer.outcomes)


def test_ordinary_seeds_reach_bounds_and_refused_times():
    results = [play(Scenario(seed, seconds=300)) for seed in TROUBLED_SEEDS]
    assert [each.failure for each in results if each.failure] == []
    counted = {name for each in results for name in each.fault_counts}
    assert CASE_PREFIX + "refused times made up by the leader" in counted
    assert CASE_PREFIX + "times outside the bounds" in counted


def test_model_reaches_its_cases():
    counted = {name for seed in SEEDS for name in played(seed).world.fault_counts}
    assert {case for case in CASES if CASE_PREFIX + case not in counted} == set()
