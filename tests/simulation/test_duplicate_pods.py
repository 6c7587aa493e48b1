"""Seeds in which pods are duplicated and evicted, while leaders change and requests arrive late."""

import pytest

from tests.simulation.checkers.invariants import Invariant
from tests.simulation.faults import TABLE
from tests.simulation.scenario import Scenario
from tests.simulation.simulation import Simulation

RATES = {"duplicate-pods": 4, "evicted-pods": 3, "transfer": 1, "held-requests": 1, "watch-ends": 1, "watch-skips": 1}


@pytest.mark.slow
@pytest.mark.parametrize("seed", [*range(3), *(pytest.param(n, marks=pytest.mark.release_check) for n in range(3, 20))])
def test_one_pod_runs_at_a_time(seed):
    simulation = Simulation(Scenario(seed, seconds=60))
    simulation.table = {fault: RATES[fault.name] for fault in TABLE if fault.name in RATES}
    simulation.fault_interval_ns = simulation.load_ns = 1_500_000_000
    simulation.world.moves_ms = (1, 60)
    simulation.run()
    assert simulation.server.checked.counts[Invariant.ONE_POD] > 0
    assert simulation.server.checked.counts[Invariant.STOPPED_POD] > 0
