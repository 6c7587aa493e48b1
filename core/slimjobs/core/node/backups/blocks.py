"""The file of a full backup: a line with its format, and a chain of checksummed blocks.

    slimjobs-backup FORMAT | BEGIN | SNAPSHOT ... | HISTORY ... | ENTRIES ... | END
    block: kind 1, length 4, payload, checksum 32

It has what a new member would be sent: a snapshot, the history before that snapshot, and the log after it. A backup of
a log without snapshots has only entries. Each checksum is the SHA-256 of the previous one and the block, so the last
one covers every byte. A node that cannot finish a backup sends FAILURE in the place of the next block.

Later formats keep the first line, so that an older program can report what it found. The command that saves a backup
may run in a node's pod, so this module imports nothing of the node.
"""

from __future__ import annotations

import enum
import hashlib
import re
import struct
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

import msgspec

from slimjobs.eventlog.events.levels import encode

FORMAT: Final = 1

MAX_PAYLOAD_BYTES: Final = 16 * 1024 * 1024
"""The largest payload, which exceeds the largest log entry. It keeps a damaged length from taking all memory."""

_FIRST_LINE: Final = re.compile(rb"slimjobs-backup (\d{1,6})\n")
_MAX_LINE_BYTES: Final = 32
_HEAD: Final = struct.Struct("<BI")
_CHECKSUM_BYTES: Final = 32


Read = Callable[[int], bytes]
"""Returns that many bytes, or fewer at the end of the file."""


class BlockKind(enum.IntEnum):
    """What a payload is. The numbers must never change."""

    BEGIN = 1  # `BackupBegin`
    SNAPSHOT = 2  # the next bytes of the snapshot's file
    HISTORY = 3  # a chunk of the history's transfer between nodes
    ENTRIES = 4  # a list of the log's entries
    END = 5  # `BackupEnd`
    FAILURE = 6  # a sentence, as a string


class BackupBegin(msgspec.Struct, frozen=True):
    """The cluster, its event level when the backup began, and the index of the snapshot (0: there is none)."""

    cluster: str
    level: int
    snapshot_index: int


class BackupEnd(msgspec.Struct, frozen=True):
    """The last index of the log that the backup has, and when the node finished it (Unix ms)."""

    index: int
    at: int


class BrokenBackup(Exception):
    """The bytes are not a complete and intact backup. The message says why."""


class NewerBackup(BrokenBackup):
    """A later version wrote the backup."""


class Block(NamedTuple):
    """A block whose checksum was verified."""

    kind: BlockKind
    payload: bytes

    def decode[T](self, kind: type[T]) -> T:
        """The payload as a value. Raises `BrokenBackup`."""
        try:
            return msgspec.msgpack.decode(self.payload, type=kind)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise BrokenBackup(f"its block {self.kind.name} cannot be decoded: {error}") from None


class BlockWriter:
    """Encodes the blocks of one backup. `first` has the first line and the block BEGIN."""

    def __init__(self, begin: BackupBegin) -> None:
        line = self._checksum = b"slimjobs-backup %d\n" % FORMAT
        self.first = line + self.value(BlockKind.BEGIN, begin)

    def block(self, kind: BlockKind, payload: bytes) -> bytes:
        """The next block."""
        head = _HEAD.pack(kind, len(payload))
        self._checksum = _chain(self._checksum, head, payload)
        return b"".join((head, payload, self._checksum))

    def value(self, kind: BlockKind, value: object) -> bytes:
        """The next block, with a value as its payload."""
        return self.block(kind, encode(value))


class BlockReader:
    """Reads and verifies one backup, a block at a time. Everything raises `BrokenBackup`."""

    def __init__(self, read: Read) -> None:
        self._read = read
        self._checksum = _read_first_line(read)
        self.size = len(self._checksum)
        self.begin = self._next().decode(BackupBegin)
        self._end: BackupEnd | None = None

    def blocks(self) -> Iterator[Block]:
        """The blocks after BEGIN that were not read yet, without END. The backup is complete only after the last."""
        while self._end is None:
            block = self._next()
            if block.kind is not BlockKind.END:
                yield block
            elif self._read(1):
                raise BrokenBackup(f"it is damaged: other data follows its end at byte {self.size}")
            else:
                self._end = block.decode(BackupEnd)

    def finish(self) -> BackupEnd:
        """Verify the rest of the backup."""
        for _ in self.blocks():
            pass
        assert self._end is not None
        return self._end

    def _next(self) -> Block:
        damaged = f"it is damaged: the block at byte {self.size} does not match its checksum"
        head = self._exactly(_HEAD.size)
        kind, length = _HEAD.unpack(head)
        if length > MAX_PAYLOAD_BYTES or kind not in tuple(BlockKind):
            raise BrokenBackup(damaged)
        block = Block(BlockKind(kind), self._exactly(length))
        self._checksum = _chain(self._checksum, head, block.payload)
        if self._exactly(_CHECKSUM_BYTES) != self._checksum:
            raise BrokenBackup(damaged)
        if block.kind is BlockKind.FAILURE:
            raise BrokenBackup(f"the node could not finish it. {block.decode(str)}")
        return block

    def _exactly(self, length: int) -> bytes:
        content = self._read(length)
        self.size += len(content)
        if len(content) < length:
            raise BrokenBackup(f"it is incomplete: it ends after {self.size} bytes")
        return content


def _read_first_line(read: Read) -> bytes:
    line = b""
    while not line.endswith(b"\n") and len(line) < _MAX_LINE_BYTES and (byte := read(1)):
        line += byte
    if (found := _FIRST_LINE.fullmatch(line)) is None:
        raise BrokenBackup("it is not a file of `slimjobs cluster backup`" if line else "it is empty")
    if int(found[1]) > FORMAT:
        raise NewerBackup(f"its format is {int(found[1])}, but this version reads only up to {FORMAT}: use a later one")
    return line


def _chain(before: bytes, head: bytes, payload: bytes) -> bytes:
    digest = hashlib.sha256(before + head)
    digest.update(payload)
    return digest.digest()
