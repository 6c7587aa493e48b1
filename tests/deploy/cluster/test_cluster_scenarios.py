"""A cluster of three in one situation at a time. Each node is a process, and each link a proxy that can be cut."""

from __future__ import annotations

import http.client
import json
import os
import random
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
import pytest

from slimjobs.eventlog.storage.log_reader import read_log
from tests.support import stall
from tests.support.builds import CURRENT, patched
from tests.support.clusters import NAMES, Cluster, cluster
from tests.support.http_requests import Response
from tests.support.jobs import ENDLESS
from tests.support.network import Cut, Network
from tests.support.nodes import SLIMJOBS, Definitions, Node, configuration, node, slimjobs
from tests.support.ports import LOOPBACK
from tests.support.processes import environment, until
from tests.timing import HANG_SECONDS

LEADER_WAIT_SECONDS: Final = 5.0
REFUSAL_SECONDS: Final = 2 * LEADER_WAIT_SECONDS
TRUE: Final[Definitions] = {
    "true": {
        "Command": ["/bin/true"],
        "NumberParallelJob": 2,
        "TtlSecondsAfterFinished": 3600,
        "Resources": {"Requests": {"cpu": "1"}},
    }
}
HELD: Final[Definitions] = {"held": {"Command": ENDLESS}}
MISCOUNTING: Final = patched(
    "from slimjobs.projections import snapshot; header_of = snapshot._header_of\n"
    "snapshot._header_of = lambda state: snapshot.msgspec.structs.replace(header_of(state), next_version=1000)"
)
"""A node with a defect: one number in its snapshots is wrong."""


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """One cluster for all tests, since starting it takes some seconds."""
    with cluster(tmp_path_factory.mktemp("cluster"), {**TRUE, **HELD}, network=Network) as started:
        yield started


@pytest.fixture
def running(shared: Cluster) -> Iterator[Cluster]:
    """Three nodes that are ready, whatever the previous test did to them."""
    shared.network.heal()
    for member in shared:
        if not member.is_running:
            member.start()
    shared.ready()
    yield shared
    sys.stdout.write("\n".join(member.last_output() for member in shared))


def assert_all_know(members: Iterable[Node], *runs: str) -> None:
    for member in members:
        for run in runs:
            assert member.row("true", run)["Id"] == run


def index_of(response: Response) -> int:
    return int(response.headers["x-slimfaas-index"])


# Joining -------------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_any_node_serves_any_request(running: Cluster) -> None:
    views = [member.get("/cluster") for member in running]
    assert len({view["ClusterId"] for view in views}) == 1
    assert len({view["Leader"] for view in views}) == 1
    assert all([row["Name"] for row in view["Members"] if row["Voter"]] == list(NAMES) for view in views)

    for member in running:
        assert_all_know(running, member.trigger("true"))
    for one, other in zip(running.nodes, running.nodes[1:], strict=False):
        run = one.trigger("true")
        shown = running.until(partial(shown_as_succeeded, other, run), "the run has succeeded")
        deleted = one.request("DELETE", f"/job/true/{run}")
        assert deleted.status == 200
        gone = other.request("GET", f"/job/true/{run}")
        assert gone.status == 404
        assert index_of(shown) < index_of(deleted) <= index_of(gone)


def shown_as_succeeded(member: Node, run: str) -> Response | None:
    response = member.request("GET", f"/job/true/{run}?wait=10")
    return response if response.body["Status"] == "Succeeded" else None


@pytest.mark.slow
def test_founding_waits_for_all_nodes(tmp_path: Path) -> None:
    with Cluster(tmp_path, {"SlimFaas__JobsConfiguration": configuration(TRUE)}) as founding:
        *present, absent = founding
        founding.start(*present)
        for member in present:
            founding.until(partial(is_waiting_for, member, absent), f"{member.name} waits for {absent.name}")
        absent.start()
        founding.ready()


def is_waiting_for(member: Node, absent: Node) -> bool:
    """Whether the member says that no cluster can be founded, because the other one has not connected."""
    response = member.try_request("GET", "/ready")
    reason = f"the cluster is not formed yet; not connected: {absent.name}."
    return response.status == 503 and reason in response.body["detail"]


@pytest.mark.slow
def test_node_rejoins_after_disk_loss(running: Cluster) -> None:
    runs = [member.trigger("true") for member in running]
    for member in running:  # one of them leads
        before = read_log(member.directory).stat().incarnation
        member.kill()
        shutil.rmtree(member.directory)
        member.start()
        running.ready()
        assert read_log(member.directory).stat().incarnation != before
        runs.append(member.trigger("true"))
    rows = running.members()
    assert {name for name, row in rows.items() if row["Voter"]} == set(NAMES)
    assert_all_know(running, *runs)


@pytest.mark.slow
def test_node_rejoins_after_log_damage(running: Cluster) -> None:
    runs = [member.trigger("true") for member in running for _ in range(10)]
    follower = running.leader_first()[1]
    before = read_log(follower.directory).stat()
    follower.stop()
    segment = min(follower.directory.glob("segment-*.log"))
    flip_a_byte_in_the_middle(segment)

    follower.start()
    running.ready()
    assert_all_know(running, *runs, follower.trigger("true"))
    follower.stop()
    (body,) = follower.logged("the directory is damaged; it was renamed")
    aside = follower.directory / body["folder"]
    assert segment.name in os.listdir(aside)
    assert read_log(follower.directory).stat().incarnation != before.incarnation


@pytest.mark.slow
def test_diverged_node_exits_and_rejoins_empty(tmp_path: Path) -> None:
    with cluster(tmp_path, TRUE, {"SlimData__SnapshotIntervalEntries": "20"}) as running:
        _, wrong, right = running.leader_first()
        wrong.stop()
        wrong.start(MISCOUNTING)
        runs: list[str] = []

        def has_ended() -> bool:
            runs.append(right.trigger("true"))
            return not wrong.is_running

        until(has_ended, "it notices")
        assert wrong.exit_code() == 5
        assert "rename this node's directory" in wrong.messages[-1]["event"]
        wrong.directory.rename(tmp_path / "differs")
        wrong.start(CURRENT)
        running.ready()
        assert_all_know(running, runs[0], runs[-1])


def flip_a_byte_in_the_middle(file: Path) -> None:
    content = bytearray(file.read_bytes())
    content[len(content.rstrip(b"\0")) // 2] ^= 0xFF
    file.write_bytes(content)


@pytest.mark.slow
def test_node_of_another_cluster_is_refused(running: Cluster, tmp_path: Path) -> None:
    outsider = running.leader_first()[1]
    outsider.stop()
    own = outsider.directory.rename(tmp_path / "own")
    with node(outsider.directory, TRUE, SlimData__Name=outsider.name) as alone:
        alone.ready()
        alone.stop()
    foreign = read_log(outsider.directory).stat()

    outsider.start()
    others = [member for member in running if member is not outsider]
    for other in others:
        other.expect_log(f"no connection to {outsider.name} at", "it belongs to another cluster")
    assert not outsider.is_ready
    assert_all_know(others, others[0].trigger("true"))
    outsider.stop()
    assert read_log(outsider.directory).stat().incarnation == foreign.incarnation

    shutil.rmtree(outsider.directory)
    own.rename(outsider.directory)
    outsider.start()
    running.ready()


# Stopping ------------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_leader_stops_within_two_seconds(running: Cluster) -> None:
    leader = running.leader()
    assert leader.stop_within(2) == 0  # the handover gets one election timeout


@pytest.mark.slow
def test_leader_shutdown_loses_no_request(running: Cluster) -> None:
    leader, stop = running.leader(), threading.Event()
    members = [member for member in running for _ in range(5)]
    results: list[tuple[int, str]] = []
    # The pause comes after the load, whose runs would otherwise exceed the number that a job lists.
    with stall.pause_after(), ThreadPoolExecutor(len(members)) as threads:
        clients = [threads.submit(trigger_until, stop, member, results) for member in members]
        try:
            until(lambda: len(results) >= 100, "the clients are under way")
            leader.stop()
            before_exit = len(results)
            until(lambda: len(results) >= before_exit + 100, "the clients of the other nodes go on")
        finally:
            stop.set()
        for client in clients:
            client.result()
    statuses = Counter(status for status, _ in results)
    assert statuses.keys() == {202}, statuses
    successor = running.leader()
    assert successor is not leader
    leader.start()
    running.ready()
    runs = [run for _, run in results]
    assert len(set(runs)) == len(runs)
    assert_all_know(running, *random.Random(1).sample(runs, 50))
    assert set(runs) <= all_runs(successor)


def trigger_until(stop: threading.Event, member: Node, results: list[tuple[int, str]]) -> None:
    """Trigger on one connection until the node closes it between two requests.

    Adds the status and id of each response to `results`.
    """
    connection = http.client.HTTPConnection(LOOPBACK, member.port, timeout=HANG_SECONDS)
    while not stop.is_set():
        try:
            connection.request("POST", "/job/true", b"{}")
            response = connection.getresponse()
        except ConnectionError, http.client.RemoteDisconnected:
            break
        body = json.loads(response.read())
        results.append((response.status, body.get("Id", body)))
        if response.will_close:
            break
        time.sleep(0.02)
    connection.close()


def all_runs(member: Node) -> set[str]:
    found, path = set[str](), "/job/true"
    while path:
        response = member.request("GET", path)
        assert response.status == 200, response
        found |= {row["Id"] for row in response.body}
        path = response.headers.get("link", "").partition(">")[0].removeprefix("<")
    return found


@pytest.mark.slow
def test_events_follow_fails_over_without_gaps(running: Cluster) -> None:
    leader, first, last = running.leader_first()
    begin = index_of(first.request("GET", "/job/true")) + 1
    with following([first, leader, last], begin) as results:  # the reader tries them in this order
        wait_for_events(results, [member.trigger("true") for _ in range(20) for member in running])
        first.kill()
        wait_for_events(results, [member.trigger("true") for _ in range(20) for member in (leader, last)])
        first.start()
        running.ready()
        leader.kill()
        wait_for_events(results, [member.trigger("true") for _ in range(20) for member in (first, last)])
    last.settle()
    read = slimjobs(
        "log", "cat", "--json", "--from", str(begin), "--directory", str(last.directory)
    ).stdout.splitlines()
    assert results == read[: len(results)]


@contextmanager
def following(members: Sequence[Node], begin: int) -> Iterator[list[str]]:
    """The lines that `slimjobs events --follow` prints during this block."""
    urls = ",".join(member.url for member in members)
    command = [*SLIMJOBS, "events", "--follow", "--json", "--from", str(begin), "--url", urls]
    results: list[str] = []
    with subprocess.Popen(command, env=environment({}), stdout=subprocess.PIPE, text=True) as reader:
        assert reader.stdout is not None
        listener = threading.Thread(target=lambda lines: results.extend(map(str.rstrip, lines)), args=(reader.stdout,))
        listener.start()
        try:
            yield results
        finally:
            reader.kill()
            listener.join()


def wait_for_events(results: Sequence[str], runs: Sequence[str]) -> None:
    """Wait for an event of the last of these runs. Events come in the order of the log, so the others have come too."""
    until(lambda: any(runs[-1] in line for line in reversed(results)), "the reader prints the last run")


# No majority ---------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_minority_serves_only_stale_reads(running: Cluster) -> None:
    _, survivor, _ = running.leader_first()
    run = survivor.trigger("held")
    survivor.request("GET", f"/job/held/{run}")
    before = all_runs(survivor)
    others = [member for member in running if member is not survivor]
    for member in others:
        member.kill()

    running.until(
        lambda: survivor.get("/cluster?consistency=stale")["Leader"] == "",
        "the survivor knows no leader, so it forwards no request",
    )
    one = f"/job/held/{run}"
    requests = (("POST", "/job/true"), ("GET", one), ("GET", "/job/held"), ("DELETE", one))
    with ThreadPoolExecutor(len(requests)) as threads:
        for results in [threads.submit(refused_after, survivor, *request) for request in requests]:
            assert results.result() > LEADER_WAIT_SECONDS - 0.5
    response = survivor.request("GET", "/ready")
    absent = ", ".join(sorted(member.name for member in others))
    assert response.status == 503
    assert response.body["detail"] == f"This node is not ready: no leader is known; not reachable: {absent}."
    assert survivor.request("GET", "/health").status == 200
    assert run in {row["Id"] for row in survivor.get("/job/held?consistency=stale")}

    others[0].start()
    running.until(lambda: survivor.is_ready, "two are a majority")
    assert all_runs(survivor) == before, "what was refused was not done"
    others[1].start()
    running.ready()


def refused_after(member: Node, method: str, path: str) -> float:
    """Check that this is refused as certainly not done, with `Retry-After`. Returns how many seconds that took."""
    started = time.monotonic()
    response = member.request(method, path, {} if method == "POST" else None, seconds=REFUSAL_SECONDS)
    assert (response.status, "retry-after" in response.headers) == (503, True), (path, response)
    return time.monotonic() - started


@pytest.mark.slow
def test_isolated_leader_is_replaced(running: Cluster) -> None:
    leader, *others = running.leader_first()
    running.network.isolate(leader.name, Cut.SILENT)
    with ThreadPoolExecutor(2) as threads:
        write = threads.submit(leader.request, "POST", "/job/held", {}, seconds=REFUSAL_SECONDS)
        read = threads.submit(leader.request, "GET", "/job/held", seconds=REFUSAL_SECONDS)
        assert others[0].get("/cluster?consistency=stale")["Leader"] == leader.name, "it is not known yet"
        run = others[0].trigger("true")
        assert (write.result().status, read.result().status) == (504, 503), write.result()

    unknown_run = write.result().body["Id"]
    running.network.heal()
    running.ready()
    assert_all_know(running, run)
    assert {member.request("GET", f"/job/held/{unknown_run}").status for member in running} == {404}
    assert running.leader() is not leader


@pytest.mark.slow
def test_leader_that_receives_nothing_steps_down(running: Cluster) -> None:
    leader, *others = running.leader_first()
    for other in others:
        running.network.cut(other.name, leader.name, Cut.SILENT)

    def another_leads() -> bool:
        return others[0].get("/cluster?consistency=stale")["Leader"] in {other.name for other in others}

    running.until(another_leads, "another one leads")
    run = others[1].trigger("true")
    running.network.heal()
    running.ready()
    assert_all_know(running, run)


# Bad input -----------------------------------------------------------------------------------------------------------

GARBAGE: Final = (
    b"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
    b"\xff" * 4096,
    b"\x00" * 4096,
    (1 << 31).to_bytes(4, "big") + b"x" * 1000,
    (5).to_bytes(4, "big") + b"short",
    bytes(range(256)) * 256,
    msgspec.msgpack.encode(["not", "a", "greeting"]),
    b"",
)


INVALID_BODIES: Final = (
    {"Resources": {"Requests": {"cpu": "much"}}},
    {"Resources": {"Limits": {"cpu": "-1"}}},
    {"DependsOn": ["No Service"]},
    {"Args": ["a\0b"]},
    {"Image": "a b"},
)


@pytest.mark.slow
def test_invalid_request_is_refused_at_every_node(running: Cluster) -> None:
    before = running.view()["Term"]
    for member in running:
        for body in INVALID_BODIES:
            assert member.request("POST", "/job/true", body).status == 400, (member.name, body)
            assert member.request("POST", "/job-schedules/true", {"Schedule": "@yearly", **body}).status == 400
        assert_all_know(running, member.trigger("true"))
    assert running.view()["Term"] == before, "no election took place"


@pytest.mark.slow
def test_garbage_at_peer_port_is_harmless(running: Cluster) -> None:
    before = running.view()["Term"]
    waiting = [socket.create_connection((LOOPBACK, port)) for port in running.raft_ports.values()]
    for member in running:
        for garbage in GARBAGE:
            with (
                socket.create_connection((LOOPBACK, running.raft_ports[member.name]), timeout=HANG_SECONDS) as outsider,
                suppress(OSError),
            ):
                outsider.sendall(garbage)
                outsider.shutdown(socket.SHUT_WR)
                while outsider.recv(4096):
                    pass
        assert_all_know(running, member.trigger("true"))
    for each in waiting:
        each.close()
    assert all(member.is_ready for member in running)
    assert running.view()["Term"] == before, "no election took place"
