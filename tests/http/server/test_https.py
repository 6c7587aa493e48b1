"""HTTPS and HTTP/2: the certificate, the bounds on what a client can hold, and who counts as internal."""

from __future__ import annotations

import gc
import json
import shutil
import socket
from functools import partial

import pytest
import trio
import trio.testing
from h2.errors import ErrorCodes
from h2.settings import SettingCodes
from hypercorn.protocol.http_stream import HTTPStream
from hyperframe.frame import ContinuationFrame, HeadersFrame

from slimjobs.core.decide.commands import Trigger
from slimjobs.core.node.stalls import StallDetector
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.http.application import create_app
from slimjobs.http.context import ApiSettings
from slimjobs.http.server import CertificateUnusable, ConnectionLimits, ServerCertificate
from slimjobs.http.server.adapter_http2 import GOAWAY_SECONDS, PING_SECONDS, RESETS
from slimjobs.http.server.client_stream import HANDSHAKE_SECONDS, WRITE_SECONDS
from slimjobs.http.server.listener import GRACE_SECONDS
from slimjobs.http.server.request_body import ChunkedBody, SizedBody
from slimjobs.http.server.request_head import HEAD_BYTES
from tests.eventlog.transport.support.certificates import Authority, openssl
from tests.http.support.applications import DEFAULT_LIMITS, HELLO, endless, fails_midway, hello, respond, serving
from tests.http.support.client import LOOPBACK, exchange, until_closed
from tests.http.support.http2_client import Http2Client
from tests.http.support.https import serving_https
from tests.timing import stall


@pytest.fixture(scope="module")
def authority():
    with Authority.temporary() as created:
        yield created


@pytest.fixture(scope="module")
def files(authority):
    return authority.files("localhost")


@pytest.fixture
def https(files):
    return partial(serving_https, files)


def routed(**apps):
    """`/NAME` goes to the application of that name, and everything else to `hello`."""

    async def app(scope, receive, send):
        await apps.get(scope["path"][1:], hello)(scope, receive, send)

    return app


async def echo(scope, receive, send):
    body = b""
    while (event := await receive())["type"] == "http.request":
        body += event["body"]
        if not event["more_body"]:
            await respond(send, body)
            break


async def until_disconnect(scope, receive, send):
    while (await receive())["type"] != "http.disconnect":
        pass


async def never(scope, receive, send):
    await trio.sleep_forever()


async def test_http1_keeps_alive_and_ends_with_close_notify(https):
    async with https(echo) as client, await client.secure() as stream:
        for body in (b"short", bytes(range(256)) * 1000):
            assert (await exchange(stream, "POST", "/", body)).body == body
        stream._https_compatible = False  # so that an end without close_notify raises
        await stream.send_all(b"GET / HTTP/1.1\nhost: x\n\n")
        assert b"".join([part async for part in stream]).startswith(b"HTTP/1.1 400 ")


async def test_plain_http_gets_a_problem(https):
    async with https(hello) as client:
        response = await client.get("/")
    assert (response.status, response.json["detail"]) == (400, "This port serves HTTPS; use an https:// URL.")


async def test_handshake_times_out(https, clock):
    async with https(hello) as client, await client.connect() as stream:
        await stream.send_all(b"\x16\x03\x01")
        assert await until_closed(stream) == b""
        assert trio.current_time() == pytest.approx(HANDSHAKE_SECONDS, abs=0.5)


async def test_connection_above_the_limit_is_closed(https):
    async with https(hello, ConnectionLimits(total=1)) as client, client.http2() as first:
        async with await client.connect() as second:
            assert await until_closed(second) == b""
        assert (await first.request()).body == HELLO


async def test_renewed_certificate_is_used_and_a_broken_one_is_not(https, authority, files, tmp_path):
    async def served_name():
        async with await client.secure() as stream:
            return stream.getpeercert()["subject"][0][0][1]

    renewed = authority.files("localhost", common_name="renewed", called="renewed")
    certificate, key = shutil.copy(files.certificate, tmp_path / "crt"), shutil.copy(files.key, tmp_path / "key")
    async with https(hello, certificate=ServerCertificate(certificate, key)) as client:
        shutil.copy(renewed.certificate, certificate)
        assert [await served_name(), await served_name()] == ["somebody", "somebody"]
        shutil.copy(renewed.key, key)
        assert await served_name() == "renewed"
    assert [line["log_level"] for line in client.logged if "certificate" in line["event"]] == ["warning", "info"]


def test_wrong_files_are_named(authority, files, tmp_path):
    encrypted, other = tmp_path / "encrypted", authority.files("other").key
    openssl("pkey", "-in", files.key, "-aes128", "-passout", "pass:secret", "-out", encrypted)
    for certificate, key, message in (
        (tmp_path / "none", files.key, "SlimFaas__HttpTlsCertificate: cannot read .*none: No such file"),
        (files.certificate, tmp_path, "SlimFaas__HttpTlsKey: cannot read .*: Is a directory"),
        (files.key, files.certificate, "SlimFaas__HttpTlsCertificate: .* contains no certificate"),
        (files.certificate, files.certificate, "SlimFaas__HttpTlsKey: .* contains no private key"),
        (files.certificate, encrypted, "SlimFaas__HttpTlsKey: .* is encrypted"),
        (files.certificate, other, "do not belong together"),
    ):
        with pytest.raises(CertificateUnusable, match=message):
            ServerCertificate(certificate, key)


async def test_http2_multiplexes_and_follows_flow_control(https):
    body = bytes(range(256)) * 2000
    async with https(routed(never=never, echo=echo)) as client, client.http2() as http2:
        waiting = http2.start(path="/never")
        assert (await http2.request("POST", "/echo", body)).body == body
        head = await http2.request("HEAD")
        assert (head.status, head.headers["content-length"], head.body) == (200, "5", b"")
        assert not http2.results[waiting].headers


@pytest.mark.slow
async def test_http2_connection_outlives_a_thousand_requests_and_resets(https):
    """Hypercorn's priority tree fails at 1,000 streams, so none may stay in it."""
    async with https(routed(wait=until_disconnect)) as client, client.http2() as http2:
        for _ in range(21):
            cancelled = [http2.start(path="/wait") for _ in range(50)]
            for stream_id in [http2.start() for _ in range(50)]:
                assert (await http2.result(stream_id)).body == HELLO
            for stream_id in cancelled:
                http2.h2.reset_stream(stream_id, ErrorCodes.CANCEL)
            await http2.flush()
            await trio.testing.wait_all_tasks_blocked(0.01)
        assert (await http2.request()).body == HELLO


async def test_http2_connection_keeps_nothing_of_a_finished_request(https):
    async with https(routed(failing=fails_midway)) as client, client.http2() as http2:
        for path in ("/finished", "/failing"):
            await http2.request(path=path)
        await trio.testing.wait_all_tasks_blocked()
        gc.collect()
        kept = [each.scope["path"] for each in gc.get_objects() if type(each) is HTTPStream]
        assert "/finished" not in kept
        assert "/failing" not in kept


@pytest.mark.parametrize("method", ["GET", "POST"])
@pytest.mark.parametrize("size", [1, 100_000], ids=["last part", "first part"])
async def test_http2_reset_ends_a_response_that_waits_for_the_window(https, method, size):
    sent, ended = [], trio.Event()

    async def app(scope, receive, send):
        try:
            await respond(send, bytes(size))
            sent.append(size)
        finally:
            ended.set()

    async with https(app) as client, client.http2() as http2:
        http2.h2.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 0})
        stream_id = http2.start(method)
        while not http2.results[stream_id].headers:
            await http2.read()
        await trio.testing.wait_all_tasks_blocked()
        http2.h2.reset_stream(stream_id, ErrorCodes.CANCEL)
        await http2.flush()
        with trio.fail_after(WRITE_SECONDS / 2):
            await ended.wait()
    assert sent == []
    assert [line for line in client.logged if line["log_level"] == "error"] == []


async def test_head_of_an_endless_stream_does_not_block_the_server(https):
    async with https(routed(endless=endless)) as client, client.http2() as http2:
        stream_id = http2.start("HEAD", "/endless")
        assert (await http2.request()).body == HELLO
        assert (http2.results[stream_id].status, http2.results[stream_id].body) == (200, b"")


async def test_http2_failed_stream_is_reset(https):
    async with https(fails_midway) as client, client.http2() as http2:
        failed = await http2.request()
        assert (failed.body, failed.ended, failed.reset) == (HELLO, False, ErrorCodes.INTERNAL_ERROR)
        assert (await http2.request(path="/whole")).ended


async def test_http2_body_after_an_early_response_is_dropped(https):
    async def early(scope, receive, send):
        await trio.testing.wait_all_tasks_blocked()
        await respond(send, HELLO)

    async with https(early) as client, client.http2() as http2:
        for _ in range(2):
            assert (await http2.request("POST", "/", bytes(300_000))).body == HELLO


async def test_http2_stream_that_is_not_read_blocks_its_writer_and_is_reset(https, clock):
    sent = []

    async def flood(scope, receive, send):
        async def counted(event):
            await send(event)
            sent.append(len(event.get("body", b"")))

        await endless(scope, receive, counted)

    async with https(routed(flood=flood)) as client, client.http2() as http2:
        http2.acknowledges = False
        http2.h2.increment_flow_control_window(1 << 20)
        assert (await http2.request(path="/flood")).reset == ErrorCodes.INTERNAL_ERROR
        assert trio.current_time() == pytest.approx(WRITE_SECONDS, abs=0.5)
        assert sum(sent) <= 65_535
        assert (await http2.request()).body == HELLO


async def test_http2_client_that_never_reads_does_not_delay_shutdown(https, clock):
    async with https(endless) as client:
        http2 = Http2Client(await client.secure("h2"))
        http2.h2.increment_flow_control_window(1 << 30)
        http2.h2.increment_flow_control_window(1 << 30, http2.start())
        await http2.flush()
        await trio.sleep(1)  # the clock jumps only once the write blocks
        http2.start()  # its head waits behind that write
        await http2.flush()
        await trio.sleep(1)
        stopped = trio.current_time()
    assert trio.current_time() - stopped == pytest.approx(GRACE_SECONDS + GOAWAY_SECONDS, abs=0.1)
    await trio.aclose_forcefully(http2.stream)


async def test_http2_shutdown_finishes_requests_and_refuses_new_ones(https):
    started, may_respond = trio.Event(), trio.Event()

    async def slow(scope, receive, send):
        started.set()
        await may_respond.wait()
        await respond(send, bytes(100_000))

    async with https(slow) as client, client.http2() as http2:
        first = http2.start()
        await http2.flush()
        await started.wait()
        client.stop.set()
        await trio.testing.wait_all_tasks_blocked()
        assert (await http2.request()).reset == ErrorCodes.REFUSED_STREAM
        may_respond.set()
        result = await http2.result(first)
        assert (len(result.body), result.ended) == (100_000, True)
        with trio.fail_after(GRACE_SECONDS / 2):
            assert await http2.until_goaway() == ErrorCodes.NO_ERROR


async def test_http2_pings_do_not_extend_the_keep_alive_timeout(https, clock):
    async with https(hello) as client, client.http2() as http2:
        await http2.request()
        await trio.sleep(DEFAULT_LIMITS.keep_alive_seconds / 2)
        http2.h2.ping(bytes(8))
        assert await http2.until_goaway() == ErrorCodes.NO_ERROR
        assert trio.current_time() == pytest.approx(DEFAULT_LIMITS.keep_alive_seconds, abs=0.5)


async def test_http2_streams_are_bounded_over_all_connections(https):
    limits = ConnectionLimits(total=2)
    async with https(routed(wait=until_disconnect), limits) as client, client.http2() as crowd, client.http2() as probe:
        for _ in range(2):
            held = [crowd.start(path="/wait") for _ in range(3)]
            assert (await crowd.request()).reset == ErrorCodes.REFUSED_STREAM
            assert (await probe.request()).body == HELLO
            for stream_id in held:
                crowd.h2.reset_stream(stream_id)
            await crowd.flush()
            await trio.testing.wait_all_tasks_blocked(0.02)
        assert crowd.h2.remote_settings.max_concurrent_streams == 100


async def test_http2_reset_requests_count_until_they_end(https):
    running = []

    async def stubborn(scope, receive, send):
        running.append(scope)
        await trio.sleep_forever()

    async with https(stubborn) as client, client.http2() as http2:
        held = [http2.start() for _ in range(100)]
        await http2.flush()
        await trio.testing.wait_all_tasks_blocked(0.02)
        for stream_id in held:
            http2.h2.reset_stream(stream_id)
        assert (await http2.request()).reset == ErrorCodes.REFUSED_STREAM
        assert len(running) == 100


async def test_http2_rapid_resets_end_the_connection(https):
    async with https(hello) as client, client.http2() as http2:
        for _ in range(RESETS + 1):
            http2.h2.reset_stream(http2.start())
        assert await http2.until_goaway() == ErrorCodes.ENHANCE_YOUR_CALM


async def test_http2_header_size_is_bounded(https):
    async with https(hello) as client:
        async with client.http2() as http2:
            assert (await http2.request(headers=[("x", "y" * (HEAD_BYTES - 500))])).body == HELLO
            http2.start(headers=[("x", "y" * HEAD_BYTES)])
            assert await http2.until_goaway() == ErrorCodes.ENHANCE_YOUR_CALM
        async with client.http2() as http2:
            await http2.flush()
            frames = [HeadersFrame(1, bytes(16_000)), *[ContinuationFrame(1, bytes(16_000))] * 2]
            await http2.stream.send_all(b"".join(frame.serialize() for frame in frames))
            assert await http2.until_goaway() == ErrorCodes.ENHANCE_YOUR_CALM


@pytest.mark.parametrize(
    ("method", "path", "headers"),
    [
        ("GET", "/caf\N{LATIN SMALL LETTER E WITH ACUTE}", ()),
        ("GET", "/a b", ()),
        ("GET", "https://elsewhere/", ()),
        ("G\N{LATIN CAPITAL LETTER E WITH ACUTE}T", "/", ()),
        ("connect", "/", ()),
        ("POST", "/", [("content-length", "0"), ("content-length", "0")]),
    ],
)
async def test_http2_malformed_request_ends_only_its_stream(https, method, path, headers):
    async with https(hello) as client, client.http2() as http2:
        assert (await http2.request(method, path, headers=headers)).reset == ErrorCodes.PROTOCOL_ERROR
        assert (await http2.request()).body == HELLO


DELETION = f"/job/fibonacci/{'a' * 16}"


@pytest.fixture
def api_with_stalls(https, service):
    return lambda: https(create_app(service, ApiSettings(trusted_networks=LOOPBACK)), stalls=StallDetector())


async def test_late_write_over_tls_is_refused(api_with_stalls, service):
    async with api_with_stalls() as client, await client.secure() as stream:
        stall(6)
        await stream.send_all(f"DELETE {DELETION} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        stream.transport_stream.socket.shutdown(socket.SHUT_WR)
        assert (await stream.receive_some()).startswith(b"HTTP/1.1 503")
    assert service.commands == []


async def test_http2_late_write_is_dropped_however_far_behind_it_its_reset_is(api_with_stalls, service):
    async with api_with_stalls() as client, client.http2() as http2:
        stall(6)
        late = http2.start("DELETE", DELETION)
        for _ in range(100):  # TLS records that the server reads one at a time
            http2.h2.ping(b"a filler")
            await http2.flush()
        http2.h2.reset_stream(late, ErrorCodes.CANCEL)
        assert (await http2.request("DELETE", DELETION.replace("aa", "bb"))).status == 404
    assert [run_id_text(each.run) for each in service.commands] == ["b" * 16]


async def test_http2_write_of_a_silent_client_is_refused_after_a_stall(api_with_stalls, service, clock):
    async with api_with_stalls() as client, client.http2() as http2:
        stall(6)
        late = http2.start("DELETE", DELETION)
        await http2.flush()
        await trio.sleep(PING_SECONDS + 1)
        assert (await http2.result(late)).status == 503
    assert service.commands == []


async def test_http2_api_limits_a_body_without_a_length(https, service):
    settings = ApiSettings(trusted_networks=LOOPBACK)
    async with https(create_app(service, settings)) as client, client.http2() as http2:
        for path in ("/job/fibonacci", "/job-schedules/fibonacci"):
            refused = await http2.request("POST", path, b" " * settings.max_body_bytes + b"{}")
            assert json.loads(refused.body)["status"] == refused.status == 413
        assert service.commands == []
        assert (await http2.request(path="/health")).status == 200


@pytest.mark.parametrize(
    ("host", "headers", "internal"),
    [
        ("localhost", {}, True),
        ("localhost", {"origin": "https://localhost"}, True),
        ("localhost", {"origin": "http://localhost"}, False),
        ("localhost", {"origin": "https://example.com"}, False),
        ("localhost", {"x-forwarded-for": "192.0.2.1"}, False),
        ("rebound.example.com", {"origin": "https://rebound.example.com"}, False),
    ],
)
async def test_callers_are_classified_alike_in_both_protocols(https, service, host, headers, internal):
    lines = "".join(f"{name}: {value}\r\n" for name, value in {"host": host, **headers}.items())
    async with https(create_app(service, ApiSettings(trusted_networks=LOOPBACK))) as client:
        async with client.http2() as http2:
            await http2.request("POST", "/job/fibonacci", b"{}", headers.items(), authority=host)
        async with await client.secure() as stream:
            await stream.send_all(f"POST /job/fibonacci HTTP/1.1\r\n{lines}\r\n".encode())
            await stream.receive_some()
    assert [each.internal for each in service.commands if isinstance(each, Trigger)] == [internal, internal]


@pytest.mark.parametrize("secure", [False, True])
@pytest.mark.parametrize(
    ("framing", "rest"),
    [("transfer-encoding: chunked", b"zz\r\n"), ("transfer-encoding: chunked", b""), ("content-length: 5", b"")],
)
async def test_http1_body_error_during_response_disconnects(https, secure, framing, rest):
    disconnected = trio.Event()

    async def follow(scope, receive, send):
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await until_disconnect(scope, receive, send)
        disconnected.set()

    async with (https if secure else serving)(follow) as client:
        stream = await (client.secure() if secure else client.connect())
        await stream.send_all(f"GET / HTTP/1.1\r\nhost: x\r\n{framing}\r\n\r\n".encode())
        assert (await stream.receive_some()).startswith(b"HTTP/1.1 200 ")
        if rest:
            await stream.send_all(rest)
        else:
            await trio.aclose_forcefully(stream)
        with trio.fail_after(3):
            await disconnected.wait()
        await trio.aclose_forcefully(stream)


@pytest.mark.parametrize("framing", [b"transfer-encoding: chunked", b"content-length: 9000000"])
async def test_http1_body_after_the_response_is_not_buffered(framing, monkeypatch):
    buffered, disconnected = [], trio.Event()
    for decoder in (ChunkedBody, SizedBody):
        monkeypatch.setattr(decoder, "decode", lambda _, data: buffered.append(data))

    async def early(scope, receive, send):
        await respond(send, HELLO)
        await until_disconnect(scope, receive, send)  # as Quart does while the last part is being written
        disconnected.set()

    async with serving(early) as client, await client.connect() as stream:
        await stream.send_all(b"POST / HTTP/1.1\r\nhost: x\r\n%s\r\n\r\n" % framing)
        assert (await stream.receive_some()).endswith(HELLO)
        await stream.send_all(b"1\r\nx\r\n" * 20_000)
        await stream.send_eof()
        with trio.fail_after(3):
            await disconnected.wait()
    assert buffered == []


async def test_http2_last_part_has_a_write_timeout(https, clock):
    async with https(hello) as client, client.http2() as http2:
        http2.h2.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 0})
        assert (await http2.request()).reset == ErrorCodes.INTERNAL_ERROR
        assert trio.current_time() == pytest.approx(WRITE_SECONDS, abs=0.5)


async def test_http2_reset_ends_a_blocked_last_part(https):
    ended = trio.Event()

    async def app(scope, receive, send):
        try:
            await respond(send, HELLO)
        finally:
            ended.set()

    async with https(app) as client, client.http2() as http2:
        http2.h2.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 0})
        stream_id = http2.start()
        while not http2.results[stream_id].headers:
            await http2.read()
        await trio.testing.wait_all_tasks_blocked()
        http2.h2.reset_stream(stream_id)
        await http2.flush()
        with trio.fail_after(3):
            await ended.wait()
        http2.h2.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 100})
        assert (await http2.request()).body == HELLO


async def test_http2_unread_body_does_not_block_window_updates(https):
    async def early(scope, receive, send):
        await trio.testing.wait_all_tasks_blocked()
        await respond(send, HELLO)

    async with https(early) as client, client.http2() as http2:
        http2.h2.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 0})
        stream_id = http2.start("POST", end=False)
        for _ in range(3):
            http2.h2.send_data(stream_id, bytes(16_000))
        http2.h2.increment_flow_control_window(100, stream_id)
        with trio.fail_after(3):
            assert (await http2.result(stream_id)).body == HELLO


async def test_http2_refused_upload_keeps_the_connection(https):
    async with https(hello) as client, client.http2() as http2:
        stream_id = http2.start("POST", "/a b", end=False)
        for _ in range(4):
            http2.h2.send_data(stream_id, bytes(16_000))
        assert (await http2.result(stream_id)).reset == ErrorCodes.PROTOCOL_ERROR
        assert (await http2.request()).body == HELLO


async def test_http2_oversized_frame_is_not_buffered(https):
    async with https(hello) as client, client.http2() as http2:
        await http2.flush()
        await http2.stream.send_all(b"\xff\xff\xff\0\0\0\0\0\1" + bytes(48_000))  # DATA that announces 16 MiB
        assert await http2.until_goaway() in (ErrorCodes.ENHANCE_YOUR_CALM, ErrorCodes.FRAME_SIZE_ERROR)
