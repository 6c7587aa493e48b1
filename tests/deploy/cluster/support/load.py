"""The clients. Each triggers, reads and deletes at random nodes, and records the responses."""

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
    AcceptedTrigger,
    ClientHistory,
    DeletedRun,
    ListedRuns,
    ResponseInfo,
    ShownRun,
    TriggerIntent,
    UnknownTrigger,
)
from tests.support.ports import LOOPBACK

CLIENTS: Final = 32
RESPONSE_TIMEOUT_SECONDS: Final = 20.0
RETRY_SECONDS: Final = 0.05
TIMEOUT_SECONDS: Final = 60.0
"""Longer than any fault lasts. A client that retries for this long fails the test."""

NOT_APPLIED: Final = 503
UNKNOWN: Final = 504


class ConnectionLost(Exception):
    """The connection ended before the response."""


class Load:
    """All clients. Once `stopping` is set, they only finish what they have begun, and retry until they know the
    outcome.
    """

    def __init__(self, ports: Sequence[int], jobs: Sequence[str], seed: int, think_seconds: float) -> None:
        self.history = ClientHistory()
        self.stopping = threading.Event()
        self.abandoned = threading.Event()
        self.jobs, self.think_seconds = jobs, think_seconds
        self._clients = [LoadClient(self, ports, number, seed) for number in range(CLIENTS)]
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
                self.stopping.set()

    def finish(self) -> None:
        """Return when all clients know the outcome of their requests."""
        self.stopping.set()
        for client in self._running:
            client.result(TIMEOUT_SECONDS)

    def check(self) -> None:
        """Raise the error of a client that got a wrong response."""
        for client in self._running:
            if client.done():
                client.result()


class LoadClient:
    """A client, with a connection to each node."""

    def __init__(self, load: Load, ports: Sequence[int], number: int, seed: int) -> None:
        self._load, self._ports, self._number = load, ports, number
        self._random = random.Random(seed * 1000 + number)
        self._connections: dict[int, http.client.HTTPConnection] = {}
        self._tokens = 0
        self._known: list[tuple[str, str]] = []
        self._deleted: set[str] = set()

    def run(self) -> None:
        """Make one request after the other until the load stops."""
        actions = (self._trigger, self._trigger, self._trigger, self._list, self._show, self._show, self._delete)
        while not self._load.stopping.is_set():
            self._random.choice(actions)()
            time.sleep(self._random.uniform(0.5, 1.5) * self._load.think_seconds)
        for connection in self._connections.values():
            connection.close()

    # Requests -------------------------------------------------------------------------------------------------------

    def _request(
        self, method: str, path: str, body: object = None, headers: Mapping[str, str] | None = None
    ) -> tuple[int, Any, ResponseInfo]:
        """Send a request to a random node. Raises `ConnectionLost`."""
        node = self._random.randrange(len(self._ports))
        connection = self._connections.get(node)
        if connection is None:
            connection = http.client.HTTPConnection(LOOPBACK, self._ports[node], timeout=RESPONSE_TIMEOUT_SECONDS)
            self._connections[node] = connection
        content = None if body is None else json.dumps(body).encode()
        sent_at = time.monotonic()
        try:
            connection.request(method, path, content, dict(headers or {}))
            response = connection.getresponse()
            result = json.loads(response.read())
        except OSError, http.client.HTTPException:
            self._connections.pop(node).close()
            raise ConnectionLost from None
        index = int(response.headers.get("X-SlimFaas-Index", -1))
        return response.status, result, ResponseInfo(node, sent_at, time.monotonic(), index)

    def _attempts(self) -> Iterator[None]:
        """Yields before each attempt, with a pause in between. Fails if a client retries for too long."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not self._load.abandoned.is_set():
            yield
            assert time.monotonic() < deadline, f"client {self._number} has retried for {TIMEOUT_SECONDS} s"
            time.sleep(RETRY_SECONDS)

    # Triggers -------------------------------------------------------------------------------------------------------

    def _trigger(self) -> None:
        intent = self._new_intent()
        for _ in self._attempts():
            try:
                status, result, info = self._send(intent)
            except ConnectionLost:
                if not intent.key:
                    self._load.history.add(UnknownTrigger(intent, ()))
                    return
                continue
            if status == 202:
                self._accepted(AcceptedTrigger(intent, ids_of(result), info))
                return
            if status == UNKNOWN and not intent.key:
                self._load.history.add(UnknownTrigger(intent, ids_of(result)))
                return
            if status == NOT_APPLIED and not intent.key:
                self._load.history.rejected.append(intent)
                intent = self._new_intent()
            assert status in (NOT_APPLIED, UNKNOWN), (status, result)

    def _new_intent(self) -> TriggerIntent:
        count = 3 if self._random.random() < 0.1 else 1
        tokens = tuple(f"{self._number}-{self._tokens + each}" for each in range(count))
        self._tokens += count
        key = f"key-{tokens[0]}" if self._random.random() < 0.8 else ""
        return TriggerIntent(self._random.choice(self._load.jobs), tokens, key)

    def _send(self, intent: TriggerIntent) -> tuple[int, Any, ResponseInfo]:
        headers = {"Idempotency-Key": intent.key} if intent.key else {}
        if len(intent.tokens) == 1:
            return self._request("POST", f"/job/{intent.job}", {"Args": list(intent.tokens)}, headers)
        batch = [{"Name": intent.job, "Args": [token]} for token in intent.tokens]
        return self._request("POST", "/jobs", batch, headers)

    def _accepted(self, accepted: AcceptedTrigger) -> None:
        self._load.history.add(accepted)
        self._known += [(accepted.intent.job, each) for each in accepted.ids]
        if accepted.intent.key and self._random.random() < 0.2:
            self._repeat(accepted)

    def _repeat(self, accepted: AcceptedTrigger) -> None:
        """Repeat the request with the same key, and expect the same response."""
        for _ in self._attempts():
            with suppress(ConnectionLost):
                status, result, info = self._send(accepted.intent)
                if status == 202:
                    assert ids_of(result) == accepted.ids, (accepted, result)
                    self._load.history.repeated.append(AcceptedTrigger(accepted.intent, accepted.ids, info))
                    return
                assert status in (NOT_APPLIED, UNKNOWN), (status, result)

    # Reads ----------------------------------------------------------------------------------------------------------

    def _list(self) -> None:
        job = self._random.choice(self._load.jobs)
        with suppress(ConnectionLost):
            status, result, info = self._request("GET", f"/job/{job}?limit={ROWS}")
            if status == 200:
                rows = tuple((row["Id"], row["Status"]) for row in result)
                self._load.history.add(ListedRuns(job, rows, info))
            else:
                assert status == NOT_APPLIED, (status, result)

    def _show(self) -> None:
        if not self._known:
            return
        job, run = self._random.choice(self._known)
        wait = "?wait=1" if self._random.random() < 0.1 else ""
        with suppress(ConnectionLost):
            status, result, info = self._request("GET", f"/job/{job}/{run}{wait}")
            if status == 200:
                self._load.history.add(ShownRun(job, run, result["Status"], info))
            elif status == 404:
                assert run in self._deleted, result
                self._load.history.add(ShownRun(job, run, None, info))
            else:
                assert status == NOT_APPLIED, (status, result)

    # Deletions ------------------------------------------------------------------------------------------------------

    def _delete(self) -> None:
        left = [each for each in self._known if each[1] not in self._deleted]
        if not left or self._random.random() < 0.5:
            return
        job, run = self._random.choice(left)
        maybe_deleted = False
        for _ in self._attempts():
            try:
                status, result, info = self._request("DELETE", f"/job/{job}/{run}")
            except ConnectionLost:
                maybe_deleted = True
                continue
            if status in (200, 202, 404):
                assert maybe_deleted or status != 404, result
                self._deleted.add(run)
                self._load.history.add(DeletedRun(job, run, info, status == 404))
                return
            assert status in (NOT_APPLIED, UNKNOWN), (status, result)
            maybe_deleted = maybe_deleted or status == UNKNOWN


def ids_of(result: Any) -> tuple[str, ...]:
    """The ids in the response to a trigger or a batch, also if their outcome is unknown."""
    if isinstance(result, list):
        return tuple(each["Id"] for each in result)
    return tuple(result["Ids"]) if "Ids" in result else (result["Id"],)
