"""Hooks on a real node: where the secret and the body do not go, and what a crash keeps."""

import pytest

from tests.support.hook_senders import SECRET, github
from tests.support.nodes import node, slimjobs
from tests.support.processes import until

BODY = b'{"after": "picked-value", "message": "rest-of-the-body"}'


def job(**secret):
    hook = {"Signature": "GitHub", "Parameters": {"COMMIT": "/after"}, **secret}
    return {"Command": ["env"], "Parameters": {"COMMIT": {}}, "Hook": hook, "TtlSecondsAfterFinished": 3600}


def deliver(served):
    return served.request("POST", "/hooks/deploy", BODY, headers=github(BODY)).json()["Id"]


def problems(served):
    return served.client.request("GET", "/jobs/status").body["Problems"]


@pytest.mark.slow
def test_secret_and_body_are_kept_nowhere_and_a_repetition_is_known_after_a_crash(tmp_path):
    data, file = tmp_path / "data", tmp_path / "secret"
    jobs = {"deploy": job(SecretVariable="HOOK_SECRET"), "other": job(SecretFile=str(file))}
    with node(data, jobs, HOOK_SECRET=SECRET) as first:
        run = deliver(first)
        first.until_status("deploy", run, "Succeeded")
        environment = slimjobs("logs", run, SLIMJOBS_URL=first.url).stdout
        assert "COMMIT=picked-value" in environment
        until(lambda: "job 'other' refuses all requests" in "".join(problems(first)), "the secret is missed")
        file.write_text(SECRET)
        until(lambda: not problems(first), "the secret is found")
        first.request("GET", "/job/deploy/last-request")
        first.expect_log("", path="last-request")  # all earlier messages have then arrived
        first.kill()
    stored = b"".join(each.read_bytes() for each in data.rglob("*") if each.is_file()).decode("latin-1")
    assert "picked-value" in stored
    assert [each for each in (SECRET, "rest-of-the-body") if each in stored + environment + first.output] == []
    with node(data, jobs, HOOK_SECRET=SECRET) as second:
        assert deliver(second) == run
