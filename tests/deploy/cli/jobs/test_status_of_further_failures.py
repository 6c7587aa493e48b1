"""In a terminal, `status` shows the failures that a later success has hidden. Nothing else about it changes."""

import os
import pty
import subprocess
import time

import pytest

from slimjobs.client import RequestRefused
from slimjobs.client.blocking.transport import HttpTransport
from tests.deploy.cli.support.commands import in_process
from tests.support.nodes import SLIMJOBS, node
from tests.support.processes import environment

pytestmark = pytest.mark.slow

SUCCEEDS_FOR_ACME = {"Command": ["sh", "-c", 'echo "no address of $0"; test $0 = acme'], "BackoffLimit": 0}
COUNTS = "0 running, 0 queued"


@pytest.fixture
def served(tmp_path):
    with node(tmp_path / "data", dict.fromkeys(("invoice", "noisy"), SUCCEEDS_FOR_ACME)) as running:
        yield running.ready()


@pytest.fixture
def command(served, monkeypatch, capfd):
    return in_process(served.url, monkeypatch, capfd)


def run_for(served, job, *customers):
    """The ids of the runs, once all have ended and the output of the failed ones is kept."""
    ids = [served.client.wait(served.client.trigger(job, args=[name])).id for name in customers]
    served.until(lambda: all("Output" in run for run in served.get("/runs?status=Failed&tail=1")), "it is kept")
    return ids


def status_in_terminal(served, code=0):
    controller, terminal = pty.openpty()
    with open(controller, "rb", buffering=0) as screen:
        words = [*SLIMJOBS, "status", "--url", served.url]
        ended = subprocess.run(words, stdout=terminal, env=environment({}), check=False)
        os.close(terminal)
        assert ended.returncode == code
        text = ""
        while COUNTS not in text:
            text += screen.read(65536).decode()
        return text.splitlines()


def test_failure_is_shown_until_it_is_dismissed(served, command):
    failed, _ = run_for(served, "invoice", "birch", "acme")
    heading, failure, error, advice, counts = status_in_terminal(served)
    assert heading == "no open faults"
    assert failure.startswith("invoice birch: failed at ")
    assert failure.endswith(f"; slimjobs retry {failed}")
    assert error == "  exit 1: no address of birch"
    assert advice.endswith("slimjobs dismiss JOB")
    assert counts == COUNTS
    command("dismiss invoice")
    assert status_in_terminal(served) == ["nothing needs attention", COUNTS]


def test_noisy_job_hides_no_other_and_its_fault_is_not_repeated(served):
    quiet, _ = run_for(served, "invoice", "birch", "acme")
    *_, third, second, _, of_fault = run_for(served, "noisy", "a", "b", "c", "d", "e", "e")
    lines = status_in_terminal(served, 1)
    assert sum(of_fault in line for line in lines) == 1
    assert [line.split()[-1] for line in lines if "slimjobs retry" in line] == [second, third, quiet]
    assert any(line.startswith("more failures") for line in lines)
    assert "no open faults" not in lines


def intercept(monkeypatch, change_path):
    """Passes the path of each request of the command through a function."""
    request = HttpTransport.request

    def changed(transport, method, path, *arguments, **options):
        return request(transport, method, change_path(path), *arguments, **options)

    monkeypatch.setattr(HttpTransport, "request", changed)


def test_pipe_and_json_are_unchanged_and_ask_for_no_runs(served, command, monkeypatch):
    run_for(served, "invoice", "birch", "acme")
    paths = set()
    intercept(monkeypatch, lambda path: paths.add(path) or path)
    assert tuple(command("status")) == (f"nothing needs attention\n{COUNTS}\n", "")
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    assert tuple(command("status --json")) == ('{"Running": 0, "Queued": 0, "Problems": [], "Jobs": {}}\n', "")
    assert paths == {"/attention", "/whoami"}


@pytest.mark.parametrize(("hours_ago", "heading"), [(2, "no open faults"), (30, "nothing needs attention")])
def test_gap_in_the_last_day_is_named_and_no_all_clear(command, monkeypatch, hours_ago, heading):
    request = HttpTransport.request

    def with_gap(*arguments, **options):
        response = request(*arguments, **options)
        response.headers["x-slimfaas-history-from"] = str(int(time.time() - hours_ago * 3600) * 1000)
        return response

    monkeypatch.setattr(HttpTransport, "request", with_gap)
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    out = command("status").out
    assert out.splitlines()[0] == heading
    assert ("failures may be missing: the history lacks the runs that ended before" in out) == (hours_ago < 24)


def test_unreadable_history_is_no_error_and_no_all_clear(command, monkeypatch):
    def without_history(path):
        if path.startswith("/runs"):
            raise RequestRefused(503, {"detail": "The history cannot be read."})
        return path

    intercept(monkeypatch, without_history)
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    heading, failure, _ = command("status").out.splitlines()
    assert heading == "no open faults"
    assert failure == "recent failures cannot be read: The history cannot be read. (HTTP 503)"
