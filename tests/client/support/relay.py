"""A relay in front of a real node that loses responses, or replaces them, as a script says."""

import socket
import socketserver
import threading
from contextlib import contextmanager, suppress


def foreign(status):
    """A response of a proxy."""
    return b"HTTP/1.1 %d X\r\nContent-Length: 0\r\n\r\n" % status


BAD_GATEWAY = foreign(502)


def problem(status, kind):
    body = b'{"type": "urn:slimjobs:problem:%b", "status": %d}' % (kind.encode(), status)
    head = b"HTTP/1.1 %d X\r\nContent-Type: application/problem+json\r\nContent-Length: %d\r\n\r\n"
    return head % (status, len(body)) + body


def cut_after(marker):
    """The node gets the request. Its response ends after these bytes; with b"", before it begins."""
    return ("cut", marker, b"")


def freeze_after(marker):
    """Like `cut_after`, but the connection stays open and silent, as when the node's machine is lost."""
    return ("freeze", marker, b"")


def replace_with(response):
    """The node gets the request, but the client gets this response."""
    return ("cut", b"", response)


def refuse_with(response):
    """The node does not get the request."""
    return ("refuse", b"", response)


PASS = ("pass", None, b"")


class _Connection(socketserver.StreamRequestHandler):
    def handle(self):
        head = b"".join(iter(lambda: self.rfile.readline() or b"\r\n", b"\r\n"))
        fields = dict(line.decode().split(": ", 1) for line in head.splitlines()[1:])
        body = self.rfile.read(int(fields.get("Content-Length", 0)))
        self.server.requests.append(fields)
        action, marker, replacement = self.server.script.pop(0) if self.server.script else PASS
        with suppress(ConnectionError):
            if action != "refuse":
                self._forward(head + b"Connection: close\r\n\r\n" + body, marker)
            self.wfile.write(replacement)
            if action == "freeze":
                self.rfile.read()

    def _forward(self, request, marker):
        with socket.create_connection(("127.0.0.1", self.server.node_port)) as node:
            node.sendall(request)
            received = b""
            while block := node.recv(65536):
                sent, received = len(received), received + block
                if marker is not None and marker in received:
                    self.wfile.write(received[sent : received.index(marker) + len(marker)])
                    return
                self.wfile.write(block)


@contextmanager
def relay(node, *script):
    """Yields the relay, with its `url` and the headers of its `requests`. Those beyond the script pass."""
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), _Connection) as server:
        server.daemon_threads = True
        server.node_port, server.script, server.requests = node.port, list(script), []
        server.url = f"http://127.0.0.1:{server.server_address[1]}"
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        try:
            yield server
        finally:
            server.shutdown()
            thread.join()
