"""Reads any part of an archive, and finds the parts that a question needs.

A view first reads the parts that the stored index lacks, and indexes them for itself. Usually these are a few, and
without an index they are all. Everything that it reads later is checked against a hash in that tree.
"""

from __future__ import annotations

import heapq
import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import lru_cache
from hashlib import sha256
from itertools import groupby
from typing import Final, NamedTuple

from slimjobs.core.audit.archive import parts, reader
from slimjobs.core.audit.archive.errors import ArchiveAltered, ArchiveError, ArchiveUnavailable, NeedsRestore
from slimjobs.core.audit.archive.index.entries import EntryType, LineKeys, OpenRuns, keys_of
from slimjobs.core.audit.archive.index.files import IndexFiles, IndexHead, TemporaryObjects
from slimjobs.core.audit.archive.index.snapshots import SnapshotCatalog
from slimjobs.core.audit.archive.index.tree import IndexTree, TreeBuilder, numbers_in
from slimjobs.core.audit.archive.keys import VerifierKey, open_note
from slimjobs.core.audit.archive.lines import decode_records
from slimjobs.core.audit.archive.stores import ArchiveStore
from slimjobs.eventlog.events.cluster import ClockReset
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.raft.types import Index

CACHED_FILE_BYTES: Final = 2 * 1024 * 1024


class PartLines(NamedTuple):
    lines: list[bytes]
    keys: list[LineKeys]


class MissingEntries(NamedTuple):
    """The log indices of a gap, and the part that records it."""

    first: int
    last: int
    part: int


def merged(*numbers: Iterable[int]) -> Iterator[int]:
    """The union of sorted numbers, in order."""
    return (number for number, _ in groupby(heapq.merge(*numbers)))


class ArchiveView:
    """An archive as far as the tree reaches. All methods raise `ArchiveError`."""

    def __init__(self, store: ArchiveStore, tree: IndexTree, snapshots: SnapshotCatalog) -> None:
        self._store, self.location, self.tree, self.snapshots = store, store.location, tree, snapshots
        self._files: dict[int, bytes] = {}
        self._cached_bytes = 0
        self.indexed_parts = tree.last_part + 1
        self.part = lru_cache(2)(self._read_lines)

    @property
    def last_index(self) -> int:
        return self.tree.roots[-1].index

    @property
    def checkpoint(self) -> bytes:
        """The signed checkpoint of all its lines."""
        return parts.checkpoint_in(self._file(self.tree.last_part))

    def check_end(self, index: IndexFiles) -> parts.PartManifest:
        """Check that a stored tree has the Merkle tree that the archive has there. Returns `IndexTree.manifest`."""
        manifest = self.tree.manifest(index.origin)
        with suppress(NeedsRestore):  # the checkpoint of the next part covers these lines too
            if self.tree.roots and parts.open_checkpoint(self.checkpoint, None, self.location) != manifest.head:
                raise index.altered("it describes other lines than the archive has")
        return manifest

    # The new nodes do not know the runs from earlier parts, so they list later lines of such runs as `MENTIONED`. They
    # are not merged with the stored nodes under common parents, since one merge may read years of entries.
    def extend(self, following: Iterable[parts.ArchivePart]) -> None:
        """Index the parts that the stored tree lacks."""
        added = IndexTree(self.tree.objects)
        builder = TreeBuilder(added, OpenRuns())
        for part in following:
            builder.add(part)
        builder.end_range()
        self.tree.roots += added.roots

    # Finding parts --------------------------------------------------------------------------------------------------

    def with_types(self, types: Iterable[str]) -> Iterator[int]:
        """The parts that may have lines of these types, which must name no run."""
        return self.tree.find_texts(EntryType.NAME, (f"type/{each}" for each in types))

    def enqueuing(self, runs: Collection[str]) -> Iterator[int]:
        """The parts that may enqueue one of these runs."""
        return self.tree.find_texts(EntryType.ENQUEUED, runs)

    def naming(self, runs: Collection[str], origins: Iterable[int]) -> Iterator[int]:
        """The parts that may name these runs, given those that enqueue them."""
        ordered = sorted(origins)
        continuing = self.tree.find(EntryType.CONTINUED, ordered)
        return merged(ordered, continuing, self.tree.find_texts(EntryType.MENTIONED, runs))

    def last_part_until(self, at: int) -> int:
        """The last part that has a record of this time or earlier; -1 if there is none."""
        path = self.tree.path(lambda span: span.times is not None and span.times[0] <= at, -1)
        return path[-1].last_part if path else -1

    def first_range_from(self, at: int) -> int:
        """The first part of the first range that has a record of this time or later; otherwise the number of parts."""
        path = self.tree.path(lambda span: span.times is not None and span.times[1] >= at)
        return path[-2].first_part if path else self.tree.last_part + 1

    def origins_in(self, from_ms: int, to_ms: int, last: int = sys.maxsize) -> Iterator[int]:
        """The parts up to `last` that may enqueue a run that was unfinished during this period, newest first."""
        first, last = self.first_range_from(from_ms), min(last, self.last_part_until(to_ms))
        yield from range(last, first - 1, -1)
        earlier = {*self._unfinished_before(first), *self._unfinished_before(min(first, self.indexed_parts))}
        yield from sorted((each for each in earlier if each <= last), reverse=True)

    def _unfinished_before(self, range_start: int) -> list[int]:
        return numbers_in(self.tree.node(self.tree.path_to(range_start - 1)[-2]).unfinished) if range_start else []

    # Reading them ---------------------------------------------------------------------------------------------------

    def gaps(self) -> list[MissingEntries]:
        """From the tree alone: a gap is a part that covers log indices but has no record."""
        gaps = []
        for number in self.with_types(["ArchiveGap"]):
            before, span = (self.tree.path_to(each)[-1] for each in (number - 1, number))
            if span.times is None and span.index > before.index:
                gaps.append(MissingEntries(before.index + 1, span.index, number))
        return gaps

    def clock_resets(self, first: int, last: int) -> Iterator[tuple[Index, ClockReset]]:
        """The clock resets between two log indices."""
        within = self.parts_between(first, last)
        numbers = (number for number in self.with_types(["ClockReset"]) if number in within)
        for index, record in self.records(numbers, lambda line: line.type == "ClockReset"):
            if first <= index <= last:
                yield from ((index, event) for event in record.events if isinstance(event, ClockReset))

    def parts_between(self, first: int, last: int) -> range:
        """The parts that cover these log indices."""
        begin, end = self.part_of(first), self.part_of(min(last, self.last_index))
        return range(begin, end + 1) if first <= last else range(0)

    def part_of(self, index: int) -> int:
        path = self.tree.path(lambda span: span.index >= index)
        return path[-1].last_part if path else self.tree.last_part + 1

    def last_line(self, through: int) -> LineKeys | None:
        """The last line of a record up to this log index."""
        numbers = reversed(self.parts_between(1, through))
        lines = (line for number in numbers for line in reversed(self.part(number).keys))
        return next((line for line in lines if 0 < line.index <= through), None)

    def records(self, numbers: Iterable[int], wanted: Callable[[LineKeys], bool]) -> Iterator[tuple[Index, Record]]:
        """The records in these parts of which any line is wanted."""
        for lines, keys in map(self.part, numbers):
            indices = {each.index for each in keys if each.index and wanted(each)}
            yield from decode_records(line for line, each in zip(lines, keys, strict=True) if each.index in indices)

    def records_between(self, first: int, last: int) -> Iterator[tuple[Index, Record]]:
        return self.records(self.parts_between(first, last), lambda line: first <= line.index <= last)

    def _read_lines(self, number: int) -> PartLines:
        lines, _ = parts.decompress(self._file(number))
        return PartLines(lines, keys_of(lines))

    def _file(self, number: int) -> bytes:
        if (file := self._files.pop(number, None)) is None:
            file = parts.read_required(self._store, name := parts.part_name(parts.EVENTS, number))
            if sha256(file).digest() != self.tree.path_to(number)[-1].sha256:
                reader.check_file(file, parts.read_manifest(self._store, number, None))
                advice = "If the archive was continued without its last parts, move its index away"
                raise ArchiveAltered(f"{name} is not the file that was indexed. {advice}")
            self._cached_bytes += len(file)
        self._files[number] = file
        while self._cached_bytes > CACHED_FILE_BYTES:
            self._cached_bytes -= len(self._files.pop(next(iter(self._files))))
        return file


def find_index(
    store: ArchiveStore, index: ArchiveStore | None, keys: Sequence[VerifierKey] | None, warn: Callable[[str], None]
) -> tuple[IndexFiles, IndexHead, VerifierKey | None] | None:
    """An archive's index with its newest head and the signer of that, if there is one. Raises `ArchiveError`."""
    if index is None or (origin := reader.read_origin(store, keys)) is None:
        return None
    files = IndexFiles(index, origin)
    try:
        head, signer = files.newest_head(keys)
    except ArchiveUnavailable as error:  # credentials may cover only the archive
        warn(f"the index is not used: {error}")
        return None
    return (files, head, signer) if head.roots else None


@contextmanager
def open_view(
    store: ArchiveStore,
    index: ArchiveStore | None = None,
    keys: Sequence[VerifierKey] | None = None,
    progress: reader.OnPartRead | None = None,
    warn: Callable[[str], None] = lambda _: None,
) -> Iterator[ArchiveView]:
    """A view of all parts that exist now. With keys, the first must have signed its checkpoint and the index.

    Without keys, a damaged index is only a warning, and the parts are read instead. Raises `ArchiveError`.
    """

    def on_index_error(error: ArchiveError) -> None:
        if keys is not None and isinstance(error, ArchiveAltered):
            raise error
        warn(f"reading parts instead of the index: {error}")

    def rebuild(error: ArchiveError) -> None:  # the tree depends only on the parts, so it gets the same hashes
        on_index_error(error)
        builder = TreeBuilder(IndexTree(objects), OpenRuns())
        for part in reader.read_parts(store, keys):
            builder.add(part)

    try:
        found = find_index(store, index, keys, warn)
    except ArchiveAltered as error:
        on_index_error(error)
        found = None
    files, head, signer = found or (None, IndexHead(), None)
    with closing(TemporaryObjects(files)) as objects:
        view = ArchiveView(store, IndexTree(objects), SnapshotCatalog(objects, ()))
        following = reader.read_parts(store, keys, progress)
        if keys is not None and signer is not None and signer != keys[0]:
            warn(f"the index is not used: it is signed by the replaced key {signer.label}")
        elif files is not None:
            try:
                snapshots = SnapshotCatalog(files, head.catalogs, on_index_error)
                indexed = ArchiveView(store, IndexTree(objects, head.roots), snapshots)
                end = indexed.check_end(files)
            except ArchiveError as error:
                on_index_error(error)
            else:
                view, objects.rebuild = indexed, rebuild
                following = reader.read_parts_after(store, end, _last_part(store), keys, progress)
        view.extend(following)
        if keys is not None:
            reader.check_current(open_note(view.checkpoint, keys, "the newest checkpoint"), keys[0])
        yield view


def _last_part(store: ArchiveStore) -> int:
    """The number of the last part, found without listing all three folders.

    A part that has lost its file of events still counts if it has a manifest.
    """
    last = parts.last_part(store, [parts.EVENTS])
    return last + (store.read(parts.part_name(parts.MANIFESTS, last + 1)) is not None)
