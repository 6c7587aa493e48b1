"""Archives of given records with a deep index, and the comparison of its answers with those of a scan."""

import json
import re
import sys
import tempfile
from bisect import bisect_left
from contextlib import closing
from functools import partial
from pathlib import Path
from random import Random

from msgspec.structs import replace

from slimjobs.core.audit.archive import replay, selection
from slimjobs.core.audit.archive.archiver import Archiver, ArchiverOptions
from slimjobs.core.audit.archive.history import build_history
from slimjobs.core.audit.archive.index import indexer, snapshots, tree
from slimjobs.core.audit.archive.index.verification import IndexComparison
from slimjobs.core.audit.archive.keys import to_base64
from slimjobs.core.audit.archive.merkle import InclusionProver
from slimjobs.core.audit.archive.proofs import prove_run
from slimjobs.core.audit.archive.queries import ArchiveQueries
from slimjobs.core.audit.archive.reader import read_parts
from slimjobs.core.audit.archive.seeds import SeededView
from slimjobs.core.audit.archive.verification import verify_archive
from slimjobs.core.audit.archive.view import find_index, open_view
from slimjobs.core.audit.schedules import ScheduleAudit
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.node.backups.api import SnapshotPage
from slimjobs.core.node.event_feed.records import RecordPage, StoredRecord
from slimjobs.core.node.history.queries.conditions import ALL_ROWS
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.eventlog.events.record import encode_record
from slimjobs.eventlog.events.runs import GroupEnqueued, RunEnqueued, parse_run_id, run_id_text
from slimjobs.eventlog.raft import Membership
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.requests import SnapshotHeader
from slimjobs.eventlog.storage.snapshots import SnapshotWriter
from slimjobs.projections.fold import apply
from slimjobs.projections.history.views import ChangeFilter, HistoryStatus, RunFilter
from slimjobs.projections.snapshot import snapshot_frames
from slimjobs.projections.state import State
from tests.core.audit.archive.support.archives import KEY, MemoryStore, read_records


def shrink_index(monkeypatch):
    """Give a short archive many levels, pages, snapshots and batches."""
    for name, value in {"RANGE_PARTS": 3, "CHILDREN": 2, "PAGE_ENTRIES": 40}.items():
        monkeypatch.setattr(tree, name, value)
    monkeypatch.setattr(indexer, "MIN_SNAPSHOT_LINES", 500)
    monkeypatch.setattr(snapshots, "CATALOG_SNAPSHOTS", 2)
    monkeypatch.setattr(selection, "BATCH_PARTS", 20)


def folded(records, last=sys.maxsize):
    state = State()
    for index, record in records:
        if index <= last:
            apply(state, index, encode_record(record), record)
    return state


class GivenLog:
    """Records with their indices as a source. It has those after `dropped` up to `committed`, and `snapshots`."""

    location, is_current = "the test's log", True

    def __init__(self, records):
        self.records, self.committed, self.dropped, self.snapshots = records, 0, 0, []

    def page(self, first, *, accept_gap):
        first = max(first, self.dropped + 1)
        end = max(first, min(first + 200, self.committed + 1))
        low, high = (bisect_left(self.records, each, key=lambda each: each[0]) for each in (first, end))
        records = [StoredRecord(index, encode_record(record)) for index, record in self.records[low:high]]
        return RecordPage("c1", 2, self.committed, first, end, records)

    def report(self, progress):
        return 0

    def snapshot(self, first, offset):
        if not (index := min((each for each in self.snapshots if each >= first), default=0)):
            return SnapshotPage("c1", 2, 0, 0, b"")
        state = folded(self.records, index)
        with tempfile.TemporaryDirectory() as folder:
            header = SnapshotHeader(index, 1, Membership((1,)), state.chain)
            writer = SnapshotWriter(DirectoryOnDisk(Path(folder)), header)
            for frame in snapshot_frames(state):
                writer.write(frame)
            writer.finish()
            [file] = [path.read_bytes() for path in Path(folder).iterdir()]
        return SnapshotPage("c1", 2, index, len(file), file[offset : offset + len(file) // 2 + 1])


class IndexedArchive:
    """An archive and its index, by default in memory."""

    def __init__(self, records, store=None, index=None, **options):
        self.log, self.store, self.index = GivenLog(records), store or MemoryStore(), index or MemoryStore()
        self.archiver = Archiver(self.store, KEY, self.log, ArchiverOptions(**options))

    def copy(self, last=sys.maxsize, *, per_part=5):
        while self.log.committed < (last := min(last, self.log.records[-1][0])):
            self.log.committed = min(max(self.log.committed, self.log.dropped) + per_part, last)
            self.archiver.step()
        return self

    def add_index(self, index=None, **options):
        """Run a new indexer."""
        list(indexer.Indexer(self.archiver, index or self.index, **options).steps())
        return self

    def view(self, **options):
        return open_view(self.store, self.index, self.archiver.key.verifiers, **options)

    def verify(self):
        keys = self.archiver.key.verifiers
        found = find_index(self.store, self.index, keys, print)
        verify_archive(self.store, keys, index=(comparison := found and IndexComparison(*found[:2], keys)))
        return comparison.result


def all_pages(read, limit=40):
    page = read(limit, None)
    rows = list(page.value)
    while page.next is not None:
        rows += (page := read(limit, page.next)).value
    return rows, page.start, page.at


def assert_same_history(view, store, folder, samples, *chosen):
    """Compare lists, changes, and the details and proofs of some runs with those from all records."""
    rng, records = Random(0), read_records(store)
    events = [event for _, record in records for event in record.events]
    runs, groups = ([each.run for each in events if type(each) is kind] for kind in (RunEnqueued, GroupEnqueued))
    seeded = SeededView(view)
    seeded.extend_gaps_for_lost_runs(range(view.tree.last_part + 1), ())
    early, middle, late = sorted(rng.choice(records)[1].at for _ in range(3))
    filters = [
        RunFilter(),
        RunFilter(from_ms=early, to_ms=middle),
        RunFilter(from_ms=late, statuses=(HistoryStatus.FAILED,)),
        RunFilter(from_ms=max(record.at for _, record in records) + 1),
        RunFilter(active_at=middle),
        *(RunFilter(group=each) for each in groups[:2]),
    ]
    connection = build_history(records, seeded.seeds, folder / "scanned", seeded.start(), records[-1][1].at)
    with closing(connection), closing(ArchiveQueries(view)) as indexed:
        scanned = HistoryReader(connection, ALL_ROWS)
        for where in filters:
            assert all_pages(partial(indexed.runs, where)) == all_pages(partial(scanned.runs, where)), where
        for listed in indexed.runs(RunFilter(), samples).value:
            run = parse_run_id(listed.id)
            assert replace(indexed.run_without_waits(run).value, waits=[]) == replace(scanned.run(run).value, waits=[])
        changes = [all_pages(partial(each.changes, ChangeFilter())) for each in (indexed, scanned)]
        assert changes[0] == changes[1]
        for run in (*chosen, *rng.sample(runs, min(samples, len(runs))), *groups[-1:]):
            assert indexed.run(run).value == scanned.run(run).value
            if (output := scanned.output(run).value) is not None:
                assert indexed.output(run).value == output
    for run in (runs[0], rng.choice(runs), runs[-1]):
        _assert_same_proof(view, store, run_id_text(run))


def _assert_same_proof(view, store, run):
    """The proof has every line of the run, except those with a field that is the id of another run."""
    parts = list(read_parts(store))
    runs = {each.decode() for part in parts for each in re.findall(rb'"run":"(\w+)"', b"".join(part.lines))}

    def names_another_run(line):
        return any(isinstance(value, str) and value != run and value in runs for value in json.loads(line).values())

    prover = InclusionProver()
    for part in parts:
        for line, leaf in zip(part.lines, part.leaves, strict=True):
            prover.append(leaf, chosen=f'"run":"{run}"'.encode() in line and not names_another_run(line))
    paths = {leaf: list(map(to_base64, path)) for leaf, path in prover.finish().items()}
    proof = prove_run(view, run)
    assert ({each.leaf: each.path for each in proof.lines}, proof.checkpoint) == (paths, part.checkpoint.decode())


def assert_same_replay(view, records, samples):
    """Compare states and audits of schedules with those from all records of an archive without gaps."""
    rng = Random(0)
    for _ in range(samples):
        period = sorted(rng.choice(records)[1].at for _ in range(2))
        last = max(index for index, record in records if record.at <= period[0])
        assert replay.index_at(view, period[0]) == last
        assert snapshots.encode_state(replay.state_at_index(view, last)) == snapshots.encode_state(
            folded(records, last)
        )
        assert _audited(replay.schedule_records(view, 1, view.last_index, period), period) == _audited(records, period)


def _audited(records, period):
    audit = ScheduleAudit(State().schedules, level=State().level)
    for _, record in records:
        audit.read(record)
    return list(audit.lines(*period, TimetableCache())), audit.at
