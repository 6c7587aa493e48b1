"""Clients that trigger runs with idempotency keys, and record what was acknowledged."""

import itertools
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

TIMEOUT_SECONDS = 120
"""The limit of a wait for progress under load. Only a failing test reaches it, so it is generous."""

REQUEST_SECONDS = 20
CLIENTS = 4
PACE_SECONDS = 0.1
"""The pause between two triggers or retries of a client. It leaves processor time for a node that is starting."""


@dataclass(frozen=True)
class Trigger:
    """A request for one run per token. The job receives its token as an argument, and the first token is the key."""

    path: str
    body: object
    tokens: tuple[str, ...]


def make_trigger(token, variant):
    """A plain trigger, one with overrides and a path, or a batch. Its first run always belongs to the job `kept`."""
    match variant % 3:
        case 0:
            return Trigger("/job/kept", {"Args": [token]}, (token,))
        case 1:
            body = {"Args": [token], "Environments": [{"name": "TOKEN", "value": token}], "BackoffLimit": 0}
            return Trigger("/job/kept/some/path", body, (token,))
        case _:
            batch = [{"Name": "kept", "Args": [token]}, {"Name": "expiring", "Args": [f"{token}+"]}]
            return Trigger("/jobs", batch, (token, f"{token}+"))


class Aborted(Exception):
    """The test has failed, so clients give up."""


class Load:
    """Each client triggers at one node, repeats the request at the next, and follows its run at the third.

    `acknowledged` lists each accepted trigger with its run ids. `repeats` holds the pairs of builds (accepted by,
    repeated at) for which a repeated key returned the same ids.
    """

    def __init__(self, nodes):
        self.acknowledged = []
        self.repeats = set()
        self._nodes = nodes
        self._finishing, self._aborted = threading.Event(), threading.Event()
        self._threads = ThreadPoolExecutor(CLIENTS)
        self._clients = []

    def start(self):
        self._clients = [self._threads.submit(self._run_client, number) for number in range(CLIENTS)]

    def check(self):
        """Raise the error of a client that got a wrong response."""
        for client in self._clients:
            if client.done():
                client.result()

    def finish(self):
        """Start no more triggers. Returns whether every client knows the outcome of its last one."""
        self._finishing.set()
        return all(client.done() and client.result() is None for client in self._clients)

    def abort(self):
        self._aborted.set()
        self._threads.shutdown()

    def submit(self, trigger, first_node=0):
        """Send a trigger until it is accepted, then repeat it at the next node. Returns the run ids."""
        ids, position, accepted_by = self.send(trigger, first_node)
        self.acknowledged.append((trigger, ids))
        repeated_ids, _, repeated_at = self.send(trigger, position + 1)
        assert repeated_ids == ids, f"{trigger} got {ids} from {accepted_by}, then {repeated_ids} from {repeated_at}"
        self.repeats.add((accepted_by, repeated_at))
        return ids

    def send(self, trigger, first_node):
        """Send a trigger until it is accepted. Returns the run ids, and the position and build of the node."""
        key = {"Idempotency-Key": trigger.tokens[0]}
        response, position, build = self._retry(first_node, "POST", trigger.path, trigger.body, headers=key)
        assert response.status == 202, f"{trigger} at a {build.name} node: {response}"
        runs = response.json() if isinstance(trigger.body, list) else [response.json()]
        return [run["Id"] for run in runs], position, build

    def _run_client(self, number):
        for count in itertools.count(number):
            if self._finishing.wait(PACE_SECONDS):
                return
            ids = self.submit(make_trigger(f"{number}-{count}", count // len(self._nodes)), count)
            self._follow(ids[0], count + 2)

    def _follow(self, run, first_node):
        """Read a run until it has succeeded. Reads are linearizable, so every node must know it at once."""
        query = ""
        while True:
            response, _, build = self._retry(first_node, "GET", f"/job/kept/{run}{query}")
            assert response.status == 200, f"acknowledged run {run} at a {build.name} node: {response}"
            assert response.json()["Status"] != "Failed", response
            if response.json()["Status"] == "Succeeded":
                return
            query = "?wait=1"

    def _retry(self, first_node, *request, headers=None):
        """Try one node after the other until one gives a definite response."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        position = first_node
        while not self._aborted.is_set():
            node = self._nodes[position % len(self._nodes)]
            build = node.build
            response = node.try_request(*request, headers=headers, seconds=REQUEST_SECONDS)
            if not response.is_retryable:
                return response, position, build
            assert time.monotonic() < deadline, f"no definite response to {request}; the last was {response}"
            self._aborted.wait(PACE_SECONDS)
            position += 1
        raise Aborted
