"""A receiver of webhooks on loopback, which verifies signatures with the reference library."""

from __future__ import annotations

import json
import ssl
import threading
from base64 import b64encode
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

from standardwebhooks import Webhook

SECRET = "whsec_" + b64encode(b"the first secret of the receiver").decode()
OTHER_SECRET = "whsec_" + b64encode(b"another secret, after a rotation").decode()
TOKEN = "T0KEN-in-the-url"
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"


def status(code, *headers):
    return "\r\n".join([f"HTTP/1.1 {code} {TOKEN}", *headers, "Content-Length: 0", "", ""]).encode()


class Received(NamedTuple):
    path: str
    headers: dict[str, str]
    body: bytes

    @property
    def json(self):
        return json.loads(self.body)

    def verify(self, secret=SECRET):
        """The payload. Raises `WebhookVerificationError`."""
        return Webhook(secret).verify(self.body, self.headers)


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def handle(self):
        self.server.connections += 1
        with suppress(OSError):
            super().handle()

    def do_POST(self):
        server, body = self.server, self.rfile.read(int(self.headers["Content-Length"]))
        response, endless = server.response, server.endless
        server.requests.append(Received(self.path, dict(self.headers), body))
        if response is None:
            server.closed.wait()
        self.wfile.write(response or b"")
        while endless and not server.closed.is_set():
            self.wfile.write(endless)
        self.close_connection = server.closes or not response


class Receiver(ThreadingHTTPServer):
    """Sends `response`, or hangs if that is None, and then repeats `endless`. `closes`: without announcing it."""

    request_queue_size = 64

    def __init__(self, certificate=None):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.requests, self.connections, self.closed = [], 0, threading.Event()
        self.response, self.endless, self.closes = OK, b"", False
        self.url = f"http://127.0.0.1:{self.server_port}/{TOKEN}"
        if certificate is not None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate.certificate, certificate.key)
            self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
            self.url = f"https://localhost:{self.server_port}/{TOKEN}"


@contextmanager
def receiver(certificate=None):
    with Receiver(certificate) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield server
        finally:
            server.closed.set()
            server.shutdown()
            thread.join()
