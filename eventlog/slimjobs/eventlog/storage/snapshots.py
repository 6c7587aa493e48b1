"""Snapshots: the state at one index, written to a file beside the log and published by a rename.

    magic 8 | block | block ... | 0xFFFFFFFF, count 8, digest 32
    block: length 4, checksum 32, frames           frame: length 4, payload           the first frame is the header

A block has as many frames as fit into 256 KiB. Its checksum is keyed with that of the previous block, so the last one
covers every byte, though each is hashed once. The digest is made of it and the number of frames. Many frames share a
write and a hash, since both release the GIL, and a busy disk thread may take a while to return it.

The writer runs where the frames are made (in the loop, between two batches), and only fills a temporary file. The disk
thread makes it durable and publishes it. The file has nothing node-specific, so equal states give equal bytes.
"""

from __future__ import annotations

import contextlib
import hashlib
import re
import struct
from collections.abc import Callable, Generator, Iterator
from functools import partial
from typing import Final, NamedTuple

import msgspec

from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.storage.errors import Damage, DiskFailed
from slimjobs.eventlog.storage.files import TRANSIENT_ERRORS, Buffer, Files, open_file
from slimjobs.eventlog.storage.identity import TEMPORARY
from slimjobs.eventlog.storage.requests import ChunkLoaded, SnapshotHeader, SnapshotRefused

FRAME_BYTES: Final = 64 * 1024

_MAGIC: Final = b"SJsnap1\n"
_BLOCK_BYTES: Final = 256 * 1024
_BLOCK: Final = struct.Struct("<I32s")
_FRAME: Final = struct.Struct("<I")
_FOOTER: Final = struct.Struct("<IQ32s")
_FOOTER_MARK: Final = 0xFFFFFFFF
_NAME: Final = re.compile(r"snapshot-(\d{20})\.snap")
_WRITING: Final = ".writing" + TEMPORARY
_DAMAGED: Final = ".damaged"

REMEDY: Final = (
    "Nothing was changed. A node of a cluster: rename the directory (keep it) and start again; the others send the "
    "data. A single node: the log no longer reaches back to an older state; restore the"
    " directory from a copy."
)


def snapshot_name(index: int) -> str:
    return f"snapshot-{index:020}.snap"


def snapshot_indices(files: Files) -> list[Index]:
    """The indices of all published snapshots, newest first."""
    return sorted((Index(int(match[1])) for match in map(_NAME.fullmatch, files.names()) if match), reverse=True)


def has_snapshots(files: Files) -> bool:
    """Whether any snapshot was ever published here, readable or not."""
    return any(_NAME.fullmatch(name.removesuffix(_DAMAGED)) for name in files.names())


class SnapshotWriter:
    """Writes the temporary file of a snapshot. If the disk is full, only this snapshot fails, and `finish` says so."""

    def __init__(self, files: Files, header: SnapshotHeader) -> None:
        self._files = files
        self._index = header.index
        self._name = snapshot_name(header.index) + _WRITING
        self._block = bytearray(_BLOCK.size + _BLOCK_BYTES)
        self._filled = _BLOCK.size
        self._count = 0
        self._checksum = _MAGIC
        self._offset = 0
        self._refused: SnapshotRefused | None = None
        self._file: int | None = None
        with self._abort_on_error():
            self._file = files.open_writable(self._name)
            files.truncate(self._file, 0)
        self._append_bytes(_MAGIC)
        self.write(msgspec.msgpack.encode(header))

    @property
    def digest(self) -> bytes:
        """The hash of header and frames after `finish`. It is equal on all nodes that agree."""
        return _digest(self._checksum, self._count)

    def write(self, frame: bytes) -> None:
        """Adds a frame of at most 64 KiB."""
        if len(frame) > FRAME_BYTES:
            raise ValueError(f"a frame of {len(frame)} bytes, at most {FRAME_BYTES}")
        if self._file is None:
            return
        if self._filled + _FRAME.size + len(frame) > len(self._block):
            self._write_block()
        start = self._filled + _FRAME.size
        _FRAME.pack_into(self._block, self._filled, len(frame))
        self._block[start : start + len(frame)] = frame
        self._filled = start + len(frame)
        self._count += 1

    def finish(self) -> SnapshotRefused | None:
        """Completes the file, which `PublishSnapshot` makes durable. Returns a refusal if there was no space."""
        self._write_block()
        self._append_bytes(_FOOTER.pack(_FOOTER_MARK, self._count, self.digest))
        self._close()
        if self._refused is None:
            with self._abort_on_error():
                self._files.rename(self._name, snapshot_name(self._index) + TEMPORARY)
        return self._refused

    def discard(self) -> None:
        """Discards the snapshot, finished or not."""
        self._close()
        discard_snapshot(self._files, self._index)

    def _write_block(self) -> None:
        with memoryview(self._block)[: self._filled] as block:
            frames = block[_BLOCK.size :]
            self._checksum = _chain_checksum(self._checksum, frames)
            _BLOCK.pack_into(block, 0, len(frames), self._checksum)
            self._append_bytes(block)
        self._filled = _BLOCK.size

    def _append_bytes(self, content: Buffer) -> None:
        if self._file is None:
            return
        with self._abort_on_error():
            self._files.write(self._file, content, self._offset)
        self._offset += len(content)

    @contextlib.contextmanager
    def _abort_on_error(self) -> Iterator[None]:
        """Aborts this snapshot on a transient error: a full disk, or no free descriptor. Others are fatal."""
        try:
            yield
        except OSError as error:
            if error.errno not in TRANSIENT_ERRORS:
                raise DiskFailed(f"{self._name} could not be written: {error}") from error
            self._refused = SnapshotRefused(self._index, f"the snapshot could not be written: {error.strerror}")
            with contextlib.suppress(OSError):  # the next start removes what is left
                self.discard()

    def _close(self) -> None:
        if self._file is not None:
            self._files.close(self._file)
            self._file = None


class SnapshotFile(NamedTuple):
    """The bytes of a snapshot, on a disk or elsewhere. `read` takes a length and an offset."""

    location: str
    size: int
    read: Callable[[int, int], bytes]

    def frames(self) -> Iterator[bytes]:
        """The header, then the frames of the state. Raises `Damage` if anything does not match."""
        checksum = self.read(len(_MAGIC), 0)
        if checksum != _MAGIC:
            raise _damage(self.location, 0, "other bytes", "the mark of a snapshot")
        offset, count = len(_MAGIC), 0
        while (left := self.size - offset) >= _FOOTER.size:
            content = self.read(_BLOCK.size + _BLOCK_BYTES, offset)
            length, expected = _BLOCK.unpack_from(content)
            if length == _FOOTER_MARK:
                footer = _FOOTER.pack(_FOOTER_MARK, count, _digest(checksum, count))
                if count == 0 or left != _FOOTER.size or content != footer:
                    raise _damage(self.location, offset, "a footer that does not match", f"the hash of {count} frames")
                return
            block = memoryview(content)[_BLOCK.size : _BLOCK.size + length]
            checksum = _chain_checksum(checksum, block)
            if len(block) < length or checksum != expected:
                raise _damage(
                    self.location, offset, "bytes that do not match their checksum", f"a block from frame {count} on"
                )
            for frame in self._frames_in(block, offset):
                count += 1
                yield frame
            offset += _BLOCK.size + length
        raise _damage(self.location, offset, "the end of the file", "more frames and a footer")

    def _frames_in(self, block: memoryview, offset: int) -> Iterator[bytes]:
        at = 0
        while at < len(block):
            length = int.from_bytes(block[at : at + _FRAME.size], "little")
            frame = bytes(block[at + _FRAME.size : at + _FRAME.size + length])
            if len(frame) < length:
                raise _damage(self.location, offset, "a block that ends within a frame", "whole frames")
            at += _FRAME.size + length
            yield frame


def _damage(location: str, offset: int, found: str, expected: str) -> Damage:
    return Damage(location, offset, found, expected, REMEDY)


class SnapshotReader:
    """Reads a snapshot, by default the published one of this index: first its header, then frames as they are verified.

    Raises `Damage` if anything does not match.
    """

    def __init__(self, files: Files, index: Index, name: str | None = None) -> None:
        self._files = files
        self._name = name or snapshot_name(index)
        self._location = f"{files.location}/{self._name}"
        frames = self._frames()
        try:
            self.header = self._decode_header(next(frames), index)
        finally:
            frames.close()

    def frames(self) -> Generator[bytes]:
        """All frames of the state. The snapshot is known to be valid only after the last one.

        The file is open from now on, until the iterator is exhausted or closed. So the file may be removed meanwhile,
        and another thread may read the frames.
        """
        frames = self._frames()
        next(frames)
        return frames

    def verify(self) -> None:
        """Reads the whole snapshot. Raises `Damage` if any byte has changed."""
        for _ in self.frames():
            pass

    def _frames(self) -> Generator[bytes]:
        with open_file(self._files, self._name) as file:
            yield from SnapshotFile(self._location, self._files.size(file), partial(self._files.read, file)).frames()

    def _decode_header(self, frame: bytes, index: Index) -> SnapshotHeader:
        try:
            header = msgspec.msgpack.decode(frame, type=SnapshotHeader)
        except msgspec.DecodeError as error:
            raise _damage(
                self._location, len(_MAGIC), f"a header that cannot be decoded ({error})", "a header"
            ) from error
        if header.index != index:
            raise _damage(self._location, len(_MAGIC), f"a snapshot of index {header.index}", f"one of index {index}")
        return header


def publish_snapshot(files: Files, index: Index) -> SnapshotRefused | None:
    """Publishes the finished snapshot of `index`, durably, or returns why there is none. Idempotent."""
    name = snapshot_name(index)
    if name in (names := files.names()):
        return None
    if name + TEMPORARY not in names:
        return SnapshotRefused(index, "no snapshot was written for this index")
    return publish_file(files, name + TEMPORARY, index)


def publish_file(files: Files, name: str, index: Index) -> SnapshotRefused | None:
    """Publishes this complete file as the snapshot of `index`, durably, or removes it and says why."""
    try:
        with open_file(files, name, writable=True) as file:
            files.sync(file)
    except OSError as error:
        if error.errno not in TRANSIENT_ERRORS:
            raise
        files.remove(name)
        return SnapshotRefused(index, f"the snapshot could not be made durable: {error.strerror}")
    files.rename(name, snapshot_name(index))
    files.sync_names()
    return None


def load_chunk(files: Files, index: Index, offset: int, max_bytes: int) -> ChunkLoaded:
    """Reads up to `max_bytes` of a published snapshot's file, unverified. The receiver verifies the whole file."""
    try:
        with open_file(files, snapshot_name(index)) as file:
            return ChunkLoaded(index, offset, files.size(file), files.read(file, max_bytes, offset))
    except FileNotFoundError:
        return ChunkLoaded(index, offset, 0, b"")


def load_oldest_chunk(files: Files, indices: range, offset: int) -> ChunkLoaded:
    """A chunk of the oldest published snapshot among these indices. Its size is 0 if there is none."""
    index = min((each for each in snapshot_indices(files) if each in indices), default=Index(0))
    return load_chunk(files, index, offset, _BLOCK_BYTES)


def discard_snapshot(files: Files, index: Index) -> None:
    """Removes the snapshot of `index` if it was not published."""
    name = snapshot_name(index)
    for unpublished in {name + TEMPORARY, name + _WRITING}.intersection(files.names()):
        files.remove(unpublished)


def mark_damaged(files: Files, index: Index) -> None:
    """Renames a damaged snapshot, so that it is not used. Publishing the next one removes it."""
    files.rename(snapshot_name(index), snapshot_name(index) + _DAMAGED)


def remove_damaged_snapshots(files: Files) -> None:
    """Removes the snapshots that `mark_damaged` has renamed."""
    for name in files.names():
        if name.endswith(_DAMAGED) and _NAME.fullmatch(name.removesuffix(_DAMAGED)):
            files.remove(name)


def _chain_checksum(before: bytes, block: Buffer) -> bytes:
    return hashlib.blake2b(block, digest_size=32, key=before).digest()


def _digest(checksum: bytes, frames: int) -> bytes:
    return _chain_checksum(checksum, frames.to_bytes(8, "little"))
