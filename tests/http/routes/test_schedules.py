"""Schedules over REST with the real node: the examples of SlimFaas, what is refused, and what becomes of instants."""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final
from unittest.mock import ANY

import pytest
import trio
import trio.testing

from slimjobs.core.machine.inputs import Now
from slimjobs.core.ports import ObservedAttempt, Phase
from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.eventlog.events.runs import RunId, parse_run_id
from slimjobs.http.context import ApiSettings
from tests.http.support.client import LOOPBACK, Client, Response, running
from tests.http.support.live_node import FakeOrchestrator, LiveNode, live_node, node_with_history
from tests.http.support.runs import until, until_status

FIBONACCI: Final = Definition(
    image="fibonacci:1", images_whitelist=("fibonacci:*",), visibility=Visibility.PUBLIC, number_parallel_job=2
)
SECRET: Final = Definition(image="secret:1")
MIDNIGHT: Final = int(datetime(2026, 3, 1, tzinfo=UTC).timestamp() * 1000)
MINUTE: Final = 60_000


class WallClock:
    """A clock whose wall time stands still just before midnight, until a test changes it.

    Its monotonic time runs by itself.
    """

    def __init__(self) -> None:
        self._at_ms = MIDNIGHT - 500

    def now(self) -> Now:
        return Now(self._at_ms, int(trio.current_time() * 1e9))

    def advance(self, milliseconds: int) -> None:
        self._at_ms += milliseconds

    def advance_to_midnight(self) -> None:
        self._at_ms = MIDNIGHT


@pytest.fixture
def wall() -> WallClock:
    return WallClock()


@pytest.fixture
async def live(wall: WallClock) -> AsyncIterator[LiveNode]:
    async with live_node([("default", Definition()), ("fibonacci", FIBONACCI), ("secret", SECRET)], clock=wall) as node:
        yield node


@pytest.fixture
async def client(live: LiveNode) -> AsyncIterator[Client]:
    async with running(live.node, ApiSettings(trusted_networks=LOOPBACK)) as client:
        yield client


@pytest.fixture
async def external(live: LiveNode) -> AsyncIterator[Client]:
    async with running(live.node, ApiSettings()) as client:
        yield client


async def add_schedule(client: Client, body: Any, job: str = "fibonacci") -> str:
    """Create a schedule. Returns its path."""
    response = await client.post(f"/job-schedules/{job}", body)
    assert response.status == 201, response.body
    assert response.headers["location"] == f"/job-schedules/{job}/{response.json['Id']}"
    return response.headers["location"]


async def shown(client: Client, location: str) -> Any:
    """A schedule as the list of its job shows it."""
    name, schedule = location.split("/")[2:]
    [row] = [row for row in (await client.get(f"/job-schedules/{name}")).json if row["Id"] == schedule]
    return row


async def fires(client: Client, location: str, count: int) -> list[Any]:
    """The outcomes of its instants, as soon as there are this many rows."""
    listed = await until(client, f"{location}/fires", lambda response: len(response.json["Fires"]) >= count)
    return list(listed.json["Fires"])


def run_of(text: str) -> RunId:
    run = parse_run_id(text)
    assert run is not None
    return run


def pointers(response: Response) -> set[str]:
    assert response.status == 400, response.body
    return {error["pointer"] for error in response.json["errors"]}


# Examples from SlimFaas' documentation --------------------------------------------------------------------------------


async def test_documented_slimfaas_requests(client: Client) -> None:
    daily = await client.post("/job-schedules/fibonacci", b'{"Schedule":"0 0 * * *","Args":["42"]}')
    weekly = await client.post("/job-schedules/fibonacci", b'{"Schedule":"0 0 * * 0","Args":["42"]}')
    assert (daily.status, weekly.status) == (201, 201)
    rows = (await client.get("/job-schedules/fibonacci")).json
    assert [{key: row[key] for key in ("Id", "Name", "Schedule", "Args")} for row in rows] == [
        {"Id": daily.json["Id"], "Name": "fibonacci", "Schedule": "0 0 * * *", "Args": ["42"]},
        {"Id": weekly.json["Id"], "Name": "fibonacci", "Schedule": "0 0 * * 0", "Args": ["42"]},
    ]
    gone = await client.delete(f"/job-schedules/fibonacci/{daily.json['Id']}")
    assert (gone.status, gone.body) == (204, b"")
    assert not {"content-length", "content-type"} & set(gone.headers)
    assert [row["Id"] for row in (await client.get("/job-schedules/fibonacci")).json] == [weekly.json["Id"]]
    assert (await client.delete(f"/job-schedules/fibonacci/{daily.json['Id']}")).status == 404


async def test_list_shows_settings_and_next_time(client: Client) -> None:
    body = {
        "schedule": "@daily",
        "timeZone": "Europe/Paris",
        "concurrencyPolicy": "Forbid",
        "startingDeadlineSeconds": 0,
        "image": "fibonacci:2",
        "dependsOn": ["db"],
        "environments": [{"name": "LEVEL", "value": "debug"}],
        "backoffLimit": 3,
    }
    location = await add_schedule(client, body)
    assert await shown(client, location) == {
        "Id": location.rpartition("/")[2],
        "Name": "fibonacci",
        "Schedule": "@daily",
        "NextExecutionTimestamp": MIDNIGHT + 23 * 60 * MINUTE,
        "LastExecutionTimestamp": -1,
        "Source": "Api",
        "TimeZone": "Europe/Paris",
        "Paused": False,
        "ConcurrencyPolicy": "Forbid",
        "StartingDeadlineSeconds": 0,
        "Args": None,
        "Image": "fibonacci:2",
        "DependsOn": ["db"],
        "Environments": [{"name": "LEVEL", "value": "debug"}],
        "BackoffLimit": 3,
        "LastOutcome": None,
    }
    [row] = [row for row in (await client.get("/jobs/status")).json["Definitions"] if row["Name"] == "fibonacci"]
    assert row["Schedules"] == [await shown(client, location)]
    assert (await client.get("/job-schedules/nobody")).json == []


async def test_location_shows_the_new_schedule(client: Client) -> None:
    await add_schedule(client, {"Schedule": "@hourly"})
    location = await add_schedule(client, {"Schedule": "@daily", "Args": ["42"]})
    response = await client.get(location)
    assert (response.status, response.json) == (200, await shown(client, location) | {"Version": ANY})
    head = await client.request("HEAD", location)
    assert (head.status, head.body, head.headers["content-length"]) == (200, b"", str(len(response.body)))
    await client.delete(location)
    gone = await client.get(location)
    assert (gone.status, gone.json["type"]) == (404, "urn:slimjobs:problem:unknown-schedule")


# Refusals -------------------------------------------------------------------------------------------------------------


async def test_all_errors_are_reported_together(client: Client) -> None:
    body = {
        "Schedule": "0 0 31 2 *",
        "TimeZone": "Europe/Pariss",
        "ConcurrencyPolicy": "always",
        "StartingDeadlineSeconds": -1,
        "Paused": "no",
        "Argz": [],
        "BackoffLimit": "three",
    }
    assert pointers(await client.post("/job-schedules/fibonacci", body)) == {f"/{key}" for key in body}
    assert pointers(await client.post("/job-schedules/fibonacci", {"Args": []})) == {""}
    assert (await client.get("/job-schedules/fibonacci")).json == []


async def test_overrides_are_validated_like_a_trigger(client: Client) -> None:
    body = {"Schedule": "* * * * *", "Image": "evil:1", "Argz": []}
    assert pointers(await client.post("/job-schedules/fibonacci", body)) == {"/Image", "/Argz"}


@pytest.mark.parametrize(
    ("expression", "column"), [("* * * *", 8), ("60 * * * *", 1), ("0 0 * * L", 9), ("@every 5m", 1), ("0 0 1-", 7)]
)
async def test_invalid_expression_reports_column(client: Client, expression: str, column: int) -> None:
    response = await client.post("/job-schedules/fibonacci", {"Schedule": expression})
    [error] = response.json["errors"]
    assert f"(column {column} of the expression)" in error["detail"]


async def test_unknown_ids_and_methods(client: Client) -> None:
    location = await add_schedule(client, {"Schedule": "* * * * *"})
    for method, target, status in (
        ("DELETE", "/job-schedules/fibonacci/0", 404),
        ("DELETE", location.replace("fibonacci", "web"), 404),
        ("GET", "/job-schedules/fibonacci/0", 404),
        ("GET", location.replace("fibonacci", "web"), 404),
        ("GET", f"{location}?form=1", 400),
        ("POST", "/job-schedules/fibonacci/aaaaaaaaaaaaaaaa/pause", 404),
        ("GET", "/job-schedules/fibonacci/aaaaaaaaaaaaaaaa/fires", 404),
        ("POST", "/job-schedules/a_b", 400),
        ("GET", f"{location}/fires?limit=0", 400),
        ("GET", f"{location}/fires?form=1", 400),
        ("PUT", "/job-schedules/fibonacci", 405),
        ("PATCH", "/job-schedules/fibonacci", 405),
    ):
        response = await client.request(method, target)
        assert response.status == status, (method, target, response.body)
        assert response.headers["content-type"] == "application/problem+json"


async def test_private_schedules_are_403_for_external_caller(client: Client, external: Client) -> None:
    location = await add_schedule(client, {"Schedule": "* * * * *"}, "secret")
    for method, target in (
        ("POST", "/job-schedules/secret"),
        ("GET", "/job-schedules/secret"),
        ("GET", location),
        ("GET", "/job-schedules/secret/0"),
        ("DELETE", location),
        ("DELETE", "/job-schedules/secret/0"),
        ("POST", f"{location}/pause"),
        ("POST", f"{location}/resume"),
        ("POST", f"{location}/run"),
        ("GET", f"{location}/fires"),
        ("GET", "/job-schedules/secret/0/fires"),
    ):
        response = await external.request(method, target, b'{"Schedule": "x"}' if method == "POST" else b"")
        assert response.status == 403, (method, target, response.body)
    assert (await shown(client, location))["Paused"] is False


async def test_external_caller_sees_no_variable_values(client: Client, external: Client) -> None:
    variables = [{"name": "TOKEN", "value": "hidden"}]
    location = await add_schedule(client, {"Schedule": "* * * * *", "Environments": variables})
    assert (await shown(external, location))["Environments"] == [{"name": "TOKEN"}]


async def test_idempotency_key_creates_one_schedule(client: Client) -> None:
    headers = {"idempotency-key": "k"}
    first = await client.post("/job-schedules/fibonacci", {"Schedule": "@daily"}, headers=headers)
    again = await client.post("/job-schedules/fibonacci", {"Schedule": "@daily"}, headers=headers)
    other = await client.post("/job-schedules/fibonacci", {"Schedule": "@hourly"}, headers=headers)
    assert (first.status, again.status, other.status) == (201, 201, 422)
    assert first.json == again.json
    assert again.headers["idempotent-replayed"] == "true"
    assert len((await client.get("/job-schedules/fibonacci")).json) == 1


# Firing ---------------------------------------------------------------------------------------------------------------


async def test_schedule_fires_and_lists_the_outcome(client: Client, live: LiveNode, wall: WallClock) -> None:
    location = await add_schedule(client, {"Schedule": "* * * * *", "Args": ["42"]})
    wall.advance_to_midnight()
    [fire] = await fires(client, location, 1)
    assert (fire["Instant"], fire["Until"], fire["Count"], fire["Outcome"]) == (MIDNIGHT, MIDNIGHT, 1, "Fired")
    assert 0 <= fire["LateMilliseconds"] < 1000
    run = (await client.get(f"/job/fibonacci/{fire['Id']}")).json
    assert run["Definition"]["Args"] == ["42"]
    row = await shown(client, location)
    assert (row["LastExecutionTimestamp"], row["NextExecutionTimestamp"]) == (MIDNIGHT, MIDNIGHT + MINUTE)


async def test_clock_jump_respects_starting_deadline(client: Client, wall: WallClock) -> None:
    location = await add_schedule(client, {"Schedule": "0 * * * *", "StartingDeadlineSeconds": 60})
    wall.advance_to_midnight()
    await fires(client, location, 1)
    wall.advance(150 * MINUTE)
    skipped, _ = await fires(client, location, 2)
    assert (skipped["Outcome"], skipped["Reason"], skipped["Count"]) == ("Skipped", "Deadline", 2)
    assert skipped["Until"] == MIDNIGHT + 120 * MINUTE


async def test_forbid_policy_prevents_overlap(client: Client, live: LiveNode, wall: WallClock) -> None:
    location = await add_schedule(client, {"Schedule": "* * * * *", "ConcurrencyPolicy": "Forbid"})
    wall.advance_to_midnight()
    [first] = await fires(client, location, 1)
    wall.advance(MINUTE)
    skipped, _ = await fires(client, location, 2)
    assert (skipped["Outcome"], skipped["Reason"]) == ("Skipped", "Overlap")
    await until_status(client, f"/job/fibonacci/{first['Id']}", "Running")
    live.orchestrator.move(run_of(first["Id"]), Phase.SUCCEEDED, ObservedAttempt(1, 1, 2, 0))
    await until_status(client, f"/job/fibonacci/{first['Id']}", "Succeeded")
    wall.advance(MINUTE)
    assert (await fires(client, location, 3))[0]["Outcome"] == "Fired"


@pytest.mark.slow
async def test_replace_policy_deletes_previous_run(client: Client, wall: WallClock) -> None:
    location = await add_schedule(client, {"Schedule": "* * * * *", "ConcurrencyPolicy": "Replace"})
    wall.advance_to_midnight()
    [first] = await fires(client, location, 1)
    wall.advance(MINUTE)
    second, before = await fires(client, location, 2)
    assert (second["Outcome"], before["Outcome"], before["Id"]) == ("Fired", "Replaced", first["Id"])
    assert (await client.get(f"/job/fibonacci/{first['Id']}")).status == 404


async def test_pause_skips_and_resume_fires(client: Client, wall: WallClock) -> None:
    location = await add_schedule(client, {"Schedule": "* * * * *", "Paused": True})
    assert (await shown(client, location))["Paused"] is True
    wall.advance(5 * MINUTE)
    resumed = await client.post(f"{location}/resume")
    assert (resumed.status, resumed.json) == (200, {"Id": location.rpartition("/")[2], "Paused": False})
    [skipped] = await fires(client, location, 1)
    assert (skipped["Outcome"], skipped["Reason"], skipped["Instant"]) == ("Skipped", "Paused", MIDNIGHT)
    assert (await client.post(f"{location}/pause")).json["Paused"] is True
    assert (await shown(client, location))["Paused"] is True


async def test_run_now_adds_an_extra_run(client: Client) -> None:
    location = await add_schedule(client, {"Schedule": "@yearly", "Args": ["7"]})
    response = await client.post(f"{location}/run")
    assert response.status == 202
    assert response.headers["location"] == f"/job/fibonacci/{response.json['Id']}"
    assert (await client.get(response.headers["location"])).json["Definition"]["Args"] == ["7"]
    assert (await client.get(f"{location}/fires")).json == {"Fires": [], "KeptFrom": -1}
    keyed = [await client.post(f"{location}/run", headers={"idempotency-key": "once"}) for _ in range(2)]
    assert keyed[0].json == keyed[1].json


@pytest.fixture
async def with_history(tmp_path: Path, wall: WallClock) -> AsyncIterator[Client]:
    async with (
        node_with_history(tmp_path / "data", [("fibonacci", FIBONACCI)], FakeOrchestrator(), wall) as node,
        running(node, ApiSettings(trusted_networks=LOOPBACK)) as client,
    ):
        yield client


async def test_without_a_history_only_a_missing_time_is_made_up(client: Client, wall: WallClock) -> None:
    location = await add_schedule(client, {"Schedule": "0 0 * * *"})
    wall.advance(3_600_000)
    await fires(client, location, 1)
    assert (await client.post(f"{location}/run?for={MIDNIGHT - 86_400_000}")).status == 503
    assert (await client.post(f"{location}/run?for={MIDNIGHT}")).status == 202


@pytest.mark.dated
async def test_run_for_makes_up_for_an_instant(with_history: Client, wall: WallClock) -> None:
    client = with_history
    location = await add_schedule(client, {"Schedule": "0 0 * * SUN#1"})
    first, again = [await client.post(f"{location}/run?for={each}") for each in ("2026-02-01", 1_769_904_000_000)]
    assert (first.status, again.status, again.headers["idempotent-replayed"]) == (202, 202, "true")
    assert first.json == again.json
    wall.advance_to_midnight()
    fired, made_up = await fires(client, location, 2)
    assert (made_up["Outcome"], made_up["Instant"], made_up["Id"]) == ("MadeUp", 1_769_904_000_000, first.json["Id"])
    for instant, status, text in (
        (MIDNIGHT, 409, fired["Id"]),
        (0, 400, "is 1970-01-04T00:00:00Z"),
        ("9999-12-31", 400, "in the past"),
        ("yesterday", 400, "ISO 8601"),
        ("", 400, "ISO 8601"),
    ):
        response = await client.post(f"{location}/run?for={instant}")
        assert (response.status, text in response.json["detail"]) == (status, True), response.json
    key = {"idempotency-key": "once"}
    keyed = [await client.post(f"{location}/run?for={each}", headers=key) for each in ("2026-01-04", "2025-12-07")]
    assert [each.status for each in keyed] == [202, 422]


@pytest.mark.parametrize("what", ["run", "pause", "resume"])
async def test_unexpected_body_is_400(client: Client, what: str) -> None:
    location = await add_schedule(client, {"Schedule": "@yearly"})
    assert (await client.post(f"{location}/{what}", b"{}")).status in (200, 202)
    response = await client.post(f"{location}/{what}", {"Args": ["99"]})
    unexpected = {"pointer": "/Args", "detail": "unknown key 'Args': no keys are allowed here"}
    assert (response.status, response.json["errors"]) == (400, [unexpected])
    assert (await client.post(f"{location}/{what}", b"nonsense")).status == 400


async def test_fires_filter_by_time(client: Client, wall: WallClock) -> None:
    location = await add_schedule(client, {"Schedule": "* * * * *"})
    wall.advance_to_midnight()
    await fires(client, location, 1)
    wall.advance(MINUTE)
    await fires(client, location, 2)

    async def between(query: str) -> list[int]:
        return [row["Instant"] for row in (await client.get(f"{location}/fires?{query}")).json["Fires"]]

    assert await between(f"from={MIDNIGHT + 1}") == [MIDNIGHT + MINUTE]
    assert await between(f"to={MIDNIGHT}") == [MIDNIGHT]
    assert await between("limit=1") == [MIDNIGHT + MINUTE]


async def test_undeclared_reference_is_403(client: Client) -> None:
    reference = {"name": "A", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}
    response = await client.post("/job-schedules/fibonacci", {"Schedule": "* * * * *", "Environments": [reference]})
    assert response.status == 403


async def test_run_now_waits_for_the_whole_request(client: Client) -> None:
    location = await add_schedule(client, {"Schedule": "0 0 * * *"})
    async with await client.connect() as stream:
        await stream.send_all(b"POST %s/run HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n{" % location.encode())
        await trio.testing.wait_all_tasks_blocked(0.02)
        assert (await client.get("/job/fibonacci")).json == []
        await stream.send_all(b"}")
        assert (await stream.receive_some()).startswith(b"HTTP/1.1 202 ")
    assert len((await client.get("/job/fibonacci")).json) == 1
