"""On the simulator's logs, an indexed archive gives the answers of a scan."""

import pytest

from slimjobs.core.audit.archive.index.forms import digested_state
from slimjobs.core.audit.archive.index.snapshots import encode_state
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.raft import EntryKind
from slimjobs.projections.snapshot import snapshot_frames
from tests.core.audit.archive.support import indexes
from tests.core.audit.archive.support.archives import KEY, read_records
from tests.simulation.scenario import Scenario
from tests.simulation.simulation import Simulation

SECONDS = 60
SAMPLES = 25


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, 8, 9])
def test_indexed_answers_equal_scanned_ones(seed, tmp_path, monkeypatch):
    indexes.shrink_index(monkeypatch)
    simulation = Simulation(Scenario(seed, SECONDS))
    simulation.run()
    entries = simulation.world.consistency.entries
    logged = [(entry.index, decode_record(entry.payload)) for entry in entries if entry.kind is EntryKind.RECORD]
    archive, tenth = indexes.IndexedArchive(logged), logged[-1][0] // 10
    for last in range(tenth, 9 * tenth, tenth):  # each time with a new indexer; the rest stays without an index
        archive.copy(last, per_part=tenth // 10 + 1).add_index()
    records = read_records(archive.copy(per_part=tenth // 10 + 1).store)

    assert archive.verify().recomputed_snapshots
    with archive.view() as view:
        indexes.assert_same_history(view, archive.store, tmp_path, SAMPLES)
        indexes.assert_same_replay(view, records, 3)
    for last in (3 * tenth, 6 * tenth):
        fetched = digested_state(snapshot_frames(indexes.folded(logged, last)), KEY.digest_key)
        assert encode_state(fetched) == encode_state(indexes.folded(records, last))
