"""Where an archive is: a directory or an S3 bucket. Files are created whole, and never replaced or removed."""

from __future__ import annotations

import os
import re
import secrets
import stat
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, Protocol

from slimjobs.core.audit.archive.errors import ArchiveMismatch, ArchiveUnavailable
from slimjobs.eventlog import paths
from slimjobs.eventlog.storage.files import PRIVATE_DIRECTORY_MODE, sync_directory
lazy from slimjobs.core.audit.archive.s3 import S3Store

MAX_FILE_BYTES: Final = 256 * 1024 * 1024
"""Neither a file nor its decompressed content is read beyond this. A real one is far smaller."""

INCOMPLETE: Final = ".incomplete"
"""The folder of a directory in which files are written before they get their names."""

STALE_SECONDS: Final = 86_400


class ArchiveStore(Protocol):
    """Names are relative, with slashes. All methods raise `ArchiveUnavailable`."""

    location: str

    def names(self, folder: str) -> list[str]:
        """The files and folders directly in a folder, sorted. The top is the empty name."""

    def read(self, name: str) -> bytes | None:
        """The content of a file; None if there is none."""

    def create(self, name: str, content: bytes) -> bool:
        """Create a file, atomically and durably. Returns False, and changes nothing, if it exists."""


def open_store(location: str) -> ArchiveStore:
    """A directory, or `s3://BUCKET/PREFIX`. Raises `ArchiveMismatch`."""
    if location.startswith("s3://"):
        try:
            return S3Store(location, MAX_FILE_BYTES)
        except ModuleNotFoundError as error:
            raise ArchiveMismatch(f"S3 needs the package {error.name}: pip install 'slimjobs[s3]'") from None
    if not location.strip() or re.match(r"\w+://", location):
        raise ArchiveMismatch(f"an archive is a directory or s3://BUCKET/PREFIX, not '{location}'")
    return DirectoryStore(Path(location))


class DirectoryStore:
    """Gives a file its name by a hard link, which fails if the name exists. A rename would replace it."""

    def __init__(self, root: Path) -> None:
        self._root, self.location = root, str(root)
        self._is_prepared = False

    def names(self, folder: str) -> list[str]:
        with self._errors("read"), suppress(FileNotFoundError):
            ignored = set() if folder else {INCOMPLETE, "lost+found"}
            if folder and paths.is_file(self._root / folder):
                return []
            return sorted(set(os.listdir(self._root / folder)) - ignored)
        return []

    def read(self, name: str) -> bytes | None:
        path = self._root / name
        with self._errors("read"):
            if not paths.is_file(path):
                return None
            with path.open("rb") as file:
                return file.read(min(path.stat().st_size, MAX_FILE_BYTES))

    def create(self, name: str, content: bytes) -> bool:
        target, temporary = self._root / name, self._root / INCOMPLETE / secrets.token_hex(8)
        with self._errors("write to"):
            self._prepare(temporary.parent)
            target.parent.mkdir(parents=True, exist_ok=True)
            try:
                with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o444), "wb") as file:
                    file.write(content)
                    file.flush()
                    os.fsync(file.fileno())
                os.link(temporary, target)
                is_new = True
            except FileExistsError:
                is_new = False
            finally:
                temporary.unlink(missing_ok=True)
            # Also if it existed: the archiver that linked it may have died before it synced the name.
            for folder in Path(name).parents:
                sync_directory(self._root / folder)
        return is_new

    def _prepare(self, folder: Path) -> None:
        """Once: create the folder for incomplete files, and remove what a killed archiver left there."""
        if not self._is_prepared:
            self._make_root_private_if_new()
            folder.mkdir(exist_ok=True)
            with suppress(PermissionError):
                sync_directory(self._root.absolute().parent)
            for path in folder.iterdir():
                with suppress(FileNotFoundError):
                    if path.stat().st_mtime < time.time() - STALE_SECONDS:
                        path.unlink()
            self._is_prepared = True

    # The folder's mode alone decides who reads the files, so one `chmod` can share an archive with its auditors.
    def _make_root_private_if_new(self) -> None:
        """Create the root for its owner only. An empty one that is open to all users becomes private too."""
        self._root.mkdir(PRIVATE_DIRECTORY_MODE, parents=True, exist_ok=True)
        mode = stat.S_IMODE(self._root.stat().st_mode)
        if mode & stat.S_IRWXO and not self.names(""):
            with suppress(PermissionError):  # a mount point may belong to root, or have a fixed mode
                self._root.chmod(mode & ~(stat.S_IRWXG | stat.S_IRWXO))

    @contextmanager
    def _errors(self, action: str) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise ArchiveUnavailable(f"cannot {action} the archive {self.location}: {error.strerror}") from None
