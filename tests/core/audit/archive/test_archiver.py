"""Writing archives: crashes, races, keys, gaps, and sources that do not belong to them."""

import errno
import os
import sys
import zlib
from itertools import count

import pytest

from slimjobs.core.audit.archive import archiver as archiver_module
from slimjobs.core.audit.archive import parts
from slimjobs.core.audit.archive.archiver import Archiver, ArchiverOptions
from slimjobs.core.audit.archive.errors import ArchiveAltered, ArchiveMismatch, ArchiveUnavailable
from slimjobs.core.audit.archive.keys import generate_key, read_keys, read_signing_key
from slimjobs.core.audit.archive.reader import read_parts
from slimjobs.core.audit.archive.stores import DirectoryStore, open_store
from slimjobs.core.audit.archive.verification import verify_archive
from slimjobs.eventlog.events.archives import ArchiveAdvanced
from slimjobs.eventlog.events.cluster import Checkpoint
from slimjobs.eventlog.events.record import Record
from tests.core.audit.archive.support.archives import (
    AT,
    KEY,
    MemoryLog,
    MemoryStore,
    archive,
    files_of,
    lines_of,
    read_records,
    verify,
)


@pytest.fixture(autouse=True)
def small_parts(monkeypatch):
    monkeypatch.setattr(archiver_module, "PART_BYTES", 1000)
    monkeypatch.setattr(parts, "PARTS_PER_FOLDER", 3)


def assert_complete(store, log):
    assert verify_archive(store, KEY.verifiers).last_index == len(log.records)
    assert read_records(store) == list(enumerate(log.records, 1))


class InterruptedStore(MemoryStore):
    """Calls `interrupt` before its n-th creation."""

    def __init__(self, before, interrupt):
        super().__init__()
        self._left, self._interrupt = before, interrupt

    def create(self, name, content):
        self._left -= 1
        if self._left == -1:
            self._interrupt(self)
        return super().create(name, content)


def test_archive_resumes_after_a_crash_at_any_file():
    def crash(_):
        raise ArchiveUnavailable

    for before in count():
        store, log = InterruptedStore(before, crash), MemoryLog().add_runs(5)
        try:
            archive(store, log, keep_values=True)
            break
        except ArchiveUnavailable:
            archive(store, log.add_runs(1), keep_values=True)
        assert_complete(store, log)
    assert before >= 9


@pytest.mark.parametrize("before", range(9))
def test_racing_archiver_yields(before, monkeypatch):
    def overtake(store):
        compress = zlib.compress
        with monkeypatch.context() as other_zlib:
            other_zlib.setattr(zlib, "compress", lambda data, wbits: compress(data, 0, wbits))
            archive(store, log.add_runs(1), keep_values=True)

    store, log = InterruptedStore(before, overtake), MemoryLog().add_runs(5)
    archive(store, log, keep_values=True).step()
    assert log.runs == 6
    assert_complete(store, log)


def test_step_costs_the_same_in_a_long_archive():
    store, log = MemoryStore(), MemoryLog()
    costs = []
    for runs in (1, 100):
        archive(store, log.add_runs(runs))
        store.calls = 0
        archive(store, log.add_runs(1))
        costs.append(store.calls)
    assert costs[0] == costs[1]


def test_own_reports_make_no_part():
    store, log = MemoryStore(), MemoryLog().add_runs(1)
    archiver = archive(store, log, keep_values=True)
    files = dict(store.files)
    log.add(log.reports[-1])
    archiver.step()
    assert store.files == files
    log.add(Checkpoint())
    archiver.step()
    assert_complete(store, log)


def test_gap_is_signed_and_reported_for_a_week(tmp_path, monkeypatch):
    log = MemoryLog().add_runs(2)
    log.dropped = 1
    name = archive(tmp_path, log).header.archive
    assert log.reports[-1] == ArchiveAdvanced(name, 5)
    log.add_runs(2).dropped = 7
    archive(tmp_path, log)
    archive(tmp_path, log)
    assert verify(tmp_path).gaps == [(1, 1), (6, 7)]
    assert log.reports[-1] == ArchiveAdvanced(name, 10, 6, 7)
    monkeypatch.setattr(archiver_module, "GAP_REPORTED_MS", 0)
    archive(tmp_path, log)
    assert log.reports[-1] == ArchiveAdvanced(name, 10)


def test_rotation_keeps_the_digests(tmp_path):
    KEY.save(tmp_path / "old")
    generate_key(replaces=read_signing_key(tmp_path / "old")).save(tmp_path / "new")
    new, directory, log = read_signing_key(tmp_path / "new"), tmp_path / "archive", MemoryLog().add_runs(1)
    assert read_keys(tmp_path / "new.pub") == ((new.public, KEY.public), None)
    archive(directory, log)
    with pytest.raises(ArchiveAltered, match="signed by the replaced key"):
        verify(directory, new)
    with pytest.raises(ArchiveMismatch, match="--rotate-key"):
        archive(directory, log, new)
    archive(directory, log, new, rotate_key=True)
    archive(directory, log.add_runs(1), new)
    assert verify(directory, new).last_index == 6
    first, second = (line.partition(b"hmac-sha256:")[2] for line in lines_of(directory) if b"PASSWORD" in line)
    assert first == second != b""
    content = b"".join([*files_of(directory).values(), *lines_of(directory), (tmp_path / "new.pub").read_bytes()])
    assert not any(secret in content for secret in (KEY.digest_key, KEY.digest_key.hex().encode(), b"hunter2"))
    with pytest.raises(ArchiveAltered, match="wrong key"):
        archive(directory, log)


def test_key_files_are_private_and_never_replaced(tmp_path):
    KEY.save(tmp_path / "key")
    assert (tmp_path / "key").stat().st_mode & 0o077 == 0
    (tmp_path / "key").unlink()
    with pytest.raises(ArchiveMismatch, match=r"key\.pub: File exists"):
        generate_key().save(tmp_path / "key")
    assert files_of(tmp_path) == {"key.pub": f"{KEY.public}\n".encode()}
    with pytest.raises(ArchiveMismatch, match="is a public key"):
        read_signing_key(tmp_path / "key.pub")


def test_mismatches_change_nothing(tmp_path):
    archive(tmp_path, MemoryLog().add_runs(1))
    before = files_of(tmp_path)
    rewritten, newer = MemoryLog().add_runs(1).add_runs(1), MemoryLog().add_runs(1)
    rewritten.records[2], newer.level = Record(AT, "internal", (Checkpoint(),)), 99
    for message, log, options in [
        ("archive of cluster c1, but .* cluster c2", MemoryLog("c2").add_runs(9), {}),
        ("wrong key", MemoryLog().add_runs(9), {"key": generate_key()}),
        ("without --keep-values", MemoryLog().add_runs(9), {"keep_values": True}),
        ("another record at index 3", rewritten, {}),
        ("ends at index 0, but the archive reaches 3", MemoryLog(), {}),
        ("upgrade the archiver", newer, {}),
    ]:
        with pytest.raises((ArchiveMismatch, ArchiveAltered), match=message):
            archive(tmp_path, log, **options)
        assert files_of(tmp_path) == before
    with pytest.raises(ArchiveMismatch, match="neither empty nor an archive"):
        archive(tmp_path / "events", MemoryLog())


def test_forged_part_is_not_signed():
    store, log = MemoryStore(), MemoryLog().add_runs(1)
    archiver = archive(store, log)
    last = list(read_parts(store))[-1]
    name = parts.part_name(parts.EVENTS, last.manifest.part + 1)
    store.files[name] = parts.compress([b'{"index":4}'], last.checkpoint)
    before = dict(store.files)
    for attempt in (archiver.step, lambda: Archiver(store, KEY, log, ArchiverOptions())):
        with pytest.raises(ArchiveAltered, match="does not match its checkpoint"):
            attempt()
    assert store.files == before


def test_cut_archive_is_not_continued():
    store, log = MemoryStore(), MemoryLog().add_runs(1)
    archive(store, log)
    cut = MemoryStore(store.files)
    archive(store, log.add_runs(1))
    with pytest.raises(ArchiveAltered, match="ends at index 3, but had reached 6"):
        archive(cut, log)


def test_full_disk_leaves_no_file(tmp_path, monkeypatch):
    def fail(_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    log = MemoryLog().add_runs(1)
    archiver = archive(tmp_path, log, keep_values=True)
    before = files_of(tmp_path)
    log.add_runs(1)
    with monkeypatch.context() as full:
        full.setattr(os, "fsync", fail)
        with pytest.raises(ArchiveUnavailable, match=r"cannot write to the archive .*: No space left"):
            archiver.step()
    assert files_of(tmp_path) == before
    archiver.step()
    assert_complete(DirectoryStore(tmp_path), log)


def test_missing_s3_extra_is_named(monkeypatch):
    monkeypatch.setitem(sys.modules, "boto3", None)
    monkeypatch.delitem(sys.modules, "slimjobs.core.audit.archive.s3", raising=False)
    with pytest.raises(ArchiveMismatch, match=r"pip install 'slimjobs\[s3\]'"):
        open_store("s3://bucket")


def test_new_archive_takes_no_gap_that_another_node_can_fill():
    class ReplacedNode(MemoryLog):
        def page(self, first, *, accept_gap):
            if first <= self.dropped and not accept_gap:
                raise ArchiveUnavailable("another node may have older entries")
            return super().page(first, accept_gap=accept_gap)

    store, log = MemoryStore(), ReplacedNode().add_runs(2)
    log.dropped = 2
    with pytest.raises(ArchiveUnavailable):
        archive(store, log, keep_values=True)
    [gap] = archive(MemoryStore(store.files), log, accept_gap=True).new_gaps
    assert (gap.first, gap.last) == (1, 2)
    archive(store, MemoryLog().add_runs(2))
    assert_complete(store, log)
