"""`slimjobs audit verify`: checks a whole archive, and compares it with a saved checkpoint or a node's log."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import groupby
from pathlib import Path

import msgspec

from slimjobs.core.audit.archive.errors import ArchiveAltered, ArchiveError
from slimjobs.core.audit.archive.index.verification import IndexComparison
from slimjobs.core.audit.archive.keys import VerifierKey
from slimjobs.core.audit.archive.lines import DIGEST, record_lines
from slimjobs.core.audit.archive.parts import (
    EVENTS,
    FOLDERS,
    ArchiveCreated,
    ArchiveGap,
    ArchiveKeyChanged,
    ArchivePart,
    TreeHead,
    header_of,
    index_of,
    last_part,
    own_line,
    part_name,
    part_number,
    time_of,
)
from slimjobs.core.audit.archive.reader import OnPartRead, check_current, read_parts
from slimjobs.core.audit.archive.sources import DirectorySource
from slimjobs.core.audit.archive.stores import ArchiveStore
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.raft import Entry, EntryKind
from slimjobs.eventlog.storage.log_reader import read_log


class VerifiedArchive(msgspec.Struct, frozen=True, rename="pascal"):
    """What an intact archive contains. `gaps` are ranges of log indices; `checkpoint` is the newest, signed.

    `gap_times` has the times of the records before and after each gap. The first is 0 if no record precedes the gap. If
    none follows it, the second is the time at which the gap was noticed.
    """

    archive: str
    cluster: str
    parts: int
    lines: int
    last_index: int
    gaps: list[tuple[int, int]]
    checkpoint: str
    gap_times: list[tuple[int, int]]
    first_at: int | None
    """The time of the first record; None if the archive has none."""
    last_at: int | None


class LogComparison:
    """Compares the entries of a data directory with the archive, where both have them.

    Without the digest key, digests are not compared. `records`: how many were compared, from `first` to `last`.
    """

    def __init__(self, directory: Path, digest_key: bytes | None) -> None:
        self._source, self._digest_key = DirectorySource(directory), digest_key
        self._source.refresh()
        self._entries: Iterator[Entry] = read_log(directory).entries()
        self._next = next(self._entries, None)
        self.records = self.first = self.last = 0

    def compare(self, header: ArchiveCreated, part: ArchivePart) -> None:
        """Compare the next part. Raises `ArchiveError`."""
        if (own := own_line(part.lines[0])) is not None:
            if isinstance(own, ArchiveCreated) and self._source.cluster != own.cluster:
                raise ArchiveAltered(
                    f"{self._source.location} belongs to cluster {self._source.cluster or '(none)'}, but this is the "
                    f"archive of cluster {own.cluster}"
                )
            while isinstance(own, ArchiveGap) and self._next is not None and self._next.index <= own.last:
                self._next = next(self._entries, None)
            return
        if self._next is None or self._next.index > part.manifest.index:
            return
        key = None if header.values == "Kept" else self._digest_key or b"unknown"
        is_masked = key is not None and self._digest_key is None
        archived = {index: list(lines) for index, lines in groupby(part.lines, index_of)}
        while (entry := self._next) is not None and entry.index <= part.manifest.index:
            is_record = entry.kind is EntryKind.RECORD
            logged = record_lines(entry.index, decode_record(entry.payload), key) if is_record else []
            signed = archived.get(entry.index, [])
            if logged != signed and is_masked:
                logged, signed = ([DIGEST.sub(b"hmac-sha256:", line) for line in each] for each in (logged, signed))
            if logged != signed:
                raise ArchiveAltered(self._describe(entry.index, part, logged, signed))
            self.records, self.first, self.last = self.records + is_record, self.first or entry.index, entry.index
            self._next = next(self._entries, None)

    def finish(self) -> None:
        if not self.records:
            raise ArchiveError(f"the archive is intact, but has no record in common with {self._source.location}")

    def _describe(self, index: int, part: ArchivePart, logged: list[bytes], signed: list[bytes]) -> str:
        pairs = zip([*logged, b"(nothing)"], [*signed, b"(nothing)"], strict=False)
        in_log, in_archive = next((one[:500], other[:500]) for one, other in pairs if one != other)
        doubt = " (unless this node has yet to replace an uncommitted entry)" if index > self._source.committed else ""
        return (
            f"the log in {self._source.location} differs from {part_name(EVENTS, part.manifest.part)} at index {index}"
            f"{doubt}\n  log:     {in_log.decode(errors='replace')}\n  archive: {in_archive.decode(errors='replace')}"
        )


class _Times:
    """Collects the times of the first and last record, and of those around each gap. `add` takes the parts in order."""

    def __init__(self) -> None:
        self.periods: list[tuple[int, int]] = []
        self.first_at: int | None = None
        self.last_at: int | None = None
        self._ended = 0

    def add(self, part: ArchivePart) -> None:
        if isinstance(own := own_line(part.lines[0]), ArchiveGap):
            self.periods.append((self.last_at or 0, own.at))
        elif own is None:
            first, last = time_of(part.lines[0]), time_of(part.lines[-1])
            self.periods[self._ended :] = [(from_ms, first) for from_ms, _ in self.periods[self._ended :]]
            self.first_at, self.last_at, self._ended = self.first_at or first, last, len(self.periods)


def verify_archive(
    store: ArchiveStore,
    keys: Sequence[VerifierKey],
    since: TreeHead | None = None,
    log: LogComparison | None = None,
    progress: OnPartRead | None = None,
    index: IndexComparison | None = None,
) -> VerifiedArchive:
    """Check every file. `keys` begin with the current one. Raises `ArchiveAltered` at the first alteration."""
    if since is not None and last_part(store) < 0:
        raise ArchiveAltered(f"{store.location} is empty, but the saved checkpoint has {since.size} lines")
    parts = read_parts(store, keys, progress)
    header: ArchiveCreated | None = None
    part: ArchivePart | None = None
    gaps: list[tuple[int, int]] = []
    times, signer = _Times(), ""
    for part in parts:
        header, manifest = header or header_of(part), part.manifest
        if since is not None and since.origin != header.origin:
            raise ArchiveAltered(f"the saved checkpoint is of the archive {since.origin}, but this is {header.origin}")
        if since is not None and since.size <= manifest.size:  # every checkpoint is at the end of a part
            if manifest.head != since:
                raise ArchiveAltered(f"the first {since.size} lines differ from those of the saved checkpoint")
            since = None
        if isinstance(own := own_line(part.lines[0]), ArchiveGap):
            gaps.append((own.first, own.last))
        signer = own.key if isinstance(own, ArchiveKeyChanged) else signer or str(part.note.signer)
        if str(part.note.signer) != signer:
            raise ArchiveAltered(
                f"{part_name(EVENTS, manifest.part)} was forged: it is signed by {part.note.signatures[0][0]}, "
                f"although {signer} signs there"
            )
        times.add(part)
        if log is not None:
            log.compare(header, part)
        if index is not None:
            index.compare(part)
    assert header is not None
    assert part is not None
    last = part.manifest
    if since is not None:
        raise ArchiveAltered(
            f"the end of the archive is missing, from {part_name(EVENTS, last.part + 1)} on: it has {last.size} lines, "
            f"but the saved checkpoint has {since.size}"
        )
    check_current(part.note, keys[0])
    if (extra := next(_foreign_files(store), None)) is not None:
        raise ArchiveAltered(f"{extra} was added: it is not a file of the archive")
    if index is not None:
        index.finish()
    if log is not None:
        log.finish()
    checkpoint = part.checkpoint.decode()
    return VerifiedArchive(
        header.archive,
        header.cluster,
        last.part + 1,
        last.size,
        last.index,
        gaps,
        checkpoint,
        times.periods,
        times.first_at,
        times.last_at,
    )


def _foreign_files(store: ArchiveStore) -> Iterator[str]:
    for folder in store.names(""):
        if folder not in FOLDERS:
            yield folder
            continue
        for shard in store.names(folder):
            path = f"{folder}/{shard}"
            names = [f"{path}/{name}" for name in store.names(path)]
            yield from (name for name in names if part_number(name) is None)
            # An empty folder is left by an interrupted archiver.
            if not names and not (shard.isdecimal() and store.read(path) is None):
                yield path
