"""Stores an index as files that are never changed, so that one signature covers all of it.

    ARCHIVE_ID/v1/objects/9f/9f86...gz        an *object*, such as a tree node or a snapshot, named by its hash
    ARCHIVE_ID/v1/heads/000000/000000007.txt  a signed *head*: the hashes from which all objects in use can be reached

To extend the index, an archiver writes the new objects, and then head 8. If it is killed in between, head 7 is still
valid, and some objects are unused. If two archivers race, only one can create head 8.
"""

from __future__ import annotations

import os
import re
import zlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from hashlib import sha256
from typing import Final, Protocol
lazy import sqlite3

import msgspec

from slimjobs.core.audit.archive.errors import ArchiveAltered, ArchiveError, ArchiveMismatch, ArchiveUnavailable
from slimjobs.core.audit.archive.keys import SigningKey, VerifierKey, open_note
from slimjobs.core.audit.archive.stores import MAX_FILE_BYTES, ArchiveStore, open_store
from slimjobs.core.json.nesting import decode_json
from slimjobs.eventlog.events.archives import is_archive_id

INDEX_FORMAT: Final = 1
"""Each format has its own folder, so that archivers and readers of different releases do not disturb each other."""

HEADS_PER_FOLDER: Final = 1000

_HEAD_TITLE: Final = f"slimjobs archive index {INDEX_FORMAT}\n"
_GZIP: Final = zlib.MAX_WBITS | 16


def open_index_store(archive: str, given: str | None) -> ArchiveStore | None:
    """The store of an archive's index: the given location, or else `ARCHIVE.index`. Raises `ArchiveMismatch`.

    An archive that takes a whole bucket has no default location, so the result is then None.
    """
    if given is None:
        path = archive.rstrip("/") if archive.startswith("s3://") else os.path.abspath(archive)
        return None if re.fullmatch(r"s3://[^/]*|/+", path) else open_store(f"{path}.index")
    store = open_store(given)
    index_path = given if given.startswith("s3://") else os.path.realpath(given)
    archive_path = archive if archive.startswith("s3://") else os.path.realpath(archive)
    if f"{index_path}/".startswith(f"{archive_path.rstrip('/')}/"):
        raise ArchiveMismatch(f"the index {given} must be outside the archive, where any further file is an alteration")
    return store


class IndexHead(msgspec.Struct, frozen=True):
    """One version of the index. The default stands for the empty one."""

    origin: str = ""
    """The origin line of the archive's checkpoints."""
    number: int = -1
    roots: tuple[bytes, ...] = ()
    """The nodes that have no parent yet, in the order of their parts."""
    catalogs: tuple[bytes, ...] = ()
    """The lists of snapshots, oldest first."""


class ObjectStore(Protocol):
    """Contents by their SHA-256 hash. Both methods raise `ArchiveError`."""

    def get(self, digest: bytes) -> bytes: ...

    def put(self, content: bytes) -> bytes:
        """Returns the hash."""


def decode_object[T](content: bytes | str, kind: type[T]) -> T:
    """Decode JSON of the index. Raises `ArchiveAltered`."""
    try:
        return decode_json(content.encode() if isinstance(content, str) else content, kind)
    except msgspec.DecodeError as error:
        raise ArchiveAltered(f"the index has a file that no archiver wrote: {error}") from None


class IndexFiles:
    """The index of one archive in a store, which may have those of others too. Implements `ObjectStore`."""

    def __init__(self, store: ArchiveStore, origin: str) -> None:
        archive = origin.rpartition("/")[2]
        if not is_archive_id(archive):  # it becomes part of a path
            raise ArchiveAltered("the checkpoint of the archive has no valid id")
        self._store = store
        self._folder = f"{archive}/v{INDEX_FORMAT}"
        self.origin = origin
        self.location = f"{store.location}/{self._folder}"

    def altered(self, finding: str) -> ArchiveAltered:
        """The error to raise when this index is found to be damaged or altered."""
        advice = "Restore it, or move it away so that the archiver builds a new one"
        return ArchiveAltered(f"the index {self.location} cannot be used: {finding}. {advice}")

    def get(self, digest: bytes) -> bytes:
        name = _object_name(digest)
        inflater = zlib.decompressobj(_GZIP)
        try:
            content = inflater.decompress(self._read(name), MAX_FILE_BYTES)
        except zlib.error:
            raise self.altered(f"{name} is damaged") from None
        if sha256(content).digest() != digest or inflater.unused_data or not inflater.eof:
            raise self.altered(f"{name} was changed")
        return content

    def put(self, content: bytes) -> bytes:
        if len(content) >= MAX_FILE_BYTES:
            raise ArchiveUnavailable(f"an object of {len(content)} bytes is too large for the index")
        digest = sha256(content).digest()
        if not self._store.create(f"{self._folder}/{_object_name(digest)}", zlib.compress(content, wbits=_GZIP)):
            self.get(digest)  # the object exists already; this raises if it is damaged
        return digest

    def newest_head(self, keys: Sequence[VerifierKey] | None) -> tuple[IndexHead, VerifierKey | None]:
        """The head with the highest number, or the empty one, and its signer. This lists only the newest folder."""
        for folder in reversed(self._store.names(f"{self._folder}/heads")):
            for name in reversed(self._store.names(f"{self._folder}/heads/{folder}")):
                if re.fullmatch(r"[0-9]{9}\.txt", name):
                    return self.head(int(name[:9]), keys)
        return IndexHead(), None

    def head(self, number: int, keys: Sequence[VerifierKey] | None) -> tuple[IndexHead, VerifierKey | None]:
        """A head, and which of the keys has signed it."""
        name = _head_name(number)
        note = open_note(self._read(name), keys, f"{self.location}/{name}")
        head = decode_object(note.text.removeprefix(_HEAD_TITLE), IndexHead)
        if (head.origin, head.number) != (self.origin, number):
            raise self.altered(f"{name} belongs elsewhere")
        return head, note.signer

    def create_head(self, head: IndexHead, key: SigningKey) -> bool:
        """Returns False if there is a head with this number."""
        note = key.sign(f"{_HEAD_TITLE}{msgspec.json.encode(head).decode()}\n")
        return self._store.create(f"{self._folder}/{_head_name(head.number)}", note)

    def _read(self, name: str) -> bytes:
        content = self._store.read(f"{self._folder}/{name}")
        if content is None:
            raise self.altered(f"{name} is missing")
        return content


class TemporaryObjects:
    """The `ObjectStore` of a query, which may not write to the index. New objects go into a temporary database."""

    def __init__(self, stored: ObjectStore | None) -> None:
        self._stored = stored
        self.rebuild: Callable[[ArchiveError], None] | None = None
        """Gets the error of the first stored object that cannot be read. It must raise, or `put` new objects."""
        self._database = sqlite3.connect("")  # in memory while it is small, and then in a file without a name
        self._database.execute("CREATE TABLE objects (digest PRIMARY KEY, content)")

    def close(self) -> None:
        self._database.close()

    def get(self, digest: bytes) -> bytes:
        row = self._database.execute("SELECT content FROM objects WHERE digest = ?", (digest,)).fetchone()
        if row is not None:
            return bytes(row[0])
        assert self._stored is not None
        try:
            return self._stored.get(digest)
        except ArchiveError as error:
            rebuild = self.rebuild
            self.rebuild = None
            if rebuild is None:
                raise
            rebuild(error)
        return self.get(digest)

    def put(self, content: bytes) -> bytes:
        digest = sha256(content).digest()
        with temporary_file_errors():
            self._database.execute("REPLACE INTO objects VALUES (?, ?)", (digest, content))
        return digest


@contextmanager
def temporary_file_errors() -> Iterator[None]:
    """Convert the errors of a reader's temporary files into `ArchiveUnavailable`."""
    try:
        yield
    except (OSError, sqlite3.Error) as error:
        advice = "set TMPDIR to a directory with free space"
        raise ArchiveUnavailable(f"a temporary file cannot be written: {error}; {advice}") from None


def _object_name(digest: bytes) -> str:
    return f"objects/{digest[:1].hex()}/{digest.hex()}.gz"


def _head_name(number: int) -> str:
    return f"heads/{number // HEADS_PER_FOLDER:06}/{number:09}.txt"
