"""Clients that follow the events, now at one node, now at another, always from the last event that they got.

What they must get follows from the committed log, read from its beginning. A node whose log begins behind a snapshot
may say that it does not have the events. If no node has them, the follower goes on without them.
"""

from __future__ import annotations

from collections import deque
from random import Random
from typing import Final

import trio

from slimjobs.core.decide.errors import EventsGone
from slimjobs.core.node.event_feed.cursor import Cursor, EventPage, EventQuery, RenderedEvent, cursor_after
from slimjobs.core.node.event_feed.filter import EventFilter, LogResolver
from slimjobs.core.node.event_feed.rendering import render_event
from slimjobs.core.node.event_feed.text import format_event
from slimjobs.core.node.program import Node
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.raft import EntryKind, Index
from tests.simulation.checkers.invariants import Invariant
from tests.simulation.programs.cluster import NAMES, ProgramCluster
from tests.simulation.programs.process import NodeProcess

MAX_WAIT_SECONDS: Final = 2.0


class EventFollower:
    """`due`: the committed events that it has not got yet."""

    def __init__(self, cluster: ProgramCluster, wanted: EventQuery, seed: int) -> None:
        self.due: deque[tuple[tuple[Index, int], str]] = deque()
        self._cluster, self._wanted, self._random = cluster, wanted, Random(seed)
        self._resolver = LogResolver()
        self._filter = EventFilter(self._resolver, wanted)
        self._read = Index(0)
        self._cursor = Cursor(Index(1))
        self._gone_by_node: dict[str, EventsGone] = {}

    @property
    def is_behind(self) -> bool:
        """Whether there are events that it has not got yet."""
        self._read_committed()
        return bool(self.due)

    async def follow_forever(self) -> None:
        """Follow the events at one node for a while, then at another."""
        while True:
            if serving := self._cluster.serving:
                await self._follow(self._random.choice(serving), self._random.randint(1, 20))
            await trio.sleep(self._random.uniform(0, 0.1))

    async def _follow(self, process: NodeProcess, pages: int) -> None:
        for _ in range(pages):
            cursor = self._cursor

            async def read(node: Node, cursor: Cursor = cursor) -> EventPage | EventsGone:
                return await node.events(cursor, self._wanted)

            page = await process.request(read, self._random.uniform(0, MAX_WAIT_SECONDS))
            if page is None:
                break
            self._cluster.consistency.checked.count(Invariant.EVENTS)
            if isinstance(page, EventsGone):
                self._miss(process, page)
                break
            self._check_page(process, page)
        # The next node gets the id of the last event, and nothing else.
        self._cursor = Cursor(self._cursor.index, self._cursor.position)

    def _check_page(self, process: NodeProcess, page: EventPage) -> None:
        self._read_committed()
        self._gone_by_node.clear()
        for event in page.events:
            assert self.due, f"{process.name} returns {event.cursor}, which is uncommitted or a duplicate"
            due = self.due.popleft()
            assert (event.cursor.key, event.json.decode()) == due, f"{process.name} returns {event}, and {due} was next"
            self._check_resume(event)
        assert not self.due or self.due[0][0] >= page.next.key, f"{process.name} leaves out {self.due[0]}"
        self._cursor = page.next

    def _check_resume(self, event: RenderedEvent) -> None:
        """Check that a client that resumes from this id misses nothing."""
        resumed = cursor_after(str(event.cursor))
        assert resumed is not None
        assert not self.due or event.cursor.key < resumed.key <= self.due[0][0]

    def _miss(self, process: NodeProcess, gone: EventsGone) -> None:
        """Check that a node really lacks the events that it calls gone. If all nodes lack them, go on without them."""
        assert gone.oldest > self._cursor.index, f"{process.name} has {gone.oldest}, and does not return {self._cursor}"
        self._gone_by_node[process.name] = gone
        if len(self._gone_by_node) == len(NAMES):
            self._read_committed()
            self._cursor = Cursor(Index(min(each.oldest for each in self._gone_by_node.values())))
            while self.due and self.due[0][0] < self._cursor.key:
                self.due.popleft()
            self._gone_by_node.clear()

    def _read_committed(self) -> None:
        """Add the events of newly committed entries to `due`."""
        for entry in self._cluster.consistency.entries[self._read :]:
            self._read = entry.index
            record = decode_record(entry.payload) if entry.kind is EntryKind.RECORD else None
            for position, event in enumerate(() if record is None else record.events):
                assert record is not None
                self._resolver.observe(event)
                if (visible := self._filter.select(event)) is not None:
                    words = render_event(
                        Cursor(entry.index, position), record, visible.event, visible.job, viewer=ADMINISTRATOR
                    )
                    self.due.append(((entry.index, position), format_event(words, as_json=True)))
