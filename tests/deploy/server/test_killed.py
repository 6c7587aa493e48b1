"""A node that is killed again and again at random moments, while sixteen clients trigger and two watch.

Every response must stay true. With SLIMJOBS_SOAK in the environment the node dies a hundred times instead
of ten. SLIMJOBS_SEED repeats the moments of a run that failed.
"""

from __future__ import annotations

import http.client
import json
import os
import random
import secrets
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Final

import msgspec
import pytest

from tests.support.nodes import Node, configuration, node, slimjobs
from tests.support.ports import free_port
from tests.support.processes import until

ROUNDS: Final = 100 if os.environ.get("SLIMJOBS_SOAK") else 10
SEED: Final = int(os.environ.get("SLIMJOBS_SEED") or secrets.randbits(32))
CLIENTS: Final = 16
WATCHERS: Final = 2
CAPS: Final[Mapping[str, int]] = {"wide": 3, "narrow": 1}
CLOSED_PORT: Final = free_port()  # a port without a node, for requests at the moment of a death
ENDED: Final = ("Succeeded", "Failed")

# Each run has a file. Its process writes there its argument, when it begins and when it ends. The kernel holds
# the lock, so it is released however the process ends.
JOB: Final = """
import fcntl, os, sys, time
path = os.path.join(os.environ["RUNS"], os.environ["SLIMFAAS_JOB_ID"])
file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND)
def say(word):
    os.write(file, f"{word} {sys.argv[1]} {os.getpid()}\\n".encode())
try:
    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
except BlockingIOError:
    say("overlaps")
    sys.exit()
say("begins")
time.sleep(0.03)
say("ends")
"""


def report(line: str) -> None:
    """Print a line that explains what the test did, or why it failed."""
    sys.stdout.write(f"{line}\n")


class SharedState:
    """Shared by clients and watchers: the node's current port, and the responses."""

    def __init__(self) -> None:
        self.port: int | None = None
        self.stopping = threading.Event()
        self.abandoned = False  # the test has failed elsewhere, so clients must stop retrying
        self.accepted: dict[Intent, str] = {}  # run ids
        self.unknown: set[Intent] = set()  # requests without a key whose connection broke before the response
        self.listings = 0


class Intent(msgspec.Struct, frozen=True):
    """A run that a client wants once. With a key, it is safe to retry."""

    job: str
    token: str
    keyed: bool


class ReconnectingClient:
    """A keep-alive connection to the current node, made again when it breaks."""

    def __init__(self, shared: SharedState) -> None:
        self._shared = shared
        self._connection: http.client.HTTPConnection | None = None

    def request(
        self, method: str, path: str, body: object, headers: Mapping[str, str]
    ) -> tuple[int, Any, Mapping[str, str]]:
        """Status, body and headers of the response. Raises OSError or HTTPException when the connection breaks."""
        assert not self._shared.abandoned
        if self._connection is None:
            until(lambda: self._shared.port is not None or self._shared.abandoned, "a node is there", 120)
            self._connection = http.client.HTTPConnection("127.0.0.1", self._shared.port or CLOSED_PORT, timeout=20)
        try:
            self._connection.request(
                method, path, json.dumps(body).encode() if body is not None else None, dict(headers)
            )
            response = self._connection.getresponse()
            return response.status, json.loads(response.read()), dict(response.getheaders())
        except OSError, http.client.HTTPException:
            self.close()
            raise

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None


def run_client(shared: SharedState, number: int) -> None:
    """A client: it triggers runs, half of them with a key, and repeats some of those on a new connection."""
    caller, rng = ReconnectingClient(shared), random.Random(SEED + number)
    while not shared.stopping.is_set():
        token = f"{number}-{len(shared.accepted)}-{rng.getrandbits(40)}"
        intent = Intent(rng.choice(list(CAPS)), token, keyed=rng.random() < 0.5)
        accepted = send_until_accepted(shared, caller, intent)
        if accepted and intent.keyed and rng.random() < 0.3:
            caller.close()
            repeat(shared, caller, intent)
        time.sleep(rng.uniform(0.1, 0.4))
    caller.close()


def send_until_accepted(shared: SharedState, caller: ReconnectingClient, intent: Intent) -> bool:
    """Retry until it is accepted. Without a key, a client must not retry if the outcome is unknown."""
    while True:
        try:
            status, body, _ = send(caller, intent)
        except OSError, http.client.HTTPException:
            if not intent.keyed:
                shared.unknown.add(intent)
                return False
        else:
            assert status in (202, 503), (status, body)
            if status == 202:
                shared.accepted[intent] = body["Id"]
                return True
        time.sleep(0.05)


def repeat(shared: SharedState, caller: ReconnectingClient, intent: Intent) -> None:
    """Repeat the request with the same key. The response is the first one, and nothing new happens."""
    while True:
        try:
            status, body, headers = send(caller, intent)
        except OSError, http.client.HTTPException:
            time.sleep(0.05)
            continue
        if status != 503:
            assert (status, body["Id"]) == (202, shared.accepted[intent])
            assert headers["idempotent-replayed"] == "true"
            return


def send(caller: ReconnectingClient, intent: Intent) -> tuple[int, Any, Mapping[str, str]]:
    headers = {"Idempotency-Key": intent.token} if intent.keyed else {}
    return caller.request("POST", f"/job/{intent.job}", {"Args": [intent.token]}, headers)


def run_watcher(shared: SharedState) -> None:
    """A watcher: every listing that it gets must be consistent."""
    caller = ReconnectingClient(shared)
    while not shared.stopping.is_set():
        for job, cap in CAPS.items():
            try:
                status, rows, _ = caller.request("GET", f"/job/{job}", None, {})
            except OSError, http.client.HTTPException:
                time.sleep(0.02)
                continue
            if status == 200:
                check_listing(rows, cap)
                shared.listings += 1
            else:
                assert status == 503, (status, rows)
        time.sleep(0.02)
    caller.close()


def check_listing(rows: list[Mapping[str, Any]], cap: int) -> None:
    waiting = [row["PositionInQueue"] for row in rows if row["Status"] == "Queued"]
    assert [row["PositionInQueue"] for row in rows] == [*range(1, len(waiting) + 1), *[-1] * (len(rows) - len(waiting))]
    assert waiting == list(range(1, len(waiting) + 1))
    occupied = [row for row in rows if row["Status"] not in ("Queued", *ENDED)]
    assert len(occupied) <= cap, occupied
    assert len({row["Id"] for row in rows}) == len(rows)


def kill_repeatedly(shared: SharedState, directory: Path, settings: Mapping[str, str]) -> None:
    """Start and kill the node at random moments, some of them before it is ready."""
    moments = random.Random(SEED)
    for number in range(ROUNDS):
        early, seconds = moments.random() < 0.3, moments.uniform(0.0, 0.8)
        report(f"round {number}: killed {seconds:.3f} s after it {'started' if early else 'was ready'}")
        with node(directory, **settings) as running:
            if not early:
                shared.port = running.port
            time.sleep(seconds)
            shared.port = None


def all_rows(running: Node, job: str) -> Iterator[Mapping[str, Any]]:
    path: str | None = f"/job/{job}"
    while path is not None:
        response = running.client.request("GET", path)
        yield from response.body
        link = response.headers.get("link", "")
        path = link[1 : link.index(">")] if link else None


def all_ended(running: Node) -> bool:
    return all(row["Status"] in ENDED for job in CAPS for row in running.client.request("GET", f"/job/{job}").body)


@pytest.mark.slow
@pytest.mark.real_start
def test_acknowledged_runs_survive_repeated_kills(tmp_path: Path) -> None:
    report(f"SLIMJOBS_SEED={SEED}")
    run_files, directory, shared = tmp_path / "runs", tmp_path / "data", SharedState()
    run_files.mkdir()
    job = {
        "Command": [sys.executable, "-I", "-S", "-c", JOB],
        "Environments": [{"name": "RUNS", "value": str(run_files)}],
        "BackoffLimit": 1000,
        "TtlSecondsAfterFinished": 3600,
    }
    settings = {
        "SlimFaas__JobsConfiguration": configuration(
            {name: {**job, "NumberParallelJob": cap} for name, cap in CAPS.items()}
        ),
        "SlimFaas__BackoffSeconds": "0.01",
        "SlimFaas__MaxFinishedJobs": "1000000",
        "SlimFaas__MaxIdempotencyKeys": "1000000",
        "SlimData__SnapshotIntervalEntries": "200",
    }
    with ThreadPoolExecutor(CLIENTS + WATCHERS) as threads:
        others = [threads.submit(run_client, shared, number) for number in range(CLIENTS)]
        others += [threads.submit(run_watcher, shared) for _ in range(WATCHERS)]
        try:
            kill_repeatedly(shared, directory, settings)
            with node(directory, **settings) as running:
                shared.port = running.port
                time.sleep(0.5)
                running.until(
                    lambda: min(len(shared.accepted), shared.listings) > ROUNDS or any(each.done() for each in others),
                    "there was enough load, also on a slow machine",
                )
                shared.stopping.set()
                for other in others:
                    other.result()
                running.until(lambda: all_ended(running), "every run has ended", 60 + ROUNDS)
                rows = [row for job in CAPS for row in all_rows(running, job)]
                running.stop()
        finally:
            shared.stopping.set()
            shared.abandoned = True

    listed = Counter(row["Id"] for row in rows)
    assert set(listed.values()) == {1}
    assert {row["Status"] for row in rows} == {"Succeeded"}
    assert set(shared.accepted.values()) <= set(listed)
    assert len(set(shared.accepted.values())) == len(shared.accepted)

    lines = [(file.name, *line.split()) for file in run_files.iterdir() for line in file.read_text().splitlines()]
    words = Counter(word for _, word, _, _ in lines)
    runs_of = {token: {run for run, _, of, _ in lines if of == token} for token in {of for _, _, of, _ in lines}}
    assert words["overlaps"] == 0
    assert {run for run, word, _, _ in lines if word == "ends"} == set(listed)
    assert {intent.token: {run} for intent, run in shared.accepted.items()}.items() <= runs_of.items()
    assert set(runs_of) - {intent.token for intent in shared.accepted} <= {intent.token for intent in shared.unknown}
    assert {len(runs) for runs in runs_of.values()} == {1}

    report(f"{len(listed)} runs, {len(shared.unknown)} of unknown outcome, {words['begins']} attempts")
    report(f"{shared.listings} listings")
    assert len(shared.accepted) > ROUNDS
    assert shared.listings > ROUNDS
    assert slimjobs("log", "verify", "--directory", str(directory)).returncode == 0
