"""Keeps the index for `slimjobs archive`. Whatever goes wrong with it is a warning, since archiving must go on."""

from __future__ import annotations

import time
from collections.abc import Callable

from slimjobs.client import ClientError
from slimjobs.core.audit.archive.archiver import Archiver
from slimjobs.core.audit.archive.errors import ArchiveError, ArchiveUnavailable
from slimjobs.core.audit.archive.index.indexer import HeadTaken, Indexer
from slimjobs.core.audit.archive.stores import ArchiveStore
from slimjobs.deploy.cli.sources.event_log import LOG_ERRORS
from slimjobs.deploy.streams import progress


class Indexing:
    """Keeps the index of an archive up to date. `index` is None if there is no location for it."""

    def __init__(self, index: ArchiveStore | None, warn: Callable[[str], None], *, rotate_key: bool) -> None:
        self._index, self._warn, self._may_rotate = index, warn, rotate_key
        self._indexer: Indexer | None = None
        self._warning = ""

    def work(self, archiver: Archiver, seconds: float) -> bool:
        """Index for about this long at most. Returns whether that left work undone."""
        deadline = time.monotonic() + seconds
        while True:
            try:
                is_behind = self._advance(archiver, deadline)
            except HeadTaken:
                self._indexer = None
            except (ArchiveError, ClientError, OSError, *LOG_ERRORS) as error:
                if self._warning != str(error):
                    self._warn(f"archiving goes on, but the index (--index) is not up to date: {error}")
                self._indexer, self._warning = None, str(error)
                return False
            else:
                self._warning = ""
                return is_behind

    def _advance(self, archiver: Archiver, deadline: float) -> bool:
        if self._index is None:
            raise ArchiveUnavailable("there is no place beside an archive that takes a whole bucket")
        self._indexer = self._indexer or Indexer(archiver, self._index, rotate_key=self._may_rotate)
        self._may_rotate = False
        with progress("parts", "indexing") as report:
            for part in self._indexer.steps():
                report(part, archiver.manifest.part)
                if time.monotonic() >= deadline:
                    return True
        return False
