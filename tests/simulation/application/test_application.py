"""The model of an application. `python -m tests.simulation.application.run` runs any number of seeds."""

from functools import cache

import pytest

from tests.simulation.application.judge import REFUSALS
from tests.simulation.application.run import APPLICATION
from tests.simulation.programs.hash_seeds import traces_by_hash_seed
from tests.simulation.scenario import Scenario

pytestmark = pytest.mark.slow

MAX_SEEDS = 30
OUTCOMES = ("succeeds", "fails", "is cancelled", "is deleted")
CASES = {
    *(f"{run} {outcome}" for run in ("a first try", "a later try") for outcome in (*OUTCOMES, "is replaced")),
    *(f"a group {outcome}" for outcome in (*OUTCOMES, "is retried")),
    *(f"a wait for {ids} {end}" for ids in ("one id", "a list") for end in ("returns an end", "times out")),
    *(f"a retry is refused because {cause}" for cause in REFUSALS.values()),
    "a status shows a waiting try",
    "a requeued failure is retried by its first id",
    "a double click starts one retry",
    "a trigger is replayed",
    "a retry is replayed",
    "a callback is repeated",
    "the leader changes during a request",
    "an id is read after its run has expired",
    "an id from before the backup is read after the restore",
    "an id from before the backup is retried after the restore",
}


@cache
def cases_of(seed):
    """Play a seed, which must pass. Returns the cases that have occurred."""
    scenario = Scenario(seed, APPLICATION.seconds, runner=APPLICATION.runner)
    result = APPLICATION.play(scenario)
    assert not result.failure, f"{result.failure}\nto repeat it: {scenario.command}"
    return {case for case, count in result.fault_counts.items() if count}


@pytest.mark.parametrize("seed", range(3))
def test_status_callback_and_ledger_agree(seed):
    assert cases_of(seed) <= CASES


def test_every_case_occurs():
    """Any change to the code changes the course of a seed, so seeds are played until each case has occurred."""
    missing = set(CASES)
    for seed in range(MAX_SEEDS):
        missing -= cases_of(seed)
        if not missing:
            break
    assert not missing


def test_seed_is_deterministic():
    first, second = traces_by_hash_seed(APPLICATION, 1)
    assert first == second


def test_seed_does_not_depend_on_earlier_ones():
    scenario = Scenario(2, APPLICATION.seconds, runner=APPLICATION.runner)
    assert APPLICATION.play(scenario).trace == APPLICATION.play(scenario).trace
