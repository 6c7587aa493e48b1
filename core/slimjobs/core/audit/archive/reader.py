"""Reads an archive part by part, checks each one, and names the first alteration."""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from slimjobs.core.audit.archive import parts
from slimjobs.core.audit.archive.errors import ArchiveAltered, ArchiveMismatch
from slimjobs.core.audit.archive.keys import OpenedNote, VerifierKey
from slimjobs.core.audit.archive.merkle import leaf_hash
from slimjobs.core.audit.archive.stores import ArchiveStore

WRITER_WAIT_SECONDS: Final = 2.0
"""How long a running archiver may take from the first file of a part to the last."""

OnPartRead = Callable[[int, int], None]
"""Gets the number of parts that were read, and their total."""


def read_parts(
    store: ArchiveStore, keys: Sequence[VerifierKey] | None = None, progress: OnPartRead | None = None
) -> Iterator[parts.ArchivePart]:
    """All parts that exist now. Without keys, signatures are not checked, so only accidental damage is found.

    Raises `ArchiveError`.
    """
    if (last := parts.last_part(store)) < 0:
        raise ArchiveMismatch(f"there is no archive in {store.location}")
    before = parts.PartManifest()
    for number in range(last + 1):
        name, checkpoint_name = parts.part_name(parts.EVENTS, number), parts.part_name(parts.CHECKPOINTS, number)
        file = parts.read_required(store, name)
        if number == last and not _appears(store, checkpoint_name):
            parts.open_part(before, file, keys)
            missing = (
                checkpoint_name
                if store.read(parts.part_name(parts.MANIFESTS, number))
                else parts.part_name(parts.MANIFESTS, number)
            )
            raise ArchiveAltered(f"{missing} is missing; if an archiver was interrupted, its next run creates it")
        manifest = parts.read_manifest(store, number, keys)
        if number and manifest.origin != before.origin:
            raise ArchiveAltered(
                f"{parts.part_name(parts.MANIFESTS, number)} belongs to another archive than the part before it"
            )
        check_file(file, manifest)
        part = parts.open_part(before, file, keys)
        if part.manifest != manifest:
            raise ArchiveAltered(f"{parts.part_name(parts.MANIFESTS, number)} does not describe {name}")
        if parts.read_required(store, checkpoint_name) != part.checkpoint:
            raise ArchiveAltered(f"{checkpoint_name} was changed or replaced")
        if progress is not None:
            progress(number + 1, last + 1)
        before = manifest
        yield part


def read_parts_after(
    store: ArchiveStore,
    before: parts.PartManifest,
    last: int,
    keys: Sequence[VerifierKey] | None,
    progress: OnPartRead | None = None,
) -> Iterator[parts.ArchivePart]:
    """The parts up to `last`, from their files of events alone, which have the checkpoints. Raises `ArchiveError`."""
    for number in range(before.part + 1, last + 1):
        file = parts.read_required(store, parts.part_name(parts.EVENTS, number))
        try:
            part = parts.open_part(before, file, keys)
        except ArchiveAltered:
            check_file(file, parts.read_manifest(store, number, keys))
            raise
        if progress is not None:
            progress(number + 1, last + 1)
        before = part.manifest
        yield part


def read_origin(store: ArchiveStore, keys: Sequence[VerifierKey] | None) -> str | None:
    """The origin line of the newest part's checkpoint. Raises `ArchiveError`.

    None if that part is missing or altered; `read_parts` then gives the details.
    """
    name = parts.part_name(parts.EVENTS, max(parts.last_part(store, [parts.EVENTS]), 0))
    try:
        return parts.open_checkpoint(parts.checkpoint_in(parts.read_required(store, name)), keys, name).origin
    except ArchiveAltered:
        return None


def check_file(file: bytes, manifest: parts.PartManifest) -> None:
    """Raises `ArchiveAltered`, and names the line, if this is not the file of events that the manifest describes."""
    if hashlib.sha256(file).hexdigest() != manifest.sha256:
        raise ArchiveAltered(f"{parts.part_name(parts.EVENTS, manifest.part)}{_describe_alteration(file, manifest)}")


# The newest checkpoint covers all lines, so a replaced key cannot change any.
def check_current(newest: OpenedNote, current: VerifierKey) -> None:
    """Raises `ArchiveAltered` unless the current key has signed the newest checkpoint."""
    if newest.signer != current:
        raise ArchiveAltered(
            f"the newest checkpoint is signed by the replaced key {newest.signatures[0][0]}, not by "
            f"{current.label}: the archiver has not run with the new key yet, or the end is missing or forged"
        )


def _appears(store: ArchiveStore, name: str) -> bool:
    deadline = time.monotonic() + WRITER_WAIT_SECONDS
    while store.read(name) is None:
        if time.monotonic() >= deadline:
            return False
        time.sleep(0.1)
    return True


def _describe_alteration(file: bytes, manifest: parts.PartManifest) -> str:
    """What happened to a file, from the fingerprints of the lines that it had."""
    lines, is_whole = parts.decompress(file)
    signed, size = manifest.fingerprints, parts.FINGERPRINT_BYTES
    expected = [signed[at : at + size] for at in range(0, len(signed), size)]
    found = [leaf_hash(line)[:size] for line in lines]
    common = min(len(expected), len(found))
    at = next((at for at in range(common) if expected[at] != found[at]), common)
    if at == len(expected) == len(found):
        return f" was changed {'or recompressed' if is_whole else f'after its last line, line {at}'}"
    if not is_whole and at < len(expected):
        what = "the file is damaged or cut off, here or shortly after"
    elif at == len(expected) or (len(found) > len(expected) and expected[at] in found[at + 1 :]):
        what = "a line was inserted"
    elif at == len(found) or (len(found) < len(expected) and found[at] in expected[at + 1 :]):
        what = "a line was removed"
    elif sorted(found) == sorted(expected):
        what = "lines were reordered"
    else:
        what = "the line was changed"
    return f", line {at + 1}: {what}"
