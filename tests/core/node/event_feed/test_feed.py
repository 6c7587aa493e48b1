"""Many clients follow the events of one node: each gets all of them, but they are read only once."""

from __future__ import annotations

import weakref

import pytest
import trio
import trio.testing

from slimjobs.core.decide.commands import Configure, DeclaredDefinition, RunRequest, Trigger
from slimjobs.core.decide.errors import EventsGone
from slimjobs.core.node.event_feed.cursor import OLDEST, Cursor, EventPage, EventQuery
from slimjobs.core.node.event_feed.feed import WAKE_INTERVAL_SECONDS, EventFeed
from slimjobs.core.node.memory.budget import MemoryBudget
from slimjobs.core.node.memory.reservations import Share
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source, Visibility
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL
from slimjobs.eventlog.raft import Index
from slimjobs.eventlog.storage.pages import BatchPosition, Compacted, Page
from tests.core.decide.support.log_builder import run_of
from tests.http.support.live_node import live_node
from tests.simulation.engine.world import World

EVERYTHING = EventQuery(None, viewer=ADMINISTRATOR)
READERS = 20


@pytest.fixture
def clock() -> trio.testing.MockClock:
    """A clock that only moves when the test says so."""
    return trio.testing.MockClock()


async def test_waiting_clients_share_one_read(clock: trio.testing.MockClock) -> None:
    async with live_node([("default", Definition(command=("run",)))]) as live:
        end = Cursor(Index(len(live.disk.entries) + 1))
        pages: list[EventPage] = []

        async def follow() -> None:
            page = await live.node.events(end, EVERYTHING)
            assert isinstance(page, EventPage)
            pages.append(page)

        async with trio.open_nursery() as nursery:
            for _ in range(READERS):
                nursery.start_soon(follow)
            await trio.testing.wait_all_tasks_blocked(0.01)
            assert not pages
            await live.node.command(Trigger((RunRequest(run_of(1), "default"),), True))
            await trio.testing.wait_all_tasks_blocked(0.01)
            assert not pages
            clock.jump(WAKE_INTERVAL_SECONDS)
        assert len(pages) == READERS
        assert all(page is pages[0] for page in pages)
        assert live.disk.reads == 1


async def test_visibility_uses_committed_state() -> None:
    def with_visibility(visibility: Visibility) -> Configure:
        definitions = {**world.definitions, "web": Definition(command=("run",), visibility=visibility)}
        return Configure({name: DeclaredDefinition(each, Source.CONFIGURATION) for name, each in definitions.items()})

    world = World({"web": Definition(command=("run",), visibility=Visibility.PUBLIC)})
    world.settle()
    world.request(Trigger((RunRequest(run_of(1), "web"),), True))
    world.request(with_visibility(Visibility.PRIVATE))
    world.settle()
    waits, may_continue = trio.Event(), trio.Event()

    def read(index: Index, near: BatchPosition | None, through: Index, max_bytes: int) -> Page | Compacted:
        entries = [world.disk.history[Index(each)] for each in range(index, through + 1)]
        return Page(entries, BatchPosition("", 0))

    async def next_turn() -> None:
        waits.set()
        await may_continue.wait()

    feed, pages = EventFeed(world.machine, read, next_turn), list[EventPage | EventsGone]()

    async def request_page() -> None:
        pages.append(await feed.events(OLDEST, EventQuery("web", viewer=EXTERNAL)))

    world.call(with_visibility(Visibility.PUBLIC))
    async with trio.open_nursery() as nursery:
        nursery.start_soon(request_page)
        with trio.fail_after(10):
            await waits.wait()
        assert not pages, "a record on no disk has opened it"
        world.settle()
        may_continue.set()
    [page] = pages
    assert isinstance(page, EventPage)
    assert page.events


async def test_records_skip_a_gap_unless_another_node_may_fill_it() -> None:
    world = World({"web": Definition(command=("run",))})
    world.settle()

    def read(index: Index, near: BatchPosition | None, through: Index, max_bytes: int) -> Page | Compacted:
        if index < through:  # as release 0.1.0 leaves it: no event says that this was dropped
            return Compacted(through, from_snapshot=False)
        return Page([world.disk.history[index]], BatchPosition("", 0))

    async def first_page(accept_gap: bool = False):
        feed = EventFeed(world.machine, read, trio.lowlevel.checkpoint)
        return await feed.records(Index(1), Index(1), accept_gap=accept_gap)

    state, last = world.machine.state, world.machine.settled
    state.level = 2
    assert (await first_page()).first == last
    state.members["other"] = 99
    assert "; other may have older entries. Add" in (await first_page()).detail
    assert (await first_page(accept_gap=True)).first == last
    state.dropped_through["other"] = last - 1
    assert (await first_page()).first == last


def feed_of(world):
    def read(index, near, through, max_bytes):
        return Page([world.disk.history[each] for each in range(index, through + 1)], BatchPosition("", 0))

    return EventFeed(world.machine, read, trio.lowlevel.checkpoint)


async def test_cached_page_does_not_keep_a_released_state_in_memory() -> None:
    world = World({"web": Definition(command=("run",))})
    world.settle()
    feed = feed_of(world)
    assert (await feed.events(OLDEST, EVERYTHING)).events
    state = weakref.ref(world.machine.state)
    world.machine._journal.release_state()
    assert state() is None


async def test_page_with_a_large_event_waits_for_memory() -> None:
    world, memory = World({"web": Definition(command=("run",))}), MemoryBudget(1 << 50)
    world.settle()
    world.request(Trigger((RunRequest(run_of(1), "web", Overrides(args=("x" * 100_000,))),), True))
    feed, other = feed_of(world), memory.reservation(Share.ROLE)
    assert other.extend(10 << 20)
    memory.free = lambda needed=0: trio.lowlevel.current_trio_token().run_sync_soon(other.release) or 0
    with memory.reservation(Share.ROLE):
        assert (await feed.events(OLDEST, EVERYTHING)).events
        assert memory.reservations.total == 0, "the page came before the other work had ended"


async def test_page_that_waits_for_memory_holds_up_only_its_share() -> None:
    world, memory = World({"web": Definition(command=("run",))}), MemoryBudget(1)
    world.settle()
    world.request(Trigger((RunRequest(run_of(1), "web", Overrides(args=("x" * 100_000,))),), True))
    feed = feed_of(world)
    memory.free = lambda needed=0: 0
    assert memory.reservation(Share.EXTERNAL).extend(2 << 20)

    async def read_as_external() -> None:
        with memory.reservation(Share.EXTERNAL):
            await feed.events(OLDEST, EventQuery(None, viewer=EXTERNAL))
        pytest.fail("the page did not wait")

    async with trio.open_nursery() as nursery:
        nursery.start_soon(read_as_external)
        await trio.testing.wait_all_tasks_blocked(0.01)
        with memory.reservation(Share.ROLE):
            assert (await feed.events(OLDEST, EVERYTHING)).events
        nursery.cancel_scope.cancel()
