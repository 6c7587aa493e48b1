"""Events of the archives of the log. An archiver reports its progress, so that retention keeps what it still needs."""

from __future__ import annotations

import re
from typing import Final

import msgspec

from slimjobs.eventlog.events.declaration import event
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.raft.types import Index

ARCHIVE_ID: Final = "[0-9a-f]{16}"


def is_archive_id(text: str) -> bool:
    return re.fullmatch(ARCHIVE_ID, text) is not None


@event("ArchiveAdvanced", archive="archive through gap_first gap_last")
@added(2, name="reporting the progress of an archive")
class ArchiveAdvanced(msgspec.Struct, frozen=True, array_like=True, tag=93, gc=False):
    """The archive of this id covers the log up to the index `through`. The event is alone in its record.

    `gap_first` to `gap_last` is a recent gap: entries that the log dropped before they were archived. Both are 0 if
    there is none.
    """

    archive: str
    through: Index
    gap_first: int = 0
    gap_last: int = 0


@event("ArchiveForgotten", archive="archive")
@added(2, name="forgetting an archive")
class ArchiveForgotten(msgspec.Struct, frozen=True, array_like=True, tag=94, gc=False):
    """Retention no longer waits for this archive."""

    archive: str


ArchiveEvent = ArchiveAdvanced | ArchiveForgotten
