"""The fast path: data is handled while every task sleeps, and trio misses nothing."""

from __future__ import annotations

import os
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial

import pytest
import trio
import trio.testing

from slimjobs.eventlog import fast_path
from slimjobs.eventlog.fast_path import Bell, FastPath

LONG = 60.0
SOON = 5.0
"""Far more than anything here needs, even on a busy machine."""


class Echo:
    """A connection on the fast path. Each read triggers the next message, this many times."""

    def __init__(self, times: int) -> None:
        self.near, self.far = socket.socketpair()
        self.near.setblocking(False)
        self.left = times
        self.taken = 0
        self.then: Callable[[], object] = lambda: None

    def begin(self) -> None:
        path = FastPath.of_this_run()
        path.watch(self.near.fileno(), self.take)
        path.stay()
        self.far.send(b"x")

    def take(self) -> bool:
        with suppress(BlockingIOError):
            self.near.recv(1)
            self.taken += 1
            self.then()
            if self.left:
                self.left -= 1
                FastPath.of_this_run().stay()
                self.far.send(b"x")
            return True
        return False

    def close(self) -> None:
        self.near.close()
        self.far.close()


@pytest.fixture
def echo() -> Iterator[Callable[[int], Echo]]:
    made: list[Echo] = []

    def make(times: int) -> Echo:
        made.append(Echo(times))
        return made[-1]

    yield make
    for each in made:
        each.close()


class Passes(trio.abc.Instrument):
    """Counts how often trio has looked for I/O."""

    count = 0

    def after_io_wait(self, timeout: float) -> None:
        self.count += 1


async def test_news_is_taken_without_a_pass_of_trio(echo: Callable[[int], Echo]) -> None:
    talk, passes = echo(1_000_000), Passes()
    talk.begin()
    trio.lowlevel.add_instrument(passes)
    await trio.sleep(0.1)
    trio.lowlevel.remove_instrument(passes)
    assert talk.taken > 20 * passes.count > 0


async def test_trio_has_its_turn_however_much_there_is_to_take(
    echo: Callable[[int], Echo], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fast_path, "STAY_SECONDS", LONG)  # or any pause of this process would give trio its turn
    talk = echo(1_000_000)  # a limit, in case the loop never returns
    near, far = socket.socketpair()
    with near, far:
        far.send(b"x")
        talk.begin()
        await trio.lowlevel.wait_readable(near)
    assert 0 < talk.taken < 1_000_000


# trio watches the same files, because its tasks wait for them too.
async def test_after_a_pause_what_comes_meanwhile_is_taken_here_as_well(
    echo: Callable[[int], Echo], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fast_path, "STAY_SECONDS", LONG)
    monkeypatch.setattr(fast_path, "LOOK_SECONDS", 0.0)
    first, second, done = echo(0), echo(0), trio.Event()
    first.then = partial(second.far.send, b"x")
    second.then = done.set
    woken: list[socket.socket] = []

    async def wait_for_the_second() -> None:
        await trio.lowlevel.wait_readable(second.near)
        woken.append(second.near)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(wait_for_the_second)
        await trio.testing.wait_all_tasks_blocked()
        for each in (first, second):
            FastPath.of_this_run().watch(each.near.fileno(), each.take)
        FastPath.of_this_run().stay()
        threading.Timer(0.02, first.far.send, [b"x"]).start()
        with trio.fail_after(SOON):
            await done.wait()
        nursery.cancel_scope.cancel()
    assert (first.taken, second.taken, woken) == (1, 1, [])


async def test_what_a_task_waits_for_wakes_it_at_once(
    echo: Callable[[int], Echo], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fast_path, "STAY_SECONDS", LONG)
    monkeypatch.setattr(fast_path, "LOOK_SECONDS", LONG)
    near, far = socket.socketpair()
    with near, far:
        echo(0).begin()
        threading.Timer(0.02, far.send, [b"x"]).start()
        with trio.fail_after(SOON):
            await trio.lowlevel.wait_readable(near)


async def test_a_task_that_is_woken_by_what_was_taken_runs_at_once(
    echo: Callable[[int], Echo], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fast_path, "STAY_SECONDS", LONG)
    monkeypatch.setattr(fast_path, "LOOK_SECONDS", LONG)
    talk, woken = echo(0), trio.Event()
    talk.then = woken.set
    talk.begin()
    with trio.fail_after(SOON) as scope:
        await woken.wait()
    assert trio.current_time() < scope.deadline


async def test_a_deadline_that_was_moved_by_what_was_taken_is_kept(
    echo: Callable[[int], Echo], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fast_path, "STAY_SECONDS", LONG)
    monkeypatch.setattr(fast_path, "LOOK_SECONDS", LONG)
    talk = echo(0)
    with trio.fail_after(SOON), trio.CancelScope() as scope:
        talk.then = partial(setattr, scope, "deadline", trio.current_time() + 0.02)
        talk.begin()
        await trio.sleep_forever()
    assert scope.cancelled_caught


async def test_what_is_over_for_one_file_is_not_for_the_next_of_its_number() -> None:
    path, (one, other) = FastPath.of_this_run(), socket.socketpair()
    number = one.fileno()
    forget = path.watch(number, lambda: False)
    forget()
    one.close()
    again = socket.socket(fileno=os.dup2(other.fileno(), number))
    with other, again:
        forget_again = path.watch(number, lambda: True)
        forget()
        path.watch(other.fileno(), lambda: True)()
        with pytest.raises(FileExistsError):  # so it is still watched
            path._files.register(number)
        forget_again()


@pytest.fixture(params=["with", "without"])
def with_or_without(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """A trio that offers what the fast path needs, and one that does not."""
    if request.param == "without":
        monkeypatch.setattr(fast_path, "_loop_of_trio", lambda: None)


@pytest.mark.usefixtures("with_or_without")
async def test_a_bell_is_heard_in_order_and_may_ring_when_nobody_listens_any_more() -> None:
    heard: list[int] = []
    all_heard = trio.Event()

    def hear(number: int) -> None:
        FastPath.of_this_run().stay()
        heard.append(number)
        if number == 999:
            all_heard.set()

    bell = Bell(hear)

    def ring() -> None:
        for number in range(1000):
            bell.ring(number)

    with trio.fail_after(LONG):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(bell.listen)
            await trio.to_thread.run_sync(ring)
            await all_heard.wait()
            nursery.cancel_scope.cancel()
    bell.ring(1000)
    assert heard == list(range(1000))
