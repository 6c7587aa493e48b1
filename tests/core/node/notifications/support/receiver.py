"""A receiver of webhooks on loopback, which verifies signatures with the reference library."""

from __future__ import annotations

import json
from base64 import b64encode
from contextlib import contextmanager, suppress
from typing import NamedTuple

from standardwebhooks import Webhook

from tests.http.openapi.support.conformance import check_notification
from tests.support.mock_server import MockHandler, MockServer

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


class _Handler(MockHandler):
    protocol_version = "HTTP/1.1"

    def handle(self):
        self.server.connections += 1
        with suppress(OSError):
            super().handle()

    def do_POST(self):
        server, body = self.server, self.read_body()
        response, endless = server.response, server.endless
        server.requests.append(Received(self.path, dict(self.headers), body))
        if response is None:
            server.closed.wait()
        self.wfile.write(response or b"")
        while endless and not server.closed.is_set():
            self.wfile.write(endless)
        self.close_connection = server.closes or not response


class Receiver(MockServer):
    """Sends `response`, or hangs if that is None, and then repeats `endless`. `closes`: without announcing it."""

    def __init__(self, certificate=None):
        super().__init__(_Handler, certificate and (certificate.certificate, certificate.key))
        self.requests, self.connections = [], 0
        self.response, self.endless, self.closes = OK, b"", False
        self.url += f"/{TOKEN}"


@contextmanager
def receiver(certificate=None):
    """A running receiver. Afterwards, each notification that it got is checked against the OpenAPI document."""
    with Receiver(certificate).running() as server:
        yield server
    for request in server.requests:
        is_whole = len(request.body) == int(request.headers["Content-Length"])  # some tests kill the sender
        if is_whole and "mrkdwn" not in request.json:  # the document leaves out Slack's format
            check_notification(request.headers, request.body)
