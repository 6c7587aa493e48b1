"""`GET /events` from a real node with a log on a real disk, through the real server."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
import trio

from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.raft import EntryKind
from slimjobs.eventlog.storage.log_reader import read_log
from slimjobs.eventlog.storage.retention import Retention
from slimjobs.eventlog.storage.store import StorageOptions
from slimjobs.http.context import ApiSettings
from slimjobs.http.routes.log import events
from slimjobs.projections.runs import tables
from tests.http.support.client import LOOPBACK, Client, running
from tests.http.support.event_client import open_event_stream
from tests.http.support.event_node import DEFINITIONS, Event, client, events_of, external, node, types
from tests.http.support.live_node import node_on_disk
from tests.http.support.memory_service import MemoryService
from tests.http.support.runs import trigger
from tests.support.nodes import slimjobs

__all__ = ["client", "external", "node"]


def on_disk(directory: Path) -> Iterator[tuple[str, str]]:
    """Every event in the log: its cursor and its type."""
    for entry in read_log(directory).entries():
        if entry.kind is EntryKind.RECORD:
            for position, event in enumerate(decode_record(entry.payload).events):
                yield f"{entry.index}.{position}", type(event).__name__


# Past events ----------------------------------------------------------------------------------------------------------


async def test_response_has_all_events_up_to_its_index(client: Client, tmp_path: Path) -> None:
    run = await trigger(client, "fib", {"Args": ["7"]})
    response = await client.get("/events")
    received = events_of(response)
    assert [(event["Index"], event["Type"]) for event in received] == [
        (index, kind)
        for index, kind in on_disk(tmp_path)
        if int(index.partition(".")[0]) <= int(response.headers["x-slimfaas-index"])
    ]
    [enqueued] = [event for event in received if event["Type"] == "RunEnqueued"]
    assert enqueued == {
        "Index": enqueued["Index"],
        "At": (await client.get(f"/job/fib/{run}")).json["InQueueTimestamp"],
        "Cause": "internal",
        "Type": "RunEnqueued",
        "Job": "fib",
        "Id": run,
        "Definition": 2,
        "Overrides": {"Args": ["7"]},
        "External": False,
        "Actor": {"Kind": "Internal", "Address": "127.0.0.1", "RequestId": enqueued["Actor"]["RequestId"]},
    }


async def test_from_and_limit_page_through_events(client: Client) -> None:
    for _ in range(3):
        await trigger(client, "fib")
    everything = events_of(await client.get("/events"))
    read: list[Event] = []
    while more := events_of(await client.get("/events?limit=2", {"Last-Event-ID": read[-1]["Index"]} if read else {})):
        assert len(more) <= 2
        read += more
    assert read[: len(everything)] == everything
    fifth = everything[5]["Index"]
    assert events_of(await client.get(f"/events?from={fifth}"))[: len(everything) - 5] == everything[5:]
    entry = fifth.partition(".")[0]
    [first, *_] = events_of(await client.get(f"/events?from={entry}"))
    assert first["Index"] == f"{entry}.0"


async def test_record_larger_than_a_page_is_complete(client: Client) -> None:
    runs = [each["Id"] for each in (await client.post("/jobs", [{"Name": "fib"}] * 1200)).json]
    received = [event["Id"] for event in events_of(await client.get("/events")) if event["Type"] == "RunEnqueued"]
    assert received == runs


async def test_future_cursor_is_empty_and_invalid_is_400(client: Client) -> None:
    assert events_of(await client.get("/events?from=1000000")) == []
    for target, headers in (
        ("/events?from=x", {}),
        ("/events?from=1.", {}),
        ("/events?limit=0", {}),
        ("/events?jobs=fib", {}),
        ("/events?job=_ab", {}),
        ("/events?job=", {}),
        ("/events", {"Last-Event-ID": "yesterday"}),
        ("/events?from=1000000", {"Accept": "text/event-stream"}),
    ):
        response = await client.get(target, headers)
        assert response.status == 400, target


async def test_job_filter_covers_all_event_kinds(client: Client) -> None:
    await trigger(client, "secret")
    run = await trigger(client, "fib")
    schedule = (await client.post("/job-schedules/fib", {"Schedule": "0 0 29 2 *"})).json["Id"]
    await client.delete(f"/job-schedules/fib/{schedule}")
    await client.delete(f"/job/fib/{run}")
    received = events_of(await client.get("/events?job=fib"))
    assert {event["Job"] for event in received} == {"fib"}
    seen = [event for event in types(received) if event not in ("RunBound", "AttemptStarted", "RunGone")]
    assert seen == [
        "DefinitionDeclared",
        "RunEnqueued",
        "RunAdmitted",
        "ScheduleAdded",
        "ScheduleRemoved",
        "RunDeleted",
    ]
    assert {event["Id"] for event in received if "Id" in event} == {run}


# External callers -----------------------------------------------------------------------------------------------------


async def test_external_caller_sees_redacted_public_events(client: Client, external: Client) -> None:
    hidden = await trigger(client, "secret", {"Args": ["hush"]})
    await client.delete(f"/job/secret/{hidden}")
    await trigger(client, "fib", {"Environments": [{"name": "KEY", "value": "hush"}]})
    await trigger(external, "fib")
    response = await external.get("/events")
    received = events_of(response)
    assert {event["Job"] for event in received} == {"fib"}
    assert types(received)[:2] == ["DefinitionDeclared", "RunEnqueued"]
    for word in (b"hush", b"secret", hidden.encode(), b"internal", b"orchestrator", b"membership"):
        assert word not in response.body, word
    assert [event.get("Cause") for event in received if event["Type"] == "RunEnqueued"] == [None, "external"]
    for target in ("/events?job=secret", "/events?job=nobody-defined-this"):
        assert (await external.get(target)).status == 403
        assert (await external.get(target, {"Accept": "text/event-stream"})).status == 403


# Following ------------------------------------------------------------------------------------------------------------


async def test_live_stream_has_new_events(client: Client) -> None:
    await trigger(client, "fib")
    async with open_event_stream(client) as followed:
        run = await trigger(client, "secret")
        received = await followed.event()
        while received.get("Job") != "secret":
            received = await followed.event()
        assert (received["Type"], received["Id"], followed.last_id) == ("RunEnqueued", run, received["Index"])


async def test_live_stream_resumes_after_last_event_id(client: Client) -> None:
    received: list[Event] = []
    headers: dict[str, str] = {}
    for round_ in range(8):
        await trigger(client, "fib")
        async with open_event_stream(client, "/events?from=1", headers) as followed:
            received += [await followed.event() for _ in range(1 + round_ % 3)]
            headers["Last-Event-ID"] = followed.last_id
    assert received == events_of(await client.get("/events"))[: len(received)]


async def test_idle_stream_sends_heartbeat_with_id(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(events, "HEARTBEAT_SECONDS", 0.02)
    async with open_event_stream(client, "/events?job=secret") as followed:
        begun = await followed.frame()
        assert begun is not None
        assert begun.fields.keys() == {"retry", "id"}
        await trigger(client, "fib")
        entry = int(events_of(await client.get("/events?job=fib"))[-1]["Index"].partition(".")[0])
        while int(followed.last_id) <= entry:
            beat = await followed.frame()
            assert beat is not None
            assert beat.fields.keys() == {"id"}
    await trigger(client, "secret")
    async with open_event_stream(client, "/events?job=secret", {"Last-Event-ID": followed.last_id}) as followed:
        assert (await followed.event())["Type"] == "RunEnqueued"


async def test_streams_end_cleanly_on_shutdown(client: Client) -> None:
    async with open_event_stream(client) as followed, open_event_stream(client, "/events?job=fib") as other:
        await followed.frame()
        await other.frame()
        client.stop.set()
        while await followed.frame():
            pass
        while await other.frame():
            pass


async def test_stream_limit_is_per_caller_kind(
    client: Client, external: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(events, "MAX_STREAMS", 2)
    async with open_event_stream(client), open_event_stream(client):
        refused = await client.get("/events")
        assert (refused.status, "retry-after" in refused.headers) == (503, True)
        async with open_event_stream(external):
            assert (await external.get("/events")).status == 200
    with trio.fail_after(10):
        while (await client.get("/events")).status == 503:
            pass


async def test_head_returns_headers_only(client: Client) -> None:
    for accept, media in (("*/*", "application/x-ndjson"), ("text/event-stream", "text/event-stream")):
        with trio.fail_after(10):
            response = await client.request("HEAD", "/events", headers={"Accept": accept})
        assert (response.status, response.headers["content-type"], response.body) == (200, media, b"")


# Slow readers, and a log that is gone ---------------------------------------------------------------------------------


async def test_stalled_client_buffers_nothing(service: MemoryService, external_client: Client) -> None:
    service.event = b'"%s"' % (b"x" * 100_000)
    async with await external_client.connect() as stream:
        await stream.send_all(b"GET /events HTTP/1.1\r\nhost: test\r\naccept: text/event-stream\r\n\r\n")
        received = -1
        while received < service.pages_sent:
            received = service.pages_sent
            await trio.sleep(0.2)
        assert 0 < received < 200
        external_client.stop.set()


async def test_job_filter_covers_remembered_runs(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tables, "TOMBSTONES_KEPT", 5)
    for _ in range(10):
        await client.delete(f"/job/fib/{await trigger(client, 'fib')}")
    gone = await client.get("/events?job=fib&from=1")
    assert (gone.status, "the job is not known" in gone.json["detail"]) == (410, True)
    known = events_of(await client.get("/events?job=fib"))
    assert types(known).count("RunEnqueued") in (4, 5)
    assert int(known[0]["Index"].partition(".")[0]) >= gone.json["Oldest"]
    everything = events_of(await client.get("/events?from=1"))
    assert types(everything).count("RunEnqueued") == 10
    assert [event for event in everything if event in known] == known


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("query", ["job=fib", "job=fib&from=0", "job=rare"])
async def test_incomplete_response_has_header(client, monkeypatch, query):
    monkeypatch.setattr(tables, "TOMBSTONES_KEPT", 5)
    await trigger(client, "fib")
    assert "x-slimfaas-complete-from" not in (await client.get("/events?job=other")).headers
    for _ in range(10):
        await client.delete(f"/job/fib/{await trigger(client, 'fib')}")
    oldest = (await client.get("/events?job=fib&from=1")).json["Oldest"]
    response = await client.get(f"/events?{query}")
    assert (response.status, response.headers["x-slimfaas-complete-from"]) == (200, str(oldest))
    assert "x-slimfaas-complete-from" not in (await client.get("/events")).headers
    assert "x-slimfaas-complete-from" not in (await client.get(f"/events?job=fib&from={oldest}")).headers


async def test_lagging_disk_ends_at_written_index(service: MemoryService, external_client: Client) -> None:
    service.index, service.unwritten = 9, 4
    assert len(events_of(await external_client.get("/events?consistency=stale&from=1"))) == 5


@pytest.mark.slow
async def test_compacted_cursor_reports_oldest_index(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("slimjobs.core.node.event_feed.feed.CACHE_SECONDS", 0)  # or the first page may still be served
    settings = MachineSettings(snapshot_interval_entries=20)
    options = StorageOptions(Retention(bytes=0), segment_bytes=1_500_000)
    async with (
        node_on_disk(tmp_path, DEFINITIONS, settings, options) as node,
        running(node, ApiSettings(trusted_networks=LOOPBACK)) as client,
        open_event_stream(client, "/events?from=1") as slow,
    ):
        first = 0
        with trio.fail_after(60):
            while first <= 1:
                for _ in range(20):
                    await trigger(client, "secret", {"Args": ["x" * 50_000]})
                first = read_log(tmp_path).stat().first_index
        shown: list[Event] = []
        while "Index" in (received := await slow.event()):
            shown.append(received)
        assert 0 < int(shown[-1]["Index"].partition(".")[0]) < first
        assert (received["status"], received["type"]) == (410, "urn:slimjobs:problem:events-gone")
        assert await slow.frame() is None

        response = await client.get("/events?from=1")
        assert (response.status, response.json["Oldest"]) == (410, read_log(tmp_path).stat().first_index)
        assert events_of(await client.get("/events"))[0]["Index"] == f"{response.json['Oldest']}.0"


@pytest.mark.slow
async def test_cli_reports_missing_events(client, monkeypatch):
    monkeypatch.setattr(tables, "TOMBSTONES_KEPT", 5)
    for _ in range(10):
        await client.delete(f"/job/fib/{await trigger(client, 'fib')}")
    url = f"http://127.0.0.1:{client.port}"
    ended = await trio.to_thread.run_sync(slimjobs, "events", "--job", "fib", "--url", url)
    assert (ended.returncode, "RunEnqueued" in ended.stdout) == (0, True)
    assert ended.stderr.startswith("slimjobs: incomplete: events before index")
