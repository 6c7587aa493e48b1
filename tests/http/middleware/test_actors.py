"""Actors in the log of a real node, and the log messages about refused requests."""

from __future__ import annotations

from ipaddress import ip_network

import pytest
import structlog
import trio
import trio.testing

from slimjobs.core.ports import UNKNOWN_IDENTITY, CallerIdentity, NullAuthenticator
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL
from slimjobs.http.context import ApiSettings, RequestContext
from slimjobs.http.middleware.caller import Caller
from slimjobs.http.middleware.request_log import ADDRESS_LINES_BURST, LINES_BURST, RequestLog
from slimjobs.http.middleware.tracing import Trace
from slimjobs.http.middleware.trust import SIDECAR, TrustPolicy
from tests.http.support.client import LOOPBACK, running
from tests.http.support.event_node import client, events_of, external, node

__all__ = ["client", "external", "node"]

PROXIED = ApiSettings(trusted_proxies=LOOPBACK, user_header="X-Forwarded-User")
ADA = {"X-Forwarded-For": "203.0.113.9", "X-Forwarded-User": "ada"}


def named(request):
    return {"X-Request-Id": request}


async def actors(client, types):
    return [event["Actor"] for event in events_of(await client.get(f"/events?type={types}"))]


async def test_every_command_records_its_request(client):
    run = (await client.post("/job/fib", headers=named("trigger"))).json["Id"]
    await client.post("/jobs", [{"Name": "fib"}] * 2, headers=named("batch"))
    await client.delete(f"/job/fib/{run}", headers=named("delete"))
    added = await client.post("/job-schedules/fib", {"Schedule": "@yearly"}, headers=named("add"))
    schedule = added.json["Id"]
    for action in ("pause", "resume", "run"):
        await client.post(f"/job-schedules/fib/{schedule}/{action}", headers=named(action))
    await client.delete(f"/job-schedules/fib/{schedule}", headers=named("remove"))
    found = await actors(client, "RunEnqueued,RunDeleted,ScheduleAdded,SchedulePaused,ScheduleResumed,ScheduleRemoved")
    requests = ["trigger", "batch", "batch", "delete", "add", "pause", "resume", "run", "remove"]
    expected = [{"Kind": "Internal", "Address": "127.0.0.1", "RequestId": request} for request in requests]
    expected[-2]["Schedule"] = schedule
    assert found == expected


async def test_external_callers_see_no_actors(node, client, external):
    async with running(node, PROXIED) as proxy:
        run = (await proxy.post("/job/fib", headers=ADA | named("r1"))).json["Id"]
    expected = {"Kind": "External", "Address": "203.0.113.9", "RequestId": "r1", "User": "ada"}
    assert await actors(client, "RunEnqueued") == [expected]
    seen = (await external.get("/events")).body
    assert run.encode() in seen
    assert b"Actor" not in seen


async def test_idempotency_key_ignores_actor(client):
    first, second = [await client.post("/job/fib", headers={"Idempotency-Key": "k"} | named(each)) for each in "ab"]
    assert first.json["Id"] == second.json["Id"]
    assert [actor["RequestId"] for actor in await actors(client, "RunEnqueued")] == ["a"]


class Pods(NullAuthenticator):
    async def has_token(self, token, address):
        return token == "good"

    def workload_at(self, address):
        return CallerIdentity("web-0", "web") if address == "10.0.0.7" else UNKNOWN_IDENTITY

    def workload_of(self, token):
        return CallerIdentity("", "ci")


@pytest.mark.parametrize(
    ("peer", "headers", "expected"),
    [
        ("10.0.0.7", {}, ("web-0", "web", "")),
        ("10.0.0.7", {b"x-user": b"mallory"}, ("web-0", "web", "")),
        ("10.0.0.7", {b"authorization": b"Bearer bad"}, ("web-0", "web", "")),
        ("10.0.0.8", {b"authorization": b"Bearer good"}, ("", "ci", "")),
        ("10.1.0.1", {b"x-user": "Zoë".encode(), b"x-forwarded-for": b"10.0.0.7"}, ("web-0", "web", "Zoë")),
        ("10.1.0.1", {b"x-user": b"\xff\t" + b"x" * 999}, ("", "", "\ufffd\ufffd" + "x" * 254)),
    ],
)
async def test_actor_has_pod_account_and_proxy_user(peer, headers, expected):
    policy = TrustPolicy((), [ip_network("10.1.0.0/16")], Pods(), user_header="X-User")
    actor = (await policy.classify(peer, headers)).actor("r")
    assert (actor.pod, actor.service_account, actor.user) == expected


async def test_refusal_is_logged_with_caller_and_reason(node):
    async with running(node, PROXIED) as proxy:
        with structlog.testing.capture_logs() as logged:
            responses = [await proxy.post("/job/secret", headers=ADA), await proxy.get("/job/secret", headers=ADA)]
            await trio.testing.wait_all_tasks_blocked()
    lines = [line for line in logged if line["event"] == "request"]
    assert [(line["log_level"], line["address"], line["user"], line["reason"]) for line in lines] == [
        ("info", "203.0.113.9", "ada", response.json["detail"]) for response in responses
    ]


async def test_flood_of_refusals_is_limited(mock_clock):
    log = RequestLog()

    def refuse(addresses, rights=EXTERNAL):
        with structlog.testing.capture_logs() as logged:
            for address in addresses:
                log.write("GET", "/", RequestContext(Caller(address, rights), "/" * 9000, Trace("r")), 403, 0, 0.0, b"")
        return [line for line in logged if line["log_level"] != "debug"]

    mock_clock.jump(1000)
    assert len(refuse(["203.0.113.9"] * 1000)) == ADDRESS_LINES_BURST
    others = refuse(f"198.51.{number // 250}.{number % 250}" for number in range(1000))
    assert len(others) == pytest.approx(LINES_BURST - ADDRESS_LINES_BURST, abs=1)
    assert others[0]["suppressed"] >= 1000 - ADDRESS_LINES_BURST
    assert len(others[0]["path"]) == 256
    assert len(refuse(["10.0.0.7"], ADMINISTRATOR)) == 1


@pytest.mark.parametrize(("proxies", "user"), [("127.0.0.6/32", "ada"), ("10.1.0.0/16", "")])
async def test_proxy_user_is_recorded_behind_a_sidecar(proxies, user):
    policy = TrustPolicy((), [ip_network(proxies)], Pods(), in_pod=True, user_header="X-User")
    assert await policy.classify("127.0.0.6", {b"x-user": b"ada"}, "10.0.0.9") == Caller(
        "127.0.0.6", EXTERNAL, user=user, reason=SIDECAR
    )
