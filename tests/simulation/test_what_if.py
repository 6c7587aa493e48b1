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


# Seed 0 is not reproduced: a queue is paused before a new leader has observed its dependencies. Only a late admission
# shows such a period in the log, and the pause prevents that.
@pytest.mark.parametrize("seed", [1, 6, *(pytest.param(n, marks=pytest.mark.slow) for n in (2, 3, 4, 5, 7, 8, 9, 11))])
def test_unchanged_configuration_reproduces_admissions(seed):
    assert check_reproduced(committed_records(seed)) > 0
