"""Drives a node to its limits on connections and on requests in progress."""

import json
import socket
from contextlib import suppress

from tests.e2e.support.limit_filling import TIMEOUT_SECONDS, WAITING_JOBS, connect
from tests.support import stall
from tests.support.processes import until

EXTERNAL_ADDRESS = "127.0.9.1"
HEAD_BYTES = 12_000
MEMORY = "memory_bytes"


class RequestFiller:
    """Each of `stages` takes an `ExitStack`, which keeps its connections open. The results go to `filler.outcome`.

    `long_run` is the path of a run with long arguments.
    """

    def __init__(self, filler, port, long_run):
        self._filler, self._port, self._long_run = filler, port, long_run
        self._limits = filler.limits
        self.stages = {
            "largest bodies": self._send_largest_bodies,
            "connections": self._open_connections,
            "bodies being read": self._hold_long_bodies,
            "unread responses": self._hold_long_responses,
        }

    @stall.pause_after()  # the node closes slow connections after a while
    def hold_all(self, stack):
        """All stages together. At the end, every connection begins a long head."""
        for hold in (self._send_largest_bodies, self._hold_long_bodies, self._hold_long_responses):
            hold(stack)
        self._open_connections(stack)
        for client in self._idle:
            with suppress(ConnectionError):
                client.sendall(b"GET /health HTTP/1.1\r\nHost: localhost\r\nPadding: " + b"x" * HEAD_BYTES)

    def _settle(self, names, act):
        """Call `act` until these limits are reached, or the node counts a refusal for memory."""
        outcome, before = self._filler.outcome, self._filler.measure(self._port).refusals[MEMORY]

        def is_settled():
            act()
            measured = self._filler.measure(self._port)
            if not names <= measured.reached and measured.refusals[MEMORY] > before:
                outcome.refused |= names
                return True
            return names <= measured.reached

        until(is_settled, f"{names} are reached", TIMEOUT_SECONDS, pause=0)

    def _send_largest_bodies(self, _):
        line = {"Name": WAITING_JOBS[0], "Args": ["x" * 1000]}
        for name, path, body in (
            ("body_bytes", f"/job/{WAITING_JOBS[0]}", {"Args": ["x" * 1000] * (self._limits["body_bytes"] // 1005)}),
            ("batch_bytes", "/jobs", [line] * (self._limits["batch_bytes"] // 1040)),
        ):
            with connect(self._port) as connection:
                with suppress(ConnectionError):  # a refusal may come before the end of the body
                    connection.request("POST", path, json.dumps(body).ljust(self._limits[name]))
                response = connection.getresponse()
                content = json.loads(response.read())
            if not self._filler.outcome.is_refused(name, response, content):
                assert response.status in (202, 429), content  # 429: the body was read, but the queue is full
                self._filler.outcome.reached.add(name)
            if response.status == 202:
                ids = [run["Id"] for run in (content if name == "batch_bytes" else [content])]
                self._filler.delete([f"/job/{WAITING_JOBS[0]}/{run}" for run in ids])

    def _hold_long_bodies(self, stack):
        size = self._limits["body_bytes"]
        head = f"POST /job/ends HTTP/1.1\r\nHost: localhost\r\nContent-Length: {size}\r\n\r\n".encode()
        sources = [EXTERNAL_ADDRESS, "127.0.3.1"] * (self._limits["long_bodies_bytes"] // size)

        def send():
            while sources:
                self._send(stack, sources.pop(), head + b" " * (size - 1))

        self._settle({"long_bodies_bytes"}, send)

    def _hold_long_responses(self, stack):
        # With `wait`, each request gets a response of its own.
        request = f"GET {self._long_run}?consistency=stale&wait=0 HTTP/1.1\r\nHost: localhost\r\n\r\n".encode()

        def send():
            with suppress(ConnectionError):
                self._send(stack, "127.0.3.2", request).recv(12)

        self._settle({"long_answers_bytes"}, send)

    def _open_connections(self, stack):
        self._idle = []

        def send():
            for number in range(len(self._idle), self._limits["connections"] - 1):  # the last one is for /metrics
                source = f"127.0.2.{1 + number // self._limits['connections_per_address']}"
                self._idle.append(self._send(stack, source, b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n"))
                with suppress(ConnectionError):
                    self._idle[-1].recv(4096)

        self._settle({"connections", "connections_per_address"}, send)

    def _send(self, stack, source, data):
        client = stack.enter_context(socket.socket())
        client.settimeout(TIMEOUT_SECONDS)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        client.bind((source, 0))
        client.connect(("127.0.0.1", self._port))
        with suppress(ConnectionError):
            client.sendall(data)
        return client
