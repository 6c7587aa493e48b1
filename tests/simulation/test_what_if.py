"""With the recorded configuration, a what-if simulation reproduces the simulator's logs."""

import pytest

from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.raft import EntryKind
from tests.core.audit.what_if.support.reproduction import check_reproduced
from tests.simulation.scenario import Scenario
from tests.simulation.simulation import Simulation

SECONDS = 60


def committed_records(seed):
    simulation = Simulation(Scenario(seed, SECONDS))
    simulation.run()
    entries = simulation.world.consistency.entries
    return [(entry.index, decode_record(entry.payload)) for entry in entries if entry.kind is EntryKind.RECORD]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 10))])
def test_unchanged_configuration_reproduces_admissions(seed):
    assert check_reproduced(committed_records(seed)) > 0
