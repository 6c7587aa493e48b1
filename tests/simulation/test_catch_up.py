"""Fixed seeds in which the customers' job has `CatchUpSeconds`."""

from collections import Counter
from functools import cache

import pytest

from tests.simulation import customers
from tests.simulation.catch_up import CatchUp
from tests.simulation.checkers.customer_catch_up import CASE_PREFIX
from tests.simulation.incidents import Incidents
from tests.simulation.scenario import Scenario
from tests.simulation.simulation import play

SEEDS = (1360001, 1360002, 1360007, 1360010, 1360018, 1360066, 1900060, 1360005)
"""The first has three nodes, the next two short lists, the fifth an operator, and the sixth a long gap."""

CASES = {
    "times skipped as NoLeader",
    "times skipped as Refused",
    "times missing as Failed",
    "times made up by the leader",
    "times made up after a pause",
    "times made up with a new input",
    "times made up with the date of a former zone",
    "successes that leave an earlier time missing",
    "skipped times given up beyond the window",
    "skipped times given up at the end of the window",
    "skipped times given up after a long gap",
    "skipped times given up without the key",
    "skipped times given up for lack of room in the list",
    "missing times taken over after a move",
    "missing times dropped by new bounds",
    "missing times dropped by a removal",
    "waits because of a pause",
    "waits because of a required parameter",
    *(f"items {state}" for state in ("Missing", "UnderWay", "Paused")),
    "repairs by the list",
    "repairs by the list at once",
    "faults compared exactly",
    "gauges compared exactly",
    "faults Resolved",
    "faults Closed",
}

pytestmark = pytest.mark.slow


@cache
def cases_of(seed):
    """How often each case has occurred in a seed that has passed all its checks."""
    scenario = CatchUp(seed)
    scenario.run()
    return Counter({name.removeprefix(CASE_PREFIX): count for name, count in scenario.cases.items()})


@pytest.mark.parametrize("seed", SEEDS)
def test_each_time_is_done_once_or_counted(seed):
    assert cases_of(seed)["times made up by the leader"] > 0


def test_seeds_reach_their_cases():
    assert CASES - {name for seed in SEEDS for name in cases_of(seed)} == set()


def test_ordinary_seed_catches_up():
    result = play(Scenario(1360018, seconds=400, nodes=1))
    assert result.failure == ""
    assert result.fault_counts[f"{customers.CASE_PREFIX}{CASE_PREFIX}times made up by the leader"] > 0


def test_incidents_agree_with_the_list_of_missing_times():
    incidents = Incidents(1360004)
    incidents.run()
    assert incidents.cases[f"{CASE_PREFIX}items UnderWay"] > 0
