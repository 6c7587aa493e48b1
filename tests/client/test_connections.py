"""Which requests reuse a connection, how many are open, and what becomes of them."""

import copy
import math
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from slimjobs.client import Client, InvalidArgument, ResponseLost, ServiceUnreachable, WaitTimeout
from slimjobs.client.blocking.pool import MAX_TURNS
from tests.client.support.proxy import DROP, recording_proxy
from tests.client.support.relay import problem
from tests.eventlog.transport.support.certificates import Authority
from tests.support.jobs import ENDLESS
from tests.support.nodes import node
from tests.support.ports import free_port
from tests.support.processes import until
from tests.timing import HANG_SECONDS


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("connections") / "data", {"sleep": {"Command": ENDLESS}}) as running:
        yield running.ready()


@pytest.fixture
def proxy(served, set_constant):
    set_constant("pool.IDLE_SECONDS", math.inf)
    set_constant("pool.TURN_SECONDS", math.inf)
    with recording_proxy(served) as running:
        yield running


def test_only_reads_and_keyed_requests_reuse_a_connection(connect, proxy):
    client = connect(proxy.url)
    run = client.trigger("sleep")
    client.get(run)
    client.cancel(run)
    client.request("POST", "/job/sleep")
    client.trigger("sleep")
    assert proxy.connections == [0, 0, 1, 2, 0]


def test_old_idle_connection_is_closed(connect, proxy, set_constant):
    set_constant("pool.IDLE_SECONDS", 0)
    client = connect(proxy.url)
    client.get(client.trigger("sleep"))
    assert proxy.connections == [0, 1]
    until(lambda: len(proxy.open) == 1, "the first connection is closed")


def test_connection_that_was_closed_while_idle_leaves_no_doubt(connect, proxy):
    client = connect(proxy.url, retry_seconds=0)
    client.pools()
    proxy.shutdown()
    proxy.server_close()
    proxy.close_connections()
    until(lambda: not proxy.open, "the connection is closed")
    with pytest.raises(ServiceUnreachable, match="Connection refused") as caught:
        client.trigger("sleep")
    assert not caught.value.outcome_unknown


def test_request_that_meets_a_closing_connection_is_sent_again_at_once(connect, proxy):
    client = connect(proxy.url, retry_seconds=0)
    client.pools()
    proxy.replace = lambda _: DROP if len(proxy.requests) in (2, 4) else None
    client.get(client.trigger("sleep"))
    assert proxy.connections == [0, 0, 1, 1, 2]


def test_write_on_a_closing_connection_may_have_been_applied(connect, proxy):
    client, responses = connect(proxy.url), [DROP, problem(429, "too-many-keys")]
    client.pools()
    proxy.replace = lambda _: responses.pop(0)
    with pytest.raises(ResponseLost) as caught:
        client.trigger("sleep")
    assert (caught.value.outcome_unknown, len(proxy.requests)) == (True, 3)


@pytest.mark.slow
def test_many_callers_take_turns(connect, proxy):
    client, released = connect(proxy.url), threading.Event()
    run = client.trigger("sleep")
    proxy.replace = lambda _: None if released.wait(HANG_SECONDS) else DROP
    with ThreadPoolExecutor(100) as pool:
        runs = pool.map(client.trigger, ["sleep"] * 100)
        until(lambda: len(proxy.requests) > MAX_TURNS, "all turns are taken")
        with pytest.raises(WaitTimeout, match="behind this client's other requests"):
            client.wait(run, 0)
        released.set()
        assert len(set(runs)) == 100
    assert len(set(proxy.connections)) == MAX_TURNS


@pytest.mark.parametrize(("query", "turn_seconds"), [("", 0.01), ("?wait=0.001", math.inf)])
def test_slow_requests_and_long_polls_do_not_block_others(connect, proxy, set_constant, query, turn_seconds):
    set_constant("pool.TURN_SECONDS", turn_seconds)
    client, all_arrived = connect(proxy.url, retry_seconds=0), threading.Barrier(MAX_TURNS + 2, timeout=HANG_SECONDS)
    paths = [f"/job/{client.trigger('sleep')}{query}"] * all_arrived.parties

    def hold(_):
        all_arrived.wait()

    proxy.replace = hold
    with ThreadPoolExecutor(len(paths)) as pool:
        assert set(pool.map(lambda path: client.request("GET", path).status, paths)) == {200}


def test_copy_has_its_own_connections(proxy):
    client = Client(proxy.url)
    client.pools()
    copy.deepcopy(client).pools()
    assert proxy.connections == [0, 1]


FORK_AND_FORGET = """
import gc, math, os, sys
from slimjobs.client import Client
from slimjobs.client.blocking import pool

pool.IDLE_SECONDS = math.inf
client = Client(sys.argv[1])
client.pools()
if os.fork() == 0:
    client.pools()
    sys.exit()
os.wait()
client.pools()

forgotten = Client(sys.argv[1])
forgotten.pools()
forgotten.cycle = forgotten
del forgotten
gc.collect()
"""


def test_fork_shares_no_connection_and_nothing_needs_closing(proxy):
    command = [sys.executable, "-X", "dev", "-c", FORK_AND_FORGET, proxy.url]
    result = subprocess.run(command, capture_output=True, text=True, timeout=HANG_SECONDS)
    assert (result.returncode, result.stderr, proxy.connections) == (0, "", [0, 1, 0, 2])


def test_dropped_client_closes_its_connection(proxy):
    Client(proxy.url).pools()
    until(lambda: not proxy.open, "the connection is closed")


@pytest.mark.slow
def test_https_checks_the_authority_and_the_name_and_ignores_proxy_variables(connect, tmp_path, monkeypatch):
    files = Authority(tmp_path).files("localhost")
    settings = {"SlimFaas__HttpTlsCertificate": files.certificate, "SlimFaas__HttpTlsKey": files.key}
    with node(tmp_path / "data", {"greet": {"Command": ["echo", "hello"]}}, **settings) as secure:
        url = f"https://localhost:{secure.port}"
        monkeypatch.setenv("HTTPS_PROXY", f"http://127.0.0.1:{free_port()}")
        client = connect(url, ca_file=files.authority)
        assert client.logs(client.wait(client.trigger("greet"))) == "hello\n"
        for address, ca_file in ((url, None), (url.replace("localhost", "127.0.0.1"), files.authority)):
            with pytest.raises(ServiceUnreachable) as caught:
                connect(address, ca_file=ca_file, retry_seconds=0).trigger("greet")
            assert (caught.value.is_untrusted, caught.value.outcome_unknown) == (True, False)
        with pytest.raises(InvalidArgument, match="no certificate in PEM format"):
            connect(url, ca_file=files.key).pools()
