"""Three machines with the real storage: history ages out on an idle cluster, which then stops writing."""

import pytest

from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events.retention import DropReason, HistoryDropped
from slimjobs.eventlog.storage.log_reader import LogReader
from slimjobs.eventlog.storage.segments import segment_name
from tests.core.machine.support.cluster_steps import NAMES, assert_converged, leader_of
from tests.core.machine.support.requests import delete, records_of
from tests.core.machine.support.stored_steps import DAYS, accept, three_nodes


def idle_cluster(**settings):
    """A cluster whose files all count as old, and the index of the last record about its only run."""
    world = three_nodes(MachineSettings(retention_days=DAYS, **settings))
    for name in NAMES:
        world.disk_of(name).files.age = 31 * 86_400
    accept(world, leader_of(world), 1)
    world.run_for(3)
    world.request(leader_of(world).name, delete(1))
    index = world.consistency.last_index
    world.run_for(12)
    return world, index


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "settings",
    [{}, pytest.param({"snapshot_interval_entries": 3}, marks=pytest.mark.slow)],
    ids=str,
)
def test_idle_cluster_drops_its_records_and_stops_writing(settings):
    world, index = idle_cluster(**settings)
    last_index = world.consistency.last_index
    world.run_for(10)
    assert_converged(world)
    assert world.consistency.last_index == last_index
    for name in NAMES:
        files = world.disk_of(name).files
        assert LogReader(files).start().first_index > index
        assert segment_name(1) not in files.names()
    events = [event for record in records_of(world.consistency.entries) for event in record.events]
    recorded = {event.name: event for event in events if type(event) is HistoryDropped}
    starts = {name: world.disk_of(name).storage.log_start.dropped for name in NAMES}
    assert recorded == {name: HistoryDropped(name, starts[name], DropReason.AGE) for name in NAMES}
