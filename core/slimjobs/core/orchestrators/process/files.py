"""Objects on the disk: a small file each, written whole and renamed, so that a crash leaves the old or the new one.

`store.py` calls this in a thread. When a call returns, its changes are durable: each file by fdatasync, and all their
names by one fsync of the directory.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final

import msgspec

from slimjobs.core.job_context import NOTIFICATION_VARIABLES
from slimjobs.core.orchestrators.errors import DamagedObject
from slimjobs.core.orchestrators.process.reserve import Reserve
from slimjobs.core.orchestrators.process.states import RunObject
from slimjobs.eventlog import paths
from slimjobs.eventlog.events.levels import canonical
from slimjobs.eventlog.storage.files import (
    OUT_OF_SPACE,
    PRIVATE_DIRECTORY_MODE,
    PRIVATE_FILE_MODE,
    TEMPORARY_SUFFIX,
    make_directory,
    sync_directory,
)

FORMAT: Final = 2
"""The newest file format. Only objects that an older runner would run wrongly get it; all others keep format 1."""

_SUFFIX: Final = ".json"


class _Versioned(msgspec.Struct, frozen=True):
    """The one key that all formats have. It is read first, because a newer format may change all the others."""

    format: int


class _File(_Versioned, frozen=True):
    object: RunObject


class ObjectFiles:
    """The directory of the objects' files."""

    def __init__(self, directory: Path, reserve: Reserve | None = None) -> None:
        """Raises OSError if the directory neither exists nor can be created."""
        make_directory(directory, PRIVATE_DIRECTORY_MODE)
        self._directory = directory
        self._reserve = reserve

    def recreate_directory(self) -> bool:
        """Create the directory again if it was deleted, and return whether it was. Raises OSError."""
        if paths.exists(self._directory):
            return False
        make_directory(self._directory, PRIVATE_DIRECTORY_MODE)
        return True

    def refill_reserve(self) -> str:
        """See `Reserve.refill`."""
        return "" if self._reserve is None else self._reserve.refill()

    def load(self) -> Iterator[RunObject]:
        """Load every object. Deletes half-written files, which were never acknowledged. Raises `DamagedObject`."""
        for path in sorted(self._directory.iterdir()):
            if path.match(f".*{_SUFFIX}{TEMPORARY_SUFFIX}"):
                path.unlink()
            elif path.suffix == _SUFFIX:
                yield _read(path)

    def commit(self, objects: Mapping[str, RunObject | None]) -> dict[str, OSError]:
        """Write or replace the objects of these names, or remove them (None).

        Returns the errors by name. Where the disk refuses a write, the old object stays. Raises OSError if no change is
        known to be durable.
        """
        errors: dict[str, OSError] = {}
        written: dict[str, int] = {}
        with ExitStack() as open_files:
            for name, run in objects.items():
                try:
                    if run is None:
                        Path(self._path(name)).unlink(missing_ok=True)
                    else:
                        written[name] = self._write_temporary(run, open_files)
                except OSError as error:
                    errors[name] = error
            for name, fd in written.items():
                try:
                    os.fdatasync(fd)
                    os.rename(self._temporary_path(name), self._path(name))
                except OSError as error:
                    errors[name] = error
        for name in errors:
            with suppress(OSError):  # `load` deletes it then
                Path(self._temporary_path(name)).unlink()
        for name in [name for name in errors if errors[name].errno in OUT_OF_SPACE]:
            with suppress(OSError):
                if (run := objects[name]) is not None and self._write_from_reserve(run):
                    del errors[name]
        sync_directory(self._directory)
        return errors

    def with_input(self, run: RunObject) -> RunObject:
        """Read the object's omitted input back from its file. Raises OSError.

        If the file is gone or damaged, the object is returned unchanged.
        """
        with suppress(FileNotFoundError, DamagedObject):
            if (written := _read(Path(self._path(run.name)))).uid == run.uid:
                return msgspec.structs.replace(run, path=written.path, program=written.program)
        return run

    def _content(self, run: RunObject) -> bytes:
        needs_input = run.program.omitted_bytes and run.ended_at_ms is None
        return _encode(self.with_input(run) if needs_input else run)

    def _write_from_reserve(self, run: RunObject) -> bool:
        """Write an object into a spare file of the reserve, if it may use one. Returns whether it was written.

        Existing objects may, so that they can end, and so may the jobs that deliver notifications. Other new runs wait.
        """
        path = self._path(run.name)
        is_entitled = os.path.exists(path) or any(name in NOTIFICATION_VARIABLES for name, _ in run.program.environment)
        return is_entitled and self._reserve is not None and self._reserve.write(path, self._content(run))

    def _write_temporary(self, run: RunObject, open_files: ExitStack) -> int:
        fd = os.open(self._temporary_path(run.name), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, PRIVATE_FILE_MODE)
        open_files.callback(os.close, fd)
        content = self._content(run)
        while content:
            content = content[os.write(fd, content) :]
        # Linux starts writing the file now, so the disk works on all files at once and their fdatasyncs overlap.
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        return fd

    def _path(self, name: str) -> str:
        return f"{self._directory}/{name}{_SUFFIX}"

    def _temporary_path(self, name: str) -> str:
        return f"{self._directory}/.{name}{_SUFFIX}{TEMPORARY_SUFFIX}"


def _encode(run: RunObject) -> bytes:
    is_newer = run.program.container or run.program.working_directory or run.program.secret_files
    return msgspec.json.encode(canonical(_File(FORMAT if is_newer else 1, run)))


def _read(path: Path) -> RunObject:
    content = path.read_bytes()
    try:
        if (found := msgspec.json.decode(content, type=_Versioned).format) > FORMAT:
            raise DamagedObject(f"{path}: format {found} is newer than {FORMAT}, the newest that this version reads")
        return msgspec.json.decode(content, type=_File).object
    except msgspec.DecodeError as error:
        raise DamagedObject(f"{path}: {error}") from error
