"""Brings the index up to date with its archive. All its state is in the two, so it may be killed at any time."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from typing import Final

from slimjobs.core.audit.archive.archiver import Archiver
from slimjobs.core.audit.archive.errors import ArchiveMismatch
from slimjobs.core.audit.archive.index.entries import EntryType, OpenRuns
from slimjobs.core.audit.archive.index.files import IndexFiles, IndexHead
from slimjobs.core.audit.archive.index.forms import digested_state
from slimjobs.core.audit.archive.index.snapshots import SnapshotCatalog
from slimjobs.core.audit.archive.index.tree import IndexTree, PartSpan, TreeBuilder, numbers_in
from slimjobs.core.audit.archive.reader import read_parts_after
from slimjobs.core.audit.archive.replay import NoState, state_at_index
from slimjobs.core.audit.archive.sources import fetch_snapshot
from slimjobs.core.audit.archive.stores import ArchiveStore
from slimjobs.core.audit.archive.view import ArchiveView

PART_WEIGHT: Final = 64
"""In the distance between snapshots, a part counts as this many lines. Its three files take about as much space."""

MIN_SNAPSHOT_LINES: Final = 20_000
SNAPSHOT_BYTES_PER_LINE: Final = 4
"""A larger state is saved less often, so that snapshots stay a fixed share of the archive."""


class HeadTaken(Exception):
    """Another archiver has written the next head. A new `Indexer` continues from that."""


class Indexer:
    """All methods raise `HeadTaken`, `ArchiveError`, and the errors of the source and of a fold.

    After any of these, the instance must be replaced.
    """

    def __init__(self, archiver: Archiver, index: ArchiveStore, *, rotate_key: bool = False) -> None:
        key = self._key = archiver.key
        self._archiver, self._files = archiver, IndexFiles(index, archiver.header.origin)
        self._head, signer = self._files.newest_head(key.verifiers)
        self._tree = IndexTree(self._files, self._head.roots)
        self._snapshots = SnapshotCatalog(self._files, self._head.catalogs)
        self._view = ArchiveView(archiver.store, self._tree, self._snapshots)
        self._manifest = self._view.check_end(self._files)
        if signer is not None and signer != key.public:
            if not rotate_key:  # the thief of a replaced key may have written that head
                advice = f"to continue it with {key.public.label}, run this once with --rotate-key"
                raise ArchiveMismatch(f"it is signed by the earlier key {signer.label}; {advice}")
            self._publish()
        self._builder = TreeBuilder(self._tree, self._open_runs())

    def steps(self) -> Iterator[int]:
        """Index what is archived. Yields the part that is reached; the caller may stop there."""
        archiver = self._archiver
        for part in read_parts_after(archiver.store, self._manifest, archiver.manifest.part, self._key.verifiers):
            self._builder.add(part)
            self._manifest = part.manifest
            if self._tree.last_part == part.manifest.part:
                self._publish()
                yield part.manifest.part
        yield from self._fold_snapshots()
        if (gaps := self._view.gaps()) and not self._snapshots.between(gaps[-1].last, sys.maxsize):
            frames = fetch_snapshot(archiver.source, gaps[-1].last, archiver.header.cluster)
            self._snapshots.add(digested_state(frames, archiver.digest_key))
            self._publish()
            yield from self._fold_snapshots()

    def _open_runs(self) -> OpenRuns:
        """The runs that are open at the end of the tree. They are found by reading the parts that name them."""
        runs = OpenRuns()
        origins = set(numbers_in(self._tree.node(self._tree.roots[-1]).open) if self._tree.roots else ())
        for number in sorted(origins.union(self._tree.find(EntryType.CONTINUED, sorted(origins)))):
            runs.read(number, self._view.part(number).keys)
        runs.keep_only(origins)
        return runs

    # The state is not kept in between. So an archiver holds it only briefly, and a restart costs no replay.
    def _fold_snapshots(self) -> Iterator[int]:
        while (due := self._next_snapshot()) is not None:
            try:
                state = state_at_index(self._view, due.index)
            except NoState:
                return
            self._snapshots.add(state)
            del state
            self._publish()
            yield due.last_part

    def _next_snapshot(self) -> PartSpan | None:
        """The part after which the next snapshot is due, if the tree has it."""
        index, size = next(((each.index, each.size) for each in reversed(self._snapshots.all)), (0, 0))
        if not (following := self._tree.path(lambda span: span.index > index)):
            return None
        start = following[-1].first_line + PART_WEIGHT * following[-1].first_part
        end = start + max(MIN_SNAPSHOT_LINES, size // SNAPSHOT_BYTES_PER_LINE)
        due = self._tree.path(lambda span: span.size + PART_WEIGHT * span.last_part >= end)
        return due[-1] if due else None

    def _publish(self) -> None:
        roots = tuple(root.sha256 for root in self._tree.roots)
        head = IndexHead(self._files.origin, self._head.number + 1, roots, tuple(self._snapshots.digests))
        is_new = self._files.create_head(head, self._key)
        if not is_new and self._files.head(head.number, self._key.verifiers) != (head, self._key.public):
            raise HeadTaken
        self._head = head
