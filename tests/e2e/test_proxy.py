"""The manual's nginx configuration and settings, with Debian's nginx and three nodes. Only the ports are replaced."""

import http.client
import json
import re
import secrets
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest

from slimjobs.client import Client, UnexpectedServer
from tests.e2e.support.nginx import NGINX, shell
from tests.support.clusters import cluster
from tests.support.documents import read
from tests.support.jobs import held_command
from tests.support.ports import free_port
from tests.support.processes import paused
from tests.support.transcripts import saved_files
from tests.timing import HANG_SECONDS

PAGE = "docs/operations/proxy.md"
TOKEN = secrets.token_hex(32)
SIGNED_IN = {"Authorization": f"Bearer {TOKEN}"}
JOBS = {
    "held": {"Command": held_command("echo first; hold; echo last")},
    "note": {"Command": ["sh", "-c", 'echo "$1" >> "$0"']},
}


@pytest.fixture
def site(tmp_path):
    (tmp_path / "tokens").write_text(f"web:{TOKEN} admin\n")
    (tmp_path / "tokens").chmod(0o600)
    settings = dict(re.findall(r"^export (\w+)=(\S+)", read(PAGE), re.M))
    assert NGINX in read(PAGE)
    with cluster(tmp_path, JOBS, settings | {"SlimFaas__AccessTokenFile": tmp_path / "tokens"}) as nodes:
        ports = {"8080": free_port()} | {f"500{number}": each.port for number, each in enumerate(nodes)}
        text = re.sub("|".join(ports), lambda found: str(ports[found[0]]), saved_files(PAGE)["nginx.conf"])
        port, retries = ports["8080"], []
        with shell(f"{NGINX} & read; kill $!; wait", {"nginx.conf": text}, port):
            url = f"http://127.0.0.1:{port}"
            client = Client(url, token=TOKEN, retry_seconds=HANG_SECONDS, on_retry=retries.append)
            yield SimpleNamespace(nodes=nodes, port=port, client=client, retries=retries)


def leader(site):
    return site.nodes[site.nodes.until(lambda: site.client.request("GET", "/cluster").body["Leader"], "a node leads")]


def send(site, method, target, body=None, headers=SIGNED_IN, source="127.0.0.1"):
    """A connection of a plain HTTP client, on which this request has been sent."""
    connection = http.client.HTTPConnection("127.0.0.1", site.port, 2 * HANG_SECONDS, (source, 0))
    connection.request(method, target, body, headers)
    return closing(connection)


def poll(site, run):
    """Waits as the manual tells callers without the Python client. nginx itself must never refuse."""

    def ended():
        with send(site, "GET", f"/runs/{run.id}/status?wait=60") as connection:
            response = connection.getresponse()
            assert response.status in (200, 503)
            work = json.load(response)
        return work.get("HasEnded") and work["Status"]

    return site.nodes.until(ended, "the work has ended", 3 * HANG_SECONDS)


def check_triggers_run_once(site, ledger):
    site.client.wait_all([site.client.trigger("note", [ledger, number]) for number in range(6)], 3 * HANG_SECONDS)
    assert sorted(ledger.read_text().split()) == list("012345")


def test_waits_and_followed_output_outlast_the_leader(site, held, tmp_path):
    run = site.client.trigger("held", [held.argument])
    with ThreadPoolExecutor(12) as pool, ExitStack() as stack:
        stack.callback(held.release)
        outputs = [site.client.follow_logs(run, on_gap=pytest.fail) for _ in range(6)]  # two for each node
        assert [next(each) for each in outputs] == [b"first\n"] * 6
        polls = [pool.submit(poll, site, run) for _ in range(6)]
        waits = [pool.submit(site.client.wait, run, 3 * HANG_SECONDS) for _ in range(6)]
        check_triggers_run_once(site, tmp_path / "before")
        leader(site).kill()
        check_triggers_run_once(site, tmp_path / "after")
        assert not any(each.done() for each in polls + waits)
    assert [each.result() for each in polls] == [each.result().status for each in waits] == ["Succeeded"] * 6
    site.retries.clear()
    assert [b"".join(each) for each in outputs] == [b"last\n"] * 6
    assert site.retries, "no output came from the leader"


def test_nginx_gives_up_on_a_frozen_leader_before_the_client_does(site, tmp_path):
    with paused(leader(site).pid):
        check_triggers_run_once(site, tmp_path / "ledger")
    assert 504 in [error.status for error in site.retries if isinstance(error, UnexpectedServer)]


def test_nodes_are_used_right_after_all_have_failed(site):
    site.nodes.stop()
    with send(site, "GET", "/health") as connection:
        assert connection.getresponse().status == 502
    site.nodes.start().ready()
    with send(site, "GET", "/health") as connection:
        assert connection.getresponse().status == 200


def test_wait_and_plain_output_may_be_silent_for_longer_than_other_requests(site, held):
    run = site.client.trigger("held", [held.argument])
    assert next(site.client.follow_logs(run)) == b"first\n"
    with send(site, "GET", f"/job/{run}/logs?follow=true") as following:
        with send(site, "POST", "/job/held?wait=22", json.dumps({"Args": [held.argument, "next"]})) as waiting:
            queued = json.load(waiting.getresponse())
        held.release()
        assert following.getresponse().read() == b"first\nlast\n"
    assert (queued["Status"], site.client.get(queued["Id"]).args) == ("Queued", (held.argument, "next"))


def test_caller_has_its_own_address_and_learns_of_the_size_limit(site):
    forged = {"X-Forwarded-For": "127.0.0.1", "Forwarded": "for=127.0.0.1", "X-Real-IP": "127.0.0.1"}
    with send(site, "GET", "/whoami", headers=forged, source="127.0.0.2") as connection:
        caller = json.load(connection.getresponse())
    assert (caller["Address"], caller["Internal"]) == ("127.0.0.2", False)
    with pytest.raises(UnexpectedServer, match="the request is too large"):
        site.client.trigger("note", ["x" * (2 << 20)])
