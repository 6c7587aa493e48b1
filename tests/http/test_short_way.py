"""A short route gives the same response as it would through Quart.

The requests are derived from the table of routes, so a new short route is covered without a change here.
"""

import time
from contextlib import asynccontextmanager
from itertools import product
from urllib.parse import quote

import pytest
import quart
import structlog.testing
import trio
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from werkzeug.exceptions import HTTPException
from werkzeug.sansio.request import Request

from slimjobs.core.node.clock import SystemClock
from slimjobs.http import framework
from slimjobs.http.reads import sharing
from slimjobs.http.routes.matching import find_route
from slimjobs.http.routes.parameters import parse_query
from slimjobs.http.routes.table import ROUTES
from slimjobs.http.routes.triggers import triggers
from slimjobs.http.short_way import ShortWay
from tests.http.support.client import TRUSTING, Client, running, until_closed
from tests.http.support.live_node import node_with_history
from tests.http.support.roles import RIGHTS, SignedInClient, bearer, signed_in
from tests.http.support.route_requests import DEFINITIONS, INSIDE, Requests

SHORT_ROUTES = [route for route in ROUTES if route.short]
RUN = "a" * 16
PUBLIC_JOB = "payroll-open"


class Ways:
    """Records the routes that took the short way. While it is not `is_open`, Quart gets all requests."""

    def __init__(self, monkeypatch):
        self.is_open = True
        self.taken = []
        match = ShortWay.match

        def switched(way, *arguments):
            request = match(way, *arguments) if self.is_open else None
            if request is not None:
                self.taken.append(request.route)
            return request

        async def trigger_in_quart(**_):
            route, path_values = triggers.match(quart.request.path)
            return await quart.current_app._dispatch(route, **path_values)

        monkeypatch.setattr(ShortWay, "match", switched)
        monkeypatch.setattr(framework, "_not_found", trigger_in_quart)
        monkeypatch.setattr(sharing, "MAX_AGE_SECONDS", 0)  # so that each way builds its own response

    async def compare(self, client, method, target, body=b"", headers=None):
        """Send the request both ways, and return the response."""
        headers = {"x-request-id": "both-ways", **(headers or {})}
        short = await client.request(method, target, body, headers=headers)
        self.is_open = False
        through_quart = await client.request(method, target, body, headers=headers)
        self.is_open = True
        del short.headers["date"], through_quart.headers["date"]
        assert short == through_quart, f"{method} {target}"
        assert short.names_as_sent == through_quart.names_as_sent, f"{method} {target}"
        return short


@pytest.fixture
def ways(monkeypatch):
    return Ways(monkeypatch)


class StoppedWallClock(SystemClock):
    """Responses have ages and estimates, which must not change between the two ways."""

    def __init__(self):
        super().__init__()
        self._wall_ms = int(time.time() * 1000)

    def now(self):
        return replace(super().now(), wall_ms=self._wall_ms)


@pytest.fixture
def still_node(tmp_path, orchestrator):
    @asynccontextmanager
    async def start():
        async with (
            node_with_history(tmp_path / "data", DEFINITIONS.items(), orchestrator, StoppedWallClock()) as node,
            signed_in(node, tmp_path) as clients,
        ):
            clients.external = clients.proxy  # a proxy that names no user
            clients.wrong_token = SignedInClient(clients.address, bearer("unknown"))
            yield clients

    return start


def test_triggers_hooks_probes_statuses_and_shared_reads_are_short():
    declared = {route.name for route in SHORT_ROUTES}
    assert declared >= {route.name for route in ROUTES if route.shared}
    assert declared >= {route.name for route in triggers.group.routes}
    assert declared >= {"deliverHook", "isAlive", "isReady", "showWorkStatus", "listWorkStatuses"}


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("caller", ["address", *RIGHTS, "external", "wrong_token"])
async def test_every_short_route_responds_alike_both_ways(caller, ways, still_node, orchestrator):
    async with still_node() as clients:
        maker = Requests(clients, orchestrator)
        requests = [(route, await maker.of(route, job)) for route in SHORT_ROUTES for job in (INSIDE, PUBLIC_JOB)]
        await clients.admin.post("/pools/all/pause")  # so that the log stands still after each trigger
        client = getattr(clients, caller)
        succeeded = set()
        for number, (route, (method, target, body)) in enumerate(requests):
            headers = {"idempotency-key": f"key-{number}"} if method == "POST" else {}
            if method == "POST":  # both ways then get the same run, as a repetition
                await client.request(method, target, body, headers=headers)
            ways.taken.clear()
            response = await ways.compare(client, method, target, body, headers)
            assert [each.handler for each in ways.taken] == [route.handler], f"{method} {target}"
            if response.status < 300:
                succeeded.add(route.name)
        if caller in ("address", "admin"):
            assert succeeded == {route.name for route in SHORT_ROUTES}


async def test_streams_refusals_and_added_headers_are_alike_both_ways(ways, still_node, orchestrator):
    async with still_node() as clients:
        await Requests(clients, orchestrator).run(INSIDE, "Failed")
        await clients.admin.post("/pools/all/pause")
        admin = SignedInClient(clients.address, bearer("admin"))
        etag = (await admin.get("/runs")).headers["etag"]
        cases = [
            (200, admin, "/runs?format=csv", {}),
            (200, admin, "/runs", {"accept": "application/x-ndjson"}),
            (304, admin, "/runs", {"if-none-match": etag}),
            (400, admin, "/runs?limit=0&limit=%FF&%FE=1", {}),
            (404, admin, f"/runs/{RUN}", {}),
            (406, admin, "/health", {"accept": "text/html"}),
            (200, clients.users.admin, "/jobs/status?limit=1", {"x-forwarded-prefix": "/behind"}),
        ]
        for status, client, target, headers in cases:
            ways.taken.clear()
            assert (await ways.compare(client, "GET", target, headers=headers)).status == status
            assert ways.taken


def spellings(path):
    """Paths that a router might confuse with this one."""
    start, _, last = path.rpartition("/")
    encoded = "".join(f"%{ord(each):02x}" for each in last)
    lasts = [last, last.upper(), encoded, f"/{last}", f"./{last}", f"{last}%0a", f"{last}%2Fx", f"{last};x", "cancel"]
    yield from (f"{start}/{each}" for each in lasts)
    yield from (f"{path}{end}" for end in ("/", "//", "%2F", "/x"))
    yield from (f"/{path}", f"/%2F{path[1:]}", f"/x{path}", path.upper(), f"{start}%2F{last}" if start else path)
    yield f"http://test{path}"


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("route", [each for each in SHORT_ROUTES if each.method == "GET"], ids=lambda each: each.name)
async def test_every_spelling_of_a_path_is_routed_as_by_quart(route, ways, service):
    async with running(service, TRUSTING) as validated:
        client = Client(validated.port, validated.stop)
        await client.get("/job/fibonacci")
        for target in spellings(route.path.format(name="fibonacci", id=RUN)):
            await ways.compare(client, "GET", target)
    assert route in ways.taken


def found_by_quart(urls, method, path):
    try:
        name, values = urls.match(path, method)
    except HTTPException:
        return None
    return name, dict(values)


@pytest.mark.slow
def test_routes_are_found_as_in_the_url_map_of_quart():
    urls = framework._url_map().bind("")
    odd = ["", "x", "X", ".", "x\n", "cancel\n", "%2F", "{id}"]
    words = sorted({word for route in ROUTES for word in route.path.split("/")} | set(odd))
    paths = set()
    for route in ROUTES:
        segments = route.path.split("/")
        for position, word in product(range(1, len(segments) + 1), words):
            paths.add("/".join([*segments[:position], word, *segments[position + 1 :]]))
        for position, word in product(range(1, len(segments)), odd):
            paths.add("/".join([*segments[:position], word, *segments[position:]]))
    for method, path, end in product(("GET", "POST"), sorted(paths), ("", "/")):
        expected = found_by_quart(urls, method, path + end)
        found = find_route(method, path + end)
        if found is not None and found[0] in triggers.group.routes:
            assert expected is None or expected[0] == "trigger", path  # a trigger also takes an empty name
        elif expected is not None and expected[0] == "trigger":
            assert found is None, path  # Quart responds with 404
        else:
            assert (found and (found[0].name, found[1])) == expected, f"{method} {path + end!r}"


async def test_quart_keeps_long_polls_and_other_methods(ways, internal_client):
    client = Client(internal_client.port, internal_client.stop)
    for method, target in product(("OPTIONS", "PUT", "PATCH"), ("/health", "/job/fibonacci", "/hooks/fibonacci")):
        assert (await client.request(method, target)).status == (204 if method == "OPTIONS" else 405)
    for target in (f"/job/fibonacci/{RUN}?wait=0", f"/runs/{RUN}/status?%77ait=0", "/whoami", "/nothing"):
        await client.get(target)
    async with await client.connect() as stream:
        await stream.send_all(b"HEAD /health HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n")
        assert (await until_closed(stream)).startswith(b"HTTP/1.1 200 ")
    assert ways.taken == []


async def test_failure_of_a_route_is_a_logged_500_both_ways(ways, service, internal_client):
    async def fail(*_):
        await trio.lowlevel.checkpoint()
        raise RuntimeError("broken")

    service.query = fail
    client = Client(internal_client.port, internal_client.stop)
    with structlog.testing.capture_logs() as logged:
        assert (await ways.compare(client, "GET", "/job/fibonacci")).status == 500
    failures = [(each["method"], each["path"]) for each in logged if each["event"] == "a route failed"]
    assert failures == [("GET", "/job/fibonacci")] * 2


QUERY_PARTS = st.sampled_from([*"ab=&;+%", "%FF", "%C3", "%A9", "%zz", "%26", "%00", quote("é€")])


@given(st.lists(QUERY_PARTS).map("".join))
def test_query_is_read_as_werkzeug_reads_it(text):
    request = Request("GET", "http", None, "", "/", text.encode(), {}, None)
    assert list(parse_query(text.encode()).items()) == list(request.args.lists())
