"""A node behind a reverse proxy: the default trust, prefixes, caching, and the roles of the proxy's users."""

import os
import re
from functools import partial
from ipaddress import ip_network
from types import SimpleNamespace

import h11
import pytest
import trio
from structlog.testing import capture_logs

from slimjobs.core.node.access import tokens
from slimjobs.core.ports import NullAuthenticator
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL
from slimjobs.http.middleware import proxies, read_log, trust
from slimjobs.http.middleware.caller_problems import CallerProblems
from tests.http.support.client import LOOPBACK, until_closed
from tests.http.support.event_client import open_event_stream
from tests.http.support.live_node import node_with_history
from tests.http.support.roles import bearer, proxy_user, signed_in, token_of, write_tokens
from tests.http.support.runs import started, trigger

ADMIN = proxy_user("admin")


@pytest.fixture
async def clients(tmp_path, orchestrator):
    definitions = [("default", Definition()), ("smoke", Definition(image="a:1", number_parallel_job=9))]
    async with (
        node_with_history(tmp_path / "data", definitions, orchestrator) as node,
        signed_in(node, tmp_path) as clients,
    ):
        yield clients


@pytest.fixture
async def change_roles(clients, tmp_path, nursery, monkeypatch):
    monkeypatch.setattr(tokens, "POLL_SECONDS", 0.01)
    send, reloads = trio.open_memory_channel(9)
    nursery.start_soon(clients.tokens.reload_forever, send.send_nowait)

    async def change(**roles):
        write_tokens(tmp_path / "tokens", **roles)
        await reloads.receive()

    return change


class OnePod(NullAuthenticator):
    def has_address(self, address):
        return address == "127.0.0.3"

    async def has_token(self, token, address):
        return True


@pytest.mark.parametrize("name", [b"via", b"x-forwarded-proto", b"x-forwarded-host", b"x-slimfaas-proxy-token"])
async def test_sign_of_a_proxy_withdraws_only_the_default_trust(name):
    async def is_internal(networks, peer, headers):
        policy = trust.TrustPolicy(networks, [ip_network("127.0.0.2")], OnePod())
        return (await policy.classify(peer, headers, connection=SimpleNamespace(uid=os.geteuid()))).rights.has_role

    for peer in ("127.0.0.1", "::1"):
        assert await is_internal(None, peer, {})
        assert not await is_internal(None, peer, {name: b"x"})
    assert await is_internal(LOOPBACK, "127.0.0.1", {name: b"x"})
    assert await is_internal(None, "127.0.0.1", {name: b"x", b"authorization": b"Bearer account"})
    assert await is_internal(LOOPBACK, "127.0.0.2", {name: b"x", b"x-forwarded-for": b"127.0.0.1"})
    assert await is_internal(None, "127.0.0.2", {name: b"x"})
    assert await is_internal(None, "127.0.0.3", {name: b"x"})


async def test_hidden_proxy_is_a_problem_until_its_requests_stop(nursery, autojump_clock):
    problem, reports = CallerProblems().hidden_proxy, []
    nursery.start_soon(problem.report_forever, reports.append)
    for version, counts in [("1.1", []), ("1.0", [1]), ("1.0", [1]), ("1.1", [1, 0]), ("1.0", [1, 0, 1])]:
        if proxies.looks_like_hidden_proxy(version, {b"connection": b"close"}):
            problem.note()
        await trio.sleep(0.6 * proxies.HIDDEN_PROXY_SECONDS)
        assert list(map(len, reports)) == counts


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("headers", "expected"),
    [
        (ADMIN, ("admin", "admin", "")),
        (ADMIN | {"origin": "http://test"}, ("admin", "admin", "")),
        (ADMIN | bearer("read"), ("read", "read", "")),
        (bearer("read"), ("read", "read", "")),
        ({}, (None, "", trust.NO_PROXY_TOKEN)),
        ({"x-forwarded-for": "127.0.0.1"}, (None, "", trust.NO_PROXY_TOKEN)),
        (ADMIN | {"x-slimfaas-proxy-token": token_of("read")}, (None, "", trust.NO_PROXY_TOKEN)),
        (bearer("proxy"), (None, "", trust.UNKNOWN_TOKEN)),
        (ADMIN | {"x-user": ""}, (None, "", trust.NO_USER)),
        (ADMIN | {"x-user": "\xff"}, (None, "", trust.NO_USER)),
        (ADMIN | {"x-groups": "other"}, (None, "admin", trust.UNKNOWN_USER)),
        (ADMIN | {"origin": "http://other"}, (None, "", trust.OTHER_ORIGIN)),
        (ADMIN | {"sec-fetch-site": "cross-site"}, (None, "", trust.OTHER_ORIGIN)),
    ],
)
async def test_request_from_the_proxy_never_has_the_role_of_its_address(clients, headers, expected):
    shown = (await clients.proxy.get("/whoami", headers)).json
    assert (shown["Role"], shown["Name"], shown["Reason"]) == expected


async def test_headers_of_the_proxy_count_only_from_its_address(clients):
    shown = (await clients.address.get("/whoami", ADMIN | {"x-forwarded-for": "127.0.0.9"})).json
    assert (shown["Role"], shown["Name"]) == (None, "")


async def test_user_and_token_of_one_name_share_no_runs_or_keys(clients):
    callers = clients.trigger, clients.users.trigger
    runs = [(await each.post("/job/smoke", headers={"idempotency-key": "k"})).json["Id"] for each in callers]
    for caller, own, other in zip(callers, runs, reversed(runs), strict=True):
        for path in ("/runs", "/job/smoke"):
            assert [each["Id"] for each in (await caller.get(path)).json] == [own]
        assert (await caller.post(f"/runs/{other}/cancel")).status == 404


async def test_changed_group_ends_the_streams_of_its_users(clients, change_roles):
    async with (
        open_event_stream(clients.proxy, "/events?job=smoke", proxy_user("read")) as revoked,
        open_event_stream(clients.proxy, "/events?job=smoke", proxy_user("operate")) as kept,
    ):
        await change_roles(read="read other")
        with pytest.raises((h11.RemoteProtocolError, trio.BrokenResourceError)):
            await revoked.event()
        await trigger(clients.admin, "smoke")
        assert await kept.event()


@pytest.mark.parametrize("headers", [bearer("trigger"), proxy_user("trigger")], ids=["token", "user"])
async def test_revocation_leaves_a_waiting_trigger_only_its_id(clients, change_roles, nursery, headers):
    async def revoke():
        while not (await clients.admin.get("/job/smoke")).json:
            pass
        await change_roles(trigger="trigger other")

    nursery.start_soon(revoke)
    with trio.fail_after(30):
        response = await clients.proxy.post("/job/smoke?wait=60", headers=headers)
    assert (response.status, response.json.keys()) == (202, {"Id", "Warnings"})


async def test_body_that_arrives_after_the_revocation_is_refused(clients, change_roles):
    head = "POST /job/smoke HTTP/1.1\r\nHost: test\r\nContent-Length: 2\r\nConnection: close\r\n"
    async with await clients.address.connect() as stream:
        await stream.send_all(f"{head}Authorization: Bearer {token_of('trigger')}\r\n\r\n".encode())
        await clients.admin.get("/job/smoke")
        await change_roles(trigger="trigger other")
        await stream.send_all(b"{}")
        assert (await until_closed(stream)).startswith(b"HTTP/1.1 403")


async def test_caller_with_the_role_of_its_address_is_told_of_an_unknown_jwt(clients):
    response = await clients.address.get("/cluster", {"authorization": "Bearer eyJhbGciOiJub25lIn0.e30.c2ln"})
    assert (response.status, response.headers["www-authenticate"]) == (200, 'Bearer error="invalid_token"')


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("sent", "kept"),
    [
        ("/a/b", "/a/b"),
        ("/a/", "/a"),
        *((each, "") for each in ("/", "//host", "/\\host", "http://h", "/a>", "/a, /b")),
    ],
)
async def test_links_keep_the_prefix_of_a_trusted_proxy(clients, sent, kept):
    headers = {"x-forwarded-prefix": sent}
    await trigger(clients.admin, "smoke")
    for client, prefix in [(clients.users.admin, kept), (clients.admin, "")]:
        assert (await client.post("/job/smoke", headers=headers)).headers["location"].startswith(f"{prefix}/job/smoke/")
    for client, prefix in [(clients.users.admin, kept), (clients.admin, "")]:  # these share one response
        link = (await client.get("/job/smoke?limit=1", headers)).headers["link"]
        assert re.findall(r'<([^?]*)[^>]*>; rel="next"', link) == [f"{prefix}/job/smoke"]
        assert link.startswith("</job/smoke?")


async def test_responses_are_not_stored_and_streams_not_buffered(clients):
    run = await started(clients.admin, "smoke")
    streams = f"/job/smoke/{run}/logs", "/runs?format=csv", "/events"
    for path in (*streams, f"/job/smoke/{run}?wait=0.01", "/cluster", "/metrics", "/unknown"):
        headers = (await clients.admin.get(path)).headers
        assert headers["cache-control"] == "no-store", path
        assert headers.get("x-accel-buffering") == ("no" if path in streams else None), path


async def test_reads_of_output_and_exports_name_their_caller(clients):
    run = await started(clients.admin, "smoke")
    logged = [f"/job/smoke/{run}/logs", f"/runs/{run}/logs", "/runs?format=csv", "/changes?format=ndjson", "/events"]
    logged.append("/runs?tail=1")
    with capture_logs() as messages:
        for path in (*logged, "/runs", "/cluster/backup"):
            await clients.users.read.get(path)
    assert [(each["path"], each["user"], each["log_level"]) for each in messages if each["event"] == "read"] == [
        (path.partition("?")[0], "read", "info") for path in logged
    ]


async def test_only_external_reads_are_rate_limited(autojump_clock):
    write = partial(read_log.ReadLog().write, read_log.LoggedRead.OUTPUT, path="/", request_id="1")
    with capture_logs() as messages:
        for rights in (EXTERNAL, ADMINISTRATOR) * 500:
            write(trust.Caller("::1", rights))
        await trio.sleep(1)
        write(trust.Caller("::1", EXTERNAL))
    external = [each for each in messages if each["role"] == "external"]
    assert len(messages) - len(external) == 500
    assert len(external) + external[-1]["suppressed"] == 501
