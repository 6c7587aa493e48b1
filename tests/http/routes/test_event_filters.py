"""The filters `type`, `run`, `since` and `until` of `GET /events`, with a real node."""

from __future__ import annotations

import pytest
import trio

from slimjobs.core.node.event_feed import feed
from slimjobs.eventlog.storage.pages import PageReader
from tests.http.support.event_client import open_event_stream
from tests.http.support.event_node import client, events_of, external, node, types
from tests.http.support.runs import trigger

__all__ = ["client", "external", "node"]


async def get_events(client, query):
    return events_of(await client.get(f"/events?{query}"))


async def test_type_filter_takes_a_list_in_any_case(client):
    await trigger(client, "fib")
    assert types(await get_events(client, "type=runenqueued,ClusterFounded")) == ["ClusterFounded", "RunEnqueued"]


async def test_run_filter_respects_visibility(client, external):
    public, private = await trigger(client, "fib"), await trigger(client, "secret")
    for run in (public, private):
        events = await get_events(client, f"run={run}")
        assert events[0]["Type"] == "RunEnqueued"
        assert {event["Id"] for event in events} == {run}
    assert types(await get_events(external, f"run={public}&type=RunEnqueued")) == ["RunEnqueued"]
    assert await get_events(external, f"run={private}") == []


@pytest.mark.slow
async def test_time_filters_equal_a_scan_and_read_less(client, monkeypatch):
    monkeypatch.setattr(feed, "READ_BYTES", 1)  # one entry a page
    monkeypatch.setattr(feed, "SEARCH_PRECISION_ENTRIES", 2)
    for _ in range(40):
        await trigger(client, "fib")
    everything = await get_events(client, "type=RunEnqueued")
    times = [event["At"] for event in everything]
    for since, until in [(0, times[3]), (times[0], times[-1] + 1), (times[-1], times[-1]), (times[-1] + 1, 2 * 10**13)]:
        expected = [event for event in everything if since <= event["At"] < until]
        assert await get_events(client, f"type=RunEnqueued&since={since}&until={until}") == expected
    since, until = times[20], times[20] + 1
    expected = [event for event in everything if event["At"] == since]
    reads, read = [], PageReader._read
    monkeypatch.setattr(PageReader, "_read", lambda *arguments: reads.append(arguments) or read(*arguments))
    assert await get_events(client, f"type=RunEnqueued&since={since}&until={until}") == expected
    assert len(reads) < 20


async def test_live_stream_begins_at_since(client):
    before = await trigger(client, "fib")
    with trio.fail_after(10):
        async with open_event_stream(client, "/events?type=RunEnqueued&since=2001-01-01") as stream:
            after = await trigger(client, "fib")
            assert [(await stream.event())["Id"], (await stream.event())["Id"]] == [before, after]


@pytest.mark.parametrize(
    ("query", "hint"),
    [
        ("type=RunFaild", "RunFailed"),
        ("type=", "RunFailed"),
        ("run=fib/1", "16 characters"),
        ("since=yesterday", "ISO 8601"),
        ("until=2026-13-01", "ISO 8601"),
        ("since=2026-03-02&until=2026-03-01", "not be after"),
    ],
)
async def test_wrong_filter_is_400(client, query, hint):
    response = await client.get(f"/events?{query}")
    assert response.status == 400
    assert hint in response.json["errors"][0]["detail"]


async def test_live_stream_refuses_until(client):
    response = await client.get("/events?until=2026-03-01", headers={"Accept": "text/event-stream"})
    assert response.status == 400
