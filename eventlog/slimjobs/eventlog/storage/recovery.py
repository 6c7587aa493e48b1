"""Finds the end of the log after a crash, and distinguishes a torn tail from damage.

Only what was written since the last fdatasync can be missing or torn. This is what a crash can leave, and how it is
repaired:

- Nothing torn: the log ends at zeros or at the end of a file, and continues there.
- The last batch, or several that waited for the same fdatasync, are missing or torn in any of their sectors, perhaps
  with a whole batch after a torn one. None was acknowledged. Everything from the first bad byte on is truncated and
  reported.
- A segment that was preallocated and not used, or is incomplete: it is removed, and a new one is allocated.
- A new segment whose first batch is torn: handled like a torn batch, so the previous segment is the last one again. If
  the new segment was to truncate a suffix, the suffix is still there; the truncation was never acknowledged.
- A file that an interrupted recovery was about to remove or shorten: it is checked and truncated again.
- A new segment that restarts the log after an installed snapshot, beside older ones: those are superseded, and removed.
  If the new segment is torn or missing, `recovery_point` restarts the log again.
- A closed segment that was not yet shortened: zeros after its last batch mean nothing.
- A snapshot that was not renamed: a temporary file, which is removed. If it was renamed, but old segments were not yet
  removed, they stay until retention removes them.
- Hard state or marker with one torn slot: the other one counts (see `slots`).
- Batches that can be read but are not on the disk. An fdatasync failed, which ended the process. The operating system
  now considers their pages clean, so no later fdatasync writes them. So a segment with batches that are not proven to
  be durable (see below) is copied to a new file, which replaces it. Overwriting it in place might tear what is on the
  disk after all.

Everything else is damage. No crash causes it, and it is never truncated: something is missing or unreadable that is
*proven* to have been durable. The proof is a batch number beyond the last good batch, in the marker or in the `synced`
of any whole batch after the bad one. In what is not proven, a flipped bit looks like a torn write, so it is truncated
and reported. After a clean stop or a second without writes, everything is proven.
"""

from __future__ import annotations

from typing import NamedTuple

from slimjobs.eventlog.storage import batch
from slimjobs.eventlog.storage.batch import BatchHeader
from slimjobs.eventlog.storage.errors import Damage
from slimjobs.eventlog.storage.files import OUT_OF_SPACE, Files, open_file
from slimjobs.eventlog.storage.identity import TEMPORARY
from slimjobs.eventlog.storage.segments import (
    READ_BYTES,
    BatchError,
    Segment,
    Segments,
    SegmentScan,
    segment_name,
    segment_names,
    sequence_of,
)


class TornTail(NamedTuple):
    """The truncated tail: `dropped_bytes` from this offset on, which began with the entry at `first_index`."""

    file: str
    offset: int
    dropped_bytes: int
    first_index: int
    found: str


class Chain:
    """The last accepted batch, which determines the next one."""

    def __init__(self) -> None:
        self.number = 0
        self.checksum = batch.NO_CHECKSUM
        self.next_index = 1
        self.synced = 0
        self._started = False

    def accept(self, header: BatchHeader, starts_segment: bool) -> BatchError | None:
        """Adds a batch, or returns why it cannot follow. The first always can, and a segment may start at any index."""
        if self._started:
            if header.number != self.number + 1 or header.previous != self.checksum:
                return BatchError(f"batch {header.number} out of order", f"batch {self.number + 1} of the chain")
            if header.first != self.next_index and not starts_segment:
                return BatchError(f"a batch from index {header.first} on", f"one from index {self.next_index} on")
        self._started = True
        self.number, self.checksum, self.synced = header.number, header.checksum, header.synced
        self.next_index = header.first + header.entries
        return None


class ScannedLog(NamedTuple):
    """The good part of the log. `torn` must be truncated before anything is written.

    Batches up to the number `proven` are certainly on the disk.
    """

    segments: Segments
    chain: Chain
    torn: TornTail | None
    leftovers: list[str]
    damage: Damage | None
    proven: int


class _BadBatch(NamedTuple):
    name: str
    offset: int
    error: BatchError


def scan_log(files: Files, key: bytes, low: int, proven: int) -> ScannedLog:
    """Reads the log from the segment with `low` on, and verifies every batch. `proven` is the number in the marker.

    Older segments are listed, but not read. Damage is returned, not raised, since the good part may still be read.
    """
    names = segment_names(files)
    start = _segment_to_start_with(files, key, names, low)
    scan = _Scan(files, key)
    for name in names[:start]:
        scan.list_unread(name)
    accepted = start
    while accepted < len(names) and scan.read(names[accepted]):
        accepted += 1
    leftovers = names[accepted:]
    bad = scan.first_bad_batch(leftovers)
    damage = scan.find_damage(bad, leftovers, proven)
    torn = scan.torn_tail(bad, leftovers) if bad is not None and damage is None else None
    return ScannedLog(scan.segments, scan.chain, torn, leftovers, damage, max(proven, scan.chain.synced))


def truncate_torn_tail(files: Files, scanned: ScannedLog) -> None:
    """Removes what a crash left after the good part, and makes the good part durable.

    A killed process may have left whole batches that no fdatasync covered yet. They can be read, so they count. Only
    the last segment can have such batches. If this is interrupted, the next start repeats it.
    """
    for name in scanned.leftovers:
        files.remove(name)
    files.sync_names()
    if (last := scanned.segments.last) is not None:
        with open_file(files, last.name, writable=True) as file:
            if scanned.torn is not None:
                files.truncate(file, last.size)
            files.sync(file)
        if scanned.chain.number > scanned.proven:
            _rewrite_segment(files, last)
    remove_superseded(files, scanned.segments)


# A full disk must not prevent a node from starting. In that case the segment stays as it is, and its batches are lost
# only if a sync had failed and the power fails too.
def _rewrite_segment(files: Files, segment: Segment) -> None:
    """Replaces the segment with a synced copy, since syncs of the original may have failed."""
    name = segment.name + TEMPORARY
    try:
        with open_file(files, segment.name) as source, open_file(files, name, writable=True) as copy:
            files.allocate(copy, files.size(source))
            for offset in range(0, segment.size, READ_BYTES):
                files.write(copy, files.read(source, min(READ_BYTES, segment.size - offset), offset), offset)
            files.sync(copy)
    except OSError as error:
        if error.errno not in OUT_OF_SPACE:
            raise
        files.remove(name)
    else:
        files.rename(name, segment.name)
        files.sync_names()


def remove_superseded(files: Files, segments: Segments) -> None:
    """Removes the segments that a restart of the log has superseded.

    The restart must be durable. If a crash undoes a removal, the next start repeats it.
    """
    for segment in segments.superseded:
        files.remove(segment.name)
        segments.forget(segment)


def _segment_to_start_with(files: Files, key: bytes, names: list[str], low: int) -> int:
    """The position of the newest segment that starts at or before `low`; the log from `low` on is in it or after it.

    Only a verified first batch says where a segment starts.
    """
    for position in range(len(names) - 1, 0, -1):
        first = next(iter(SegmentScan(files, names[position], key)), None)
        if first is not None and first.header.first <= low:
            return position
    return 0


class _Scan:
    def __init__(self, files: Files, key: bytes) -> None:
        self._files, self._key = files, key
        self.segments = Segments()
        self.chain = Chain()
        self._bad_batches: dict[str, _BadBatch] = {}

    def list_unread(self, name: str) -> None:
        """Adds an old segment by its first batch. The rest of it is read on demand."""
        scan = SegmentScan(self._files, name, self._key)
        first = next(iter(scan), None)
        if first is None:
            raise self._damage(name, 0, scan.error or BatchError("zeros", "a batch"))
        restarts = first.header.restarts
        self.segments.append(Segment(sequence_of(name), first.header.first, self._files.size_of(name), restarts))

    def read(self, name: str) -> bool:
        """Accepts the batches of this segment as far as they are good. Returns whether there were any."""
        scan = SegmentScan(self._files, name, self._key)
        segment: Segment | None = None
        for found in scan:
            header = found.header
            if (mismatch := self.chain.accept(header, segment is None)) is not None:
                self._bad_batches[name] = _BadBatch(name, found.offset, mismatch)
                return segment is not None
            if segment is None:
                segment = Segment(sequence_of(name), header.first, 0, header.restarts)
                self.segments.append(segment)
            segment.grow(header.first, found.offset, scan.offset)
        if scan.error is not None:
            self._bad_batches[name] = _BadBatch(name, scan.offset, scan.error)
        return segment is not None

    def first_bad_batch(self, leftovers: list[str]) -> _BadBatch | None:
        """The first position after the good part that is not zeros."""
        for name, offset in _tail_regions(self.segments.last, leftovers):
            if _written_bytes(self._files, name, offset):
                unknown = BatchError("bytes without the start of a batch", "a batch, or zeros")
                return self._bad_batches.get(name, _BadBatch(name, offset, unknown))
        return None

    def find_damage(self, bad: _BadBatch | None, leftovers: list[str], proven: int) -> Damage | None:
        """Returns damage if something that is bad or missing is proven to have been durable."""
        last = self.segments.last
        for name, offset in _tail_regions(last, leftovers) if bad is not None else ():
            proven = max(proven, _proven_by(self._files, self._key, name, offset))
        if proven <= self.chain.number:
            return None
        if bad is None:
            end = _BadBatch(last.name if last else segment_name(1), last.size if last else 0, BatchError("nothing", ""))
        else:
            end = bad
        missing = f"batch {self.chain.number + 1} of {proven} (from index {self.chain.next_index} on)"
        return self._damage(
            end.name, end.offset, BatchError(end.error.found, f"{missing}, which is known to be durable")
        )

    def torn_tail(self, bad: _BadBatch, leftovers: list[str]) -> TornTail:
        """Describes the tail to truncate."""
        dropped = sum(
            _written_bytes(self._files, name, offset) for name, offset in _tail_regions(self.segments.last, leftovers)
        )
        return TornTail(bad.name, bad.offset, dropped, self.chain.next_index, bad.error.found)

    def _damage(self, name: str, offset: int, error: BatchError) -> Damage:
        return Damage(f"{self._files.location}/{name}", offset, *error)


def _tail_regions(last: Segment | None, leftovers: list[str]) -> list[tuple[str, int]]:
    """The files and offsets after the good part of the log."""
    return ([(last.name, last.size)] if last is not None else []) + [(name, 0) for name in leftovers]


def _proven_by(files: Files, key: bytes, name: str, offset: int) -> int:
    """The highest `synced` of all whole batches in this file after `offset`."""
    with open_file(files, name) as file:
        size = files.size(file)
        return max(
            (_synced_at(files, file, key, at, size) for at in _magic_offsets(files, file, offset, size)), default=0
        )


def _magic_offsets(files: Files, file: int, offset: int, size: int) -> list[int]:
    """The offsets at which a batch could start, based only on its magic bytes."""
    found = []
    overlap = batch.HEADER_BYTES
    for base in range(offset, size, READ_BYTES):
        block = files.read(file, READ_BYTES + overlap, base)
        at = block.find(batch.MAGIC, batch.MAGIC_AT)
        while 0 <= at < READ_BYTES + batch.MAGIC_AT:
            found.append(base + at - batch.MAGIC_AT)
            at = block.find(batch.MAGIC, at + 1)
    return found


def _synced_at(files: Files, file: int, key: bytes, offset: int, size: int) -> int:
    head = files.read(file, batch.HEADER_BYTES, offset)
    if len(head) < batch.HEADER_BYTES:
        return 0
    header = batch.header_at(head, 0)
    length = batch.HEADER_BYTES + header.length
    if length > size - offset:
        return 0
    whole = files.read(file, length, offset)
    return header.synced if batch.checksum_of(memoryview(whole), key) == header.checksum else 0


def _written_bytes(files: Files, name: str, offset: int) -> int:
    """The number of bytes from `offset` up to the last one that is not zero."""
    with open_file(files, name) as file:
        last = offset
        for base in range(offset, files.size(file), READ_BYTES):
            block = files.read(file, READ_BYTES, base)
            if block.count(0) != len(block):
                last = base + len(block.rstrip(b"\0"))
        return last - offset
