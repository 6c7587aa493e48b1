"""A relay before a node that answers every second read as a busy node does."""

import http.client
import json
import threading
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from itertools import cycle
from urllib.parse import urlsplit

BUSY = {"type": "about:blank", "title": "Service Unavailable", "status": 503, "detail": "The history is catching up."}


@contextmanager
def busy_relay(url):
    """Yields its URL. Requests must have no body."""
    is_busy = cycle([True, False])

    class Relay(BaseHTTPRequestHandler):
        def do_GET(self):
            if next(is_busy):
                headers = [("Content-Type", "application/problem+json"), ("X-SlimFaas-Index", "1")]
                self.respond(503, headers, json.dumps(BUSY).encode())
            else:
                self.do_POST()

        def do_POST(self):
            with closing(http.client.HTTPConnection(urlsplit(url).netloc)) as node:
                node.request(self.command, self.path, headers=dict(self.headers))
                response = node.getresponse()
                self.respond(response.status, response.getheaders(), response.read())

        def respond(self, status, headers, body):
            self.send_response_only(status)
            for name, value in headers:
                if name.lower() != "transfer-encoding":
                    self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

    with HTTPServer(("127.0.0.1", 0), Relay) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
