"""The Ed25519 keys that sign an archive, and their files.

What they sign becomes a *note*: a text, an empty line, and a line for each signature (c2sp.org/signed-note). Keys are
written as Go's `sumdb/note` writes them, so that an auditor can use that package. After one rotation, the files are:

    key       PRIVATE+KEY+slimjobs+ID2+...   signs
              DIGEST+KEY+...                 turns secret values into digests (`digests`); a rotation keeps it
              slimjobs+ID1+...               the replaced public key, which still verifies the older parts
    key.pub   slimjobs+ID2+...               the current public key
              slimjobs+ID1+...
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import os
import re
import secrets
from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey

from slimjobs.core.audit.archive.errors import ArchiveAltered, ArchiveMismatch
from slimjobs.core.text_files import TextFileError, read_text_file

DEFAULT_KEY_NAME: Final = "slimjobs"
MAX_KEY_FILE_BYTES: Final = 64 * 1024

_ED25519: Final = b"\x01"
_NAME: Final = r"[!-*,-~]{1,200}"  # printable ASCII without space and plus
_KEY: Final = re.compile(rf"(PRIVATE\+KEY\+)?(?P<name>{_NAME})\+(?P<id>[0-9a-f]{{8}})\+(?P<key>[A-Za-z0-9+/]{{44}})")
_DIGEST_KEY: Final = re.compile(r"DIGEST\+KEY\+([0-9a-f]{64})")
_SIGNATURE: Final = re.compile(r"— ([^\s+]+) ([A-Za-z0-9+/=]+)")


def to_base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def from_base64(text: str) -> bytes:
    """Raises `ValueError`, also if the text is not the one canonical encoding of its bytes."""
    data = base64.b64decode(text, validate=True)
    if to_base64(data) != text:
        raise ValueError("not canonical base64")
    return data


class VerifierKey(NamedTuple):
    """A public key and its name."""

    name: str
    key: bytes

    @property
    def id(self) -> bytes:
        return hashlib.sha256(self.name.encode() + b"\n" + _ED25519 + self.key).digest()[:4]

    @property
    def label(self) -> str:
        return f"{self.name}+{self.id.hex()}"

    def __str__(self) -> str:
        return f"{self.label}+{to_base64(_ED25519 + self.key)}"


class SigningKey:
    """An archiver's private key."""

    def __init__(self, name: str, seed: bytes, digest_key: bytes, replaced: Sequence[VerifierKey] = ()) -> None:
        self._private = Ed25519PrivateKey.from_private_bytes(seed)
        self.digest_key = digest_key
        self.public = VerifierKey(name, self._private.public_key().public_bytes_raw())
        self.verifiers = (self.public, *replaced)
        """The public key, and then the public keys that it has replaced, the newest first."""

    @property
    def digest_key_id(self) -> str:
        """Identifies the digest key without revealing it."""
        return hmac.digest(self.digest_key, b"id", "sha256")[:8].hex()

    def sign(self, text: str) -> bytes:
        """The signed note of a text that ends with a newline."""
        signature = self.public.id + self._private.sign(text.encode())
        return f"{text}\n— {self.public.name} {to_base64(signature)}\n".encode()

    def save(self, path: Path) -> None:
        """Create the private file, and the public one with `.pub` appended. Raises `ArchiveMismatch`."""
        private_line = f"PRIVATE+KEY+{self.public.label}+{to_base64(_ED25519 + self._private.private_bytes_raw())}"
        private_lines = (private_line, f"DIGEST+KEY+{self.digest_key.hex()}", *self.verifiers[1:])
        files = ((path, private_lines, 0o600), (Path(f"{path}.pub"), self.verifiers, 0o644))
        created: list[Path] = []
        try:
            for target, lines, mode in files:
                with open(os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "w") as file:
                    created.append(target)
                    file.writelines(f"{line}\n" for line in lines)
                    file.flush()
                    os.fsync(file.fileno())
        except OSError as error:
            for target in created:
                target.unlink()
            raise ArchiveMismatch(f"cannot create {error.filename or path}: {error.strerror}") from None


def generate_key(name: str = DEFAULT_KEY_NAME, replaces: SigningKey | None = None) -> SigningKey:
    """A new key. It takes over the digest key of the one that it replaces, so equal values keep equal digests."""
    if not re.fullmatch(_NAME, name):
        raise ArchiveMismatch(f"a key's name has 1 to 200 ASCII characters without space and '+', unlike '{name}'")
    if replaces is None:
        return SigningKey(name, secrets.token_bytes(32), secrets.token_bytes(32))
    return SigningKey(name, secrets.token_bytes(32), replaces.digest_key, replaces.verifiers)


def read_keys(path: Path) -> tuple[tuple[VerifierKey, ...], SigningKey | None]:
    """The public keys of a file, and its signing key if it is a private one. Raises `ArchiveMismatch`."""
    try:
        lines = read_text_file(path, MAX_KEY_FILE_BYTES).decode("ascii").split()
        if not lines[0].startswith("PRIVATE+"):
            return tuple(map(_parse_public, lines)), None
        key = _parse_private(lines)
        return key.verifiers, key
    except TextFileError as error:
        raise ArchiveMismatch(f"cannot read the key {path}: {error}") from None
    except ValueError, IndexError:
        raise ArchiveMismatch(f"{path} is not a key from 'slimjobs audit keygen', or it is damaged") from None


def read_signing_key(path: Path) -> SigningKey:
    """Raises `ArchiveMismatch`."""
    _, key = read_keys(path)
    if key is None:
        raise ArchiveMismatch(f"{path} is a public key; this needs the private one, whose name has no '.pub'")
    return key


def _parse_private(lines: Sequence[str]) -> SigningKey:
    found = _KEY.fullmatch(lines[0])
    digest = _DIGEST_KEY.fullmatch(lines[1])
    if found is None or digest is None:
        raise ValueError
    seed = from_base64(found["key"])[1:]  # the first byte names the algorithm
    replaced = [_parse_public(line) for line in lines[2:]]
    key = SigningKey(found["name"], seed, bytes.fromhex(digest[1]), replaced)
    if key.public.id.hex() != found["id"]:
        raise ValueError
    return key


def _parse_public(line: str) -> VerifierKey:
    found = _KEY.fullmatch(line)
    if found is None:
        raise ValueError
    key = VerifierKey(found["name"], from_base64(found["key"])[1:])
    if str(key) != line:  # the id or the algorithm is wrong, or the key is a private one
        raise ValueError
    return key


class OpenedNote(NamedTuple):
    """The text of a note, and its signatures by `VerifierKey.label`. `signer` is None if none was checked."""

    text: str
    signatures: tuple[tuple[str, bytes], ...]
    signer: VerifierKey | None


def open_note(note: bytes, keys: Sequence[VerifierKey] | None, source: str) -> OpenedNote:
    """Check that one of the keys has signed a note; with None, only parse it. Signatures of others are ignored.

    Raises `ArchiveAltered`, whose message begins with `source`, the name of the note for users.
    """
    try:
        text, _, rest = note.decode().rpartition("\n\n")
        found = [_SIGNATURE.fullmatch(line) for line in rest.removesuffix("\n").split("\n")]
        decoded = [(each[1], from_base64(each[2])) for each in found if each is not None]
        if not text or not rest.endswith("\n") or len(decoded) < len(found):
            raise ValueError
    except ValueError:
        raise ArchiveAltered(f"{source} is damaged: it is not a signed note") from None
    text += "\n"
    signatures = tuple((f"{name}+{signature[:4].hex()}", signature[4:]) for name, signature in decoded)
    if keys is None:
        return OpenedNote(text, signatures, None)
    known = [(key, signature) for key in keys for label, signature in signatures if label == key.label]
    if not known:
        raise ArchiveAltered(
            f"{source} is signed by the key {signatures[0][0]}, not by {keys[0].label}: this is the wrong key, "
            "the key was rotated since, or the file was forged"
        )
    try:
        for key, signature in known:
            Ed25519PublicKey.from_public_bytes(key.key).verify(signature, text.encode())
    except InvalidSignature:
        raise ArchiveAltered(f"{source} was changed: its signature does not match") from None
    return OpenedNote(text, signatures, known[0][0])
