"""The files of an archive. It grows by parts, numbered from 0, each of which has three files:

    events/000000/000000007.ndjson.gz    the lines; the gzip header also holds the signed checkpoint after them
    manifests/000000/000000007.txt       signed: the file's hash, a fingerprint of each line, and where to continue
    checkpoints/000000/000000007.txt     the signed checkpoint

An archiver commits part 7 by creating its file of events. If two archivers race, only one can create that file, and the
other continues after it. If the archiver then crashes, the next one checks the file against the checkpoint in its
header, and computes the two missing files from it.
"""

from __future__ import annotations

import hashlib
import re
import struct
import zlib
from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

import msgspec

from slimjobs.core.audit.archive.errors import ArchiveAltered, ArchiveError, ArchiveMismatch
from slimjobs.core.audit.archive.keys import OpenedNote, VerifierKey, from_base64, open_note, to_base64
from slimjobs.core.audit.archive.merkle import MerkleTree, leaf_hash
from slimjobs.core.audit.archive.stores import MAX_FILE_BYTES, ArchiveStore
from slimjobs.core.json.nesting import check_nesting, decode_json

ARCHIVE_FORMAT: Final = 1

EVENTS: Final = "events"
MANIFESTS: Final = "manifests"
CHECKPOINTS: Final = "checkpoints"
FOLDERS: Final = (EVENTS, MANIFESTS, CHECKPOINTS)

PARTS_PER_FOLDER: Final = 1000

FINGERPRINT_BYTES: Final = 3
"""The bytes of each leaf hash in a manifest. They only locate an alteration; the tree and file hash detect it."""

_MANIFEST_TITLE: Final = "slimjobs archive manifest\n"
_RECORD_START: Final = b'{"index":'
_GZIP_START: Final = b"\x1f\x8b\x08\x04\x00\x00\x00\x00\x00\xff"  # RFC 1952: an extra field, no time, no system
_EXTRA: Final = struct.Struct("<H2sH")
_SUBFIELD: Final = b"SJ"
_CHECKPOINT: Final = re.compile(r"([^\n]+)\n(0|[1-9][0-9]{0,18})\n([A-Za-z0-9+/]{43}=)\n")


# Metadata lines: about the archive itself, not about an event. Each is alone in its part. -----------------------------


class ArchiveCreated(msgspec.Struct, frozen=True, tag="ArchiveCreated"):
    """The first line of an archive."""

    format: int
    archive: str
    cluster: str
    values: Literal["Digested", "Kept"]
    """Whether secret values are replaced by digests."""
    digest_key: str
    """An identifier of the key for those digests, not the key itself."""

    @property
    def origin(self) -> str:
        """The first line of every checkpoint."""
        return f"slimjobs/{self.cluster}/{self.archive}"


class ArchiveKeyChanged(msgspec.Struct, frozen=True, tag="ArchiveKeyChanged"):
    """This public key signs from here on."""

    key: str


class ArchiveGap(msgspec.Struct, frozen=True, tag="ArchiveGap"):
    """The log's entries from `first` to `last` were dropped before they were archived."""

    first: int
    last: int
    at: int
    """When the archiver noticed the loss."""


MetadataLine = ArchiveCreated | ArchiveKeyChanged | ArchiveGap


class _RecordLine(msgspec.Struct):
    index: int
    at: int = 0


def metadata_line(line: bytes) -> MetadataLine | None:
    """Parse a line about the archive itself. Returns None for the line of an event. Raises `ArchiveMismatch`."""
    if line.startswith(_RECORD_START):
        return None
    try:
        check_nesting(line)
        parsed: MetadataLine = msgspec.json.decode(line, type=MetadataLine)
    except msgspec.DecodeError as error:
        raise ArchiveMismatch(f"a line cannot be read ({error}); a newer version may have written it") from None
    if isinstance(parsed, ArchiveCreated) and parsed.format != ARCHIVE_FORMAT:
        raise ArchiveMismatch(f"the archive has format {parsed.format}; use a newer version of slimjobs")
    return parsed


def index_of(line: bytes) -> int:
    """The log index in the line of an event. Raises `ArchiveAltered`."""
    return _record_line(line).index


def time_of(line: bytes) -> int:
    """The time in the line of an event. Raises `ArchiveAltered`."""
    return _record_line(line).at


def _record_line(line: bytes) -> _RecordLine:
    try:
        return decode_json(line, _RecordLine)
    except msgspec.DecodeError as error:
        raise ArchiveAltered(f"a line has no index or time: {error}") from None


# Checkpoints and manifests --------------------------------------------------------------------------------------------


class TreeHead(NamedTuple):
    """The text of a checkpoint (c2sp.org/tlog-checkpoint)."""

    origin: str
    size: int
    root: bytes

    def __str__(self) -> str:
        return f"{self.origin}\n{self.size}\n{to_base64(self.root)}\n"


def open_checkpoint(note: bytes, keys: Sequence[VerifierKey] | None, source: str) -> TreeHead:
    """Parse a signed checkpoint. With keys, one of them must have signed it. Raises `ArchiveAltered`."""
    try:
        found = _CHECKPOINT.fullmatch(open_note(note, keys, source).text)
        if found is not None:
            return TreeHead(found[1], int(found[2]), from_base64(found[3]))
    except ValueError:
        pass
    raise ArchiveAltered(f"{source} is not a checkpoint")


class PartManifest(msgspec.Struct, frozen=True):
    """Describes a part, and the state of the archive after it. The default stands for the empty archive."""

    origin: str = ""
    """The archive's name in its checkpoints."""
    part: int = -1
    sha256: str = ""
    """The hash of the part's file of events."""
    size: int = 0
    """The number of lines in this part and all earlier ones."""
    subtrees: tuple[bytes, ...] = ()
    """The roots of the Merkle tree's complete subtrees. They are all that is needed to append lines."""
    index: int = 0
    """The last log index that the archive covers, by a record or a gap."""
    last_leaf: bytes = b""
    """The hash of the last line at `index`, for comparison with the log. Empty after a gap."""
    gap: ArchiveGap | None = None
    """The latest gap. A gap before the first event does not count: the archive just begins later than the log."""
    fingerprints: bytes = b""
    """The first `FINGERPRINT_BYTES` of the hash of each line in this part."""

    @property
    def text(self) -> str:
        return f"{_MANIFEST_TITLE}{msgspec.json.encode(self).decode()}\n"

    @property
    def head(self) -> TreeHead:
        return TreeHead(self.origin, self.size, MerkleTree(self.size, self.subtrees).root())

    def followed_by(self, lines: Sequence[bytes], leaves: Sequence[bytes]) -> PartManifest:
        """The manifest of the next part, still without the hash of its file."""
        tree = MerkleTree(self.size, self.subtrees)
        tree.extend(leaves)
        origin = self.origin
        index = self.index
        last_leaf = self.last_leaf
        gap = self.gap
        metadata = metadata_line(lines[-1])
        match metadata:
            case None:
                index = index_of(lines[-1])
                last_leaf = leaves[-1]
            case ArchiveCreated():
                origin = metadata.origin
            case ArchiveGap():
                index = metadata.last
                last_leaf = b""
                gap = metadata if self.index else None
        fingerprints = b"".join([leaf[:FINGERPRINT_BYTES] for leaf in leaves])
        subtrees = tuple(tree.subtrees)
        return PartManifest(
            origin=origin,
            part=self.part + 1,
            sha256="",
            size=tree.size,
            subtrees=subtrees,
            index=index,
            last_leaf=last_leaf,
            gap=gap,
            fingerprints=fingerprints,
        )

    def with_file_hash(self, content: bytes) -> PartManifest:
        return msgspec.structs.replace(self, sha256=hashlib.sha256(content).hexdigest())


def read_manifest(store: ArchiveStore, number: int, keys: Sequence[VerifierKey] | None) -> PartManifest:
    """Raises `ArchiveAltered`."""
    name = part_name(MANIFESTS, number)
    note = open_note(read_required(store, name), keys, name)
    try:
        manifest = decode_json(note.text.removeprefix(_MANIFEST_TITLE).encode(), PartManifest)
    except msgspec.DecodeError:
        raise ArchiveAltered(f"{name} is not a manifest") from None
    if len(note.signatures) > 1:
        raise ArchiveAltered(f"{name} was changed: a signature was added")
    if manifest.part != number:
        raise ArchiveAltered(f"{name} was replaced by the manifest of part {manifest.part}")
    return manifest


# Files of events ------------------------------------------------------------------------------------------------------


class ArchivePart(NamedTuple):
    """A part whose lines match its checkpoint."""

    manifest: PartManifest
    lines: Sequence[bytes]
    leaves: Sequence[bytes]
    """The Merkle hash of each line."""
    checkpoint: bytes
    note: OpenedNote
    """The checkpoint, parsed into its text and signatures."""


def compress(lines: Sequence[bytes], checkpoint: bytes) -> bytes:
    content = b"\n".join(lines) + b"\n"
    extra = _EXTRA.pack(len(checkpoint) + 4, _SUBFIELD, len(checkpoint)) + checkpoint
    trailer = struct.pack("<II", zlib.crc32(content), len(content))
    return _GZIP_START + extra + zlib.compress(content, wbits=-zlib.MAX_WBITS) + trailer


def decompress(file: bytes) -> tuple[list[bytes], bool]:
    """The lines of a gzip file as far as they can be read, and whether that is the whole file."""
    inflater = zlib.decompressobj(zlib.MAX_WBITS | 16)
    content = bytearray()
    is_whole = False
    try:
        for start in range(0, len(file), 4096):  # in steps, to keep what precedes any damage
            content += inflater.decompress(file[start : start + 4096])
            if inflater.unused_data or len(content) > MAX_FILE_BYTES:
                break
        else:
            is_whole = inflater.eof
    except zlib.error:
        pass
    *lines, rest = bytes(content).split(b"\n")
    return lines, is_whole and not rest


def checkpoint_in(file: bytes) -> bytes:
    """The signed checkpoint in the header of a file of events; empty if it has none."""
    start = len(_GZIP_START) + _EXTRA.size
    if not file.startswith(_GZIP_START) or len(file) <= start:
        return b""
    return file[start : start + _EXTRA.unpack_from(file, len(_GZIP_START))[2]]


def open_part(before: PartManifest, file: bytes, keys: Sequence[VerifierKey] | None) -> ArchivePart:
    """Check a file of events against the checkpoint in its header. Raises `ArchiveAltered`."""
    name = part_name(EVENTS, before.part + 1)
    checkpoint = checkpoint_in(file)
    lines, is_whole = decompress(file)
    if not (is_whole and lines and checkpoint):
        raise ArchiveAltered(f"{name} is damaged, or no archiver wrote it")
    note = open_note(checkpoint, keys, name)
    leaves = list(map(leaf_hash, lines))
    mismatch = ArchiveAltered(f"{name} does not match its checkpoint: it was changed, or belongs elsewhere")
    try:
        manifest = before.followed_by(lines, leaves).with_file_hash(file)
    except ArchiveError:
        # A line cannot be parsed. If the checkpoint covers it, a newer version wrote it. Otherwise it was altered.
        tree = MerkleTree(before.size, before.subtrees)
        tree.extend(leaves)
        if open_checkpoint(checkpoint, None, name).root != tree.root():
            raise mismatch from None
        raise
    if note.text != str(manifest.head):
        raise mismatch
    _check_sequence(before, lines, name)
    return ArchivePart(manifest, lines, leaves, checkpoint, note)


# The Merkle tree does not cover where parts end. Without this check, the holder of a replaced key could hide a gap's
# line inside a part, where no reader looks for it.
def _check_sequence(before: PartManifest, lines: Sequence[bytes], name: str) -> None:
    if len(lines) > 1 and not all(line.startswith(_RECORD_START) for line in lines):
        raise ArchiveAltered(f"{name} was forged: a line about the archive is not alone in its part")
    metadata = metadata_line(lines[0])
    if isinstance(metadata, ArchiveCreated) and before.size:
        raise ArchiveAltered(f"{name} was forged: it begins another archive")
    is_misplaced_gap = isinstance(metadata, ArchiveGap) and (
        metadata.first != before.index + 1 or metadata.last < metadata.first
    )
    is_misplaced_record = metadata is None and index_of(lines[0]) <= before.index
    if is_misplaced_gap or is_misplaced_record:
        raise ArchiveAltered(f"{name} was forged: it does not follow index {before.index}")


# Names ----------------------------------------------------------------------------------------------------------------


def part_name(folder: str, number: int) -> str:
    return f"{folder}/{number // PARTS_PER_FOLDER:06}/{number:09}{'.ndjson.gz' if folder == EVENTS else '.txt'}"


def part_number(name: str) -> int | None:
    """The number of the part that a file belongs to; None if an archive has no file of this name."""
    found = re.fullmatch(r"(\w+)/[0-9]{6}/([0-9]{9})\..*", name)
    if found is None or found[1] not in FOLDERS:
        return None
    number = int(found[2])
    return number if part_name(found[1], number) == name else None


def last_part(store: ArchiveStore, folders: Sequence[str] = FOLDERS) -> int:
    """The highest part of which there is any file; -1 if there is none. This lists only the newest folders."""
    last = -1
    for folder in folders:
        for shard in reversed(store.names(folder)):
            numbers = [part_number(f"{folder}/{shard}/{name}") for name in store.names(f"{folder}/{shard}")]
            known = [number for number in numbers if number is not None]
            if known:
                last = max(last, *known)
                break
    return last


def read_required(store: ArchiveStore, name: str) -> bytes:
    """Raises `ArchiveAltered` if there is no such file."""
    content = store.read(name)
    if content is None:
        raise ArchiveAltered(f"{name} is missing")
    return content


def header_of(first: ArchivePart) -> ArchiveCreated:
    """The line of part 0. Raises `ArchiveAltered`."""
    header = metadata_line(first.lines[0])
    if not isinstance(header, ArchiveCreated):
        raise ArchiveAltered(f"{part_name(EVENTS, 0)} does not begin an archive")
    return header
