"""Objects on the disk: a small file each, written whole and renamed, so that a crash leaves the old or the new one.

`store.py` calls this in threads. When a call returns, its change is durable: the file by fdatasync,
its name by fsync of the directory.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Final

import msgspec

from slimjobs.core.orchestrators.errors import DamagedObject
from slimjobs.core.orchestrators.process.states import RunObject
from slimjobs.eventlog.events.levels import canonical
from slimjobs.eventlog.storage.files import (
    PRIVATE_DIRECTORY_MODE,
    TEMPORARY_SUFFIX,
    make_directory,
    sync_directory,
    write_atomically,
)

FORMAT: Final = 1
_SUFFIX: Final = ".json"


class _Versioned(msgspec.Struct, frozen=True):
    """The one key that all formats have. It is read first, because a newer format may change all the others."""

    format: int


class _File(_Versioned, frozen=True):
    object: RunObject


class ObjectFiles:
    """The directory of the objects' files."""

    def __init__(self, directory: Path) -> None:
        """Raises OSError if the directory neither exists nor can be created."""
        make_directory(directory, PRIVATE_DIRECTORY_MODE)
        self._directory = directory

    def load(self) -> Iterator[RunObject]:
        """Load every object. Deletes half-written files, which were never acknowledged. Raises `DamagedObject`."""
        for path in sorted(self._directory.iterdir()):
            if path.suffix == TEMPORARY_SUFFIX:
                path.unlink()
            elif path.suffix == _SUFFIX:
                yield _read(path)

    def write(self, run: RunObject) -> None:
        """Write or replace the object of this name. Raises OSError if the disk refuses; the old one then stays."""
        write_atomically(self._path(run.name), msgspec.json.encode(canonical(_File(FORMAT, run))))

    def remove(self, name: str) -> None:
        """Remove the object, if there is one."""
        self._path(name).unlink(missing_ok=True)
        sync_directory(self._directory)

    def _path(self, name: str) -> Path:
        return self._directory / f"{name}{_SUFFIX}"


def _read(path: Path) -> RunObject:
    content = path.read_bytes()
    try:
        if (found := msgspec.json.decode(content, type=_Versioned).format) > FORMAT:
            raise DamagedObject(f"{path}: format {found} is newer than {FORMAT}, the newest that this version reads")
        return msgspec.json.decode(content, type=_File).object
    except msgspec.DecodeError as error:
        raise DamagedObject(f"{path}: {error}") from error
