"""Identifies a data directory by its format and by the incarnation generated when it was created.

The file has one line of text for people and programs: `slimjobs-log FORMAT INCARNATION CHECKSUM`. It is the last file
to appear, by a rename, so its presence shows that the directory is complete. Later formats keep the first two words, so
that an older program can report what it found.
"""

from __future__ import annotations

import hashlib
import re
from typing import Final, NamedTuple

from slimjobs.eventlog.raft.types import NodeId
from slimjobs.eventlog.storage.errors import Damage, NewerFormat
from slimjobs.eventlog.storage.files import Files, open_file

IDENTITY: Final = "identity"
FORMAT: Final = 1
TEMPORARY: Final = ".tmp"
"""The suffix of an unfinished file, which is removed after a crash."""

_MAX_BYTES: Final = 4096
_LINE: Final = re.compile(rb"(slimjobs-log (\d{1,6})(?: .*)?) ([0-9a-f]{16})\n")
_INCARNATION: Final = re.compile(r"[0-9a-f]{32}")


class Identity(NamedTuple):
    incarnation: str
    """16 random bytes in hex. They distinguish this directory from others with the same node name."""

    @property
    def key(self) -> bytes:
        """The key of the checksums in this directory."""
        return bytes.fromhex(self.incarnation)


def node_id(incarnation: str) -> NodeId:
    """The node's id in Raft: the first 60 bits of its incarnation, but never 0, which means no node."""
    return NodeId(int(incarnation[:15], 16) or 1)


def write_identity(files: Files, identity: Identity) -> None:
    """Makes this the directory's identity, durably, together with everything that was written before."""
    if not _INCARNATION.fullmatch(identity.incarnation):
        raise ValueError(f"an incarnation is 32 hexadecimal digits, not {identity.incarnation!r}")
    content = f"slimjobs-log {FORMAT} {identity.incarnation}".encode()
    with open_file(files, IDENTITY + TEMPORARY, writable=True) as file:
        files.truncate(file, 0)
        files.write(file, content + b" " + _checksum(content) + b"\n", 0)
        files.sync(file)
    files.rename(IDENTITY + TEMPORARY, IDENTITY)
    files.sync_names()


def read_identity(files: Files) -> Identity:
    """Reads the identity. Raises `FileNotFoundError` if there is none, `NewerFormat`, or `Damage`."""
    with open_file(files, IDENTITY) as file:
        content = files.read(file, _MAX_BYTES, 0)
    line = _LINE.fullmatch(content)
    if line is None or _checksum(line[1]) != line[3]:
        found, expected = repr(content[:80].decode("ascii", "replace")), "the line that names format and incarnation"
        raise Damage(f"{files.location}/{IDENTITY}", 0, found, expected)
    if int(line[2]) > FORMAT:
        raise NewerFormat(files.location, int(line[2]), FORMAT)
    return Identity(line[1].decode().split(" ")[2])


def _checksum(content: bytes) -> bytes:
    return hashlib.blake2b(content, digest_size=8).hexdigest().encode()
