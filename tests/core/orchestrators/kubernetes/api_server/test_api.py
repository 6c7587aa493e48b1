"""The client of the API server, over real connections to a server that misbehaves."""

from __future__ import annotations

import json
import ssl
import threading
from functools import partial
from pathlib import Path

import pytest
import trio
from kubernetes.client.configuration import Configuration

from slimjobs.core.orchestrators.kubernetes.api_server import api as module
from slimjobs.core.orchestrators.kubernetes.api_server import client
from slimjobs.core.orchestrators.kubernetes.api_server.access import PodAccess, connection_target
from slimjobs.core.orchestrators.kubernetes.api_server.connection import ApiConnection, Target, connect
from tests.core.orchestrators.kubernetes.support.clients import Certificate, access_to
from tests.core.orchestrators.kubernetes.support.scripted_server import CHUNKED, Exchange, client_of, scripted_server
from tests.eventlog.transport.support.certificates import Authority
from tests.timing import until

SECONDS = 10.0
PODS = "/api/v1/namespaces/demo/pods"
PLUGINS = "client.authentication.k8s.io/v1"


async def respond_ok(exchange: Exchange) -> None:
    await exchange.respond(200, {})


async def trickle(exchange: Exchange) -> None:
    """A response that never stops, but never completes."""
    await exchange.send(b"HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n")
    while True:
        await exchange.send(b" ")
        await trio.sleep(0.02)


async def test_slow_response_times_out_and_leaves_no_thread(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        if exchange.path.endswith("/slow"):
            await trickle(exchange)
        await exchange.respond(200, {"quick": True})

    async with client_of(script, tmp_path) as (_, api):
        async with trio.open_nursery() as nursery:

            async def slow() -> None:
                with pytest.raises(module.NoResponse, match=r"no complete response within 0\.3 s"):
                    await api.call("GET", f"{PODS}/slow", timeout_seconds=0.3)

            for _ in range(module.MAX_CONCURRENT_CALLS):
                nursery.start_soon(slow)
        assert (await api.call("GET", PODS, timeout_seconds=5)).status == 200


async def test_oversized_response_is_an_error(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        await exchange.respond(200, b"x" * 2_000_000)

    async with client_of(script, tmp_path) as (server, api):
        with pytest.raises(module.ResponseTooLarge, match="more than 1000 bytes"):
            await api.get(PODS, max_bytes=1000)
        assert len(server.requests) == 1
        await server.until(lambda: server.open == 0)


@pytest.mark.parametrize(
    "garbage",
    [
        b"SSH-2.0-OpenSSH_9.2\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nshort",
        b"\x15\x03\x01\x00\x02\x02F",
        b"",
    ],
)
async def test_invalid_response_gives_one_line_error(tmp_path: Path, garbage: bytes) -> None:
    async def script(exchange: Exchange) -> None:
        await exchange.send(garbage)
        raise trio.BrokenResourceError

    async with client_of(script, tmp_path) as (_, api):
        with pytest.raises(module.NoResponse) as raised:
            await api.call("GET", PODS)
        assert str(raised.value)
        assert "\n" not in str(raised.value)


async def test_rejected_credentials_are_reloaded_once(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        good = exchange.headers["authorization"] == "Bearer second"
        (tmp_path / "token").write_text("second")
        await exchange.respond(200 if good else 401, {})

    async with client_of(script, tmp_path) as (server, api):
        assert (await api.call("GET", PODS)).status == 200
        assert [request.headers["authorization"] for request in server.requests] == ["Bearer first", "Bearer second"]


def plugin_in(directory: Path) -> dict[str, object]:
    """A user whose plugin prints the file `credential`, and fails without it."""
    return {"exec": {"apiVersion": PLUGINS, "command": "cat", "args": [str(directory / "credential")]}}


def issue(directory: Path, token: str, expiry: str = "2999-01-01T00:00:00Z") -> None:
    status = {"token": token, "expirationTimestamp": expiry}
    (directory / "credential").write_text(
        json.dumps({"apiVersion": PLUGINS, "kind": "ExecCredential", "status": status})
    )


async def test_failing_plugin_is_retried_never_anonymous(tmp_path: Path) -> None:
    valid = "Bearer first"

    async def script(exchange: Exchange) -> None:
        token = exchange.headers.get("authorization")
        await exchange.respond(200 if token == valid else 401 if token else 403, {})

    issue(tmp_path, "first")
    async with (
        scripted_server(script) as (_, address),
        module.open_api(access_to(address, tmp_path, plugin_in(tmp_path))) as api,
    ):
        assert (await api.call("GET", PODS)).status == 200
        valid = "Bearer second"
        (tmp_path / "credential").unlink()
        with pytest.raises(module.NoResponse, match="its plugin cat gave no credentials"):
            await api.call("GET", PODS)
        issue(tmp_path, "second")
        assert (await api.call("GET", PODS)).status == 200


async def test_token_is_renewed_before_it_expires(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client, "TOKEN_SECONDS", 0.0)
    issue(tmp_path, "first", expiry="2000-01-01T00:00:00Z")
    async with (
        scripted_server(respond_ok) as (server, address),
        module.open_api(access_to(address, tmp_path, plugin_in(tmp_path))) as api,
    ):
        await api.call("GET", PODS)
        issue(tmp_path, "second")
        await api.call("GET", PODS)
    assert [each.headers["authorization"] for each in server.requests] == ["Bearer first", "Bearer second"]


async def test_client_certificate_is_presented(tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    server, user = authority.files("localhost"), authority.files(common_name="admin")
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=server.authority)
    tls.load_cert_chain(server.certificate, server.key)
    tls.verify_mode = ssl.CERT_REQUIRED

    async def name_the_caller(stream: trio.SSLStream[trio.SocketStream]) -> None:
        await stream.receive_some()
        await stream.send_all(b"HTTP/1.1 200 OK\r\n\r\n" + repr(stream.getpeercert()["subject"]).encode())

    async with trio.open_nursery() as nursery:
        serve = partial(trio.serve_ssl_over_tcp, name_the_caller, 0, tls, host="127.0.0.1", https_compatible=True)
        [listener] = await nursery.start(serve)
        address = f"https://localhost:{listener.transport_listener.socket.getsockname()[1]}"
        shown = {"client-certificate": str(user.certificate), "client-key": str(user.key)}
        async with module.open_api(access_to(address, tmp_path, shown, server.authority)) as api:
            assert b"('commonName', 'admin')" in (await api.call("GET", PODS)).body
        nursery.cancel_scope.cancel()


async def test_user_without_credentials_is_anonymous(tmp_path: Path) -> None:
    async with (
        scripted_server(respond_ok) as (server, address),
        module.open_api(access_to(address, tmp_path, {})) as api,
    ):
        assert (await api.call("GET", PODS)).status == 200
    assert "authorization" not in server.requests[0].headers


async def test_calls_beyond_the_burst_wait(tmp_path: Path) -> None:
    async with (
        scripted_server(respond_ok) as (_, address),
        module.open_api(access_to(address, tmp_path), per_second=20, burst=2) as api,
    ):
        begun = trio.current_time()
        for _ in range(12):
            await api.call("GET", PODS)
        assert trio.current_time() - begun >= 10 / 20


async def test_second_401_is_returned(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        await exchange.respond(401, {"message": "Unauthorized"})

    async with client_of(script, tmp_path) as (server, api):
        assert (await api.call("GET", PODS)).status == 401
        assert len(server.requests) == 2


async def test_idle_connections_are_reused_or_replaced(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        await exchange.respond(200, {})
        if exchange.path.endswith("/last"):
            raise trio.BrokenResourceError

    async with client_of(script, tmp_path) as (server, api):
        await api.call("GET", PODS)
        await api.call("GET", f"{PODS}/last")
        await server.until(lambda: server.open == 0)
        assert (await api.call("GET", PODS)).status == 200
        assert server.open == 1
    assert server.open == 0, "a client that ends closes what it has"


async def test_silent_server_fails_only_one_call(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client, "IDLE_TIMEOUT_SECONDS", 0.1)
    silent = set[object]()

    async def script(exchange: Exchange) -> None:
        if exchange.connection in silent:
            await trio.sleep_forever()
        await served.until(
            lambda: len(served.requests) >= module.MAX_CONCURRENT_CALLS
        )  # so each call has a connection of its own
        await exchange.respond(200, {})

    async with client_of(script, tmp_path) as (served, api):
        async with trio.open_nursery() as nursery:
            for _ in range(module.MAX_CONCURRENT_CALLS):
                nursery.start_soon(api.call, "GET", PODS)
        silent.update(request.connection for request in served.requests)
        assert len(silent) == module.MAX_CONCURRENT_CALLS
        with pytest.raises(module.NoResponse):
            await api.call("GET", PODS, timeout_seconds=0.2)
        assert (await api.call("GET", PODS)).status == 200


async def test_cancelled_call_keeps_pool_and_credentials(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        if exchange.path.endswith("/slow"):
            await exchange.until_closed()
        (tmp_path / "token").write_text("second")
        await exchange.respond(200, {})

    async with client_of(script, tmp_path) as (server, api):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(api.call, "GET", f"{PODS}/slow")
            await server.until(lambda: len(server.requests) == 1)
            await api.call("GET", PODS)
            nursery.cancel_scope.cancel()
        await api.call("GET", PODS)
        assert server.requests[2].connection is server.requests[1].connection
        assert server.requests[2].headers["authorization"] == "Bearer first"


async def test_unsolicited_response_is_discarded(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        response = b"HTTP/1.1 %d Said\r\nContent-Length: 2\r\n\r\n{}"
        await exchange.send(response % 200 + response % 408)

    async with client_of(script, tmp_path) as (_, api):
        assert [(await api.call("GET", PODS)).status for _ in range(3)] == [200, 200, 200]


async def test_wakeup_after_deadline_raises_no_response(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        await exchange.respond(200, {})

    async with client_of(script, tmp_path) as (_, api):
        with pytest.raises(module.NoResponse):
            await api.get(PODS, timeout_seconds=-0.001)


@pytest.mark.slow
async def test_get_is_retried(tmp_path: Path) -> None:
    statuses = iter([(500, ()), (429, ("Retry-After: 1",)), (503, ()), (404, ())])

    async def script(exchange: Exchange) -> None:
        status, headers = next(statuses)
        await exchange.respond(status, {}, *headers)

    async with client_of(script, tmp_path) as (server, api):
        begun = trio.current_time()
        assert await api.get(PODS) == module.ApiResponse(404, b"{}")
        assert trio.current_time() - begun > 1
        assert len(server.requests) == 4


async def test_write_is_never_retried(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        raise trio.BrokenResourceError

    async with client_of(script, tmp_path) as (server, api):
        with pytest.raises(module.NoResponse):
            await api.call("POST", PODS, {"kind": "Pod"})
        assert len(server.requests) == 1


# Streams ------------------------------------------------------------------------------------------------------------


async def test_abandoned_stream_is_closed(tmp_path: Path) -> None:
    left = trio.Event()

    async def script(exchange: Exchange) -> None:
        await left.wait()
        await exchange.send(CHUNKED)
        await exchange.until_closed()

    async with client_of(script, tmp_path) as (server, api):
        with trio.move_on_after(0.1):
            async with api.stream(PODS, idle_seconds=5):
                raise AssertionError("it has not begun")
        left.set()
        await server.until(lambda: bool(server.requests) and server.open == 0)


async def test_stream_head_has_a_timeout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "HEAD_SECONDS", 0.2)

    async def script(exchange: Exchange) -> None:
        if exchange.path.endswith("/log"):
            await exchange.send(CHUNKED)
            await trio.sleep(0.6)
            await exchange.chunk(b"late")
        await exchange.until_closed()

    async with client_of(script, tmp_path) as (_, api):
        async with api.stream(f"{PODS}/a/log", idle_seconds=None) as chunks:
            assert await anext(chunks) == b"late"
        with pytest.raises(module.NoResponse, match="no complete response within"):
            async with api.stream(PODS, idle_seconds=None):
                raise AssertionError("it has not begun")


async def test_idle_stream_times_out(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        await exchange.send(CHUNKED)
        await exchange.chunk(b"first")
        await exchange.until_closed()

    async with client_of(script, tmp_path) as (server, api):
        async with api.stream(PODS, idle_seconds=0.2) as chunks:
            assert await anext(chunks) == b"first"
            with pytest.raises(module.NoResponse, match="no data received for"):
                await anext(chunks)
        await server.until(lambda: server.open == 0)


async def test_cancelled_stream_closes_its_connection(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        await exchange.send(CHUNKED)
        await exchange.chunk(b"first")
        await exchange.until_closed()

    async with client_of(script, tmp_path) as (server, api):
        with trio.move_on_after(0.2) as scope:
            async with api.stream(PODS, idle_seconds=30) as chunks:
                assert await anext(chunks) == b"first"
                await anext(chunks)
        assert scope.cancelled_caught
        await server.until(lambda: server.open == 0)


async def test_rejected_stream_has_reason_and_retry_after(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        await exchange.respond(429, {"reason": "TooManyRequests", "message": "later"}, "Retry-After: 7")

    async with client_of(script, tmp_path) as (_, api):
        with pytest.raises(module.ApiError, match="later") as refused:
            async with api.stream(PODS, idle_seconds=1):
                raise AssertionError("it was refused")
        assert (refused.value.status, refused.value.retry_after) == (429, 7)


# Credentials --------------------------------------------------------------------------------------------------------


class HangingAccess:
    """Credentials from a plugin that hangs."""

    def __init__(self) -> None:
        self.loads, self.ends = 0, threading.Event()

    def load(self) -> Configuration:
        self.loads += 1
        self.ends.wait(SECONDS)
        return Configuration(host="http://127.0.0.1:1")


async def test_hanging_plugin_runs_once_and_times_out() -> None:
    access = HangingAccess()
    async with module.open_api(access) as api:
        for _ in range(3):
            with pytest.raises(module.NoResponse, match=r"no complete response within 0\.1 s"):
                await api.call("GET", PODS, timeout_seconds=0.1)
        await until(lambda: access.loads)
        assert access.loads == 1
        access.ends.set()
        with pytest.raises(module.NoResponse, match="refused"):
            await api.call("GET", PODS)


class MovingAccess:
    """The address of a server that has moved. Its first address is silent."""

    def __init__(self, now: str) -> None:
        self.addresses = ["http://before.invalid:1", now]

    def load(self) -> Configuration:
        return Configuration(host=self.addresses.pop(0))


async def test_moved_server_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    async def connect_unless_silent(target: Target) -> ApiConnection:
        if target.host == "before.invalid":
            await trio.sleep_forever()
        return await connect(target)

    async def response(exchange: Exchange) -> None:
        await exchange.respond(200, {})

    monkeypatch.setattr("slimjobs.core.orchestrators.kubernetes.api_server.client.CONNECT_SECONDS", 0.1)
    monkeypatch.setattr("slimjobs.core.orchestrators.kubernetes.api_server.client.connect", connect_unless_silent)
    async with scripted_server(response) as (_, address), module.open_api(MovingAccess(address)) as api:
        with pytest.raises(module.NoResponse, match=r"no connection within 0\.1 s"):
            await api.call("GET", PODS)
        assert (await api.call("GET", PODS)).status == 200


# Connections --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("host", "is_direct"), [("10.96.0.1", True), ("api.cluster.test", False)])
def test_pod_needs_no_exception_for_the_private_address_of_its_api_server(tmp_path, monkeypatch, host, is_direct):
    monkeypatch.setenv("https_proxy", "http://proxy.test:3128")
    monkeypatch.setenv("no_proxy", "none.test")
    (tmp_path / "token").write_text("a-token")
    (tmp_path / "ca.crt").write_bytes(Certificate.made(tmp_path).file.read_bytes())
    access = PodAccess(tmp_path, {"KUBERNETES_SERVICE_HOST": host, "KUBERNETES_SERVICE_PORT": "443"})
    assert connection_target(access.load()).proxy == (None if is_direct else ("proxy.test", 3128))


@pytest.mark.parametrize(("no_proxy", "is_direct"), [("", False), ("127.0.0.1", True)])
async def test_proxy_is_used_unless_excluded(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, no_proxy: str, is_direct: bool
) -> None:
    async def response(exchange: Exchange) -> None:
        await exchange.respond(200, {"method": exchange.method, "path": exchange.path})

    async with scripted_server(response) as (proxy, address):
        monkeypatch.setenv("http_proxy", address)
        monkeypatch.setenv("no_proxy", no_proxy)
        async with client_of(response, tmp_path) as (server, api):
            assert (await api.call("GET", PODS)).status == 200
            request = server if is_direct else proxy
            assert [each.method for each in proxy.requests] == ([] if is_direct else ["CONNECT", "GET"])
            assert request.requests[-1].path == PODS


async def test_proxy_password_goes_only_to_the_proxy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("no_proxy", "")
    async with scripted_server(respond_ok) as (proxy, address):
        monkeypatch.setenv("http_proxy", address.replace("//", "//user:p%40ss@"))
        async with client_of(respond_ok, tmp_path) as (_, api):
            await api.call("GET", PODS)
    assert [each.headers.get("proxy-authorization") for each in proxy.requests] == ["Basic dXNlcjpwQHNz", None]


@pytest.mark.parametrize("url", ["https://user:secret@127.0.0.1:1", "http://user:secret", "http://user:secret@[x"])
async def test_proxy_error_omits_the_password(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, url: str) -> None:
    monkeypatch.setenv("no_proxy", "")
    monkeypatch.setenv("http_proxy", url)
    async with client_of(respond_ok, tmp_path) as (_, api):
        with pytest.raises(module.NoResponse, match="the proxy is not supported") as raised:
            await api.call("GET", PODS)
    assert "secret" not in str(raised.value)


async def test_requests_are_counted_by_rbac_verb(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        await exchange.respond(404, {})

    async with client_of(script, tmp_path) as (_, api):
        for method, path in (
            ("GET", PODS),
            ("GET", f"{PODS}/a"),
            ("DELETE", f"{PODS}/a"),
            ("PATCH", f"{PODS}/a/status"),
        ):
            await api.call(method, path)
        with pytest.raises(module.ApiError):
            async with api.stream(f"{PODS}?watch=1", idle_seconds=1):
                pass
        assert api.counts == {
            ("list", "pods"): 1,
            ("get", "pods"): 1,
            ("delete", "pods"): 1,
            ("patch", "pods/status"): 1,
            ("watch", "pods"): 1,
        }


async def test_durations_are_recorded_by_verb_and_status(tmp_path: Path) -> None:
    async def script(exchange: Exchange) -> None:
        if exchange.path.endswith("/silent"):
            await trio.sleep_forever()
        await exchange.respond(503 if "watch" in exchange.path else 200, {})

    async with client_of(script, tmp_path) as (_, api):
        await api.call("GET", PODS)
        await api.call("GET", PODS)
        with pytest.raises(module.NoResponse):
            await api.call("DELETE", f"{PODS}/silent", timeout_seconds=0.3)
        with pytest.raises(module.ApiError):
            async with api.stream(f"{PODS}?watch=1", idle_seconds=1):
                pass
        counted = {call: sum(durations.counts) for call, durations in api.durations.items()}
        assert counted == {("list", "2xx"): 2, ("delete", "NoAnswer"): 1, ("watch", "5xx"): 1}
        assert 250_000 < api.durations["delete", "NoAnswer"].total < 5_000_000
