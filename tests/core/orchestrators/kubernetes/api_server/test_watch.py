"""List and watch over real connections: what is reported, and what happens when the watch breaks."""

from __future__ import annotations

import json
from collections.abc import AsyncGenerator
from contextlib import aclosing
from itertools import count
from pathlib import Path
from typing import Final
from urllib.parse import parse_qs

import msgspec
import pytest
import trio
from trio.testing import MockClock

from slimjobs.core.orchestrators.kubernetes.api_server import watch
from slimjobs.core.orchestrators.kubernetes.api_server.api import Api
from tests.core.orchestrators.kubernetes.support.scripted_server import CHUNKED, Exchange, client_of

PODS: Final = "/api/v1/namespaces/demo/pods"


class Metadata(msgspec.Struct, rename="camel"):
    resource_version: str = ""


class Pod(msgspec.Struct):
    """What is read of a pod. Here its name is enough."""

    name: str = ""
    metadata: Metadata = msgspec.field(default_factory=Metadata)


KIND: Final = watch.ResourceKind(PODS, Pod, "owner=us")
Event = watch.Relisting | watch.FullList[Pod] | watch.Put[Pod] | watch.Removal[Pod]


def page(*names: str, version: int = 1, more: str = "") -> dict[str, object]:
    return {
        "metadata": {"resourceVersion": str(version), "continue": more},
        "items": [{"name": name} for name in names],
    }


def watching(api: Api) -> aclosing[AsyncGenerator[Event]]:
    return aclosing(watch.list_and_watch(api, KIND))


async def next_events(changes: AsyncGenerator[Event], number: int) -> list[str]:
    """The next changes, as short texts."""
    found: list[str] = []
    with trio.fail_after(20):
        async for each in changes:
            match each:
                case watch.Relisting(detail):
                    found.append(f"begins: {detail}" if detail else "begins")
                case watch.FullList(items):
                    found.append("all: " + " ".join(item.name for item in items))
                case watch.Put(item):
                    found.append(f"put {item.name}")
                case watch.Removal(item):
                    found.append(f"gone {item.name}")
            if len(found) == number:
                return found
    raise AssertionError("it never ends")


async def test_paged_list_is_followed_by_changes(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        if exchange.watches:
            assert "resourceVersion=7" in exchange.path
            assert "labelSelector=owner%3Dus" in exchange.path
            await exchange.send(CHUNKED)
            await exchange.send_event("ADDED", 8, name="c")
            await exchange.send_event("BOOKMARK", 9)
            await exchange.send_event("MODIFIED", 10, name="a")
            await exchange.send_event("DELETED", 11, name="b")
            await exchange.until_closed()
        elif "continue=more" in exchange.path:
            await exchange.respond(200, page("b", version=7))
        else:
            await exchange.respond(200, page("a", version=7, more="more"))

    async with client_of(script, tmp_path) as (server, api):
        async with watching(api) as changes:
            assert await next_events(changes, 5) == ["begins", "all: a b", "put c", "put a", "gone b"]
        await server.until(lambda: server.open == 0)  # the watch used the connection of the list


@pytest.mark.parametrize(
    ("chunks", "seconds"),
    [
        ([b"a\n", b"b\nc\n", b"d\n"], [0, 1, 1, 2]),
        ([b"a\nb", b"b\n", b"c\n"], [0, 0, 1]),
        ([b"a" * watch.GATHERED_BYTES + b"\n", b"b\n", b"c\n"], [0, 0, 1]),
    ],
    ids=["caught up", "in the middle of a change", "behind"],
)
async def test_changes_gather_only_when_caught_up(
    chunks: list[bytes], seconds: list[int], autojump_clock: MockClock
) -> None:
    send, arrived = trio.open_memory_channel[bytes](len(chunks))
    with send:
        for chunk in chunks:
            send.send_nowait(chunk)
    assert [autojump_clock.current_time() async for _ in watch.split_lines(arrived, lambda: 1)] == seconds


async def test_large_objects_shrink_the_page(tmp_path: Path) -> None:
    long, limits = "x" * 100_000, list[int]()

    async def script(exchange: Exchange) -> None:
        if exchange.watches:
            await exchange.until_closed()
            return
        query = parse_qs(exchange.path.partition("?")[2])
        limit, begun = int(query["limit"][0]), int(query.get("continue", ["0"])[0])
        limits.append(limit)
        last = min(begun + limit, 20)
        await exchange.respond(200, page(*[long] * (last - begun), more=str(last) if last < 20 else ""))

    async with client_of(script, tmp_path) as (_, api), watching(api) as changes:
        assert await next_events(changes, 2) == ["begins", "all: " + " ".join([long] * 20)]
    assert limits == [150, 37, 9, 18, 4, 8]


async def test_oversized_object_is_listed_alone(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        if exchange.watches:
            await exchange.until_closed()
            return
        await exchange.respond(200, page("x" * 5_000_000))

    async with client_of(script, tmp_path) as (_, api), watching(api) as changes:
        assert await next_events(changes, 2) == ["begins", "all: " + "x" * 5_000_000]


async def test_watch_resumes_from_last_version(tmp_path: Path) -> None:
    watches = count(1)

    async def script(exchange: Exchange) -> None:
        if not exchange.watches:
            await exchange.respond(200, page(version=1))
            return
        number = next(watches)
        await exchange.send(CHUNKED)
        await exchange.send_event("BOOKMARK" if number == 1 else "ADDED", 10 * number, name=f"p{number}")
        if number < 3:
            await exchange.send(b"0\r\n\r\n")  # an orderly end
            return
        await exchange.until_closed()

    async with client_of(script, tmp_path) as (server, api):
        async with watching(api) as changes:
            assert await next_events(changes, 4) == ["begins", "all: ", "put p2", "put p3"]
        versions = [request.path.rpartition("resourceVersion=")[2] for request in server.requests if request.watches]
        assert versions == ["1", "10", "20"]
        assert sum(not request.watches for request in server.requests) == 1


@pytest.mark.slow
async def test_expired_version_relists_with_backoff(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        if not exchange.watches:
            await exchange.respond(200, page("a"))
            return
        await exchange.send(CHUNKED)
        gone = {"type": "ERROR", "object": {"code": 410, "message": "too old resource version"}}
        await exchange.chunk(json.dumps(gone).encode() + b"\n")
        await exchange.send(b"0\r\n\r\n")

    async with client_of(script, tmp_path) as (server, api):
        async with watching(api) as changes:
            assert await next_events(changes, 4) == ["begins", "all: a", "begins: too old resource version", "all: a"]
            with trio.move_on_after(1.0):
                await next_events(changes, 1000)
        assert 3 <= sum(not request.watches for request in server.requests) <= 7


async def test_restored_api_server_is_relisted(tmp_path: Path) -> None:
    versions = iter((9, 5, 5))

    async def script(exchange: Exchange) -> None:
        if not exchange.watches:
            await exchange.respond(200, page("a", version=next(versions)))
        elif "resourceVersion=9" in exchange.path:
            await exchange.send(CHUNKED + b"no chunk\r\n")
        else:
            await exchange.send(CHUNKED)
            await exchange.send_event("ADDED", 6, name="b")
            await exchange.until_closed()

    async with client_of(script, tmp_path) as (_, api), watching(api) as changes:
        again = "begins: the API server is back at an earlier version"
        assert await next_events(changes, 5) == ["begins", "all: a", again, "all: a", "put b"]


@pytest.mark.slow
async def test_retry_after_is_honoured(tmp_path: Path) -> None:
    times: list[float] = []

    async def script(exchange: Exchange) -> None:
        if not exchange.watches:
            await exchange.respond(200, page())
            return
        times.append(trio.current_time())
        if len(times) == 1:
            await exchange.respond(429, {"message": "slower"}, "Retry-After: 1")
            return
        await exchange.send(CHUNKED)
        await exchange.send_event("ADDED", 2, name="a")
        await exchange.until_closed()

    async with client_of(script, tmp_path) as (_, api), watching(api) as changes:
        assert await next_events(changes, 3) == ["begins", "all: ", "put a"]
        assert times[1] - times[0] >= 1


@pytest.mark.slow
async def test_chunked_change_is_joined_and_bounded(tmp_path: Path) -> None:
    lists = count()

    async def script(exchange: Exchange) -> None:
        if not exchange.watches:
            await exchange.respond(200, page(f"list-{next(lists)}"))
            return
        await exchange.send(CHUNKED)
        line = json.dumps({"type": "ADDED", "object": {"name": "big", "padding": "x" * 3_000_000}}).encode() + b"\n"
        for start in range(0, len(line), 1000):
            await exchange.chunk(line[start : start + 1000])
        while True:
            await exchange.chunk(b" " * 60_000)

    async with client_of(script, tmp_path) as (_, api), watching(api) as changes:
        begun = trio.current_time()
        assert await next_events(changes, 5) == [
            "begins",
            "all: list-0",
            "put big",
            "begins: a change has more than 4194304 bytes",
            "all: list-1",
        ]
        assert trio.current_time() - begun < 10


async def test_unreadable_response_relists(tmp_path: Path) -> None:
    lists = count()

    async def script(exchange: Exchange) -> None:
        if not exchange.watches:
            await exchange.respond(200, b"<html>" if next(lists) == 0 else page("a"))
            return
        await exchange.send(CHUNKED)
        await exchange.chunk(b'{"type": "ADDED", "object": 7}\n')

    async with client_of(script, tmp_path) as (_, api), watching(api) as changes:
        begins, broken, everything, odd = await next_events(changes, 4)
        assert (begins, everything) == ("begins", "all: a")
        assert broken.startswith("begins: the API server's response cannot be read: ")
        assert odd.startswith("begins: the API server's response cannot be read: ")


async def test_rejected_list_has_a_reason(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        await exchange.respond(403, {"message": "pods is forbidden"})

    async with client_of(script, tmp_path) as (_, api), watching(api) as changes:
        assert await next_events(changes, 2) == ["begins", "begins: pods is forbidden"]


async def test_partial_change_is_dropped(tmp_path: Path) -> None:
    watches = count(1)

    async def script(exchange: Exchange) -> None:
        if not exchange.watches:
            await exchange.respond(200, page(version=1))
            return
        await exchange.send(CHUNKED)
        if next(watches) == 1:
            await exchange.chunk(b'{"type": "ADDED", "object": {"name": "ha')
            raise trio.BrokenResourceError
        await exchange.send_event("ADDED", 2, name="whole")
        await exchange.until_closed()

    async with client_of(script, tmp_path) as (server, api), watching(api) as changes:
        assert await next_events(changes, 3) == ["begins", "all: ", "put whole"]
        assert [request.path.rpartition("=")[2] for request in server.requests if request.watches] == ["1", "1"]
