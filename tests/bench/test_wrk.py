"""A measurement with wrk counts only if every request succeeded."""

import json
from subprocess import CompletedProcess

import pytest

from tests.bench.wrk import HttpRequest, LoadError, read_result, require_wrk

REQUEST = HttpRequest(5000, "POST", "/job/bench")
COUNTS = {"responses": 3000, "bytes": 1, "duration_us": 2_000_000, "p50_us": 800, "p99_us": 900}


def output(stderr="", **changes):
    result = json.dumps({**COUNTS, "refused": 0, "socket_errors": 0, **changes})
    return CompletedProcess([], 0, f"Running 2s test\nRequests/sec: 1500.00\n{result}\n", stderr)


def test_result_is_the_last_line():
    result = read_result(REQUEST, output())
    assert (result.rate, result.p50_us) == (1500, 800)


@pytest.mark.parametrize(
    ("process", "message"),
    [
        (output("429 the queue is full", refused=1), "1 of them not 2xx.*429 the queue is full"),
        (output(socket_errors=2), "2 socket errors"),
        (output(responses=0), ": 0 responses"),
        (CompletedProcess([], 1, "", "unable to connect"), "wrk failed: unable to connect"),
    ],
)
def test_failure_voids_the_measurement(process, message):
    with pytest.raises(LoadError, match=message):
        read_result(REQUEST, process)


def test_missing_wrk_is_named(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(SystemExit, match="needs wrk"):
        require_wrk()
