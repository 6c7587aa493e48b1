"""Requests to real receivers: their content and signature, and every way in which they fail."""

import json
import socket
import threading
from base64 import b64encode

import msgspec
import pytest
import trio
from standardwebhooks import WebhookVerificationError

from slimjobs.core.configuration.fields.webhooks import WebhookFormat
from slimjobs.core.machine.outputs import StartDelivery
from slimjobs.core.node.notifications import connection
from slimjobs.core.node.notifications import sender as sender_module
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.messages import MAX_OUTPUT_CHARACTERS, render
from slimjobs.core.node.notifications.retry_after import retry_after_seconds
from slimjobs.eventlog.events.definitions import NotifyOutcome
from slimjobs.eventlog.events.notifications import JobOverdue
from slimjobs.projections.notifications.tables import Notification, SkippedInstants
from tests.core.node.notifications.support.receiver import OTHER_SECRET, SECRET, TOKEN, receiver, status
from tests.core.node.notifications.support.sender import AT, ENDING, FAILED, Sender
from tests.eventlog.transport.support.certificates import Authority
from tests.timing import until

SUCCEEDED = Notification("backup", NotifyOutcome.SUCCEEDED, "", AT, ENDING)
SKIPPED = Notification(
    "backup", NotifyOutcome.SCHEDULE_SKIPPED, "Overlap", AT, SkippedInstants(bytes(10), AT - 60_000, AT, 2)
)


@pytest.fixture
def server():
    with receiver() as running:
        yield running


@pytest.fixture
async def sender():
    made = Sender()
    yield made
    made.close_idle()


async def test_times_come_from_the_clock_of_the_node(server):
    sender = Sender(lambda: AT)
    await sender.configure(Url=server.url)
    server.response = b"HTTP/1.1 503 Busy\r\nRetry-After: Tue, 14 Nov 2023 22:14:20 GMT\r\nContent-Length: 0\r\n\r\n"
    ended = await sender.send(StartDelivery("ops", bytes(10), FAILED))
    sender.close_idle()
    assert (server.requests[0].headers["webhook-timestamp"], ended.retry_after_seconds) == (str(AT // 1000), 60)


async def test_request_is_signed(sender, server):
    await sender.configure(Url=server.url + "?a=b#c", Secret=SECRET)
    assert await sender.error() == await sender.error(SKIPPED) == ""
    failed, skipped = server.requests
    assert (failed.path, failed.headers["webhook-id"]) == (f"/{TOKEN}?a=b", "msg_7777777777777777")
    assert failed.verify() == {
        "type": "run.failed",
        "timestamp": "2023-11-14T22:13:20.123Z",
        "data": {
            "Job": "backup",
            "Id": "a" * 16,
            "FirstId": "a" * 16,
            "Parameters": {},
            "Status": "Failed",
            "Reason": "BackoffLimitExceeded",
            "Attempts": 2,
            "AttemptReason": "Error",
            "ExitCode": 3,
            "InQueueTimestamp": AT - 9000,
            "StartTimestamp": AT - 5000,
            "FinishTimestamp": AT,
        },
    }
    data = {"Job": "backup", "Schedule": "a" * 16, "Reason": "Overlap", "Count": 2, "Instant": AT - 60_000, "Until": AT}
    assert (skipped.verify()["type"], skipped.json["data"]) == ("schedule.skipped", data)
    with pytest.raises(WebhookVerificationError):
        failed.verify(OTHER_SECRET)


async def test_secrets_rotate_through_a_file(sender, server, tmp_path, monkeypatch):
    monkeypatch.setenv("HOOK_URL", server.url)
    for text in (f"{SECRET}\n{OTHER_SECRET}\n", OTHER_SECRET):
        (tmp_path / "secret").write_text(text)
        assert await sender.configure(UrlVariable="HOOK_URL", SecretFile=str(tmp_path / "secret")) == ()
        assert await sender.error() == ""
    both, new = server.requests
    assert both.verify(SECRET) == both.verify(OTHER_SECRET) == new.verify(OTHER_SECRET)
    with pytest.raises(WebhookVerificationError):
        new.verify(SECRET)


async def test_unusable_credentials_are_described_without_quoting(sender, server, tmp_path):
    (tmp_path / "wrong").write_text(TOKEN)
    for webhook, cause in (
        ({"UrlFile": str(tmp_path / TOKEN)}, "its UrlFile cannot be read: No such file"),
        ({"UrlFile": str(tmp_path / "wrong")}, "the content of its UrlFile is invalid: expected an http"),
        ({"Url": server.url, "SecretFile": str(tmp_path / "wrong")}, "the content of its SecretFile is invalid"),
        ({"Url": server.url, "SecretVariable": "T0KEN"}, "its SecretVariable names a variable that is not set"),
    ):
        [problem] = await sender.configure(**webhook)
        assert problem == f"Webhook 'ops' cannot be used on this node: {await sender.error()}"
        assert cause in problem
        assert "T0KEN" not in problem
    assert not server.requests


async def test_user_in_url_becomes_basic_authorization(sender, server):
    await sender.configure(Url=server.url.replace("//", "//ada:p%40ss@"))
    assert await sender.error() == ""
    headers = server.requests[0].headers
    assert headers["Authorization"] == "Basic " + b64encode(b"ada:p@ss").decode()
    assert headers["Host"] == f"127.0.0.1:{server.server_port}"
    assert "webhook-signature" not in headers


async def test_slack_message_is_escaped(sender, server):
    await sender.configure(Url=server.url, Format="Slack")
    for each in (msgspec.structs.replace(FAILED, reason="<!channel> & *b*"), SUCCEEDED, SKIPPED):
        assert await sender.error(each) == ""
    texts = [
        "Run backup/aaaaaaaaaaaaaaaa failed: &lt;!channel&gt; &amp; *b* (attempt 2: Error with exit code 3)",
        "Run backup/aaaaaaaaaaaaaaaa succeeded in 5 s",
        "Job backup did not start on schedule 2 times from 2023-11-14T22:12:20Z to 2023-11-14T22:13:20Z "
        "because an earlier run was still active",
    ]
    assert [each.json for each in server.requests] == [{"text": text, "mrkdwn": False} for text in texts]


async def test_slack_message_names_the_last_try(sender, server):
    await sender.configure(Url=server.url, Format="Slack")
    last = msgspec.structs.replace(ENDING, attempts=1)
    assert await sender.error(msgspec.structs.replace(FAILED, details=last, requeues=2)) == ""
    text = "Run backup/aaaaaaaaaaaaaaaa failed after 3 tries: BackoffLimitExceeded (Error with exit code 3)"
    assert server.requests[0].json["text"] == text


async def test_redirect_is_not_followed(sender, server):
    server.response = status(307, f"Location: {server.url}/elsewhere")
    await sender.configure(Url=server.url)
    assert await sender.error() == "it responded with status 307, and redirects are not followed"
    assert len(server.requests) == 1


@pytest.mark.parametrize(("text", "seconds"), [("7", 7), ("soon", 0), ("9" * 5000, 0)], ids=["number", "word", "long"])
async def test_retry_after_is_read(sender, server, text, seconds):
    server.response = status(429, f"Retry-After: {text}")
    await sender.configure(Url=server.url)
    ended = await sender.send(StartDelivery("ops", bytes(10), FAILED))
    assert (ended.error, ended.retry_after_seconds) == ("it responded with status 429", seconds)


@pytest.mark.parametrize(
    ("header", "seconds"),
    [
        (b"Tue, 14 Nov 2023 22:15:20 GMT", 120),
        (b"Tuesday, 14-Nov-23 22:15:20 GMT", 120),
        (b"Tue Nov 14 22:15:20 2023", 120),
        (b"Tue, 14 Nov 2023 22:00:00 GMT", 0),
        (b"Tue, 99 Nov 2023 22:15:20 GMT", 0),
        (b"Tue, 14 Nov 99999999999999999999 22:15:20 GMT", 0),
        (b"\xff", 0),
        (b"-5", 0),
        (b"", 0),
    ],
)
def test_retry_after_may_be_a_date(header, seconds):
    assert retry_after_seconds(header, AT / 1000) == seconds


async def test_gone_receiver_gets_no_request_until_the_url_changes(sender, server):
    accepted, server.response = server.response, status(410)
    for _ in range(3):
        await sender.configure(Url=server.url)
        assert "410 (Gone), so nothing is sent until its URL changes" in await sender.error()
    assert len(server.requests) == 1
    server.response = accepted
    await sender.configure(Url=f"{server.url}?new")
    assert await sender.error() == ""


INVALID = "its response is not valid HTTP, or has too many headers"


@pytest.mark.parametrize(
    ("response", "endless", "error"),
    [
        (b"", b"", "it closed the connection without a response"),
        (f"{TOKEN}\r\n\r\n".encode(), b"", INVALID),
        (b"HTTP/1.1 200 OK\r\n", b"a: b\r\n" * 100, INVALID),
        (b"HTTP/1.1 100 Continue\r\n\r\n", b"HTTP/1.1 102 Wait\r\n\r\n" * 100, INVALID),
        (status(101, "Upgrade: websocket"), b"", INVALID),
        (b"HTTP/1.1 200 OK\r\n\r\n", b"x" * 4096, ""),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n", b"", ""),
        (b"HTTP/1.1 500 Oops\r\n\r\n", b"x" * 4096, "it responded with status 500"),
    ],
    ids=["closes", "garbage", "headers", "interim", "upgrade", "endless-ok", "no-body", "endless-error"],
)
async def test_misbehaving_receiver_ends_at_once(sender, server, response, endless, error):
    server.response, server.endless = response, endless
    await sender.configure(Url=server.url)
    with trio.fail_after(5):
        assert await sender.error() == error


async def test_silent_receiver_times_out(sender, server, monkeypatch):
    monkeypatch.setattr(sender_module, "TIMEOUT_SECONDS", 0.1)
    server.response = None
    await sender.configure(Url=server.url)
    assert await sender.error() == "no response within 0.1 s"


@pytest.mark.parametrize(
    ("response", "is_timeout"),
    [(None, True), (status(504), True), (status(504, "Retry-After: 5"), False), (status(503), False), (b"", False)],
)
async def test_timeouts_are_told_from_other_failures(sender, server, monkeypatch, response, is_timeout):
    if response is None:
        monkeypatch.setattr(sender_module, "TIMEOUT_SECONDS", 0.1)
    server.response = response
    await sender.configure(Url=server.url)
    assert (await sender.send(StartDelivery("ops", bytes(10), FAILED))).is_timeout == is_timeout


async def test_refused_connection_names_no_address(sender):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        await sender.configure(Url=f"http://127.0.0.1:{closed.getsockname()[1]}/{TOKEN}")
        assert await sender.error() == "the connection failed: Connection refused"


@pytest.mark.parametrize(("closes", "connections"), [(False, 1), (True, 3)])
async def test_connection_is_reused_or_replaced(sender, server, closes, connections):
    server.closes = closes
    await sender.configure(Url=server.url)
    assert [await sender.error() for _ in range(3)] == [""] * 3
    assert (len(server.requests), server.connections) == (3, connections)


async def test_hanging_lookup_takes_one_thread(sender, server, monkeypatch):
    lookups, released, real = [], threading.Event(), socket.getaddrinfo

    def getaddrinfo(host, *arguments, **options):
        if host != b"localhost":
            return real(host, *arguments, **options)
        lookups.append(host)
        released.wait()
        raise socket.gaierror(-2, TOKEN)

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    await sender.configure_all(
        {"ops": {"Url": server.url}, "lost": {"Url": server.url.replace("127.0.0.1", "localhost")}}
    )
    try:
        for _ in range(3):
            with trio.move_on_after(0.05):
                await sender.error(webhook="lost")
        await until(lambda: lookups)
        assert await sender.error() == ""
        assert len(lookups) == 1
    finally:
        released.set()
    assert await sender.error(webhook="lost") == "its host name cannot be resolved"


async def test_certificate_is_verified(sender, tmp_path, monkeypatch):
    authority, rejected = Authority(tmp_path), "its certificate was rejected: "
    right, wrong = authority.files("localhost"), authority.files("another")
    for files, is_trusted, error in (
        (right, False, rejected + "unable to get local issuer certificate"),
        (wrong, True, rejected + "Hostname mismatch"),
        (right, True, ""),
    ):
        if is_trusted:
            monkeypatch.setenv("SSL_CERT_FILE", str(files.authority))
        connection._tls_context.cache_clear()
        with receiver(files) as server:
            await sender.configure(Url=server.url)
            assert await sender.error() == error
            assert len(server.requests) == (not error)


WITH_OUTPUT = msgspec.structs.replace(FAILED, outcome=NotifyOutcome.FIRST_FAILURE, output_lines=2)
RECOVERED = msgspec.structs.replace(SUCCEEDED, outcome=NotifyOutcome.RECOVERED)
OVERDUE = Notification("backup", NotifyOutcome.OVERDUE, "", AT, JobOverdue("backup", AT - 60_000, 60))


async def test_request_is_sent_without_the_history(sender, server):
    await sender.configure(Url=server.url)
    assert await sender.error(WITH_OUTPUT) == ""
    data = server.requests[0].json["data"]
    assert (data["Status"], data["Outcome"], data["Output"]) == ("Failed", "FirstFailure", None)


@pytest.mark.parametrize(
    ("notification", "kind", "page", "start"),
    [
        (WITH_OUTPUT, "run.failed", "/" + "a" * 16, "Run backup/aaaaaaaaaaaaaaaa failed: "),
        (RECOVERED, "run.succeeded", "/" + "a" * 16, "Job backup has recovered. Run backup/"),
        (SKIPPED, "schedule.skipped", "/schedules/" + "a" * 16, "Job backup did not start"),
        (OVERDUE, "job.overdue", "", "Job backup is overdue: no success since 2023-11-14T22:12:20Z"),
    ],
)
def test_message_links_to_its_page(notification, kind, page, start):
    standard, slack = (
        json.loads(render(notification, NotificationLinks("https://a/jobs/"), {}).body(each)) for each in WebhookFormat
    )
    sentence, link = slack["text"].split("\n")
    assert standard["type"] == kind
    assert standard["data"]["Url"] == link == f"https://a/jobs/#/backup{page}"
    assert sentence.startswith(start)


@pytest.mark.parametrize(
    ("output", "lines"),
    [
        (b"", []),
        (b"1\n2\r\n3\n\n", ["2", "3"]),
        (b"denied\r\n" + b"\r 5% copied" * 300 + b"\rall\r\x1b[K\n", ["denied", "all"]),
        (b"xxxter2\rhun\nhun\x1b\0[mter2", ["hun", "hun[mter2"]),  # the parts of a secret stay apart
        (b"\x1b[1;31m<!channel>\x1b[0m\0\t\xff", ["<!channel>\t\ufffd"]),
        (b"x" * 60_000 + b"!", ["x" * (MAX_OUTPUT_CHARACTERS - 1) + "!"]),
    ],
    ids=["empty", "lines", "progress bar", "split secret", "markup", "long"],
)
def test_output_is_short_plain_text(output, lines):
    assert render(WITH_OUTPUT, NotificationLinks(), {WITH_OUTPUT.run: output}).text.split("\n")[1:] == lines


@pytest.mark.parametrize(("code", "is_rejected"), [(400, True), (413, True), (401, False), (503, False)])
async def test_status_tells_a_rejected_message_from_a_receiver_that_is_down(server, sender, code, is_rejected):
    await sender.configure(Url=server.url)
    server.response = status(code)
    assert (await sender.send(StartDelivery("ops", bytes(10), FAILED))).is_rejected == is_rejected


@pytest.mark.parametrize(
    ("response", "delays_others"),
    [
        *((status(code), False) for code in (301, 400, 401, 404, 422, 500)),
        *((status(code), True) for code in (410, 429, 502, 503, 504)),
        (status(500, "Retry-After: 5"), True),
        (b"", True),
    ],
)
async def test_only_a_receiver_that_is_unavailable_delays_other_notifications(server, sender, response, delays_others):
    await sender.configure(Url=server.url)
    server.response = response
    ended = await sender.send(StartDelivery("ops", bytes(10), FAILED))
    assert (bool(ended.error), ended.delays_others) == (True, delays_others)
