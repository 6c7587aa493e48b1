"""Pages of events for all clients. The past of the log and new events are read in the same way.

    wait until the log is committed there -> read it in a thread -> find each event's job -> render the events

A client is only a cursor in the log: a slow one costs nothing, and a fast one waits until there is more. Waiting
clients are woken together, a few times per second, however much is written. So they want the same page, which is read
and rendered once.
"""

from __future__ import annotations

import math
import weakref
from collections import defaultdict
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple, Protocol

import msgspec
import trio

from slimjobs.core.decide.errors import EventsGone, Unavailable, UnavailableKind
from slimjobs.core.json.memory_cost import cost, shape_of_msgpack
from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.memory_gauge import REMEDY
from slimjobs.core.node.event_feed.cursor import END, OLDEST, Cursor, EventPage, EventQuery, RenderedEvent
from slimjobs.core.node.event_feed.filter import EventFilter, StateResolver, is_caused_by, known_from
from slimjobs.core.node.event_feed.records import RecordPage, StoredRecord
from slimjobs.core.node.event_feed.rendering import render_event
from slimjobs.core.node.memory.reservations import Share, current_reservation
from slimjobs.eventlog.events.record import Record, decode_event, split_record
from slimjobs.eventlog.raft.types import EntryKind, Index
from slimjobs.eventlog.storage.pages import BatchPosition, Compacted, Page
from slimjobs.projections.state import State

WAKE_INTERVAL_SECONDS: Final = 0.1
"""The greatest delay until a waiting client gets an event."""

READ_BYTES: Final = 32 * 1024
"""How much of the log is read for a page. A single record may be longer."""

RECORD_PAGE_BYTES: Final = 256 * 1024

PAGE_EVENTS: Final = 500
PAGE_BYTES: Final = 256 * 1024
"""A page ends with the event that reaches either limit. This bounds how long the loop is busy, and a client's
memory."""

CACHED_PAGES: Final = 4
CACHE_SECONDS: Final = 1.0
"""How many pages are kept, and how long, for other clients that want the same."""

SEARCH_PRECISION_ENTRIES: Final = 64
"""The search for a time ends when it is narrowed to so many entries."""

FIRST: Final = Index(1)

RETENTION: Final = "older ones are no longer kept"
STARTED_FROM_SNAPSHOT: Final = "it started there from a snapshot; another node may have older ones"
JOB_UNKNOWN: Final = "for older ones the job is not known; use 'slimjobs log cat --job'"


class ReadPage(Protocol):
    """Reads the log, in any thread, one call at a time (see `PageReader.read`)."""

    def __call__(
        self, index: Index, near: BatchPosition | None, through: Index, max_bytes: int
    ) -> Page | Compacted: ...


class _Records(NamedTuple):
    """The records of a page by index (None for entries that are no records), and where the next entry is.

    Their events stay encoded beside them, and are decoded one at a time.
    """

    records: list[tuple[Index, Record | None, list[msgspec.Raw]]]
    near: BatchPosition | None


class EventFeed:
    """Serves all clients that read a node's events. `next_turn` waits until the machine has run once more.

    While it waits, it holds only a weak reference to the state. When the state is rebuilt, the node has no memory for
    both the old and the new one.
    """

    def __init__(self, machine: Machine, read: ReadPage, next_turn: Callable[[], Awaitable[None]]) -> None:
        self._machine, self._read, self._next_turn = machine, read, next_turn
        self._turns = defaultdict[Share, trio.Lock](trio.Lock)  # a page that waits for memory holds up only its share
        self._thread = trio.CapacityLimiter(1)  # an abandoned thread counts until it returns
        self._cache: dict[tuple[tuple[Index, int], EventQuery], tuple[float, weakref.ref[State], EventPage]] = {}

    async def events(self, cursor: Cursor, query: EventQuery) -> EventPage | EventsGone | Unavailable:
        """See `NodeService.events`."""
        reservation = current_reservation()
        reservation.release()
        while True:
            await self._until_settled(max(cursor.index, FIRST))
            async with self._turns[reservation.share]:
                try:
                    page = self._cached_page(cursor, query) or await self._build_page(cursor, query)
                finally:
                    reservation.release()
                state, state_index = weakref.ref(self._machine.state), self._machine.state.index
            if page is not None and (query.viewer.is_admin or await self._is_committed(state, state_index)):
                return page

    async def records(self, first: Index, committed: Index, *, accept_gap: bool) -> RecordPage | Unavailable:
        """See `NodeService.records`."""
        while self._machine.settled < max(committed, FIRST):
            await self._next_turn()
        state, settled, begin = weakref.ref(self._machine.state), self._machine.settled, first
        cluster, level = self._machine.state.cluster, self._machine.state.level
        while begin <= settled:
            found = await trio.to_thread.run_sync(
                self._read, begin, None, settled, RECORD_PAGE_BYTES, abandon_on_cancel=True, limiter=self._thread
            )
            if self._machine.state is not state():
                return Unavailable("this node is loading a snapshot", kind=UnavailableKind.NOT_READY)
            if not isinstance(found, Compacted):
                entries = found.entries
                records = [StoredRecord(each.index, each.payload) for each in entries if each.kind is EntryKind.RECORD]
                return RecordPage(cluster, level, settled, begin, entries[-1].index + 1, records)
            begin = found.oldest
            if (holders := self._holders_before(begin)) and not accept_gap:
                advice = "Add them to the archiver's --url, or record a gap with --accept-gap"
                return Unavailable(
                    f"this node's log begins at index {begin}; {holders} may have older entries. {advice}",
                    kind=UnavailableKind.NOT_STORED,
                )
        return RecordPage(cluster, level, settled, begin, begin, [])

    def _holders_before(self, begin: Index) -> str:
        state = self._machine.state
        others = sorted(name for name, node in state.members.items() if node != self._machine.hello.node)
        return ", ".join(name for name in others if state.dropped_through.get(name, 0) < begin - 1)

    # A leader's state is ahead of what is committed. It may say that a job is public because of a record that is then
    # lost.
    async def _is_committed(self, state: weakref.ref[State], state_index: Index) -> bool:
        """Wait until the log is committed up to `state_index`. False if the state was rebuilt meanwhile."""
        while self._machine.state is state() and self._machine.settled < state_index:
            await self._next_turn()
        return self._machine.state is state()

    async def _until_settled(self, index: Index) -> None:
        if self._machine.settled >= index:
            return
        while self._machine.settled < index:
            await self._next_turn()
        await trio.sleep_until(math.floor(trio.current_time() / WAKE_INTERVAL_SECONDS + 1) * WAKE_INTERVAL_SECONDS)

    def _cached_page(self, cursor: Cursor, query: EventQuery) -> EventPage | None:
        """The page that another client has just got at this cursor."""
        cached_at, state, page = self._cache.get((cursor.key, query), (-math.inf, None, None))
        return (
            page
            if state and state() is self._machine.state and trio.current_time() < cached_at + CACHE_SECONDS
            else None
        )

    async def _build_page(self, cursor: Cursor, query: EventQuery) -> EventPage | EventsGone | Unavailable | None:
        """The page at this cursor; None if the state, which knows the jobs of runs, was rebuilt meanwhile."""
        begin = Cursor(self._known_from(query)) if cursor == OLDEST else cursor
        found = await self._read_from(begin)
        if isinstance(found, Compacted) and cursor == OLDEST:
            begin = Cursor(found.oldest)
            found = await self._read_from(begin)
        # Times never decrease in a log whose clock was never reset. Otherwise all of it is read.
        is_ordered = not self._machine.state.clock.resets
        if cursor == OLDEST and query.since is not None and is_ordered:
            begin = await self._shortly_before(query.since, begin.index)
            found = await self._read_from(begin)
        begins_early = is_ordered and query.since is not None and _first_time(found) < query.since
        if isinstance(found, Compacted):
            return EventsGone(found.oldest, STARTED_FROM_SNAPSHOT if found.from_snapshot else RETENTION)
        if not found.records:
            return EventPage((), begin, _complete_from(cursor, begin))
        largest = max((event for _, _, events in found.records for event in events), key=len, default=b"")
        if not await current_reservation().reserve(cost(shape_of_msgpack(bytes(largest)))):
            return Unavailable(f"this node is short of memory. {REMEDY}", kind=UnavailableKind.MEMORY)
        if self._machine.settled < found.records[-1][0]:
            return None
        if begin.index < (known_from := self._known_from(query)):
            if cursor != OLDEST:
                return EventsGone(known_from, JOB_UNKNOWN)
            begin, begins_early = Cursor(known_from), False
        page = _page(begin, found, EventFilter(StateResolver(self._machine.state), query), query)
        if is_ordered and query.until is not None and query.until <= _first_time(found) < math.inf:
            page = EventPage((), END)
        page = msgspec.structs.replace(page, complete_from=None if begins_early else _complete_from(cursor, begin))
        self._cache.pop((cursor.key, query), None)
        if len(self._cache) == CACHED_PAGES:
            del self._cache[next(iter(self._cache))]
        self._cache[cursor.key, query] = trio.current_time(), weakref.ref(self._machine.state), page
        return page

    async def _shortly_before(self, since: int, low: Index) -> Cursor:
        """Binary search for a cursor, at or after `low`, that skips only records older than `since`."""
        high = self._machine.settled
        while high - low > SEARCH_PRECISION_ENTRIES:
            middle = Index((low + high) // 2)
            if _first_time(await self._read_from(Cursor(middle))) < since:
                low = middle
            else:
                high = middle
        return Cursor(low)

    def _known_from(self, query: EventQuery) -> Index:
        """The first index from which this caller can get events, if the log has it."""
        return FIRST if query.all_jobs else known_from(self._machine.state)

    async def _read_from(self, cursor: Cursor) -> _Records | Compacted:
        """The committed records from a cursor on; none if the log is not there yet."""
        settled = self._machine.settled
        if settled < cursor.index:
            return _Records([], None)
        return await trio.to_thread.run_sync(
            self._read_records, cursor, settled, abandon_on_cancel=True, limiter=self._thread
        )

    def _read_records(self, cursor: Cursor, through: Index) -> _Records | Compacted:
        page = self._read(cursor.index, cursor.near, through, READ_BYTES)
        if isinstance(page, Compacted):
            return page
        records: list[tuple[Index, Record | None, list[msgspec.Raw]]] = [
            (entry.index, *split_record(entry.payload)) if entry.kind is EntryKind.RECORD else (entry.index, None, [])
            for entry in page.entries
        ]
        return _Records(records, page.near)


def _complete_from(cursor: Cursor, begin: Cursor) -> Index | None:
    return begin.index if cursor == OLDEST and begin.index > FIRST else None


def _first_time(found: _Records | Compacted) -> float:
    """The time of the first record; infinite if there is none."""
    records = () if isinstance(found, Compacted) else found.records
    return next((record.at for _, record, _ in records if record is not None), math.inf)


def _page(cursor: Cursor, found: _Records, event_filter: EventFilter, query: EventQuery) -> EventPage:
    events: list[RenderedEvent] = []
    size = 0
    for index, record, encoded in found.records:
        if record is None or not query.covers(record.at):
            continue
        for position, event in enumerate(encoded):
            if (index, position) < cursor.key or (visible := event_filter.select(decode_event(event))) is None:
                continue
            if query.caller is not None and not is_caused_by(query.caller, record, position, visible.event):
                continue
            at = Cursor(index, position, cursor.near)
            fields = render_event(at, record, visible.event, visible.job, viewer=query.viewer)
            events.append(RenderedEvent(at, msgspec.json.encode(fields)))
            size += len(events[-1].json)
            if len(events) == PAGE_EVENTS or size >= PAGE_BYTES:
                return EventPage(tuple(events), Cursor(index, position + 1, cursor.near))
    return EventPage(tuple(events), Cursor(Index(found.records[-1][0] + 1), 0, found.near))
