"""Real nodes send their notifications and faults to real mail servers."""

import json
import socket

import pytest

from tests.core.node.notifications.support.mail_server import (
    LOGIN,
    OPS,
    mail_server,
    mail_url,
    parse_mail,
    reply_with,
    scripted_server,
)
from tests.core.node.notifications.support.receiver import receiver
from tests.deploy.support.postfix import postfix
from tests.eventlog.transport.support.certificates import Authority
from tests.support.nodes import STOP_SECONDS, node

pytestmark = pytest.mark.slow

FAILS = {"Command": ["sh", "-c", r"printf 'first\n.\nder Träger ist voll\n'; exit 3"], "BackoffLimit": 0}


def node_with(directory, webhooks, job, **settings):
    configuration = json.dumps({"Webhooks": webhooks, "Configurations": {"dump": job}})
    return node(directory / "data", SlimFaas__JobsConfiguration=configuration, **settings)


def test_fault_reaches_postfix_and_its_refusal_is_a_problem(tmp_path):
    with postfix() as server:
        (tmp_path / "url").write_text(
            mail_url(server.port, "localhost", to=(OPS, "gone@example.com", "dev@example.com"))
        )
        webhook = {"UrlFile": str(tmp_path / "url"), "Faults": True, "OutputLines": 2}
        with node_with(tmp_path, {"ops": webhook}, FAILS) as served:
            run = served.trigger("dump")
            [problem] = served.until(lambda: served.get("/jobs/status").get("Problems"), "the refusal is a problem")
            server.until(lambda: server.mails("ops") and server.mails("dev"), "the mail is delivered")
            served.stop()
        [mail], [copy] = (map(parse_mail, server.mails(name)) for name in ("ops", "dev"))
    assert problem.startswith("Webhook 'ops' does not reach everybody: it refused recipient 2 of 3 with status 550")
    assert mail["Message-ID"] == copy["Message-ID"]
    assert mail["Subject"] == f"[{socket.gethostname()}] dump failed"
    assert "with ESMTPS" in mail["Received"]
    assert run in mail.get_content()
    assert "\n.\nder Träger ist voll\n" in mail.get_content()
    assert "example.com" not in served.output


def test_notify_sends_mail_with_tls_and_a_login_while_another_server_hangs(tmp_path):
    tls = Authority(tmp_path).files("localhost")
    unanswered = []

    def take_content(client):
        unanswered.append(reply_with(client, b"220 hello", b"250 ok", b"250 ok", b"250 ok", b"354 go on"))

    with mail_server(implicit_tls=tls) as server, scripted_server(take_content) as hanging:
        webhooks = {
            "stuck": {"Url": mail_url(hanging.port)},
            "ops": {"Url": mail_url(server.port, "localhost", scheme="smtps", login=LOGIN)},
        }
        settings = {"SSL_CERT_FILE": tls.authority, "SlimFaas__PublicUrl": "https://jobs.example.com"}
        with node_with(tmp_path, webhooks, FAILS | {"Notify": ["stuck", "ops"]}, **settings) as served:
            runs = [served.trigger("dump") for _ in range(3)]
            served.until(lambda: len(server.mails) == len(runs) and unanswered, "the mails have arrived")
            served.stop_within(STOP_SECONDS)
    for run in runs:
        [mail] = [
            each for each in server.mails if f"https://jobs.example.com/#/dump/{run}" in each.parsed.get_content()
        ]
        assert mail.parsed["Subject"] == f"[{socket.gethostname()}, jobs.example.com] dump failed"
        assert mail.is_logged_in
    assert "T0KEN" not in served.output


def test_emails_outlast_a_refused_login_and_arrive_when_the_url_is_corrected(tmp_path):
    with mail_server() as server:
        (file := tmp_path / "url").write_text(mail_url(server.port, login="ada:wrong@"))
        with node_with(tmp_path, {"ops": {"UrlFile": str(file)}}, FAILS | {"Notify": ["ops"]}) as served:
            runs = [served.trigger("dump") for _ in range(3)]
            problem = "or until the URL changes. Pending notifications: 3"
            served.until(lambda: problem in str(served.get("/jobs/status").get("Problems")), "all emails wait")
            assert len(server.logins) == 1
            file.write_text(mail_url(server.port, login=LOGIN))
            served.until(lambda: len(server.mails) == len(runs), "the emails have arrived")
    assert [sum(run in each.parsed.get_content() for each in server.mails) for run in runs] == [1, 1, 1]


@pytest.mark.real_start
def test_node_without_a_mail_url_loads_nothing_for_mail(tmp_path):
    with receiver() as server:
        webhooks, job = {"ops": {"Url": server.url}}, FAILS | {"Notify": ["ops"]}
        with node_with(tmp_path, webhooks, job, PYTHONPROFILEIMPORTTIME="1") as served:
            served.trigger("dump")
            served.until(lambda: server.requests, "the notification has arrived")
            served.stop()
    loaded = [each["event"].split()[-1] for each in served.logged("import time:")]
    assert "slimjobs.core.node.notifications.sender" in loaded
    assert [name for name in loaded if "smtp" in name or ".mail" in name] == []
