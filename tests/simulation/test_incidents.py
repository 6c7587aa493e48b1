"""Fixed seeds of the incidents that hit many customers."""

from collections import Counter
from functools import cache

import pytest

from tests.simulation.incidents import Incidents

SEEDS = (2, 4, 8, 9, 127005)
"""The last one has three nodes, and the others have one."""

CASES = {
    "planned as Missed",
    "planned as Failed",
    "planned as Unfinished",
    "planned as Cancelled",
    "left out: removed",
    "left out: paused now",
    "left out: during a pause",
    "left out: skipped by Forbid",
    "left out: outside the present bounds",
    "times outside the bounds",
    "times skipped as NoLeader",
    "times made up by a command",
    "make-ups after a move",
    "make-ups after a change of the end",
    "make-ups with the date of a former zone",
    "new runs after a failure",
    "commands by two people at once",
    "commands interrupted",
    "commands that waited for room",
    "refused times made up by the leader",
    "seconds without a make-up because of a half-full queue",
    "seconds without a make-up because of a required parameter",
    "seconds without a make-up because of the deadline",
    "waits ended by a dismissal",
    "waits ended by a run by hand",
    *(f"last outcomes {status}" for status in ("Succeeded", "Failed", "Cancelled", "Skipped", "Unfinished")),
}

pytestmark = pytest.mark.slow


@cache
def cases_of(seed):
    """How often each case has occurred in a seed that has passed all its checks."""
    incidents = Incidents(seed)
    incidents.run()
    return Counter(incidents.cases)


@pytest.mark.parametrize("seed", SEEDS)
def test_each_due_time_is_done_once_after_the_incidents(seed):
    assert cases_of(seed)["in the end Succeeded"] > 0


def test_seeds_reach_their_cases():
    assert CASES - {name for seed in SEEDS for name in cases_of(seed)} == set()
