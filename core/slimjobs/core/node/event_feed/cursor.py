"""A client's cursor in the events, its query, and the page that it gets."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

import msgspec

from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.storage.pages import BatchPosition

_CURSOR: Final = re.compile(r"([0-9]{1,15})(?:\.([0-9]{1,9}))?")


class Cursor(msgspec.Struct, frozen=True):
    """The next event to deliver: the index of its entry, and its position in the record.

    This is the same on every node. `near` is a position in this node's files from which the entry is found faster.
    """

    index: Index
    position: int = 0
    near: BatchPosition | None = None

    @property
    def key(self) -> tuple[Index, int]:
        """The cursor without `near`, for comparisons."""
        return self.index, self.position

    def __str__(self) -> str:
        return f"{self.index}.{self.position}"


COMPLETE_FROM: Final = "X-SlimFaas-Complete-From"
"""The response header that gives the first index for which events exist, if older ones are missing."""

OLDEST: Final = Cursor(Index(0))
"""The cursor of the oldest event that is still available."""

END: Final = Cursor(Index(2**62))
"""The cursor that a client gets once no later event can match its filters."""


def parse_cursor(text: str) -> Cursor | None:
    """Parse `INDEX` or `INDEX.POSITION`; None if the text is neither."""
    found = _CURSOR.fullmatch(text)
    return None if found is None else Cursor(Index(int(found[1])), int(found[2] or 0))


def cursor_after(last_id: str) -> Cursor | None:
    """The cursor that follows the event with this id; None if `last_id` is not an id.

    An id such as `7.0` names an event. A bare index such as `7` means that all earlier entries were delivered.
    """
    cursor = parse_cursor(last_id)
    return Cursor(cursor.index, cursor.position + 1) if cursor is not None and "." in last_id else cursor


def id_before(cursor: Cursor) -> str:
    """The id with which a client continues at this cursor (see `cursor_after`)."""
    return f"{cursor.index}.{cursor.position - 1}" if cursor.position else str(cursor.index)


class EventQuery(NamedTuple):
    """A client's filters on the events that it may see. All filters apply together.

    `types` are public type names. `since` (inclusive) and `until` (exclusive) are times of records, in Unix ms.
    """

    job: str | None
    viewer: Rights
    types: frozenset[str] | None = None
    run: RunId | None = None
    since: int | None = None
    until: int | None = None
    caller: str | None = None
    """See `is_caused_by`. The route allows it only for administrators."""

    def covers(self, at: int) -> bool:
        """Whether the events of a record with this time are wanted."""
        return (self.since is None or self.since <= at) and (self.until is None or at < self.until)

    @property
    def all_jobs(self) -> bool:
        """Whether the query includes every job, so that an event can be delivered without knowing its job."""
        return self.viewer.is_admin and self.job is None


class RenderedEvent(NamedTuple):
    """An event as a line of JSON, and its cursor."""

    cursor: Cursor
    json: bytes


class EventPage(msgspec.Struct, frozen=True):
    """Some wanted events, perhaps none, and where to continue.

    `complete_from`: for a page at `OLDEST`, the index at which it really begins, if older events are missing.
    """

    events: tuple[RenderedEvent, ...]
    next: Cursor
    complete_from: Index | None = None
