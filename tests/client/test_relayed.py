"""Both clients and the commands behind a relay that falls silent or refuses. The last release must work too."""

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import timedelta

import pytest

from slimjobs.client import LimitReached, UnexpectedServer
from tests.client.support.proxy import recording_proxy
from tests.client.support.relay import PASS, foreign, freeze_after, refuse_with, relay
from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.support.builds import CURRENT, LAST_CODE, extract_release
from tests.support.jobs import ENDLESS, held_command
from tests.support.nodes import node, slimjobs
from tests.timing import HANG_SECONDS

pytestmark = pytest.mark.slow

JOBS = {
    "greet": {"Command": ["echo", "hello"], "TtlSecondsAfterFinished": 3600},
    "held": {"Command": held_command("echo first; hold; echo last"), "TtlSecondsAfterFinished": 3600},
    "full": {"Command": ENDLESS, "MaxQueuedJobs": 1},
}
THROTTLED = refuse_with(foreign(429))
AFTER_FIRST_LINE = freeze_after(b'K","Position":"6"}\n')  # the K is the line feed, in base64


@pytest.fixture(scope="module", params=["current", LAST_CODE], ids=str)
def served(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp("relayed")
    build = CURRENT if request.param == "current" else extract_release(folder / "tree", release=request.param)
    with node(folder / "data", JOBS, build=build) as running:
        yield running.ready()


@pytest.fixture
def impatient(monkeypatch):
    """A stream counts as dead after two seconds."""
    for transport in ("blocking.transport.HttpTransport", "asynchronous.transport.AsyncHttpTransport"):
        monkeypatch.setattr(f"slimjobs.client.{transport}.stream_timeout", 2)


def running_run(served, held):
    run = served.client.trigger("held", [held.argument])
    held.ready()
    served.until_status(*run, "Running")
    return run


def test_followed_output_outlasts_silence(connect, served, held, impatient):
    """The first connection freezes before its head. The second freezes after a line."""
    run = running_run(served, held)
    with relay(served, PASS, freeze_after(b""), AFTER_FIRST_LINE) as proxy:
        output = connect(proxy.url).follow_logs(run, on_gap=pytest.fail)
        assert next(output) == b"first\n"
        held.release()
        assert b"".join(output) == b"last\n"


def test_command_prints_each_line_once(served, impatient):
    with relay(served, *[AFTER_FIRST_LINE] * 99) as proxy:
        result = slimjobs_in_process("run", "--url", proxy.url, "--logs", "greet")
    assert (result.returncode, result.stdout) == (0, "hello\n")
    assert "(timed out); retrying" in result.stderr


@pytest.mark.parametrize("served", ["current"], indirect=True)
def test_command_follows_a_run_that_starts_just_before_its_poll(served, held):
    ahead = running_run(served, held)
    run = served.client.trigger("held", [held.argument])
    waits = []

    def start_before_the_first_poll(request):
        if "?wait=" in request.target:
            waits.append(float(request.target.partition("?wait=")[2]))
            if len(waits) == 1:
                served.client.delete(ahead)
                served.until_status(*run, "Running")
        elif "/logs" in request.target:
            held.release()

    with recording_proxy(served) as proxy:
        proxy.replace = start_before_the_first_poll
        result = slimjobs_in_process("logs", "--url", proxy.url, "--follow", str(run))
    assert result.stdout == "first\nlast\n"
    assert result.stderr.count(" is queued") == 1
    assert waits == [10]


@pytest.mark.parametrize("served", ["current"], indirect=True)
def test_command_gives_up_on_a_queued_run_after_a_long_outage(served, monkeypatch):
    monkeypatch.setattr("slimjobs.deploy.cli.jobs.logs.OUTAGE_SECONDS", 0)
    run = served.client.trigger("greet", not_before=timedelta(days=1))
    with recording_proxy(served) as proxy:
        proxy.replace = lambda request: foreign(502) if "?wait=" in request.target else None
        result = slimjobs_in_process("logs", "--url", proxy.url, "--follow", str(run))
    assert result.returncode == 1
    assert "502" in result.stderr


def test_call_avoids_the_url_at_which_another_hangs(connect, served, monkeypatch):
    monkeypatch.setattr("slimjobs.client.node_order.SILENT_SECONDS", 0)
    with ThreadPoolExecutor() as pool, socket.create_server(("127.0.0.1", 0)) as frozen:
        client = connect([f"http://127.0.0.1:{frozen.getsockname()[1]}", served.url], timeout=2 * HANG_SECONDS)
        hanging = pool.submit(client.trigger, "greet")
        with closing(frozen.accept()[0]):
            later = pool.submit(client.trigger, "greet").result(HANG_SECONDS)
            assert not hanging.done()
        assert hanging.result(HANG_SECONDS) != later


def test_calls_outlast_a_rate_limit(connect, served):
    with relay(served, *[THROTTLED, PASS] * 99) as proxy:
        client = connect(proxy.url)
        assert client.logs(client.wait(client.trigger("greet"))) == "hello\n"


def test_full_queue_is_not_taken_for_a_rate_limit(connect, served):
    client = connect(served.url, on_retry=pytest.fail)
    with pytest.raises(LimitReached):
        list(map(client.trigger, ["full"] * 3))


@pytest.mark.parametrize("command", ["wait", "logs --follow"])
def test_command_outlasts_a_rate_limit_and_an_outage(served, command):
    run = served.client.trigger("greet")
    with relay(served, refuse_with(foreign(502)), *[THROTTLED, PASS] * 99) as proxy:
        repeated = slimjobs(*command.split(), run, SLIMJOBS_URL=proxy.url)
    assert repeated.returncode == 0
    assert "limits the rate of requests (it answered 429); retrying" in repeated.stderr


@pytest.mark.parametrize("connect", ["blocking", "trio"], indirect=True)
def test_refusal_in_the_middle_of_a_large_body_is_read(connect):
    """asyncio drops unread input when a write fails. It needs a proxy that reads the rest, as nginx does."""
    with ThreadPoolExecutor() as pool, socket.create_server(("127.0.0.1", 0)) as proxy:
        client = connect(f"http://127.0.0.1:{proxy.getsockname()[1]}", retry_seconds=0)
        call = pool.submit(client.request, "POST", "/jobs", bytes(32 << 20))
        with closing(proxy.accept()[0]) as connection:
            connection.recv(100)
            connection.sendall(foreign(413))
        with pytest.raises(UnexpectedServer, match="too large"):
            call.result(HANG_SECONDS)
