"""Gets the first line of an archive for its archiver, also if the file with that line is in cold storage."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

import msgspec

from slimjobs.core.audit.archive import parts
from slimjobs.core.audit.archive.errors import ArchiveError, NeedsRestore
from slimjobs.core.audit.archive.index.files import IndexFiles
from slimjobs.core.audit.archive.index.tree import IndexTree
from slimjobs.core.audit.archive.keys import SigningKey
from slimjobs.core.audit.archive.merkle import leaf_hash
from slimjobs.core.audit.archive.reader import read_origin
from slimjobs.core.audit.archive.stores import ArchiveStore


def read_header(store: ArchiveStore, index: ArchiveStore | None, key: SigningKey) -> parts.ArchiveCreated:
    """The first line of the archive. Raises `ArchiveError`."""
    try:
        file = parts.read_required(store, parts.part_name(parts.EVENTS, 0))
    except NeedsRestore:
        if (header := _infer_header(store, index, key)) is None:
            raise
        return header
    return parts.header_of(parts.open_part(parts.PartManifest(), file, key.verifiers))


def _infer_header(store: ArchiveStore, index: ArchiveStore | None, key: SigningKey) -> parts.ArchiveCreated | None:
    """Reconstruct the first line without reading its file; None if that is not possible.

    The newest checkpoint and the key give every field but `values`, which has two options. The line's signed hash shows
    which one is right.
    """
    if (origin := read_origin(store, key.verifiers)) is None:
        return None
    cluster, _, archive = origin.partition("/")[2].rpartition("/")
    digested = parts.ArchiveCreated(parts.ARCHIVE_FORMAT, archive, cluster, "Digested", key.digest_key_id)
    kept = msgspec.structs.replace(digested, values="Kept")
    possible = {leaf_hash(msgspec.json.encode(each)): each for each in (digested, kept)}
    return next((possible[each] for each in _signed_hashes(store, index, key, origin) if each in possible), None)


def _signed_hashes(store: ArchiveStore, index: ArchiveStore | None, key: SigningKey, origin: str) -> Iterator[bytes]:
    """The first line's hash from its manifest and from the index, as far as these can be read."""
    with suppress(NeedsRestore):
        yield from parts.read_manifest(store, 0, key.verifiers).subtrees
    if index is not None:
        with suppress(ArchiveError):
            files = IndexFiles(index, origin)
            if path := IndexTree(files, files.newest_head(key.verifiers)[0].roots).path_to(0):
                yield from path[-2].subtrees  # the first part is alone in its range
