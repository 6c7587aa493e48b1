"""A proxy in front of a real node that keeps connections open, and records which one each request came on."""

import http.client
import socket
import socketserver
import threading
from contextlib import closing, contextmanager, suppress
from typing import NamedTuple
from urllib.parse import parse_qs, urlsplit

from tests.support.processes import until

DROP = b""
"""A replacement that closes the connection without a response."""


class SeenRequest(NamedTuple):
    connection: socket.socket
    method: str
    target: str

    @property
    def listed_ids(self):
        """The ids of a request for many statuses; empty for any other."""
        split = urlsplit(self.target)
        return parse_qs(split.query)["id"][0].split(",") if split.path == "/runs/status" else []


class _Connection(socketserver.StreamRequestHandler):
    def handle(self):
        self.server.open.add(self.connection)
        with suppress(OSError, http.client.HTTPException):
            while (line := self.rfile.readline()) and (response := self._respond(line)):
                self.wfile.write(response)
        self.server.open.remove(self.connection)

    def _respond(self, line):
        request = SeenRequest(self.connection, *line.decode().split()[:2])
        headers = http.client.parse_headers(self.rfile)
        body = self.rfile.read(int(headers.get("Content-Length", 0)))
        self.server.requests.append(request)
        if (replacement := self.server.replace(request)) is not None:
            return replacement
        with closing(http.client.HTTPConnection("127.0.0.1", self.server.node_port)) as node:
            node.request(request.method, request.target, body or None, dict(headers))
            response = node.getresponse()
            content, fields = response.read(), response.headers
        del fields["Transfer-Encoding"], fields["Content-Length"]
        head = "".join(f"{name}: {value}\r\n" for name, value in [*fields.items(), ("Content-Length", len(content))])
        return f"HTTP/1.1 {response.status} X\r\n{head}\r\n".encode() + content


class RecordingProxy(socketserver.ThreadingTCPServer):
    """`replace` gets each request, and returns a response to send instead of the node's, or None."""

    daemon_threads = True
    request_queue_size = 1024

    def __init__(self, node):
        super().__init__(("127.0.0.1", 0), _Connection)
        self.node_port, self.url = node.port, f"http://127.0.0.1:{self.server_address[1]}"
        self.requests, self.open = [], set()
        self.replace = lambda _: None

    @property
    def connections(self):
        """For each request, the number of its connection, from 0."""
        numbers = {}
        return [numbers.setdefault(each.connection, len(numbers)) for each in self.requests]

    def until_listed(self, count):
        """Wait until shared polls have named so many runs. Returns their ids."""

        def listed():
            ids = {run for request in self.requests for run in request.listed_ids}
            return len(ids) >= count and ids

        return until(listed, f"{count} callers share a poll")

    def close_connections(self):
        for each in list(self.open):
            with suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)


@contextmanager
def recording_proxy(node):
    with RecordingProxy(node) as server:
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        try:
            yield server
        finally:
            server.shutdown()
            server.close_connections()
            thread.join()
