"""The routes of the history, over TCP, in front of a node with a real log and a real store."""

import csv
import io
import json
import threading
from contextlib import AsyncExitStack

import msgspec
import pytest
import trio

from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.core.decide.errors import Unavailable
from slimjobs.core.node.history import live
from slimjobs.core.node.history.api import TOO_SLOW, HistoryRefused, HistoryTimeout, HistoryUnavailable, NoHistory
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.core.ports import OutputUnavailable
from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.routes.runs import history_lists
from slimjobs.projections.history.views import HistoryGap, HistoryStart
from slimjobs.projections.runs import tables
from tests.http.support.client import TRUSTING, Client, running, until_closed
from tests.http.support.live_node import node_with_history
from tests.http.support.runs import started, until

DEFINITIONS = [
    ("default", Definition()),
    ("brief", Definition(image="a:1", visibility=Visibility.PUBLIC, ttl_seconds_after_finished=0)),
    ("slow", Definition(image="b:1", visibility=Visibility.PUBLIC, number_parallel_job=1)),
]
CSV = {"accept": "text/csv"}
NDJSON = {"accept": "application/x-ndjson"}


@pytest.fixture
async def node(tmp_path, orchestrator, monkeypatch):
    monkeypatch.setattr(tables, "MIN_LISTED_SECONDS", 0)  # a TTL of 0 then takes effect at once
    async with node_with_history(tmp_path / "data", DEFINITIONS, orchestrator) as started:
        # The routes of live runs do without the history until the store has been built.
        await started.history.read(lambda history: history.last_ended(), viewer=ADMINISTRATOR)
        yield started


@pytest.fixture
async def client(node):
    async with running(node, TRUSTING) as started:
        yield started


async def expired_run(client, orchestrator, exit_code, *args):
    run = await started(client, "brief", {"Args": args})
    orchestrator.end(parse_run_id(run), exit_code)
    await until(client, f"/job/brief/{run}", lambda response: response.status == 404)
    return run


async def queue(client, count):
    """The ids of new runs of `slow`, newest first."""
    accepted = await client.post("/jobs", [{"Name": "slow", "Args": [str(at)]} for at in range(count)])
    return [each["Id"] for each in reversed(accepted.json)]


async def ids(client, query):
    response = await client.get(f"/runs?{query}")
    assert response.status == 200, response.body
    return [each["Id"] for each in response.json]


def csv_of(response):
    return list(csv.DictReader(io.StringIO(response.body.decode(), newline="")))


class FaultyHistory:
    """Passes each result of the real store, with its number, through `fault`."""

    revision = 0

    def __init__(self, real, fault):
        self.real, self.fault, self.reads = real, fault, 0

    async def read(self, query, **options):
        self.reads += 1
        return await self.fault(self.reads, await self.real.read(query, **options))


async def test_expired_run_stays_in_history(client, orchestrator):
    run = await expired_run(client, orchestrator, 3, "x")
    listed = await client.get("/runs?status=failed")
    assert listed.headers["x-slimfaas-history-from"] == "0"
    [item] = listed.json
    assert (item["Id"], item["Job"], item["Args"], item["Image"], item["ExitCode"]) == (run, "brief", ["x"], "a:1", 3)
    assert (item["Caller"]["Kind"], item["Caller"]["Address"]) == ("Internal", "127.0.0.1")
    detail = (await client.get(f"/runs/{run}")).json
    assert item.items() <= detail.items()
    assert [(each["Number"], each["ExitCode"]) for each in detail["AttemptList"]] == [(1, 3)]
    assert detail["Events"][0]["Caller"] == item["Caller"]
    assert detail["WaitMilliseconds"] == item["StartTimestamp"] - item["InQueueTimestamp"]
    assert detail["Definition"]["Args"] == ["x"]


async def test_live_runs_have_the_values_of_the_job_list(client):
    await started(client, "slow")
    await queue(client, 3)
    live = {each["Id"]: each for each in (await client.get("/job/slow")).json}
    items = (await client.get("/runs")).json
    assert [each["PositionInQueue"] for each in items] == [3, 2, 1, -1]
    assert all(live[each["Id"]].items() <= each.items() for each in items)
    waiting = (await client.get(f"/runs/{items[2]['Id']}")).json
    assert (waiting["PositionInQueue"], waiting["WaitMilliseconds"]) == (1, -1)
    assert [(each["Kind"], each["Until"]) for each in waiting["Waits"]] == [("Cap", -1)]


async def test_old_routes_point_to_history(client, orchestrator):
    run = await expired_run(client, orchestrator, 1)
    path = f"/job/brief/{run}"
    for response in (await client.get(path), await client.get(f"{path}/logs"), await client.delete(path)):
        assert (response.status, response.json["History"]) == (404, f"/runs/{run}")
        assert f"/runs/{run}" in response.json["detail"]
    for target in (f"/job/slow/{run}", f"/job/brief/{'a' * 16}"):
        assert "History" not in (await client.get(target)).json


async def test_last_ended_stays_after_ttl(client, orchestrator, node):
    await expired_run(client, orchestrator, 0)
    run = await expired_run(client, orchestrator, 1)
    [brief] = [each for each in (await client.get("/jobs/status")).json["Definitions"] if each["Name"] == "brief"]
    assert (brief["LastEnded"]["Id"], brief["LastEnded"]["Status"]) == (run, "Failed")
    node.history = NoHistory()
    assert (await client.get("/jobs/status")).status == 200


async def test_filters(client, orchestrator):
    failed = await expired_run(client, orchestrator, 1, "100%_sure")
    succeeded = await expired_run(client, orchestrator, 0, "100 is sure")
    schedule = (await client.post("/job-schedules/slow", {"Schedule": "0 0 29 2 *"})).json["Id"]
    scheduled = (await client.post(f"/job-schedules/slow/{schedule}/run")).json["Id"]
    first = (await client.get(f"/runs/{failed}")).json
    for query, expected in {
        "": [scheduled, succeeded, failed],
        "job=BRIEF": [succeeded, failed],
        "job=unknown": [],
        "status=Failed,succeeded": [succeeded, failed],
        f"reason={first['Reason']}": [failed],
        f"from={first['FinishTimestamp'] + 1}": [scheduled, succeeded],
        f"to={first['InQueueTimestamp'] + 1}": [failed],
        "from=2020-01-01&to=2020-01-02T00:00+01:00": [],
        f"activeAt={first['StartTimestamp']}": [failed],
        f"schedule={schedule}": [scheduled],
        "caller=127.0.0.1&job=slow": [scheduled],
        "caller=127.0.0.2": [],
        "q=0%25_S": [failed],
        "q=%27%20OR%201=1--": [],
    }.items():
        assert await ids(client, query) == expected, query


async def test_pages_keep_filters_and_skip_newer_runs(client, orchestrator):
    await expired_run(client, orchestrator, 0)
    expected, found, target = await queue(client, 7), [], "/runs?job=slow&limit=3"
    while target:
        response = await client.get(target)
        found += [each["Id"] for each in response.json]
        target = response.headers.get("link", "<>")[1:].partition(">")[0]
        await queue(client, 1)
    assert found == expected


async def test_exports_have_all_rows(client):
    expected = await queue(client, 2 * history_lists.EXPORT_PAGE_ROWS + 1)
    as_csv, as_lines = await client.get("/runs", CSV), await client.get("/runs", NDJSON)
    assert [row["Id"] for row in csv_of(as_csv)] == expected
    assert [json.loads(line)["Id"] for line in as_lines.body.splitlines()] == expected
    for response in (as_csv, as_lines):
        assert response.headers["x-slimfaas-history-from"] == "0"
        assert "link" not in response.headers
    assert [row["Id"] for row in csv_of(await client.get("/runs?format=csv&limit=300"))] == expected[:300]
    assert (await client.get("/runs?job=brief", CSV)).body.count(b"\n") == 1
    assert (await client.request("HEAD", "/runs", headers=CSV)).status == 200


async def test_format_follows_accept(client):
    for accept, media in {
        "*/*": "application/json",
        "text/html,*/*;q=0.8": "application/json",
        "text/csv;q=0.5, application/json": "application/json",
        "*/*, text/csv; charset=utf-8": "text/csv; charset=utf-8",
        "text/*": "text/csv; charset=utf-8",
    }.items():
        assert (await client.get("/runs", {"accept": accept})).headers["content-type"] == media, accept
    assert (await client.get("/runs", {"accept": "text/html"})).status == 406


async def time_out(number, result):
    if number == 2:
        raise HistoryTimeout("Too slow.")
    return result


async def drop_oldest(number, result):
    return msgspec.structs.replace(result, start=HistoryStart(9, 5000)) if number > 1 else result


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("form", "marker"), [("csv", b"ERROR: This export is incomplete"), ("ndjson", b'"status":503')]
)
@pytest.mark.parametrize("fault", [time_out, drop_oldest])
async def test_broken_export_does_not_look_complete(client, node, fault, form, marker):
    await queue(client, history_lists.EXPORT_PAGE_ROWS + 1)
    node.history = FaultyHistory(node.history, fault)
    async with await client.connect() as stream:
        await stream.send_all(f"GET /runs?format={form} HTTP/1.1\r\nhost: x\r\n\r\n".encode())
        received = await until_closed(stream)
    assert received.startswith(b"HTTP/1.1 200 ")
    assert marker in received.rstrip().rpartition(b"\n")[2]
    assert not received.endswith(b"0\r\n\r\n")


async def test_exports_are_limited_and_end_with_their_client(client, node):
    async def stall(number, result):
        if result.next is None:
            await trio.sleep_forever()
        return result

    await queue(client, history_lists.EXPORT_PAGE_ROWS + 1)
    node.history = FaultyHistory(node.history, stall)
    async with AsyncExitStack() as streams:
        for _ in range(history_lists.MAX_CONCURRENT_EXPORTS):
            stream = await streams.enter_async_context(await client.connect())
            await stream.send_all(b"GET /runs?format=csv HTTP/1.1\r\nhost: x\r\n\r\n")
            assert (await stream.receive_some()).startswith(b"HTTP/1.1 200 ")
        assert "exports are already running" in (await client.get("/runs", CSV)).json["detail"]
        assert (await client.get("/runs?limit=1")).status == 200
        assert (await client.post("/job/slow")).status == 202
    await until(client, "/runs?format=csv&limit=1", lambda response: response.status == 200)


@pytest.mark.slow
async def test_slow_query_is_cancelled_while_others_are_served(client, monkeypatch):
    started, release, real = [], threading.Event(), HistoryReader.changes

    def slow(reader, *arguments):
        started.append(reader)
        release.wait(10)
        return real(reader, *arguments)

    async def get_slow():
        response = await Client(client.port, client.stop, validated=True, address="127.0.0.9").get("/changes")
        details.append((response.status, response.json["detail"]))

    details = []
    monkeypatch.setattr(HistoryReader, "changes", slow)
    monkeypatch.setattr(live, "QUERY_SECONDS", 1.0)
    async with trio.open_nursery() as nursery:
        for _ in range(live.READERS + 1):
            nursery.start_soon(get_slow)
        await until(client, "/health", lambda _: started)
        assert (await client.post("/job/slow")).status == 202
        assert len(await ids(client, "")) == 1  # external callers cannot occupy all readers
        assert (len(started), details) == (1, [])
    release.set()
    assert details == [(503, TOO_SLOW)] * (live.READERS + 1)


async def test_store_errors_are_503(client, node):
    for error in (HistoryTimeout("Too slow."), HistoryUnavailable("Rebuilding."), HistoryRefused(Unavailable())):

        async def fail(number, result, error=error):
            raise error

        real, node.history = node.history, FaultyHistory(node.history, fail)
        for target in (
            "/runs",
            "/runs?format=csv",
            f"/runs/{'a' * 16}",
            f"/runs/{'a' * 16}/logs",
            "/stats",
            "/changes",
        ):
            response = await client.get(target)
            assert (response.status, response.json["detail"]) == (503, str(error))
        node.history = real


async def test_bad_input_names_the_accepted_forms(client):
    for target, text in {
        "/runs?from=yesterday": "ISO 8601",
        "/runs?activeAt=1772330400": "Unix milliseconds",
        "/runs?from=2026-03-02&to=2026-03-01": "must not be after",
        "/runs?status=Broken": "Succeeded, Failed",
        "/runs?schedule=nightly": "the id of a schedule",
        "/runs?job=": "the name of a job",
        "/runs?job=-ab": "1 to 52 characters",
        "/runs?q=": "a text of 1 to",
        "/runs?q=%00": "without NUL",
        "/runs?limit=1001": "from 1 to 1000",
        "/runs?continue=-1": "Link header",
        f"/runs?continue={'9' * 30}": "Link header",
        "/runs?format=xml": "json, csv, ndjson",
        "/runs?activeat=0": "did you mean 'activeAt'",
        "/runs?job=brief&job=slow": "given twice",
        f"/runs/{'a' * 16}?wait=1": "unknown parameter",
        f"/runs/{'a' * 16}/logs?attempt=0": "a whole number",
        "/stats?step=0": "5m",
        "/stats?step=367d": "366d",
        "/stats?sum=all": "one of jobs, steps",
        "/stats?caller=x": "unknown parameter",
        "/changes?kind=Run": "Definition, Schedule",
    }.items():
        response = await client.get(target)
        assert response.status == 400, target
        assert text in response.json["errors"][0]["detail"], target


async def test_unknown_run_says_where_history_begins(client, node):
    async def begin_later(number, result):
        return msgspec.structs.replace(result, start=HistoryStart(9, 1_772_330_400_000, partial=True))

    node.history = FaultyHistory(node.history, begin_later)
    response = await client.get(f"/runs/{'a' * 16}")
    assert response.status == 404
    assert "begins at 2026-03-01T02:00:00.000Z" in response.json["detail"]
    for each in (response, await client.get("/runs"), await client.get("/changes", CSV)):
        assert each.headers["x-slimfaas-history-from"] == "1772330400000"
        assert each.headers["x-slimfaas-history-partial"] == "true"
    assert "16 characters" in (await client.get("/runs/none")).json["detail"]


@pytest.mark.parametrize("query", ["", "&dryRun=true"])
async def test_bulk_retry_says_what_the_history_lacks(client, node, query):
    start = HistoryStart(9, 7000, gaps=(HistoryGap(end=3, to_ms=2000), HistoryGap(5, 4000, end=9, to_ms=7000)))

    async def with_gaps(number, result):
        return msgspec.structs.replace(result, start=start)

    node.history = FaultyHistory(node.history, with_gaps)
    headers = (await client.post(f"/runs/retry?status=Failed{query}")).headers
    assert (headers["x-slimfaas-history-from"], headers["x-slimfaas-history-gaps"]) == ("7000", "0-2000,4000-7000")


async def test_output_is_live_then_kept(client, orchestrator):
    run = await started(client, "brief")
    live = await client.get(f"/runs/{run}/logs?tail=5&attempt=1")
    assert (live.headers["x-slimfaas-output"], live.body.split()[1:]) == ("live", [b"1", b"5", b"False"])
    orchestrator.written = b"x" * 5000 + b"\nwhy\n"
    orchestrator.end(parse_run_id(run), 1)
    kept = await until(
        client, f"/runs/{run}/logs", lambda response: response.headers.get("x-slimfaas-output") == "kept"
    )
    assert orchestrator.written.endswith(kept.body)
    assert (kept.headers["x-slimfaas-attempt"], kept.headers["x-slimfaas-truncated"]) == ("1", "true")
    assert (await client.get(f"/runs/{run}/logs?tail=1")).body == b"why\n"
    assert "no attempt 2" in (await client.get(f"/runs/{run}/logs?attempt=2")).json["detail"]


async def test_kept_output_replaces_unreachable_output(client, orchestrator, monkeypatch):
    failed = await started(client, "slow")
    orchestrator.written = b"why\n"
    orchestrator.end(parse_run_id(failed), 1)
    await until(client, f"/runs/{failed}", lambda response: response.json["AttemptList"][0]["OutputKept"])
    active = await started(client, "slow")

    def unreachable(*_):
        raise OutputUnavailable("the kubelet is down")

    monkeypatch.setattr(orchestrator, "output", unreachable)
    assert (await client.get(f"/runs/{failed}/logs")).body == b"why\n"
    assert f"/runs/{failed}/logs" in (await client.get(f"/job/slow/{failed}/logs")).json["detail"]
    assert (await client.get(f"/runs/{active}/logs")).status == 503


@pytest.mark.parametrize("kind", OrchestratorKind)
async def test_advice_for_expired_output_fits_the_orchestrator(node, orchestrator, kind):
    for_pods, for_runners = {"TtlSecondsAfterFinished", "log store"}, {"runner", "StoreOutputDays"}
    async with running(node, msgspec.structs.replace(TRUSTING, orchestrator=kind)) as client:
        response = await client.get(f"/runs/{await expired_run(client, orchestrator, 0)}/logs")
    assert response.status == 404
    assert response.json["detail"].startswith("The output is gone. ")
    named = {each for each in for_pods | for_runners if each in response.json["detail"]}
    assert named == (for_pods if kind is OrchestratorKind.KUBERNETES else for_runners)


async def test_missing_output_says_why(client, orchestrator):
    succeeded = await expired_run(client, orchestrator, 0)
    deleted, queued, _ = await queue(client, 3)
    await client.delete(f"/job/slow/{deleted}")
    for run, text in {succeeded: "KeepFailedOutputBytes", queued: "is Queued", deleted: "never started"}.items():
        response = await client.get(f"/runs/{run}/logs")
        assert response.status == 404
        assert text in response.json["detail"]


async def test_stats(client, orchestrator):
    for exit_code in (0, 0, 1):
        await expired_run(client, orchestrator, exit_code)
    for query, step in (("", 3_600_000), ("step=5m&job=brief", 300_000), ("from=0&step=1d", 86_400_000)):
        steps = (await client.get(f"/stats?{query}")).json
        assert [sum(each[key] for each in steps) for key in ("Succeeded", "Failed", "Deleted")] == [2, 1, 0]
        assert {(each["Job"], each["To"] - each["From"]) for each in steps} == {("brief", step)}
        assert steps[0]["RunMilliseconds"]["P50"] <= steps[0]["RunMilliseconds"]["Max"]
    for summed_over, job in (("jobs", ""), ("steps", "brief")):
        (row,) = (await client.get(f"/stats?step=366d&sum={summed_over}")).json
        assert (row["Job"], row["Succeeded"], row["Failed"], row["RunMilliseconds"]) == (job, 2, 1, None)
    assert (await client.get("/stats?job=slow")).json == (await client.get("/stats?to=2020-01-01")).json == []


async def test_changes(client):
    schedule = (await client.post("/job-schedules/slow", {"Schedule": "0 0 1 1 *"})).json["Id"]
    await client.post(f"/job-schedules/slow/{schedule}/pause", headers={"x-request-id": "=cmd"})
    await client.delete(f"/job-schedules/slow/{schedule}")
    changes = (await client.get("/changes?kind=schedule&caller=127.0.0.1")).json
    assert [(each["Name"], each["Action"]) for each in changes] == [
        (schedule, each) for each in ("Removed", "Paused", "Added")
    ]
    assert {"Field": "Expression", "From": None, "To": "0 0 1 1 *"} in changes[2]["Fields"]
    rows = csv_of(await client.get("/changes?job=slow", CSV))
    assert [row["RequestId"] for row in rows if row["Action"] == "Paused"] == ["'=cmd"]
    assert ("Definition", "Image", "b:1") in {(row["Kind"], row["Field"], row["To"]) for row in rows}
    page = await client.get("/changes?kind=Schedule&limit=2")
    assert page.json + (await client.get(page.headers["link"][1:].partition(">")[0])).json == changes


async def test_external_caller_sees_no_actor_and_no_secret(client, orchestrator):
    run = await started(client, "brief")
    orchestrator.end(parse_run_id(run), 1, detail='secret "db-password" not found')
    await until(client, f"/job/brief/{run}", lambda response: response.status == 404)
    await client.post("/job-schedules/brief", {"Schedule": "0 0 1 1 *"})
    external = Client(client.port, client.stop, validated=True, address="127.0.0.9")
    assert b"db-password" in (await client.get(f"/runs/{run}")).body
    for target in (
        "/runs",
        "/runs?format=csv",
        "/runs?format=ndjson",
        f"/runs/{run}",
        "/changes",
        "/changes?format=csv",
    ):
        response = await external.get(target)
        assert b"brief" in response.body
        assert b"127.0.0.1" in (await client.get(target)).body
        assert not [
            text for text in (b"127.0.0.1", b"Internal", b'"internal"', b"db-password") if text in response.body
        ], target
    for target in ("/runs?caller=127.0.0.1", "/changes?caller=nobody"):
        assert (await external.get(target)).status == 403
