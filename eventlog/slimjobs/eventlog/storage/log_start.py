"""Where the retained log starts: an empty file whose name has the last dropped index and the reason.

Segments are removed whole, so the oldest one may begin with entries that count as dropped. The file is moved by a
rename, which is atomic and needs no space. It first appears with the first snapshot, as `log-start-0`. Release 0.1.0
neither writes nor reads it, so after a rollback the log may start later than the file says.
"""

from __future__ import annotations

import re
from typing import Final

from slimjobs.eventlog.events.retention import DropReason
from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.storage.files import Files
from slimjobs.eventlog.storage.requests import LogStart

_NAME: Final = re.compile(rf"log-start-(\d+)(?:-({'|'.join(DropReason)}))?")


def log_start_names(files: Files) -> list[str]:
    """The name of the file, if there is one. A directory that was copied over another may have several."""
    return [name for name in files.names() if _NAME.fullmatch(name)]


def read_log_start(files: Files) -> LogStart:
    """The start of the log. Nothing is dropped if there is no such file."""
    matches = filter(None, map(_NAME.fullmatch, files.names()))
    starts = (LogStart(Index(int(match[1])), DropReason(match[2]) if match[2] else None) for match in matches)
    return max(starts, key=lambda start: start.dropped, default=LogStart())


def write_log_start(files: Files, start: LogStart) -> None:
    """Moves the start of the log, durably."""
    name = f"log-start-{start.dropped}-{start.reason}" if start.reason else f"log-start-{start.dropped}"
    previous = [each for each in log_start_names(files) if each != name]
    if previous:
        files.rename(previous.pop(), name)
    else:
        files.close(files.open_writable(name))
    for each in previous:
        files.remove(each)
    files.sync_names()
