"""Mails to real servers: their content, TLS, logins, refused recipients, and servers that misbehave."""

import json
import socket
import threading
import time

import pytest
import trio

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.machine.outputs import StartDelivery
from slimjobs.core.node.history.api import NoHistory
from slimjobs.core.node.notifications import connection, mailer, smtp
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.messages import Message
from slimjobs.core.node.notifications.sender import WebhookSender
from slimjobs.eventlog.events.definitions import NotifyOutcome
from slimjobs.eventlog.events.notifications import JobOverdue
from slimjobs.projections.notifications.tables import Notification
from tests.core.node.notifications.support.mail_server import (
    DEV,
    LOGIN,
    OPS,
    SENDER,
    mail_server,
    mail_url,
    reply_with,
    scripted_server,
    server_context,
)
from tests.core.node.notifications.support.receiver import SECRET
from tests.eventlog.transport.support.certificates import Authority
from tests.timing import HANG_SECONDS, until

REMOTE = "mail.example.test"
"""It resolves to loopback here, which must not make it count as loopback."""

UNTIL_ACCEPTED = b"220 hello", b"250 mail.test", b"250 ok", b"250 ok", b"354 go on", b"250 queued"
LOGIN_REFUSED = "it refused the login with status 535, so a node waits 15 minutes or until the URL changes"


def advance(seconds):
    trio.lowlevel.current_clock()._now += seconds


def clock_for_threads():
    """`advance` for the script of a server."""
    token = trio.lowlevel.current_trio_token()
    return lambda seconds: trio.from_thread.run_sync(advance, seconds, trio_token=token)


class Sender(WebhookSender):
    def __init__(self, public_url=None):
        super().__init__(NoHistory(), NotificationLinks(public_url), lambda: 1_700_000_000_000)

    async def configure(self, url=None, **webhooks):
        webhooks = webhooks or {"ops": {"Url": url}}
        self.webhooks = read_configuration(json.dumps({"Webhooks": webhooks})).configuration.webhooks
        return await self.problems()

    async def problems(self):
        return tuple(each.text for each in await self.reload(self.webhooks))

    async def error(self, number=0, subject="dump failed", text="It failed.", webhook="ops"):
        async def make_message():
            return Message(subject, text, {})

        return (await self.deliver(webhook, number.to_bytes(10), make_message)).error


async def error_of(url, **message):
    sender = Sender()
    await sender.configure(url)
    return await sender.error(**message)


@pytest.fixture(scope="module")
def certificates():
    with Authority.temporary() as authority, Authority.temporary() as stranger:
        yield {"right": authority.files(REMOTE), "other": authority.files("other"), "unknown": stranger.files(REMOTE)}


@pytest.fixture(autouse=True)
def _network(monkeypatch, certificates):
    """Every name is this machine, and the tests' authority is trusted."""
    real = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda _, *rest, **options: real("127.0.0.1", *rest, **options))
    monkeypatch.setattr(socket, "getfqdn", None)
    monkeypatch.setenv("SSL_CERT_FILE", str(certificates["right"].authority))
    connection._tls_context.cache_clear()
    yield
    connection._tls_context.cache_clear()


@pytest.fixture
def server():
    with mail_server() as mailbox:
        yield mailbox


# Content --------------------------------------------------------------------------------------------------------------


async def test_each_node_names_its_host_and_keeps_the_message_id(server, monkeypatch):
    for host, public_url, number in (("one", None, 0), ("two", "https://jobs.test:8/a", 0), ("two", "http://two", 1)):
        monkeypatch.setattr(socket, "gethostname", lambda host=host: host)
        sender = Sender(public_url)
        await sender.configure(mail_url(server.port, to=(OPS, DEV)))
        assert await sender.error(number) == ""
    first, retry, other = mails = [each.parsed for each in server.mails]
    assert [each["Subject"] for each in mails] == [f"[{each}] dump failed" for each in ("one", "two, jobs.test", "two")]
    assert first["Message-ID"] == retry["Message-ID"] != other["Message-ID"]
    assert (first["From"], first["To"], server.mails[0].recipients) == (SENDER, f"{OPS}, {DEV}", [OPS, DEV])
    assert (first["Date"].datetime.timestamp(), first["Auto-Submitted"]) == (1_700_000_000, "auto-generated")


@pytest.mark.parametrize(
    ("text", "subject"),
    [
        ("a\r\nBcc: eve@example.com\r\n\r\nb", "a  Bcc: eve@example.com    b"),
        ("a\n.\nRCPT TO:<eve@example.com>\n..\n.b\r.\r", "a . RCPT TO:<eve@example.com> .. .b ."),
        ("grüße 💥\0\x1b\u2028x = \t\nend", "grüße 💥   x =   end"),
        ("=?utf-8?q?=0ABcc:_eve?=", "=?utf-8?q?=0ABcc:_eve?="),
        ("x" * 75 + "." * 5000, "x" * 75 + "." * 300),
        ("ü" * 5000, "ü" * 300),
    ],
    ids=["header", "dots", "characters", "encoded-word", "long", "long-encoded"],
)
async def test_text_arrives_intact_and_adds_no_header(server, text, subject):
    assert await error_of(mail_url(server.port)) == await error_of(mail_url(server.port), subject=text, text=text) == ""
    plain, mail = server.mails
    assert (mail.parsed.keys(), mail.recipients) == (plain.parsed.keys(), [OPS])
    assert subject in mail.parsed["Subject"]
    assert mail.parsed.get_content() == text.replace("\n", "\r\n") + "\r\n"
    head, _, body = mail.content.decode("ascii").partition("\r\n\r\n")
    for part, limit in ((head, 998), (body, 76)):
        assert all(line.replace("\t", " ").isprintable() and len(line) <= limit for line in part.split("\r\n"))


async def test_unused_keys_are_reported_but_hold_back_no_mail(server, monkeypatch):
    monkeypatch.setenv("ALERT_URL", mail_url(server.port))
    sender = Sender()
    problems = await sender.configure(ops={"UrlVariable": "ALERT_URL", "Secret": SECRET, "Format": "Slack"})
    assert problems == tuple(
        f"Webhook 'ops' sends e-mail, so its {key} has no effect; remove it" for key in ("Secret", "Format")
    )
    assert (await sender.error(), len(server.mails)) == ("", 1)


# TLS and logins -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("scheme", "kind"), [("smtp", "starttls"), ("smtps", "implicit_tls")])
@pytest.mark.parametrize(
    ("certificate", "error"),
    [
        ("right", ""),
        ("other", "its certificate was rejected: Hostname mismatch"),
        ("unknown", "its certificate was rejected: "),
    ],
)
async def test_login_needs_a_verified_certificate(certificates, scheme, kind, certificate, error):
    with mail_server(**{kind: certificates[certificate]}) as server:
        found = await error_of(mail_url(server.port, REMOTE, scheme=scheme, login=LOGIN))
    assert found.startswith(error)
    assert [mail[2:] for mail in server.mails] == ([] if error else [(True, True)])
    assert (bool(found), server.logins) == ((True, []) if error else (False, ["PLAIN"]))


@pytest.mark.parametrize("host", [REMOTE, "localhost.example.test", "127.0.0.1.example.test"])
async def test_nothing_is_sent_in_plain_text_unless_the_url_allows_it(server, host):
    assert await error_of(mail_url(server.port, host, login=LOGIN)) == "it does not offer STARTTLS"
    assert (server.mails, server.logins) == ([], [])
    assert await error_of(mail_url(server.port, host, options="&tls=no")) == ""


@pytest.mark.parametrize(("options", "is_encrypted"), [("", True), ("&tls=no", False)])
async def test_loopback_takes_any_certificate(certificates, options, is_encrypted):
    with mail_server(starttls=certificates["unknown"]) as server:
        assert await error_of(mail_url(server.port, "localhost", options=options)) == ""
    assert server.mails[0].is_encrypted is is_encrypted


async def test_localhost_must_be_loopback(server, monkeypatch):
    monkeypatch.setattr(trio._socket._SocketType, "getpeername", lambda _: ("192.0.2.1", 25))
    error = await error_of(mail_url(server.port, "localhost", login=LOGIN))
    assert (error, server.logins) == ("'localhost' does not resolve to a loopback address", [])


@pytest.mark.parametrize(("host", "error"), [(REMOTE, "it refused STARTTLS with status 454"), ("localhost", "")])
async def test_only_loopback_goes_on_after_refused_starttls(host, error):
    replies = b"220 hello", b"250-mail.test\r\n250 STARTTLS", b"454 no certificate", *UNTIL_ACCEPTED[2:], b"221 bye"
    with scripted_server(lambda client: reply_with(client, *replies)) as server:
        assert await error_of(mail_url(server.port, host)) == error


async def test_replies_from_before_the_handshake_are_dropped(certificates):
    def script(client):
        reply_with(client, b"220 hello", b"250-mail.test\r\n250 STARTTLS")
        client.sendall(b"220 go on\r\n250 forged\r\n")
        with server_context(certificates["right"]).wrap_socket(client, server_side=True) as secure:
            secure.recv(4096)
            reply_with(secure, b"554 genuine")

    with scripted_server(script) as server:
        assert await error_of(mail_url(server.port, REMOTE)) == "it refused the greeting with status 554"


async def test_smtps_at_a_port_with_starttls_gets_a_hint():
    with scripted_server(lambda client: client.sendall(b"220 hello\r\n")) as server:
        error = await error_of(mail_url(server.port, REMOTE, scheme="smtps"))
    assert error.startswith("TLS failed: ")
    assert error.endswith("; if this port expects STARTTLS, as 25 and 587 do, use smtp://")


async def test_smtp_at_a_port_that_awaits_a_handshake_gets_a_hint():
    hint, sender = "; if this port expects TLS at once, as 465 does, use smtps://", Sender()
    with scripted_server(closing()) as server:
        assert await error_of(mail_url(server.port)) == f"it closed the connection without a response{hint}"

    async def pass_time_once_connected():
        await until(lambda: server.opened and sender._threads["ops"].borrowed_tokens)
        advance(31)

    with scripted_server(lambda _: None) as server:
        await sender.configure(mail_url(server.port))
        async with trio.open_nursery() as nursery:
            nursery.start_soon(pass_time_once_connected)
            error = await sender.error()
    assert error == f"no response within 30 s{hint}"


@pytest.mark.parametrize(
    ("excluded", "login", "error", "logins"),
    [
        (["PLAIN"], LOGIN, "", ["LOGIN"]),
        ([], "ada:wrong@", LOGIN_REFUSED, ["PLAIN"]),
        (["PLAIN", "LOGIN"], LOGIN, "it offers no login with PLAIN or LOGIN", []),
    ],
)
async def test_login_is_tried_once(excluded, login, error, logins):
    with mail_server(auth_exclude_mechanism=excluded) as server:
        assert await error_of(mail_url(server.port, login=login)) == error
    assert (server.logins, len(server.mails)) == (logins, not error)


async def test_refused_login_is_repeated_only_after_15_minutes(server, monkeypatch):
    sender = Sender()
    await sender.configure(mail_url(server.port, login="ada%40example.com:new@"))
    for number, (seconds, logins) in enumerate([(0, 1), (1, 1), (880, 1), (20, 2), (880, 2)]):
        advance(seconds)
        await sender.problems()  # reads the URL again
        assert (await sender.error(number), len(server.logins)) == (LOGIN_REFUSED, logins)
    monkeypatch.setattr("tests.core.node.notifications.support.mail_server.PASSWORD", "new")
    advance(20)
    assert (await sender.error(), len(server.mails)) == ("", 1)


async def test_temporary_failure_of_a_login_delays_no_alert():
    with scripted_server(closing(b"220 hello", b"250-mail.test\r\n250 AUTH PLAIN", b"454 later")) as server:
        sender = Sender()
        await sender.configure(mail_url(server.port, login=LOGIN))
        assert await sender.error() == await sender.error() == "it refused the login with status 454"
    assert server.opened == 2


# Refusals -------------------------------------------------------------------------------------------------------------


async def test_recipient_that_is_refused_for_good_is_a_problem(server):
    sender = Sender()
    await sender.configure(mail_url(server.port, to=(OPS, DEV)))
    server.refusals[DEV] = f"550 {DEV} is unknown"
    assert await sender.error() == ""
    [problem] = await sender.problems()
    assert problem.startswith("Webhook 'ops' does not reach everybody: it refused recipient 2 of 2 with status 550. ")
    server.refusals.clear()
    assert (await sender.error(1), await sender.problems()) == ("", ())
    assert [mail.recipients for mail in server.mails] == [[OPS], [OPS, DEV]]

    server.refusals[DEV] = "550 unknown"
    await sender.error(2)
    assert await sender.configure(mail_url(server.port)) == ()


@pytest.mark.parametrize("is_accepted", [True, False])
async def test_recipient_that_is_refused_for_now_is_retried_alone(server, is_accepted):
    sender = Sender()
    await sender.configure(mail_url(server.port, to=(OPS, DEV, "gone@example.com")))
    server.refusals = {DEV: "450 greylisted", "gone@example.com": "550 unknown"}
    for _ in range(2):
        assert await sender.error() == "it refused recipient 2 of 3 with status 450"
        await sender.problems()
    server.refusals = {} if is_accepted else {DEV: "553 no"}
    assert await sender.error() == ""
    assert [mail.recipients for mail in server.mails] == [[OPS], [DEV]][: 1 + is_accepted]
    assert len({mail.parsed["Message-ID"] for mail in server.mails}) == 1
    [problem] = await sender.problems()
    assert ("recipient 3 of 3 with status 550" if is_accepted else "recipients 2, 3 of 3") in problem


async def test_only_the_latest_deferred_mails_are_remembered(server, monkeypatch):
    monkeypatch.setattr(mailer, "MAX_DEFERRED_MAILS", 1)
    sender = Sender()
    await sender.configure(mail_url(server.port, to=(OPS, DEV)))
    server.refusals[DEV] = "450 greylisted"
    assert all([await sender.error(0), await sender.error(1)])
    server.refusals.clear()
    assert await sender.error(1) == await sender.error(0) == ""
    assert [mail.recipients for mail in server.mails[2:]] == [[DEV], [OPS, DEV]]


@pytest.mark.parametrize(
    ("refusals", "error"),
    [
        ({OPS: "554 no relay", DEV: "554 no relay"}, "it refused recipients 1, 2 of 2 with status 554"),
        ({DEV: "450 later", "DATA": "451 disk full"}, "it refused the mail with status 451"),
    ],
)
async def test_mail_that_nobody_got_is_retried_for_everybody(server, refusals, error):
    sender = Sender()
    await sender.configure(mail_url(server.port, to=(OPS, DEV)))
    server.refusals = refusals
    assert (await sender.error(), await sender.problems()) == (error, ())
    server.refusals = {}
    assert await sender.error() == ""
    assert [mail.recipients for mail in server.mails] == [[OPS, DEV]]


# Servers that misbehave -----------------------------------------------------------------------------------------------


def endless(content, pause=0.0):
    def script(client):
        while True:
            client.sendall(content)
            time.sleep(pause)

    return script


def closing(*replies):
    return lambda client: (reply_with(client, *replies), client.shutdown(socket.SHUT_RDWR))


NOT_SMTP = "its response is not valid SMTP, or is too long"


@pytest.mark.parametrize(
    ("script", "error"),
    [
        (endless(b"220-more\r\n" * 100), NOT_SMTP),
        (endless(b"2" * 4096), NOT_SMTP),
        (closing(b"HTTP/1.1 400 Bad Request"), NOT_SMTP),
        (closing(b"554 T0KEN"), "it refused the connection with status 554"),
        (closing(*UNTIL_ACCEPTED[:2], b"530 T0KEN"), "it refused the sender with status 530"),
        (closing(*UNTIL_ACCEPTED[:4], b"554 T0KEN"), "it refused the mail with status 554"),
        (closing(*UNTIL_ACCEPTED[:5]), "it closed the connection without a response"),
        (closing(b"220 hello", b"502 only HELO", *UNTIL_ACCEPTED[1:]), ""),
        (closing(*UNTIL_ACCEPTED), ""),
        (closing(*UNTIL_ACCEPTED, b"garbage"), ""),
        (lambda client: reply_with(client, *UNTIL_ACCEPTED), ""),
    ],
    ids=["lines", "line", "http", "busy", "sender", "data", "closes", "helo", "no-bye", "bad-bye", "late-bye"],
)
async def test_outcome_has_no_words_of_the_server(script, error, monkeypatch):
    monkeypatch.setattr(smtp, "QUIT_SECONDS", 0.01)
    with scripted_server(script) as server:
        assert await error_of(mail_url(server.port)) == error


@pytest.mark.parametrize("script", [lambda _: None, endless(b"2", 0.005)], ids=["silent", "trickling"])
async def test_slow_server_is_cut_off_once_for_a_burst(script, monkeypatch):
    monkeypatch.setattr(smtp, "TIMEOUT_SECONDS", 0.05)
    sender, errors = Sender(), []

    async def send(number):
        errors.append(await sender.error(number))

    with scripted_server(script) as server:
        await sender.configure(mail_url(server.port))
        async with trio.open_nursery() as nursery:
            for number in range(8):
                nursery.start_soon(send, number)
        await until(lambda: server.closed == server.opened)
    assert [each.partition(";")[0] for each in errors] == ["no response within 0.05 s"] * 8
    assert server.opened <= 1


@pytest.mark.parametrize(
    ("delays", "error"),
    [
        ((20, 20, 20, 20, 20, 580), ""),
        ((0, 0, 31), "no response within 30 s"),
        ((0, 0, 0, 0, 31), "no response within 30 s"),
        ((0, 0, 0, 0, 0, 601), "no response within 600 s"),
    ],
)
async def test_each_command_has_30_seconds_and_the_content_ten_minutes(delays, error):
    pass_time = clock_for_threads()

    def script(client):
        for seconds, reply in zip(delays[:-1], UNTIL_ACCEPTED, strict=False):
            pass_time(seconds)
            reply_with(client, reply)
        pass_time(delays[-1])
        if not error:
            reply_with(client, UNTIL_ACCEPTED[-1], b"221 bye")

    with scripted_server(script) as server:
        found = await error_of(mail_url(server.port))
        await until(lambda: server.closed)
    assert found == error


@pytest.mark.parametrize("replies", [UNTIL_ACCEPTED[:1], UNTIL_ACCEPTED[:5]], ids=["greeting", "content"])
async def test_hanging_server_holds_up_nothing(server, replies, monkeypatch):
    monkeypatch.setattr(smtp, "TIMEOUT_SECONDS", 10 * HANG_SECONDS)
    trio.to_thread.current_default_thread_limiter().total_tokens = 1
    sender, is_greeted = Sender(), threading.Event()
    with scripted_server(lambda client: (reply_with(client, *replies), is_greeted.set())) as hanging:
        await sender.configure(ops={"Url": mail_url(server.port)}, stuck={"Url": mail_url(hanging.port)})
        async with trio.open_nursery() as nursery:
            nursery.start_soon(lambda: sender.error(webhook="stuck"))
            await until(is_greeted.is_set)
            assert (await sender.problems(), await sender.error()) == ((), "")
            nursery.cancel_scope.cancel()
        assert sender._threads["stuck"].borrowed_tokens == 0
        await until(lambda: hanging.closed == 1)


async def test_wait_for_other_mails_does_not_count_towards_the_timeout():
    pass_time, sender, errors = clock_for_threads(), Sender(), []

    def script(client):
        pass_time(smtp.TIMEOUT_SECONDS / 2)
        reply_with(client, *UNTIL_ACCEPTED, b"221 bye")

    async def send(number):
        errors.append(await sender.error(number))

    with scripted_server(script) as server:
        await sender.configure(mail_url(server.port))
        async with trio.open_nursery() as nursery:
            for number in range(8):
                nursery.start_soon(send, number)
    assert errors == [""] * 8


# The notifier lets later messages about faults pass only one that is rejected.
@pytest.mark.parametrize(
    ("refusals", "is_rejected"),
    [({DEV: "452 mailbox full"}, True), ({"DATA": "550 spam"}, True), ({OPS: "450 later", DEV: "450 later"}, False)],
)
async def test_mail_is_rejected_if_the_server_may_take_the_next(server, refusals, is_rejected):
    sender = Sender()
    await sender.configure(mail_url(server.port, to=(OPS, DEV)))
    server.refusals = refusals
    overdue = Notification("dump", NotifyOutcome.OVERDUE, "", 0, JobOverdue("dump", 0, 60))
    ended = await sender.send(StartDelivery("ops", bytes(10), overdue))
    assert (bool(ended.error), ended.is_rejected) == (True, is_rejected)
    assert ended.delays_others, "providers limit the attempts of an account"
