"""The folder of backups, on a volume of its own: one file, which is always replaced as a whole.

Nothing is ever deleted here: a foreign or unreadable file is kept under another name.
"""

from __future__ import annotations

import hashlib
import os
import time
from collections.abc import Callable
from pathlib import Path
from typing import BinaryIO, Final

import msgspec
import structlog

from slimjobs.core.node.backups.document import BackupHead, UnusableBackup, document_parts
from slimjobs.core.node.backups.policy import BackupAction, next_action
from slimjobs.core.node.backups.reading import BackupSummary, read_any, read_summary
from slimjobs.eventlog.events.schedules import SLIMFAAS, BackupRestored
from slimjobs.eventlog.plural import plural
from slimjobs.eventlog.storage.files import write_atomically

NAME: Final = "schedule-jobs-backup.json"


_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.backup")


class BackupFolder:
    """The folder. It need not exist before the first backup is written."""

    def __init__(self, directory: Path) -> None:
        self.file = directory / NAME
        self._directory = directory

    def load(self) -> BackupHead | None:
        """The existing backup; None if there is none. Raises `UnusableBackup`."""
        return self._read(lambda file: read_any(file.read(), time.time_ns() // 1_000_000))

    def summary(self) -> BackupSummary | None:
        """Like `load`, but without the schedules, and in constant memory."""
        return self._read(read_summary)

    def _read[T: (BackupHead, BackupSummary)](self, read: Callable[[BinaryIO], T]) -> T | None:
        try:
            with self.file.open("rb") as file:
                found = read(file)
                if found.cluster != SLIMFAAS:
                    return found
                # SlimFaas' format has no time. So the file's modification time decides which node has the newest
                # backup.
                return msgspec.structs.replace(found, time=max(1, os.fstat(file.fileno()).st_mtime_ns // 1_000_000))
        except FileNotFoundError:
            return None
        except OSError as error:
            raise UnusableBackup(f"it cannot be read: {error.strerror}") from error

    def save(self, own: BackupHead, restored: BackupRestored | None) -> str:
        """Write this cluster's backup if `next_action` says so. Returns an error message, or an empty string."""
        unusable = ""
        try:
            found = self.summary()
            exists = found is not None
        except UnusableBackup as error:
            found, exists, unusable = None, True, str(error)
        action = next_action(own, restored, found, exists=exists)
        if action is BackupAction.REFUSE:
            return f"{self.file} is not overwritten: {unusable or _foreign_reason(found)}"
        try:
            if action is BackupAction.SET_ASIDE:
                self._set_aside(unusable or _foreign_reason(found))
            if action is not BackupAction.LEAVE:
                write_atomically(self.file, document_parts(own))
                _log.info("schedules backed up", schedules=len(own.schedules), index=own.index)
        except OSError as error:
            return f"cannot back up the schedules in {self._directory}: {error.strerror}; retrying"
        return ""

    def _set_aside(self, cause: str) -> None:
        content = self.file.read_bytes()
        kept = self.file.with_name(f"{NAME}.kept-{hashlib.sha256(content).hexdigest()[:16]}")
        write_atomically(kept, content)  # a copy: the old file stays until the new one replaces it
        _log.warning("renamed a backup of another cluster", file=str(kept), cause=cause)


def _foreign_reason(found: BackupSummary | None) -> str:
    if found is not None and found.cluster == SLIMFAAS:
        schedules = f"{found.count} valid {plural(found.count, 'schedule')}"
        reason = f"it is a backup of SlimFaas with {schedules}, which `slimjobs restore` adds"
        return "; not valid: ".join((reason, *found.errors))
    return "" if found is None else f"it belongs to the cluster {found.cluster}, from which this one was not restored"
