"""The clients. Each triggers, reads and deletes at random nodes, and records what it was told."""

from __future__ import annotations

import http.client
import json
import random
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import Any, Final

from tests.deploy.cluster.support.client_history import (
    ROWS,
    Accepted,
    Deleted,
    History,
    Listed,
    ResponseInfo,
    Shown,
    TriggerIntent,
    Unknown,
)
from tests.deploy.cluster.support.network import LOOPBACK

CLIENTS: Final = 32
RESPONSE_TIMEOUT_SECONDS: Final = 20.0
RETRY_SECONDS: Final = 0.05
TIMEOUT_SECONDS: Final = 60.0
"""Longer than any fault lasts. A client that retries for this long was forgotten."""

NOT_APPLIED: Final = 503
UNKNOWN: Final = 504


class Lost(Exception):
    """The connection ended before the answer."""


class Load:
    """All clients. `over`: they only finish what they have begun, and retry until they know the outcome."""

    def __init__(self, ports: Sequence[int], jobs: Sequence[str], seed: int, think_seconds: float) -> None:
        self.history = History()
        self.over = threading.Event()
        self.abandoned = threading.Event()
        self.jobs, self.think_seconds = jobs, think_seconds
        self._clients = [Client(self, ports, number, seed) for number in range(CLIENTS)]
        self._running: list[Future[None]] = []

    @contextmanager
    def running(self) -> Iterator[Load]:
        with ThreadPoolExecutor(CLIENTS) as threads:
            self._running = [threads.submit(client.run) for client in self._clients]
            try:
                yield self
            except BaseException:
                self.abandoned.set()
                raise
            finally:
                self.over.set()

    def finish(self) -> None:
        """Return when all clients know the outcome of their requests."""
        self.over.set()
        for client in self._running:
            client.result(TIMEOUT_SECONDS)

    def check(self) -> None:
        """Raise the error of a client that was told something wrong."""
        for client in self._running:
            if client.done():
                client.result()


class Client:
    """A client, with a connection to each node."""

    def __init__(self, load: Load, ports: Sequence[int], number: int, seed: int) -> None:
        self._load, self._ports, self._number = load, ports, number
        self._random = random.Random(seed * 1000 + number)
        self._connections: dict[int, http.client.HTTPConnection] = {}
        self._tokens = 0
        self._known: list[tuple[str, str]] = []
        self._deleted: set[str] = set()

    def run(self) -> None:
        """Make one request after the other until it is over."""
        deeds = (self._trigger, self._trigger, self._trigger, self._list, self._show, self._show, self._delete)
        while not self._load.over.is_set():
            self._random.choice(deeds)()
            time.sleep(self._random.uniform(0.5, 1.5) * self._load.think_seconds)
        for connection in self._connections.values():
            connection.close()

    # Requests -------------------------------------------------------------------------------------------------------

    def _ask(
        self, method: str, path: str, body: object = None, headers: Mapping[str, str] | None = None
    ) -> tuple[int, Any, ResponseInfo]:
        """Send a request to a random node. Raises `Lost`."""
        node = self._random.randrange(len(self._ports))
        connection = self._connections.get(node)
        if connection is None:
            connection = http.client.HTTPConnection(LOOPBACK, self._ports[node], timeout=RESPONSE_TIMEOUT_SECONDS)
            self._connections[node] = connection
        content = None if body is None else json.dumps(body).encode()
        begun = time.monotonic()
        try:
            connection.request(method, path, content, dict(headers or {}))
            answer = connection.getresponse()
            said = json.loads(answer.read())
        except (OSError, http.client.HTTPException):
            self._connections.pop(node).close()
            raise Lost from None
        index = int(answer.headers.get("X-SlimFaas-Index", -1))
        return answer.status, said, ResponseInfo(node, begun, time.monotonic(), index)

    def _again(self) -> Iterator[None]:
        """Yields before each attempt, with a pause in between. Fails if a client retries for too long."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not self._load.abandoned.is_set():
            yield
            assert time.monotonic() < deadline, f"client {self._number} has asked in vain for {TIMEOUT_SECONDS} s"
            time.sleep(RETRY_SECONDS)

    # Triggers -------------------------------------------------------------------------------------------------------

    def _trigger(self) -> None:
        asking = self._asking()
        for _ in self._again():
            try:
                status, said, answered = self._send(asking)
            except Lost:
                if not asking.key:
                    self._load.history.add(Unknown(asking, ()))
                    return
                continue
            if status == 202:
                self._accepted(Accepted(asking, ids_of(said), answered))
                return
            if status == UNKNOWN and not asking.key:
                self._load.history.add(Unknown(asking, ids_of(said)))
                return
            if status == NOT_APPLIED and not asking.key:
                self._load.history.rejected.append(asking)
                asking = self._asking()
            assert status in (NOT_APPLIED, UNKNOWN), (status, said)

    def _asking(self) -> TriggerIntent:
        count = 3 if self._random.random() < 0.1 else 1
        tokens = tuple(f"{self._number}-{self._tokens + each}" for each in range(count))
        self._tokens += count
        key = f"key-{tokens[0]}" if self._random.random() < 0.8 else ""
        return TriggerIntent(self._random.choice(self._load.jobs), tokens, key)

    def _send(self, asking: TriggerIntent) -> tuple[int, Any, ResponseInfo]:
        headers = {"Idempotency-Key": asking.key} if asking.key else {}
        if len(asking.tokens) == 1:
            return self._ask("POST", f"/job/{asking.job}", {"Args": list(asking.tokens)}, headers)
        batch = [{"Name": asking.job, "Args": [token]} for token in asking.tokens]
        return self._ask("POST", "/jobs", batch, headers)

    def _accepted(self, accepted: Accepted) -> None:
        self._load.history.add(accepted)
        self._known += [(accepted.intent.job, each) for each in accepted.ids]
        if accepted.intent.key and self._random.random() < 0.2:
            self._repeat(accepted)

    def _repeat(self, accepted: Accepted) -> None:
        """Repeat the request with the same key, and expect the same answer."""
        for _ in self._again():
            with suppress(Lost):
                status, said, answered = self._send(accepted.intent)
                if status == 202:
                    assert ids_of(said) == accepted.ids, (accepted, said)
                    self._load.history.repeated.append(Accepted(accepted.intent, accepted.ids, answered))
                    return
                assert status in (NOT_APPLIED, UNKNOWN), (status, said)

    # Reads ----------------------------------------------------------------------------------------------------------

    def _list(self) -> None:
        job = self._random.choice(self._load.jobs)
        with suppress(Lost):
            status, said, answered = self._ask("GET", f"/job/{job}?limit={ROWS}")
            if status == 200:
                rows = tuple((row["Id"], row["Status"]) for row in said)
                self._load.history.add(Listed(job, rows, answered))
            else:
                assert status == NOT_APPLIED, (status, said)

    def _show(self) -> None:
        if not self._known:
            return
        job, run = self._random.choice(self._known)
        wait = "?wait=1" if self._random.random() < 0.1 else ""
        with suppress(Lost):
            status, said, answered = self._ask("GET", f"/job/{job}/{run}{wait}")
            if status == 200:
                self._load.history.add(Shown(job, run, said["Status"], answered))
            elif status == 404:
                assert run in self._deleted, said
                self._load.history.add(Shown(job, run, None, answered))
            else:
                assert status == NOT_APPLIED, (status, said)

    # Deletions ------------------------------------------------------------------------------------------------------

    def _delete(self) -> None:
        left = [each for each in self._known if each[1] not in self._deleted]
        if not left or self._random.random() < 0.5:
            return
        job, run = self._random.choice(left)
        maybe = False
        for _ in self._again():
            try:
                status, said, answered = self._ask("DELETE", f"/job/{job}/{run}")
            except Lost:
                maybe = True
                continue
            if status in (200, 202, 404):
                assert maybe or status != 404, said
                self._deleted.add(run)
                self._load.history.add(Deleted(job, run, answered, status == 404))
                return
            assert status in (NOT_APPLIED, UNKNOWN), (status, said)
            maybe = maybe or status == UNKNOWN


def ids_of(said: Any) -> tuple[str, ...]:
    """The ids in the answer to a trigger or a batch, also if their outcome is unknown."""
    if isinstance(said, list):
        return tuple(each["Id"] for each in said)
    return tuple(said["Ids"]) if "Ids" in said else (said["Id"],)
