"""With the recorded configuration, a what-if simulation reproduces the simulator's logs."""

import pytest

from tests.core.audit.what_if.support.reproduction import check_reproduced
from tests.simulation.scenario import Scenario
from tests.simulation.simulation import Simulation

SECONDS = 60


def committed_records(seed):
    simulation = Simulation(Scenario(seed, SECONDS))
    simulation.run()
    return simulation.world.consistency.records()


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 10))])
def test_unchanged_configuration_reproduces_admissions(seed):
    assert check_reproduced(committed_records(seed)) > 0
