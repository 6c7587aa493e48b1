"""The log messages from which an auditor learns who had access, and whether notifications were rerouted."""

import json
import subprocess
import sys

import pytest

from tests.http.support.roles import token_of
from tests.support.nodes import node
from tests.timing import HANG_SECONDS

pytestmark = pytest.mark.slow


def logged(served, event):
    common = ("event", "level", "timestamp")
    found = (each for each in served.messages if each["event"] == event)
    return [{key: value for key, value in each.items() if key not in common} for each in found]


def replace(file, text):
    file.with_suffix(".new").write_text(text)
    file.with_suffix(".new").rename(file)


def test_start_names_everybody_with_a_role(tmp_path):
    tokens, file = [*map(token_of, "abcd")], tmp_path / "tokens"
    lines = 'ci:{} trigger a-* b\nci:{} trigger a-* b\nci:{}\nproxy {}\ngroup "Zoë = x" read\nuser bob admin\n'
    file.write_text(lines.format(*tokens) + "user bob read")
    settings = {
        "SlimData__Name": "a",
        "SlimFaas__AccessTokenFile": str(file),
        "SlimFaas__InternalRole": "read",
        "SlimFaas__TrustedProxies": "127.0.0.9",
        "SlimFaas__TrustedProxyUserHeader": "x-user",
        "SlimFaas__TrustedProxyGroupsHeader": "x-groups",
    }
    with node(tmp_path / "data", **settings) as served:
        served.ready().stop()
    assert logged(served, "access settings") == [
        {
            "node": "a",
            "internal_role": "read",
            "trusted_networks": ["own user"],
            "trusted_proxies": ["127.0.0.9/32"],
            "user_header": "x-user",
            "groups_header": "x-groups",
            "token_file": str(file),
            "proxy_tokens": 1,
            "roles": 4,
        }
    ]
    assert logged(served, "role") == [
        {"kind": "token", "name": "ci", "role": "trigger", "jobs": ["a-*", "b"], "tokens": 2},
        {"kind": "token", "name": "ci", "role": "admin", "jobs": ["*"], "tokens": 1},
        {"kind": "group", "name": "Zoë = x", "role": "read", "jobs": ["*"]},
        {"kind": "user", "name": "bob", "role": "admin", "jobs": ["*"]},
    ]
    assert [each for each in tokens if each in served.output] == []


def test_slow_reader_gets_more_messages_than_a_pipe_holds():
    script = f"""
from slimjobs.deploy.streams import print_stderr, waiting_for_stderr
with waiting_for_stderr({HANG_SECONDS}):
    for _ in range(1000): print_stderr('x' * 199)
with waiting_for_stderr(0.01):
    for _ in range(1000): print_stderr('y' * 199)
"""
    with subprocess.Popen([sys.executable, "-c", script], stderr=subprocess.PIPE, bufsize=0) as process:
        try:
            assert [process.stderr.readline() for _ in range(1000)] == [b"x" * 199 + b"\n"] * 1000
            assert process.wait(HANG_SECONDS) == 0  # although nobody reads the rest
        finally:
            process.kill()


def test_rerouted_webhook_and_replaced_secret_are_logged_without_values(tmp_path):
    file, url, secret = tmp_path / "jobs.json", tmp_path / "url", tmp_path / "secret"
    jobs = {"deploy": {"Command": ["true"], "Hook": {"Signature": "GitHub", "SecretFile": str(secret)}}}

    def configure(**webhooks):
        replace(file, json.dumps({"Configurations": jobs, "Webhooks": webhooks}))

    def mail(to):
        return {"Url": f"smtp://localhost?from=hidden@example.com&to={to}@example.com"}

    url.write_text("http://localhost/hidden-1")
    secret.write_text("hidden-2")
    chat = {"UrlFile": str(url)}
    configure(chat=chat, mail=mail("hidden-3"))
    with node(tmp_path / "data", SlimFaas__JobsConfiguration="", SlimFaas__JobsConfigurationFile=str(file)) as served:
        served.expect_log("hook", name="deploy")
        url.unlink()
        served.expect_log("webhook changed")
        replace(url, "http://localhost/hidden-4")
        served.expect_log("webhook changed", times=2)
        configure(chat=chat, mail=mail("hidden-5"))
        served.expect_log("webhook changed", times=3)
        configure(chat=chat, other=chat)
        served.expect_log("webhook removed")
        replace(secret, "hidden-6")
        served.expect_log("hook changed", name="deploy")
        served.stop()
    assert [each["name"] for each in logged(served, "webhook")] == ["chat", "mail", "other"]
    assert [(each["name"], each["changed"]) for each in logged(served, "webhook changed")] == [
        ("chat", ["usable"]),
        ("chat", ["path", "usable"]),
        ("mail", ["recipients"]),
    ]
    assert logged(served, "webhook removed") == [{"name": "mail"}]
    assert logged(served, "hook") == [{"name": "deploy", "signature": "GitHub", "usable": True}]
    assert [each["changed"] for each in logged(served, "hook changed")] == [["secret"]]
    assert [each for each in ("hidden", "localhost") if each in served.output] == []
