"""A node with default settings on a machine with a second real user. The jobs' own ledger shows what has run."""

import json
import os
import secrets
import socket
import subprocess

import pytest

from slimjobs.http.middleware.caller_problems import CLOSED_CALLER
from tests.eventlog.transport.support.users import close_without_trace
from tests.support.nodes import node, slimjobs
from tests.support.processes import paused

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(os.geteuid() != 0, reason="only root can start a process of another user"),
]

OTHER_USER = 23456


def jobs(ledger):
    command = ["sh", "-c", 'echo "dumped $1"; echo "$1" >> "$0"', str(ledger)]
    return {"dump": {"Command": command, "Visibility": "Private", "Environments": {"PGPASSWORD": "hunter2"}}}


def curl_as_other(url, *options):
    """The status and the body."""
    command = ["curl", "--silent", "--noproxy", "*", "--write-out", "%{http_code}", *options, url]
    output = subprocess.check_output(command, user=OTHER_USER, group=OTHER_USER, extra_groups=[], cwd="/")
    return int(output[-3:]), output[:-3].decode(errors="replace")


def test_other_user_gets_nothing_private_and_learns_how_to_get_in(tmp_path):
    with node(tmp_path / "data", jobs(tmp_path / "ledger")) as served:
        run = served.request("POST", "/job/dump?wait=30", {"Args": ["by-the-owner"]}).body["Id"]
        assert served.request("PUT", "/job-schedules/dump/yearly", {"Schedule": "0 0 1 1 *"}).status == 201
        for path in (f"/job/dump/{run}", f"/runs/{run}", f"/runs/{run}/logs", "/cluster/backup"):
            status, body = curl_as_other(served.url + path)
            assert status in (403, 404), path
            assert "hunter2" not in body
            assert "by-the-owner" not in body
        assert curl_as_other(f"{served.url}/job-schedules/dump/yearly", "-X", "DELETE")[0] == 403
        status, body = curl_as_other(f"{served.url}/job/dump?wait=30", "-d", '{"Args": ["by-a-stranger"]}')
        assert status == 403
        assert "local-token" in json.loads(body)["detail"]
        assert "SlimFaas__TrustedNetworks=127.0.0.0/8" in json.loads(body)["detail"]
        assert served.get("/job-schedules/dump/yearly")["Alias"] == "yearly"
    assert (tmp_path / "ledger").read_text() == "by-the-owner\n"


def trigger_request(argument):
    body = json.dumps({"Args": [argument]})
    return f"POST /job/dump HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()


def test_trigger_of_the_own_user_runs_although_its_caller_has_closed(tmp_path):
    with node(tmp_path / "data", jobs(tmp_path / "ledger")) as served:
        connection = socket.create_connection(("127.0.0.1", served.port))
        served.get("/health")  # the node accepts connections in order
        with paused(served.pid):
            connection.sendall(trigger_request("unanswered"))
            close_without_trace(connection)
        (run,) = served.until(lambda: served.get("/job/dump"), "the run is listed")
        served.until_status("dump", run["Id"], "Succeeded")
        assert CLOSED_CALLER not in served.get("/jobs/status")["Problems"]
    assert (tmp_path / "ledger").read_text() == "unanswered\n"


def test_refusal_of_a_caller_that_has_gone_before_the_accept_shows_in_status(tmp_path):
    with node(tmp_path / "data", jobs(tmp_path / "ledger")) as served:
        address = ("127.0.0.1", served.port)
        with paused(served.pid):
            connection = socket.create_connection(address)
            connection.sendall(trigger_request("unidentified"))
            close_without_trace(connection)
        served.expect_log("new problem", problem=CLOSED_CALLER)
        served.expect_log("request", path="/job/dump", caller="external")
        status = slimjobs("status", SLIMJOBS_URL=served.url)
        assert "without waiting for the response" in " ".join(status.stdout.split())
        assert served.get("/job/dump") == []


def test_listed_loopback_trusts_every_user(tmp_path):
    with node(tmp_path / "data", jobs(tmp_path / "ledger"), SlimFaas__TrustedNetworks="127.0.0.0/8") as served:
        assert curl_as_other(f"{served.url}/job/dump?wait=30", "-d", '{"Args": ["by-a-colleague"]}')[0] == 202
    assert (tmp_path / "ledger").read_text() == "by-a-colleague\n"


def test_local_token_lets_another_user_in_until_the_restart(tmp_path):
    with node(tmp_path / "data") as served:
        assert json.loads(curl_as_other(f"{served.url}/whoami")[1])["TokenKinds"] == ["Local"]
        file = served.directory / "local-token"
        assert file.stat().st_mode & 0o077 == 0
        signed_in = ("-H", f"Authorization: Bearer {file.read_text()}")
        assert curl_as_other(f"{served.url}/cluster", *signed_in)[0] == 200
        served.stop()
        status, body = curl_as_other(f"{served.start().url}/cluster", *signed_in)
        assert status == 403
        assert "restarts" in body


def test_command_does_not_send_the_local_token_by_itself(tmp_path, monkeypatch):
    with node(tmp_path / "data", SlimFaas__TrustedNetworks="none") as served:
        url = served.url
        token = (served.directory / "local-token").read_text()
        monkeypatch.chdir(tmp_path)
        assert "403" in slimjobs("cluster", "status", SLIMJOBS_URL=url).stderr
        assert slimjobs("cluster", "status", SLIMJOBS_URL=url, SLIMJOBS_TOKEN=token).returncode == 0


def test_mistyped_token_of_the_own_user_starts_nothing(tmp_path):
    token = secrets.token_hex(32)
    (tmp_path / "tokens").write_text(f"ci:{token} trigger deploy-*\n")
    with node(tmp_path / "data", jobs(tmp_path / "ledger"), SlimFaas__AccessTokenFile=tmp_path / "tokens") as served:
        refused = slimjobs("run", "--wait", "dump", "mistyped", SLIMJOBS_URL=served.url, SLIMJOBS_TOKEN=token[:-1])
        assert refused.returncode == 1
        assert "token is not accepted" in refused.stderr
        assert slimjobs("run", "--wait", "dump", "no-token", SLIMJOBS_URL=served.url).returncode == 0
    assert (tmp_path / "ledger").read_text() == "no-token\n"
