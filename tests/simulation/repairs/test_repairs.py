"""Fixed seeds of the incidents that last for days."""

from functools import cache

import pytest

from tests.simulation.repairs.run import Repairs

SEEDS = (0, 1, 2, 3, 5, 14, 1104)
EDITED = ("expression", "zone", "last_day", "address")
CASES = {
    *("outage", "failures", "refusals", "hanging runs", "wrong addresses"),
    *("groups", "requeues", "repairs that fail", "edits while the command waits"),
    *("times for JOB", "times for JOB/ID", "commands as admin", "commands as operate"),
    *(f"commands that list {state}" for state in ("Missed", "Failed", "Cancelled")),
    *(f"{kind} with a former {key}" for kind in ("times", "declared times") for key in EDITED),
    *(f"times replaced within their {period}" for period in ("day", "week", "month")),
}

pytestmark = pytest.mark.slow


@cache
def cases_of(seed):
    """How often each case has occurred in a seed that has passed all its checks."""
    repairs = Repairs(seed)
    repairs.run()
    return +repairs.cases


@pytest.mark.parametrize("seed", SEEDS)
def test_each_due_day_is_done_once_with_its_date(seed):
    assert cases_of(seed)["times for the list"] > 0


def test_seeds_reach_their_cases():
    assert CASES - {name for seed in SEEDS for name in cases_of(seed)} == set()
