"""`Priority`, `NotBefore` and estimated starts over TCP, in front of a node with a real log and a real store."""

import json
import time
from datetime import UTC, datetime, timedelta, timezone
from ipaddress import ip_network

import pytest

from slimjobs.core.machine.inputs import Now
from slimjobs.core.node.clock import SystemClock
from slimjobs.core.ports import ObservedAttempt, Phase
from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.context import ApiSettings
from slimjobs.http.routes.bodies import BadBody
from slimjobs.http.routes.triggers.trigger_bodies import read_trigger
from tests.http.support.client import Client, running
from tests.http.support.live_node import node_with_history
from tests.http.support.runs import in_status, started, trigger

pytestmark = pytest.mark.dated

DEFINITIONS = {
    "default": Definition(image="c:1"),
    "slow": Definition(image="b:1", visibility=Visibility.PUBLIC, max_priority=2, max_delay_seconds=60),
}
INSTANT = 1_800_000_000_000


class StoppableClock(SystemClock):
    """Its wall time stands still at `stopped_ms` while that is set."""

    stopped_ms = None

    def now(self):
        real = super().now()
        return Now(self.stopped_ms or real.wall_ms, real.monotonic_ns)


@pytest.fixture
async def wall():
    return StoppableClock()


@pytest.fixture
async def client(tmp_path, orchestrator, wall):
    settings = ApiSettings(trusted_networks=(ip_network("127.0.0.1/32"),))
    async with (
        node_with_history(tmp_path / "data", DEFINITIONS.items(), orchestrator, wall) as node,
        running(node, settings) as client,
    ):
        yield client


def body(**keys):
    return json.dumps(keys).encode()


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (INSTANT, INSTANT),
        (1.8e12, INSTANT),
        ("2027-01-15T08:00:00Z", INSTANT),
        ("2027-01-15t08:00:00z", INSTANT),
        ("2027-01-15T09:30:00+01:30", INSTANT),
        ("2027-01-15T08:00:00.0001Z", INSTANT + 1),
        (INSTANT // 1000, "looks like seconds"),
        (INSTANT / 1000 + 0.5, "looks like seconds"),
        (INSTANT * 1000, "whole number from"),
        (-1, "whole number from"),
        ("2027-01-15T08:00:00", "has no offset"),
        ("2027-01-15", "has no offset"),
        ("0001-01-01T00:00:00+01:00", "not in the years"),
        ("9999-12-31T23:59:59-01:00", "not in the years"),
        ("tomorrow", "is not a time with an offset"),
        ("\ud800", "is not a time with an offset"),
        (True, "a time with an offset"),
    ],
)
def test_not_before_is_read_or_explained(value, expected):
    if isinstance(expected, int):
        assert read_trigger(body(NotBefore=value))[0].not_before == expected
        return
    with pytest.raises(BadBody) as raised:
        read_trigger(body(NotBefore=value))
    [problem] = raised.value.problems
    assert problem.pointer == "/NotBefore"
    assert expected in problem.detail


async def test_delayed_run_is_explained_and_starts(client, wall):
    wall.stopped_ms = wall.now().wall_ms  # the instant must not pass before the trigger arrives
    instant = datetime.now(UTC) + timedelta(milliseconds=400)
    run = await trigger(client, body=body(NotBefore=instant.astimezone(timezone(timedelta(hours=-5))).isoformat()))
    wall.stopped_ms = None
    far = await trigger(client, body=body(NotBefore=int(1000 * time.time()) + 60_000))
    shown = (await client.get(f"/job/slow/{far}")).json
    assert (shown["Status"], [why["Kind"] for why in shown["Why"]]) == ("Queued", ["NotBefore"])
    history = await in_status(client, run, "Running")
    assert history["StartTimestamp"] >= history["NotBeforeTimestamp"] >= 1000 * instant.timestamp() - 0.01
    assert [event["Type"] for event in history["Events"]][:3] == ["RunEnqueued", "RunDue", "RunAdmitted"]
    assert 'slimfaas_jobs_delayed_runs{definition="slow"} 1' in (await client.get("/metrics")).body.decode()
    assert (await client.post(f"/runs/{far}/cancel", b"")).status == 200
    assert [wait["Kind"] for wait in (await in_status(client, far, "Failed"))["Waits"]] == ["NotBefore"]


async def test_rows_show_priority_and_estimate(client, orchestrator):
    for _ in range(3):
        run = await started(client)
        orchestrator.move(parse_run_id(run), Phase.SUCCEEDED, ObservedAttempt(1, 1, 2, 0))
        await in_status(client, run, "Succeeded")
    await started(client)
    batch = await client.post("/jobs", b'[{"Name": "slow"}, {"Name": "slow", "Priority": 7}]')
    plain, urgent = (each["Id"] for each in batch.json)
    first, second, active, *_ = (await client.get("/job/slow")).json
    assert (first["Id"], first["Priority"], second["Id"], second["PositionInQueue"]) == (urgent, 7, plain, 2)
    assert active["StartTimestamp"] < first["EstimatedStartTimestamp"] < second["EstimatedStartTimestamp"]
    assert not {"Priority", "NotBeforeTimestamp", "EstimatedStartTimestamp"} & active.keys()
    for target in (f"/job/slow/{urgent}", f"/runs/{urgent}"):
        shown = (await client.get(target)).json
        assert shown["Priority"] == 7
        assert shown["EstimatedStartTimestamp"] >= first["EstimatedStartTimestamp"]


async def test_refusals_name_the_allowed_range(client):
    external, now = Client(client.port, client.stop, validated=True, address="127.0.0.9"), int(1000 * time.time())
    for caller, target, keys, status, text in (
        (client, "/job/slow", {"Priority": 10}, 400, "from -9 to 9"),
        (client, "/job/slow", {"NotBefore": now + 367 * 86_400_000}, 400, "at most 366 days ahead"),
        (external, "/job/slow", {"Priority": 3}, 403, "from -9 to 2"),
        (external, "/job/slow", {"NotBefore": now + 3_600_000}, 403, "at most 60 s ahead"),
        (external, "/job/slow", {"Priority": 2, "NotBefore": now + 60_000}, 202, "Id"),
        (client, "/job-schedules/slow", {"Schedule": "@yearly", "NotBefore": now}, 400, "or a time with an offset"),
        (external, "/job-schedules/slow", {"Schedule": "@yearly", "Priority": 3}, 403, "MaxPriority"),
    ):
        response = await caller.post(target, body(**keys))
        assert (response.status, text in response.body.decode()) == (status, True), response.body


async def test_schedule_passes_its_priority_on(client):
    schedule = (await client.post("/job-schedules/slow", body(Schedule="@yearly", Priority=9))).json["Id"]
    assert (await client.get(f"/job-schedules/slow/{schedule}")).json["Priority"] == 9
    run = (await client.post(f"/job-schedules/slow/{schedule}/run", b"")).json["Id"]
    assert (await client.get(f"/job/slow/{run}")).json["Priority"] == 9
