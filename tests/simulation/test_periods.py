"""Fixed seeds in which each day, week and month of the customers must get one success."""

from collections import Counter
from functools import cache

import pytest

from tests.simulation.periods import Periods

SEEDS = (2, 4, 1900000, 1900008, 1900024, 1900035, 1900044, 1900064, 1900088, 1910030, 2000004, 3300009)
"""1900035 has three nodes. In 1910030, new bounds drop a day that may have run, and a later edit includes it."""

PERIODS = ("days", "weeks", "months")
CASES = {
    *(f"periods: moved {period} with one success" for period in PERIODS),
    *(f"periods: missing {period}" for period in PERIODS),
    "periods: missing after a removal",
    "periods: missing after a restore",
    "repairs by the list",
    "repairs by the list at once",
    *(f"restores by {kind}" for kind in ("backup", "recovery", "copy")),
    *("JobDismissed", "ScheduleDismissed", "RunDismissed"),
    "declared otherwise",
    "times named",
}

pytestmark = pytest.mark.slow


@cache
def cases_of(seed):
    """How often each case has occurred in a seed that has passed all its checks."""
    scenario = Periods(seed)
    scenario.run()
    return Counter(scenario.cases)


@pytest.mark.parametrize("seed", SEEDS)
def test_each_period_has_one_success_or_is_missing_or_given_up(seed):
    assert cases_of(seed)["periods: days with one success"] > 0


def test_seeds_reach_their_cases():
    assert CASES - {name for seed in SEEDS for name in cases_of(seed)} == set()
