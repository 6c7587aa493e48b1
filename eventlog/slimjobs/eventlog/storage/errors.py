"""Storage errors. Each message has what an operator needs to act on it."""

from __future__ import annotations

from typing import Final

REMEDY: Final = (
    "Nothing was changed. A node of a cluster: rename the directory (keep it) and start again; the others send the "
    "data. A single node: `slimjobs log verify` shows how far the log can be read; restore the directory"
    " from a copy."
)


class StorageError(Exception):
    """A reason why a data directory cannot be used."""


class Damage(StorageError):
    """Durable data cannot be read. A crash cannot cause this: the disk corrupted it, or it was edited."""

    def __init__(self, file: str, offset: int, found: str, expected: str, remedy: str = REMEDY) -> None:
        self.finding = f"{file} is damaged at byte {offset}: found {found}, expected {expected}"
        super().__init__(f"{self.finding}. {remedy}")
        self.file = file
        self.offset = offset
        self.found = found
        self.expected = expected
        self.remedy = remedy


class DirectoryLocked(StorageError):
    """Another process holds the directory: the one with this id, or a process that it started and left behind."""

    def __init__(self, directory: str, pid: int | None) -> None:
        by = f"process {pid} (or a process started by it)" if pid is not None else "another process"
        super().__init__(f"the directory {directory} is held by {by}")
        self.directory = directory
        self.pid = pid


class NewerFormat(StorageError):
    """A later version of this program wrote the directory."""

    def __init__(self, directory: str, found: int, known: int) -> None:
        super().__init__(
            f"the directory {directory} has format {found}, but this version reads only up to {known}: use a later "
            "version"
        )
        self.directory = directory
        self.found = found
        self.known = known


class UnfinishedRecovery(StorageError):
    """The directory has only a part of a backup."""

    def __init__(self, directory: str) -> None:
        super().__init__(
            f"the recovery of {directory} from a backup was interrupted: repeat `slimjobs cluster recover --from FILE`"
        )


class NotALog(StorageError):
    """The directory has no event log."""

    def __init__(self, directory: str) -> None:
        super().__init__(f"the directory {directory} holds no event log")
        self.directory = directory


class OutOfSpace(StorageError):
    """The disk has no space for a write, and nothing of it was written. It may be retried."""


class DiskFailed(StorageError):
    """A disk operation failed, so the state of the disk is unknown. The node must stop, and never retry."""
