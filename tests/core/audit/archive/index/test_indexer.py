"""The index is the same whoever writes it, and nobody can alter it unnoticed."""

import hashlib
import zlib
from contextlib import closing

import pytest

from slimjobs.core.audit.archive import parts, replay
from slimjobs.core.audit.archive.archiver import Archiver, ArchiverOptions
from slimjobs.core.audit.archive.errors import ArchiveAltered, ArchiveMismatch
from slimjobs.core.audit.archive.index import entries, indexer
from slimjobs.core.audit.archive.index.files import open_index_store
from slimjobs.core.audit.archive.index.snapshots import encode_state
from slimjobs.core.audit.archive.keys import generate_key
from slimjobs.core.audit.archive.proofs import prove_run
from slimjobs.core.audit.archive.queries import ArchiveQueries
from slimjobs.core.audit.archive.view import open_view
from slimjobs.eventlog.events.runs import run_id_text
from tests.core.audit.archive.support.archives import KEY, MemoryStore
from tests.core.audit.archive.support.days import WAITING, days_of_runs
from tests.core.audit.archive.support.indexes import IndexedArchive, shrink_index


class Killed(Exception):
    pass


class KillingStore(MemoryStore):
    def __init__(self, writes):
        super().__init__()
        self.writes = writes

    def create(self, name, content):
        self.writes -= 1
        if self.writes == -1:
            raise Killed
        return super().create(name, content)


@pytest.fixture
def archive(monkeypatch):
    """With a gap, and still without an index."""
    shrink_index(monkeypatch)
    archive = IndexedArchive(days_of_runs(30)).copy(6)
    archive.log.dropped, archive.log.snapshots = 10, [10]
    return archive.copy()


@pytest.mark.slow
def test_indexer_may_be_killed_before_any_write(archive):
    expected = archive.add_index().index.files
    for writes in range(len(expected)):
        archive.index = KillingStore(writes)
        with pytest.raises(Killed):
            archive.add_index()
        with archive.view() as view:
            assert list(view.parts_that_enqueue([run_id_text(WAITING)]))
        assert archive.add_index().index.files == expected


def test_two_indexers_agree(archive):
    both = [indexer.Indexer(archive.archiver, archive.index).steps() for _ in range(2)]
    assert all(one == other for one, other in zip(*both, strict=True))
    archive.add_index(alone := MemoryStore())
    assert archive.index.files == alone.files


def test_indexer_yields_to_one_that_fetched_another_snapshot(archive):
    slower = indexer.Indexer(archive.archiver, archive.index)
    archive.add_index().log.snapshots = [20]
    with pytest.raises(indexer.HeadTaken):
        list(slower.steps())
    assert archive.add_index().verify().signed_snapshots == [10]


@pytest.mark.slow
def test_changed_file_is_refused_or_not_read(archive):
    def answers():
        with archive.view() as view, closing(ArchiveQueries(view)) as queries:
            return queries.run(WAITING), replay.state_at_index(view, 60).queued[WAITING]

    archive.add_index()
    expected, refused = answers(), set()
    for store in (archive.store, archive.index):
        for name, content in list(store.files.items()):
            if name.startswith((parts.MANIFESTS, parts.CHECKPOINTS)):
                continue
            store.files[name] = content[:-20] + bytes([content[-20] ^ 1]) + content[-19:]
            try:
                assert answers() == expected, name
            except ArchiveAltered:
                refused.add(name.split("/")[-3])
                with pytest.raises(ArchiveAltered):
                    archive.verify()
            store.files[name] = content
    assert refused == {"events", "heads", "objects"}


@pytest.mark.slow
def test_reader_without_a_key_does_without_any_damaged_file_of_the_index(monkeypatch):
    def answers(index):
        with open_view(archive.store, index, warn=warnings.append) as view:
            return prove_run(view, run_id_text(WAITING)), encode_state(replay.state_at_index(view, 60))

    shrink_index(monkeypatch)
    archive, warnings = IndexedArchive(days_of_runs(30)).copy(per_part=3).add_index(), []
    expected, files = answers(None), archive.index.files
    for name, content in files.items():
        assert answers(MemoryStore(files | {name: content[:-20]})) == expected, name
    assert {kind for kind in ("heads/", "objects/") for each in warnings if kind in each} == {"heads/", "objects/"}
    assert answers(MemoryStore({name: file for name, file in files.items() if "heads/" in name})) == expected


def test_reader_without_a_key_ignores_the_index_of_a_longer_copy(archive):
    copy = MemoryStore({name: file for name, file in archive.store.files.items() if parts.part_number(name) < 6})
    warnings = []
    with open_view(copy, archive.add_index().index, warn=warnings.append) as view:
        assert (view.indexed_parts, view.tree.last_part, len(warnings)) == (0, 5, 1)


def test_loss_of_the_newest_events_is_noticed_as_without_an_index():
    archive = IndexedArchive(days_of_runs(3)).copy().add_index()
    del archive.store.files[name := parts.part_name(parts.EVENTS, archive.archiver.manifest.part)]
    with pytest.raises(ArchiveAltered, match=f"{name} is missing"), archive.view():
        pass


def test_signed_index_that_hides_a_run_is_detected(archive, monkeypatch):
    keys_of = entries.keys_of

    def without_run(lines):
        return keys_of(line.replace(run_id_text(WAITING).encode(), b"a" * 16) for line in lines)

    with monkeypatch.context() as patch:
        patch.setattr(entries, "keys_of", without_run)
        archive.add_index()
    with pytest.raises(ArchiveAltered, match="differs from what the archive's lines give"):
        archive.verify()
    archive.add_index(honest := MemoryStore())  # the right objects are there too, but the head does not refer to them
    archive.index.files = honest.files | archive.index.files
    with pytest.raises(ArchiveAltered, match="differs from what the archive's lines give"):
        archive.verify()


def test_signed_snapshot_that_the_lines_do_not_give_is_detected(archive, monkeypatch):
    def forged(view, index):
        state = replay.state_at_index(view, index)
        state.dependencies.clear()
        return state

    monkeypatch.setattr(indexer, "state_at_index", forged)
    with pytest.raises(ArchiveAltered, match=r"snapshot at index \d+ differs"):
        archive.add_index().verify()


def test_replaced_key_can_sign_neither_index_nor_checkpoint(archive):
    key, warnings = generate_key(replaces=KEY), []
    archive.add_index()
    with pytest.raises(ArchiveAltered, match="replaced key"), open_view(archive.store, archive.index, key.verifiers):
        pass
    archive.archiver = Archiver(archive.store, key, archive.log, ArchiverOptions(rotate_key=True))
    archive.archiver.step()
    with archive.view(warn=warnings.append) as view:
        assert (view.indexed_parts, view.snapshots.all, "replaced key" in warnings[0]) == (0, [], True)
    with pytest.raises(ArchiveMismatch, match="--rotate-key"):
        archive.add_index()
    with archive.add_index(rotate_key=True).view() as view:
        assert view.indexed_parts == archive.verify().parts == archive.archiver.manifest.part + 1


def test_index_shows_that_its_archive_was_cut(archive):
    archive.add_index()
    archive.store.files = {name: file for name, file in archive.store.files.items() if parts.part_number(name) < 6}
    with pytest.raises(ArchiveAltered, match="end of the archive is missing"):
        archive.verify()
    with pytest.raises(ArchiveAltered, match="is missing"), archive.view():
        pass


def test_archives_can_share_a_location(archive):
    other = IndexedArchive(days_of_runs(3), index=archive.add_index().index).copy().add_index()
    assert other.verify().parts < archive.verify().parts


def test_location_is_outside_the_archive(tmp_path):
    assert open_index_store(f"{tmp_path}/jobs/", None).location == f"{tmp_path}/jobs.index"
    assert open_index_store("s3://evidence/", None) is None
    for inside in (tmp_path, tmp_path / "index"):
        with pytest.raises(ArchiveMismatch, match="must be outside"):
            open_index_store(str(tmp_path), str(inside))


# If this fails, `audit verify` refuses existing indexes. Such a change needs a new `INDEX_FORMAT`.
@pytest.mark.slow
def test_format_is_unchanged(monkeypatch):
    monkeypatch.setattr("secrets.token_hex", lambda size: "00" * size)
    compress = zlib.compress  # nodes have the hashes of the files, which must not depend on the version of zlib
    monkeypatch.setattr(zlib, "compress", lambda data, wbits: compress(data, 0, wbits))
    archive = IndexedArchive(days_of_runs(170)).copy(per_part=1).add_index()
    assert archive.verify().recomputed_snapshots == 1
    name = max(name for name in archive.index.files if "heads" in name)
    assert hashlib.sha256(archive.index.files[name]).hexdigest()[:16] == "8156f87f50f4c55d"
