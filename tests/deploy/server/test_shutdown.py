"""Shutdown: requests in flight are completed, and no child process outlives the node."""

from __future__ import annotations

import http.client
import json
import signal
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.jobs import ENDLESS, HeldJob
from tests.support.nodes import STOP_SECONDS, Definitions, node
from tests.support.processes import alive, assert_orphans_end, descendants, until
from tests.timing import HANG_SECONDS

LONG: Definitions = {"long": {"Command": ENDLESS, "NumberParallelJob": 2}}


def stubborn(job: HeldJob) -> Definitions:
    return {"stubborn": {"Command": job.command("trap '' TERM INT; echo here; hold")}}


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_signal_stops_node_and_jobs(tmp_path: Path, number: signal.Signals) -> None:
    with node(tmp_path, LONG, SlimFaas__GraceSeconds="3600") as running:
        for _ in range(2):
            running.until_status("long", running.trigger("long"), "Running")
        until(lambda: len(descendants(running.pid)) >= 5, "the guard, two keepers and their processes run")
        children = descendants(running.pid)
        assert running.stop_within(STOP_SECONDS, number) == 0, running.messages
        assert [pid for pid in children if alive(pid)] == []
        (message,) = running.logged("stopping")
        assert message["signal"] == number.name


@pytest.mark.slow
def test_stubborn_jobs_and_clients_do_not_block_exit(tmp_path: Path) -> None:
    with node(tmp_path / "data", stubborn(HeldJob(tmp_path)), SlimFaas__GraceSeconds="1") as running:
        run_id = running.trigger("stubborn")
        output = running.client.stream(f"/job/stubborn/{run_id}/logs?follow=true")
        running.until_status("stubborn", run_id, "Running")
        assert next(output) == b"here\n"
        children = descendants(running.pid)
        with socket.create_connection(("127.0.0.1", running.port)) as half_a_request:
            half_a_request.sendall(b"POST /job/stubborn HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{")
            signalled = time.monotonic()
            assert running.stop_within(1 + STOP_SECONDS) == 0
            assert time.monotonic() - signalled >= 1, "the job gets its grace period"
        assert [pid for pid in children if alive(pid)] == []


@pytest.mark.slow
def test_shutdown_completes_long_polls(tmp_path: Path) -> None:
    with node(tmp_path, LONG) as running:
        run_id = running.trigger("long")
        running.until_status("long", run_id, "Running")
        with closing(http.client.HTTPConnection("127.0.0.1", running.port, timeout=HANG_SECONDS)) as waiting:
            waiting.request("GET", f"/job/long/{run_id}?wait=60")
            until(lambda: has_request(running.port), "the request is there")
            assert running.stop_within(STOP_SECONDS) == 0
            response = waiting.getresponse()
            assert (response.status, json.loads(response.read())["Status"]) == (200, "Running")


def has_request(port: int) -> bool:
    """Whether a client is connected to this port, and everything that it has sent so far was read."""
    lines = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    ours = [line for line in lines if line[1].endswith(f":{port:04X}") and line[3] == "01"]
    return bool(ours) and all(line[4].endswith(":00000000") for line in ours)


@pytest.mark.slow
def test_shutdown_keeps_every_accepted_trigger(tmp_path: Path) -> None:
    stop = threading.Event()
    with node(tmp_path, LONG, SlimFaas__MaxQueuedJobs="1000000") as running, ThreadPoolExecutor() as threads:
        port = running.port
        clients = [threads.submit(trigger_until, port, stop) for _ in range(8)]
        try:
            until(
                lambda: bool(running.client.request("GET", "/jobs/status").body["Definitions"][-1]["Queued"] > 100), ""
            )
            assert running.stop_within(STOP_SECONDS) == 0
        finally:
            stop.set()
        accepted = [run_id for client in clients for run_id in client.result()]
    with node(tmp_path, LONG, SlimFaas__MaxQueuedJobs="1000000") as again:
        kept, path = set[str](), "/job/long"
        while path:
            response = again.client.request("GET", path)
            kept |= {row["Id"] for row in response.body}
            path = response.headers.get("link", "").partition(">")[0].removeprefix("<")
    assert set(accepted) == kept
    assert len(accepted) == len(set(accepted))


def trigger_until(port: int, stop: threading.Event) -> list[str]:
    """Trigger on one connection until the node closes it between two requests. Returns the ids of the runs."""
    connection, accepted = http.client.HTTPConnection("127.0.0.1", port, timeout=HANG_SECONDS), list[str]()
    while not stop.is_set():
        try:
            connection.request("POST", "/job/long", b"{}")
            response = connection.getresponse()
        except ConnectionError, http.client.RemoteDisconnected:
            break
        content = json.loads(response.read())
        assert response.status == 202, content
        accepted.append(content["Id"])
        if response.will_close:
            break
    connection.close()
    return accepted


@pytest.mark.slow
def test_second_signal_exits_immediately(tmp_path: Path) -> None:
    job = HeldJob(tmp_path)
    with node(tmp_path / "data", stubborn(job), SlimFaas__GraceSeconds="3600") as running:
        run_id = running.trigger("stubborn")
        running.until_status("stubborn", run_id, "Running")
        job.ready()
        children = descendants(running.pid)
        with socket.create_connection(("127.0.0.1", running.port)) as half_a_request:
            half_a_request.sendall(b"POST /job/stubborn HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{")
            until(lambda: has_request(running.port), "the request is there")
            running.signal(signal.SIGTERM)
            running.expect_log("stopping")
            assert running.stop_within(STOP_SECONDS) == 1
        assert running.messages[-1]["event"] == "slimjobs: stopped immediately by a second SIGTERM"
        assert_orphans_end(children)


@pytest.mark.slow
def test_no_process_outlives_a_killed_node(tmp_path: Path) -> None:
    job = HeldJob(tmp_path)
    with node(tmp_path / "data", {**LONG, **stubborn(job)}) as running:
        for name in ("long", "stubborn"):
            running.until_status(name, running.trigger(name), "Running")
        job.ready()
        children = descendants(running.pid)
        running.popen.kill()  # `kill` would wait until its descendants have closed stderr
        assert_orphans_end(children)


@pytest.mark.slow
def test_interrupted_attempt_is_retried(tmp_path: Path) -> None:
    with node(tmp_path, LONG, SlimFaas__BackoffSeconds="0.01") as running:
        run_id = running.trigger("long")
        running.until_status("long", run_id, "Running")
        assert running.stop_within(STOP_SECONDS) == 0
    with node(tmp_path, LONG, SlimFaas__BackoffSeconds="0.01") as again:
        until(lambda: bool(again.ready().row("long", run_id)["Attempts"] == 2), "it is tried again")
        assert "NodeLost" in json.dumps(again.row("long", run_id)["Events"])
