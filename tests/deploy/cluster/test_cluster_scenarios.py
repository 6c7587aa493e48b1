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
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
import pytest

from slimjobs.eventlog.storage.log_reader import read_log
from tests.deploy.cluster.support.machines import NAMES, Cluster, ClusterMember, HttpResult, cluster
from tests.support.network import Cut
from tests.support.nodes import SLIMJOBS, Definitions, node, slimjobs
from tests.support.ports import LOOPBACK
from tests.support.processes import environment, until
from tests.timing import HANG_SECONDS

LEADER_WAIT_SECONDS: Final = 5.0
TRUE: Final[Definitions] = {
    "true": {
        "Command": ["/bin/true"],
        "NumberParallelJob": 2,
        "TtlSecondsAfterFinished": 3600,
        "Resources": {"Requests": {"cpu": "1"}},
    }
}
HELD: Final[Definitions] = {"held": {"Command": ["/bin/sleep", "1000"]}}
MISCOUNTING: Final = (
    sys.executable,
    "-c",
    "from slimjobs.projections import snapshot; header_of = snapshot._header_of\n"
    "snapshot._header_of = lambda state: snapshot.msgspec.structs.replace(header_of(state), next_version=1000)\n"
    + SLIMJOBS[-1],
)
"""A node with a defect: one number in its snapshots is wrong."""


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """One cluster for all tests, since starting it takes some seconds."""
    with cluster(tmp_path_factory.mktemp("cluster"), {**TRUE, **HELD}) as started:
        yield started


@pytest.fixture
def running(shared: Cluster) -> Iterator[Cluster]:
    """Three nodes that are ready, whatever the previous test did to them."""
    shared.network.heal()
    for machine in shared.machines:
        if not machine.node.is_running:
            machine.start()
    shared.until_ready()
    yield shared
    sys.stdout.write(shared.diagnostics())


def trigger(machine: ClusterMember, job: str = "true") -> str:
    status, body, _ = machine.request("POST", f"/job/{job}", {})
    assert status == 202, body
    run: str = body["Id"]
    return run


def assert_all_know(running: Cluster, *runs: str, job: str = "true") -> None:
    for machine in running.machines:
        for run in runs:
            status, body, _ = machine.request("GET", f"/job/{job}/{run}")
            assert status == 200, (machine.name, body)


def index_of(response: HttpResult) -> int:
    return int(response[2]["x-slimfaas-index"])


# Joining -------------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_any_node_serves_any_request(running: Cluster) -> None:
    views = [machine.cluster() for machine in running.machines]
    assert len({view["ClusterId"] for view in views}) == 1
    assert len({view["Leader"] for view in views}) == 1
    assert all([row["Name"] for row in view["Members"] if row["Voter"]] == list(NAMES) for view in views)

    for machine in running.machines:
        assert_all_know(running, trigger(machine))
    for one, other in zip(running.machines, running.machines[1:], strict=False):
        run = trigger(one)
        shown = other.request("GET", f"/job/true/{run}?wait=10")
        while shown[1]["Status"] != "Succeeded":
            shown = other.request("GET", f"/job/true/{run}?wait=10")
        deleted = one.request("DELETE", f"/job/true/{run}")
        assert deleted[0] == 200
        gone = other.request("GET", f"/job/true/{run}")
        assert gone[0] == 404
        assert index_of(shown) < index_of(deleted) <= index_of(gone)


@pytest.mark.slow
def test_founding_waits_for_all_nodes(tmp_path: Path) -> None:
    # A real node-2 could found the cluster with the others before it is killed.
    with cluster(tmp_path, TRUE, programs={"node-2": ("/bin/true",)}) as founding:
        absent = founding["node-2"]
        absent.kill()
        for machine in founding.machines[:2]:
            until(partial(is_waiting_for, machine, absent), f"{machine.name} waits for {absent.name}")
        absent.start()
        founding.until_ready()


def is_waiting_for(machine: ClusterMember, absent: ClusterMember) -> bool:
    """Whether the machine says that no cluster can be founded, because the other one has not connected."""
    with suppress(OSError, http.client.HTTPException):
        status, body, _ = machine.request("GET", "/ready")
        return status == 503 and f"the cluster is not formed yet; not connected: {absent.name}." in body["detail"]
    return False


@pytest.mark.slow
def test_node_rejoins_after_disk_loss(running: Cluster) -> None:
    runs = [trigger(machine) for machine in running.machines]
    for machine in running.machines:  # one of them leads
        before = read_log(machine.directory).stat().incarnation
        machine.kill()
        shutil.rmtree(machine.directory)
        machine.start()
        running.until_ready()
        assert read_log(machine.directory).stat().incarnation != before
        runs.append(trigger(machine))
    rows = running.rows()
    assert {name for name, row in rows.items() if row["Voter"]} == set(NAMES)
    assert_all_know(running, *runs)


@pytest.mark.slow
def test_node_rejoins_after_log_damage(running: Cluster) -> None:
    runs = [trigger(machine) for machine in running.machines for _ in range(10)]
    follower = running.followers()[0]
    before = read_log(follower.directory).stat()
    follower.stop()
    segment = min(follower.directory.glob("segment-*.log"))
    flip_a_byte_in_the_middle(segment)

    follower.start()
    running.until_ready()
    follower.node.ready()  # its earlier messages have been read
    (body,) = follower.logged("the directory is damaged; it was renamed")
    aside = follower.directory / body["folder"]
    assert segment.name in os.listdir(aside)
    assert read_log(follower.directory).stat().incarnation != before.incarnation
    assert_all_know(running, *runs, trigger(follower))


@pytest.mark.slow
def test_diverged_node_exits_and_rejoins_empty(tmp_path: Path) -> None:
    with cluster(tmp_path, TRUE, SlimData__SnapshotIntervalEntries="20") as running:
        running.until_ready()
        wrong, right = running.followers()
        wrong.stop()
        wrong.start(MISCOUNTING)
        runs: list[str] = []

        def has_ended() -> bool:
            runs.append(trigger(right))
            return not wrong.node.is_running

        until(has_ended, "it notices")
        assert wrong.node.exit_code() == 5
        assert "rename this node's directory" in wrong.node.messages[-1]["event"]
        wrong.directory.rename(tmp_path / "differs")
        wrong.start()
        running.until_ready()
        assert_all_know(running, runs[0], runs[-1])


def flip_a_byte_in_the_middle(file: Path) -> None:
    content = bytearray(file.read_bytes())
    content[len(content.rstrip(b"\0")) // 2] ^= 0xFF
    file.write_bytes(content)


@pytest.mark.slow
def test_node_of_another_cluster_is_refused(running: Cluster, tmp_path: Path) -> None:
    outsider = running.followers()[0]
    outsider.stop()
    own = outsider.directory.rename(tmp_path / "own")
    with node(outsider.directory, TRUE, SlimData__Name=outsider.name) as alone:
        alone.ready()
        alone.stop()
    foreign = read_log(outsider.directory).stat()

    outsider.start()
    refusal = f"no connection to {outsider.name} at"
    others = [machine for machine in running.machines if machine is not outsider]
    until(lambda: all(belongs_elsewhere(each, refusal) for each in others), "both others refuse it")
    assert not outsider.is_ready
    assert_all_know_but(running, outsider, trigger(others[0]))
    outsider.stop()
    assert read_log(outsider.directory).stat().incarnation == foreign.incarnation

    shutil.rmtree(outsider.directory)
    own.rename(outsider.directory)
    outsider.start()
    running.until_ready()


def belongs_elsewhere(machine: ClusterMember, refusal: str) -> bool:
    return any("it belongs to another cluster" in message["event"] for message in machine.logged(refusal))


def assert_all_know_but(running: Cluster, outsider: ClusterMember, run: str) -> None:
    for machine in running.machines:
        if machine is not outsider:
            assert machine.request("GET", f"/job/true/{run}")[0] == 200


# Stopping ------------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_leader_stops_within_two_seconds(running: Cluster) -> None:
    leader = running.leader()
    assert leader.node.stop_within(2) == 0  # the handover gets one election timeout
    running.network.switch_off(leader.name)


@pytest.mark.slow
def test_leader_shutdown_loses_no_request(running: Cluster) -> None:
    leader, stop = running.leader(), threading.Event()
    machines = [machine for machine in running.machines for _ in range(5)]
    earlier = all_runs(leader)
    with ThreadPoolExecutor(len(machines)) as threads:
        clients = [threads.submit(trigger_until, stop, machine) for machine in machines]
        try:
            until(lambda: len(all_runs(leader) - earlier) >= 100, "the clients are under way")
            leader.stop()
            time.sleep(0.5)
        finally:
            stop.set()
        results = [client.result() for client in clients]
    statuses = Counter(status for each in results for status, _ in each)
    assert statuses.keys() == {202}, statuses
    successor = running.leader()
    assert successor is not leader
    leader.start()
    running.until_ready()
    runs = [run for each in results for _, run in each]
    assert len(set(runs)) == len(runs)
    assert_all_know(running, *random.Random(1).sample(runs, 50))
    assert set(runs) <= all_runs(successor)


def trigger_until(stop: threading.Event, machine: ClusterMember) -> list[tuple[int, str]]:
    """Trigger on one connection until the node closes it between two requests.

    Returns the status and id of each response.
    """
    connection, results = (
        http.client.HTTPConnection(LOOPBACK, machine.port, timeout=HANG_SECONDS),
        list[tuple[int, str]](),
    )
    while not stop.is_set():
        try:
            connection.request("POST", "/job/true", b"{}")
            response = connection.getresponse()
        except (ConnectionError, http.client.RemoteDisconnected):
            break
        body = json.loads(response.read())
        results.append((response.status, body.get("Id", body)))
        if response.will_close:
            break
        time.sleep(0.02)
    connection.close()
    return results


def all_runs(machine: ClusterMember) -> set[str]:
    found, path = set[str](), "/job/true"
    while path:
        status, rows, headers = machine.request("GET", path)
        assert status == 200, rows
        found |= {row["Id"] for row in rows}
        path = headers.get("link", "").partition(">")[0].removeprefix("<")
    return found


@pytest.mark.slow
def test_events_follow_fails_over_without_gaps(running: Cluster) -> None:
    leader, (first, last) = running.leader(), running.followers()
    begin = index_of(first.request("GET", "/job/true")) + 1
    with following([first, leader, last], begin) as results:  # the reader tries them in this order
        wait_for_events(results, [trigger(machine) for _ in range(20) for machine in running.machines])
        first.kill()
        wait_for_events(results, [trigger(machine) for _ in range(20) for machine in (leader, last)])
        first.start()
        running.until_ready()
        leader.kill()
        wait_for_events(results, [trigger(machine) for _ in range(20) for machine in (first, last)])
    read = slimjobs(
        "log", "cat", "--json", "--from", str(begin), "--directory", str(last.directory)
    ).stdout.splitlines()
    assert results == read[: len(results)]


@contextmanager
def following(machines: Sequence[ClusterMember], begin: int) -> Iterator[list[str]]:
    """The lines that `slimjobs events --follow` prints during this block."""
    urls = ",".join(f"http://{LOOPBACK}:{machine.port}" for machine in machines)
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
    survivor = running.followers()[0]
    run = trigger(survivor, "held")
    survivor.request("GET", f"/job/held/{run}")
    before = all_runs(survivor)
    others = [machine for machine in running.machines if machine is not survivor]
    for machine in others:
        machine.kill()

    until(
        lambda: survivor.cluster(stale=True)["Leader"] == "",
        "the survivor knows no leader, so it forwards no request",
    )
    one = f"/job/held/{run}"
    requests = (("POST", "/job/true"), ("GET", one), ("GET", "/job/held"), ("DELETE", one))
    with ThreadPoolExecutor(len(requests)) as threads:
        for results in [threads.submit(refused_after, survivor, *request) for request in requests]:
            assert results.result() > LEADER_WAIT_SECONDS - 0.5
    status, body, _ = survivor.request("GET", "/ready")
    absent = ", ".join(sorted(machine.name for machine in others))
    assert (status, body["detail"]) == (503, f"This node is not ready: no leader is known; not reachable: {absent}.")
    assert survivor.request("GET", "/health")[0] == 200
    status, rows, _ = survivor.request("GET", "/job/held?consistency=stale")
    assert (status, run in {row["Id"] for row in rows}) == (200, True)

    others[0].start()
    until(lambda: survivor.is_ready, "two are a majority")
    assert all_runs(survivor) == before, "what was refused was not done"
    others[1].start()
    running.until_ready()


def refused_after(machine: ClusterMember, method: str, path: str) -> float:
    """Check that this is refused as certainly not done, with `Retry-After`. Returns how many seconds that took."""
    started = time.monotonic()
    status, body, headers = machine.request(method, path, {} if method == "POST" else None)
    assert (status, "retry-after" in headers) == (503, True), (path, body)
    return time.monotonic() - started


@pytest.mark.slow
def test_isolated_leader_is_replaced(running: Cluster) -> None:
    leader = running.leader()
    others = [machine for machine in running.machines if machine is not leader]
    running.network.isolate(leader.name, Cut.SILENT)
    with ThreadPoolExecutor(2) as threads:
        write = threads.submit(leader.request, "POST", "/job/held", {})
        read = threads.submit(leader.request, "GET", "/job/held")
        assert others[0].cluster(stale=True)["Leader"] == leader.name, "it is not known yet"
        run = trigger(others[0])
        status, body, _ = write.result()
        assert (status, read.result()[0]) == (504, 503), body

    unknown_run = body["Id"]
    running.network.heal()
    running.until_ready()
    assert_all_know(running, run)
    assert {machine.request("GET", f"/job/held/{unknown_run}")[0] for machine in running.machines} == {404}
    assert running.leader() is not leader


@pytest.mark.slow
def test_leader_that_receives_nothing_steps_down(running: Cluster) -> None:
    leader = running.leader()
    others = [machine for machine in running.machines if machine is not leader]
    for other in others:
        running.network.cut(other.name, leader.name, Cut.SILENT)

    def another_leads() -> bool:
        return others[0].cluster(stale=True)["Leader"] in {other.name for other in others}

    until(another_leads, "another one leads")
    run = trigger(others[1])
    running.network.heal()
    running.until_ready()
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
    before = running.leader().cluster()["Term"]
    for machine in running.machines:
        for body in INVALID_BODIES:
            assert machine.request("POST", "/job/true", body)[0] == 400, (machine.name, body)
            assert machine.request("POST", "/job-schedules/true", {"Schedule": "@yearly", **body})[0] == 400
        assert_all_know(running, trigger(machine))
    assert running.leader().cluster()["Term"] == before, "no election took place"


@pytest.mark.slow
def test_garbage_at_peer_port_is_harmless(running: Cluster) -> None:
    before = running.leader().cluster()["Term"]
    waiting = [socket.create_connection((LOOPBACK, machine.raft_port)) for machine in running.machines]
    for machine in running.machines:
        for garbage in GARBAGE:
            with (
                socket.create_connection((LOOPBACK, machine.raft_port), timeout=HANG_SECONDS) as outsider,
                suppress(OSError),
            ):
                outsider.sendall(garbage)
                outsider.shutdown(socket.SHUT_WR)
                while outsider.recv(4096):
                    pass
        assert_all_know(running, trigger(machine))
    for each in waiting:
        each.close()
    assert all(machine.is_ready for machine in running.machines)
    assert running.leader().cluster()["Term"] == before, "no election took place"
