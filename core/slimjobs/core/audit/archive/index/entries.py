"""The entries of an index. Each says that a part has a line for some key.

These rules are part of the format: `audit verify` applies them to every index that was ever written. They read the
lines as JSON and not as events, so that all releases get the same entries, also from types that they do not know.
"""

from __future__ import annotations

import enum
from collections.abc import Collection, Iterable, Iterator, Sequence
from hashlib import sha256
from typing import Final

import msgspec

from slimjobs.core.audit.archive.errors import ArchiveMismatch
from slimjobs.core.json.nesting import decode_json

ENTRY_BYTES: Final = 9
MAX_KEY: Final = 2**32 - 1

_INSTANT_BUCKET_MS: Final = 3_600_000
"""The scheduled instants within one hour share the key of an `HOUR` entry."""

_FREQUENT_TYPES: Final = frozenset({"ArchiveAdvanced", "Checkpoint", "CheckpointAgreed", "KeyUsed"})
_SUBJECTS: Final = {
    "DefinitionDeclared": "version/{0.version}",
    "DependencyChanged": "dependency/{0.name}",
    "QueuePaused": "pause/{0.job}",
    "QueueResumed": "pause/{0.job}",
    "QueueLimitChanged": "limit/{0.job}",
    "PoolChanged": "pool/{0.pool}",
    "PoolPaused": "pool-pause/{0.pool}",
    "PoolResumed": "pool-pause/{0.pool}",
}


class EntryType(enum.IntEnum):
    """What the key of an entry is. The rare types sort first, so that they share a node's first page."""

    NAME = 0
    """The hash of a line's `subject`, or of `type/TYPE` for a line without a run."""
    MENTIONED = 1
    """The hash of the id of a run that is not open, such as one that is retried after it has expired."""
    CONTINUED = 2
    """The number of the earlier part that enqueued an open run. One key thus serves all runs of that part."""
    HOUR = 3
    """The hour of a schedule's instant that was fired, made up for or skipped."""
    ENQUEUED = 4
    """The hash of the id of a run that the part enqueues."""


def pack_entry(kind: EntryType, key: int, part: int) -> int:
    return kind << 64 | key << 32 | part


def unpack_entry(entry: int) -> tuple[int, int, int]:
    return entry >> 64, entry >> 32 & MAX_KEY, entry & MAX_KEY


def text_key(text: str) -> int:
    """Different texts may have one key, so a reader must check the lines that it finds."""
    return int.from_bytes(sha256(text.encode()).digest()[:4])


def hour_key(at: int) -> int:
    return min(max(at // _INSTANT_BUCKET_MS, 0), MAX_KEY)


class LineKeys(msgspec.Struct, gc=False):
    """The fields of a line by which it is found. `index` is 0 in a line about the archive."""

    type: str
    index: int = 0
    event: int = 0
    at: int = 0
    run: str | None = None
    version: int = 0
    name: str = ""
    job: str = ""
    pool: str = ""
    instant: int = 0
    first: int = 0
    last: int = 0

    @property
    def subject(self) -> str:
        """The name under which the line is indexed, such as `version/3` or `pause/JOB`; empty if it has none.

        It identifies the definition that the line declares, or the cause of waits that it changes.
        """
        return _SUBJECTS.get(self.type, "").format(self)


def keys_of(lines: Iterable[bytes]) -> list[LineKeys]:
    """Raises `ArchiveMismatch`."""
    try:
        return [decode_json(line, LineKeys) for line in lines]
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ArchiveMismatch(f"a line cannot be read ({error}); a newer version may have written it") from None


class OpenRuns:
    """The runs that a node would still keep, each with the part that enqueued it.

    A node's limits therefore bound their number. `unfinished` has those that have neither succeeded nor failed: they
    are queued, or may hold a slot.
    """

    def __init__(self) -> None:
        self.all: dict[str, int] = {}
        self.unfinished: dict[str, int] = {}
        self._awaiting_gone: set[str] = set()

    def read(self, part: int, lines: Sequence[LineKeys]) -> set[int]:
        """Follow the next part, and return its entries."""
        enqueued = {line.run for line in lines if line.run and line.type == "RunEnqueued"}
        keys = {(EntryType.ENQUEUED, text_key(run)) for run in enqueued}
        for line in lines:
            if not line.run:
                keys.update(_keys_without_run(line))
                continue
            if (origin := self.all.get(line.run)) is None:
                if line.run not in enqueued:
                    keys.add((EntryType.MENTIONED, text_key(line.run)))
            elif origin != part:
                keys.add((EntryType.CONTINUED, origin))
            if line.type in ("ScheduleFired", "ScheduleMadeUp"):
                keys.add((EntryType.HOUR, hour_key(line.instant)))
            self._follow(part, line.run, line.type)
        return {pack_entry(kind, key, part) for kind, key in keys}

    def keep_only(self, parts: Collection[int]) -> None:
        """Forget the runs that other parts have enqueued."""
        for run in [run for run, part in self.all.items() if part not in parts]:
            self._close(run)

    def _follow(self, part: int, run: str, kind: str) -> None:
        if kind == "RunEnqueued":
            self.all[run] = self.unfinished[run] = part
        elif kind == "GroupEnqueued" or (kind == "RunBound" and run in self.all):
            self._awaiting_gone.add(run)
        elif kind in ("RunSucceeded", "RunFailed"):
            self.unfinished.pop(run, None)
        elif kind in ("RunExpired", "RunGone") or (kind == "RunDeleted" and run not in self._awaiting_gone):
            self._close(run)

    def _close(self, run: str) -> None:
        self.all.pop(run, None)
        self.unfinished.pop(run, None)
        self._awaiting_gone.discard(run)


def _keys_without_run(line: LineKeys) -> Iterator[tuple[EntryType, int]]:
    if line.type == "ScheduleSkipped" and hour_key(line.first) == hour_key(line.last):
        yield EntryType.HOUR, hour_key(line.first)
    elif line.type not in _FREQUENT_TYPES:
        yield EntryType.NAME, text_key(f"type/{line.type}")
    if subject := line.subject:
        yield EntryType.NAME, text_key(subject)
