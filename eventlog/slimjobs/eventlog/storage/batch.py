"""The format of entries on disk: a batch is a header and the entries that were written together. Pure; no I/O.

    checksum 8 | magic 4 | body length 4 | count 4 | first index 8 | number 8 | synced 8 | previous 8 | body

- `checksum` covers everything after it. Its key is the incarnation of the directory, so no payload can imitate a batch,
  and batches of other directories are invalid.
- `number` counts the batches of a directory. An index can be written twice, after a truncation, but a number never is.
  So durability is tracked by number, not by index.
- `synced` is the number of the newest batch that was known to be durable when this one was written.
- `previous` is the checksum of the batch written before. A batch that was lost, repeated or moved breaks this chain.
- The body is the list of entries in MessagePack.

A batch without a body, not even an empty list, restarts the log at its first index. A snapshot replaces everything
before, and older batches no longer count, whatever their indices are.
"""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from typing import Final

import msgspec

from slimjobs.eventlog.raft.types import Entry

MAGIC: Final = b"SJb1"
CHECKSUM_BYTES: Final = 8
MAGIC_AT: Final = CHECKSUM_BYTES
NO_CHECKSUM: Final = bytes(CHECKSUM_BYTES)
"""The `previous` of the first batch of a directory."""

BATCH_BYTES: Final = 256 * 1024
"""The approximate maximum size of a batch, which readers hold in memory. A larger entry has its own batch."""

ENTRY_OVERHEAD: Final = 32
"""The most that an entry takes besides its payload: index, term, kind and lengths are up to 26 bytes in MessagePack."""

_HEADER: Final = struct.Struct("<8s4sIIQQQ8s")
HEADER_BYTES: Final = _HEADER.size
BATCH_OVERHEAD: Final = HEADER_BYTES + 8

_encoder: Final = msgspec.msgpack.Encoder()
_decoder: Final = msgspec.msgpack.Decoder(list[Entry])


class BatchHeader(msgspec.Struct, gc=False):
    checksum: bytes
    magic: bytes
    length: int
    entries: int
    first: int
    number: int
    synced: int
    previous: bytes

    @property
    def restarts(self) -> bool:
        """Whether this batch restarts the log."""
        return self.length == 0


def footprint(payload_bytes: int, entries: int) -> int:
    """The most space that entries written in one request can take on disk, given their number and payload size."""
    batches = 1 + 2 * (payload_bytes + entries * ENTRY_OVERHEAD) // BATCH_BYTES
    return payload_bytes + entries * ENTRY_OVERHEAD + batches * BATCH_OVERHEAD


def footprint_of(entries: Iterable[Entry]) -> int:
    lengths = [len(entry.payload) for entry in entries]
    return footprint(sum(lengths), len(lengths))


def split(entries: Sequence[Entry]) -> Iterator[Sequence[Entry]]:
    """Splits the entries into batches, at least one. An entry above `BATCH_BYTES` gets a batch of its own."""
    start, size = 0, 0
    for position, entry in enumerate(entries):
        entry_bytes = len(entry.payload) + ENTRY_OVERHEAD
        if position > start and size + entry_bytes > BATCH_BYTES:
            yield entries[start:position]
            start, size = position, 0
        size += entry_bytes
    yield entries[start:] if start else entries


def encode(
    buffer: bytearray,
    key: bytes,
    entries: Sequence[Entry] | None,
    first: int,
    number: int,
    synced: int,
    previous: bytes,
) -> bytes:
    """Encodes a batch into `buffer`, replacing its content. Returns its checksum. `entries=None` restarts the log."""
    if len(buffer) < HEADER_BYTES:
        buffer.extend(bytes(HEADER_BYTES - len(buffer)))
    if entries is None:
        del buffer[HEADER_BYTES:]
    else:
        _encoder.encode_into(entries, buffer, HEADER_BYTES)
    length, count = len(buffer) - HEADER_BYTES, len(entries or ())
    _HEADER.pack_into(buffer, 0, NO_CHECKSUM, MAGIC, length, count, first, number, synced, previous)
    with memoryview(buffer) as view:
        checksum = checksum_of(view, key)
    buffer[:CHECKSUM_BYTES] = checksum
    return checksum


def header_at(block: bytes | memoryview, offset: int) -> BatchHeader:
    """The header at `offset`, which may be invalid."""
    return BatchHeader(*_HEADER.unpack_from(block, offset))


def decode(view: memoryview) -> list[Entry]:
    """The entries of a verified batch."""
    return _decoder.decode(view[HEADER_BYTES:]) if len(view) > HEADER_BYTES else []


def checksum_of(view: memoryview, key: bytes) -> bytes:
    """The checksum that a whole batch must have."""
    hashed = _keyed_hash(key).copy()  # a third faster than a new hash, for a batch of one record
    hashed.update(view[CHECKSUM_BYTES:])
    return hashed.digest()


@lru_cache(maxsize=8)
def _keyed_hash(key: bytes) -> hashlib.blake2b:
    return hashlib.blake2b(digest_size=CHECKSUM_BYTES, key=key)
