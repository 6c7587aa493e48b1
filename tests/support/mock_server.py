"""The HTTP server that mocks are built on. It imports nothing of the product."""

import json
import ssl
import sys
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class MockHandler(BaseHTTPRequestHandler):
    def read_body(self):
        return self.rfile.read(int(self.headers["Content-Length"] or 0))

    def respond(self, status, body=b"", headers=None):
        """Send a complete response. A body of bytes is sent unchanged, any other as JSON."""
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(status)
        for name, value in {"Content-Length": str(len(content)), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_):
        """Keep requests out of the test output."""


class MockServer(ThreadingHTTPServer):
    """Listens on a free loopback port. With `tls`, the files of a certificate and its key, it speaks HTTPS.

    A handler that is meant to hang waits for `closed`.
    """

    request_queue_size = 64

    def __init__(self, handler, tls=None):
        super().__init__(("127.0.0.1", 0), handler)
        self.closed = threading.Event()
        self.url = f"http://127.0.0.1:{self.server_port}"
        if tls is not None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls)
            self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
            self.url = f"https://localhost:{self.server_port}"

    @contextmanager
    def running(self):
        """Serve during the block, and close the port after it. Yields the server."""
        with self:
            thread = threading.Thread(target=self.serve_forever, args=(0.01,))
            thread.start()
            try:
                yield self
            finally:
                self.closed.set()
                self.shutdown()
                thread.join()

    def handle_error(self, request, client_address):
        """Print a traceback for an error in the handler, but not for a client that left or refused the certificate."""
        if not isinstance(sys.exception(), ConnectionError | ssl.SSLError):
            super().handle_error(request, client_address)
