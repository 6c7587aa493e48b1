"""Copies committed records into an archive. All its state is in the archive, so it may be killed at any time.

A step costs the same however long the archive is: the newest manifest says where to continue.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.audit.archive import parts
from slimjobs.core.audit.archive.errors import ArchiveAltered, ArchiveMismatch
from slimjobs.core.audit.archive.header import read_header
from slimjobs.core.audit.archive.keys import SigningKey, open_note
from slimjobs.core.audit.archive.lines import record_lines
from slimjobs.core.audit.archive.merkle import leaf_hash
from slimjobs.core.audit.archive.sources import RecordSource
from slimjobs.core.audit.archive.stores import ArchiveStore
from slimjobs.core.node.event_feed.records import RecordPage
from slimjobs.eventlog.events.archives import ArchiveAdvanced
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.raft.types import Index

PART_BYTES: Final = 2 * 1024 * 1024
"""A part ends with the record that takes its lines beyond this size. That bounds the memory."""

GAP_REPORTED_MS: Final = 7 * 86_400_000
"""How long the cluster lists a gap among its problems."""


class ArchiverOptions(NamedTuple):
    """The flags of `slimjobs archive` of the same names."""

    keep_values: bool = False
    rotate_key: bool = False
    accept_gap: bool = False


class Archiver:
    """Opens or creates an archive. `manifest` is that of the newest part. All methods raise `ArchiveError`.

    `new_gaps` has the gaps that it has recorded, for the caller to report. After a temporary error, `step` may be
    called again. The `index` is only read, and only if the first part is in cold storage.
    """

    def __init__(
        self,
        store: ArchiveStore,
        key: SigningKey,
        source: RecordSource,
        options: ArchiverOptions,
        index: ArchiveStore | None = None,
    ) -> None:
        self.store, self.key, self.source, self._options = store, key, source, options
        self.manifest, self._signer, self._may_rotate = parts.PartManifest(), key.public, options.rotate_key
        self.new_gaps: list[parts.ArchiveGap] = []
        if (last := parts.last_part(store)) < 0:
            if others := [name for name in store.names("") if name not in parts.FOLDERS]:
                raise ArchiveMismatch(f"{store.location} is neither empty nor an archive: it contains '{others[0]}'")
            cluster = source.page(1, accept_gap=True).cluster
            if not cluster:
                raise ArchiveMismatch(f"{source.location} does not belong to a cluster yet")
            self._append_own(
                parts.ArchiveCreated(
                    parts.ARCHIVE_FORMAT,
                    secrets.token_hex(8),
                    cluster,
                    "Kept" if options.keep_values else "Digested",
                    key.digest_key_id,
                )
            )
        self.header = read_header(store, index, key)
        if self.header.digest_key != key.digest_key_id:
            raise ArchiveMismatch(f"the archive {store.location} was created with another digest key than this file's")
        if options.keep_values and self.header.values != "Kept":
            raise ArchiveMismatch(f"the archive {store.location} was created without --keep-values; begin a new one")
        self.digest_key = None if self.header.values == "Kept" else key.digest_key
        if last >= 0:
            self.manifest = parts.read_manifest(store, last - 1, key.verifiers) if last else parts.PartManifest()
            self._adopt(parts.read_required(store, parts.part_name(parts.EVENTS, last)))

    def step(self, progress: Callable[[int, int], None] | None = None) -> None:
        """Archive what is committed now. `progress` gets the archived index and the one to reach."""
        self._catch_up()
        target = self._check_source()
        while self._signer != self.key.public:
            self._append_own(parts.ArchiveKeyChanged(str(self.key.public)))
        self._may_rotate = False
        self._report()
        before = self.manifest.part
        while self.manifest.index < target and self._copy_part(target):
            if progress is not None:
                progress(self.manifest.index, target)
        if self.manifest.part != before:
            self._report()

    def _check_source(self) -> int:
        """Check that the source continues the archive. Returns its commit index."""
        index = self.manifest.index
        page = self._page(max(index, 1), accept_gap=True)
        if self.source.is_current and page.committed < index:
            raise ArchiveAltered(
                f"the log of {self.source.location} ends at index {page.committed}, but the archive reaches {index}: "
                "the log was cut, or restored from an older copy"
            )
        if self.manifest.last_leaf and page.first == index and page.committed >= index:
            record = next((decode_record(each.payload) for each in page.records if each.index == index), None)
            lines = [] if record is None else record_lines(index, record, self.digest_key)
            if not lines or leaf_hash(lines[-1]) != self.manifest.last_leaf:
                raise ArchiveAltered(
                    f"the log of {self.source.location} has another record at index {index} than the archive: it was "
                    "rewritten, or restored from an older copy"
                )
        return page.committed

    def _copy_part(self, target: int) -> bool:
        """Append one part, or adopt that of another archiver. Returns False if there is nothing worth a part."""
        lines: list[bytes] = []
        size, is_news, following = 0, False, self.manifest.index + 1
        while following <= target and size < PART_BYTES:
            page = self._page(following, accept_gap=self._accepts_gap(following))
            if page.first > following:
                if not lines:
                    if self._append_own(gap := parts.ArchiveGap(following, page.first - 1, _now_ms())):
                        self.new_gaps.append(gap)
                    return True
                is_news = True
                break
            for stored in page.records:
                record = decode_record(stored.payload)
                added = record_lines(stored.index, record, self.digest_key)
                lines += added
                size += sum(map(len, added))
                # Each part is reported by an `ArchiveAdvanced`. If that alone caused a part, this would never end.
                is_news = is_news or not isinstance(record.events[0], ArchiveAdvanced) or size >= PART_BYTES
                if size >= PART_BYTES:
                    break
            if page.next <= following:
                break
            following = page.next
        if is_news:
            self._append(lines)
        return is_news

    def _accepts_gap(self, first: int) -> bool:
        """Whether entries that the log has dropped may be skipped.

        They may if the user allows it, or if a new archive is started from a data directory.
        """
        return self._options.accept_gap or (first == 1 and not self.source.is_current)

    def _page(self, first: int, *, accept_gap: bool) -> RecordPage:
        page = self.source.page(first, accept_gap=accept_gap)
        if page.cluster != self.header.cluster:
            raise ArchiveMismatch(
                f"{self.store.location} is the archive of cluster {self.header.cluster}, but {self.source.location} "
                f"belongs to cluster {page.cluster}. Another cluster, also a recovered one, needs a new archive"
            )
        if page.event_level > EVENT_LEVEL:  # fields that this version does not know would be lost
            raise ArchiveMismatch(f"the cluster is at event level {page.event_level}; upgrade the archiver")
        return page

    def _report(self) -> None:
        gap = self.manifest.gap
        missing = (gap.first, gap.last) if gap is not None and _now_ms() - gap.at < GAP_REPORTED_MS else (0, 0)
        recorded = self.source.report(ArchiveAdvanced(self.header.archive, Index(self.manifest.index), *missing))
        if recorded > self.manifest.index:
            self._catch_up()
        if recorded > self.manifest.index:
            raise ArchiveAltered(
                f"the archive ends at index {self.manifest.index}, but had reached {recorded}: its last parts are "
                f"missing. Restore them, or continue without them after 'slimjobs audit forget {self.header.archive}'"
            )

    def _catch_up(self) -> None:
        """Adopt the parts that another archiver has added."""
        while (file := self.store.read(parts.part_name(parts.EVENTS, self.manifest.part + 1))) is not None:
            self._adopt(file)

    def _append_own(self, line: parts.OwnLine) -> bool:
        return self._append([msgspec.json.encode(line)])

    def _append(self, lines: Sequence[bytes]) -> bool:
        """Create the next part. If another archiver was faster, adopt its part instead, and return False."""
        manifest = self.manifest.followed_by(lines, list(map(leaf_hash, lines)))
        checkpoint, name = self.key.sign(str(manifest.head)), parts.part_name(parts.EVENTS, manifest.part)
        file = parts.compress(lines, checkpoint)
        if is_new := self.store.create(name, file):
            self._complete(manifest.of_file(file), checkpoint)
            self._signer = self.key.public
        else:
            self._adopt(parts.read_required(self.store, name))
        return is_new

    def _adopt(self, file: bytes) -> None:
        part = parts.open_part(self.manifest, file, self.key.verifiers)
        signer = part.note.signer
        assert signer is not None
        # A part that an earlier key has signed needs `--rotate-key`. Otherwise the thief of a replaced key could append
        # a part, and the new key would sign it.
        if signer != self.key.public and not self._may_rotate:
            raise ArchiveMismatch(
                f"the last part of {self.store.location} is signed by the earlier key {signer.label}; "
                f"to continue it with {self.key.public.label}, run this once with --rotate-key"
            )
        self._complete(part.manifest, part.checkpoint)
        self._signer = signer

    def _complete(self, manifest: parts.PartManifest, checkpoint: bytes) -> None:
        """Create the other files of a part, or check those that exist."""
        store, name = self.store, parts.part_name(parts.MANIFESTS, manifest.part)
        if not store.create(name, self.key.sign(manifest.text)):
            existing = open_note(parts.read_required(store, name), self.key.verifiers, name)
            if existing.text != manifest.text:
                raise ArchiveAltered(f"{name} does not describe {parts.part_name(parts.EVENTS, manifest.part)}")
        name = parts.part_name(parts.CHECKPOINTS, manifest.part)
        if not store.create(name, checkpoint) and store.read(name) != checkpoint:
            raise ArchiveAltered(f"{name} was changed or replaced")
        self.manifest = manifest


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
