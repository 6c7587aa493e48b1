"""`slimjobs check --send-test` with real receivers."""

import json

import pytest

from tests.core.node.notifications.support.mail_server import DEV, OPS, mail_server, mail_url
from tests.core.node.notifications.support.receiver import SECRET, TOKEN, receiver
from tests.deploy.cli.support.commands import slimjobs_in_process


@pytest.fixture
def check(tmp_path):
    def check(webhooks, *flags, jobs=None):
        (tmp_path / "jobs.json").write_text(json.dumps({"Webhooks": webhooks, "Configurations": jobs or {}}))
        return slimjobs_in_process("check", *flags, str(tmp_path / "jobs.json"))

    return check


def test_each_webhook_gets_one_message_and_only_with_the_flag(check):
    with receiver() as server, mail_server() as mailbox:
        webhooks = {
            "ops": {"Url": server.url, "Secret": SECRET, "Faults": True},
            "chat": {"Url": server.url, "Format": "Slack"},
            "mail": {"Url": mail_url(mailbox.port), "Faults": True},
        }
        plain, sent = check(webhooks), check(webhooks, "--send-test")
    [advice] = sent.stderr.removeprefix(plain.stderr).splitlines()
    assert (sent.returncode, "no job here notifies the webhook 'chat'" in advice) == (0, True)
    assert sent.stdout.removeprefix(plain.stdout).splitlines() == [
        *("test message to ops: accepted", "  200 OK: ok"),
        *("test message to chat: accepted", "  200 OK: ok"),
        *("test message to mail: accepted", "  250 queued as 42"),
    ]
    (standard, slack), [mail] = server.requests, mailbox.mails
    assert (standard.verify()["type"], standard.json["data"]) == ("webhook.test", {"Webhook": "ops"})
    assert "test message" in slack.json["text"]
    assert mail.parsed["Subject"].endswith("] Test message from slimjobs")


def test_failure_does_not_stop_the_others_and_its_answer_is_safe(check, tmp_path):
    body = f"\x1b[2J\x9b no\r\n/{TOKEN} {'x' * 5000}".encode()
    with receiver() as server:
        server.response = b"HTTP/1.1 404 Not Found\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)
        done = check({"lost": {"UrlFile": str(tmp_path / "none")}, "ops": {"Url": server.url}}, "--send-test")
    lost, failed, answer = done.stdout.splitlines()[-3:]
    assert done.returncode == 1
    assert lost.startswith("test message to lost: failed: its UrlFile cannot be read")
    assert failed == "test message to ops: failed: it responded with status 404"
    assert answer.startswith(r"  404 Not Found: \u001b[2J\u009b no /... xxx")
    assert len(answer) < 310


def test_refused_recipient_is_a_failure(check):
    with mail_server() as mailbox:
        mailbox.refusals[DEV] = "550 no such user"
        done = check({"ops": {"Url": mail_url(mailbox.port, to=(OPS, DEV))}}, "--send-test", "--json")
    error, answers = "it refused recipient 2 of 2 with status 550", ["250 queued as 42", f"{DEV}: 550 no such user"]
    assert json.loads(done.stdout)["Tests"] == [{"Webhook": "ops", "Error": error, "Answers": answers}]
    assert done.returncode == 1


def test_configuration_without_a_url_fails(check):
    done = check({"ops": {"Job": "send"}}, "--send-test", jobs={"send": {"Command": ["true"]}})
    assert done.returncode == 1
    assert "no webhook has a URL" in done.stderr


@pytest.mark.parametrize("flags", [(), ("--json",)])
def test_invalid_file_sends_nothing(check, flags):
    with receiver() as server:
        done = check({"ops": {"Url": server.url}}, "--send-test", *flags, jobs={"dump": {"BackoffLimit": "x"}})
    assert (done.returncode, server.requests) == (2, [])


@pytest.mark.parametrize(
    ("scheme", "port", "advice"),
    [("smtp", 465, "smtps://"), ("smtps", 587, "smtp://"), ("smtps", 465, ""), ("smtp", 587, "")],
)
def test_unusual_tls_mode_for_a_port_gets_advice_without_a_test(check, scheme, port, advice):
    done = check({"ops": {"Url": mail_url(port, scheme=scheme), "Faults": True}}, "--strict")
    assert (done.returncode, done.stdout.partition("; use ")[2].partition("\n")[0]) == (0, advice)
