"""A reverse proxy that serves a node under a path prefix, and nothing outside it."""

import http.client
from contextlib import closing, contextmanager, suppress

from tests.support.mock_server import MockHandler, MockServer

HOP_BY_HOP = {"connection", "transfer-encoding"}


@contextmanager
def prefix_proxy(port, prefix):
    """Yields the URL of the dashboard."""

    class Handler(MockHandler):
        def forward(self):
            if not self.path.startswith(f"{prefix}/"):
                self.send_error(404)
                return
            body = self.read_body()
            with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as node, suppress(ConnectionError):
                node.request(self.command, self.path.removeprefix(prefix), body or None, dict(self.headers))
                response = node.getresponse()
                self.send_response_only(response.status)
                for name, value in response.getheaders():
                    if name.lower() not in HOP_BY_HOP:
                        self.send_header(name, value)
                self.end_headers()
                while chunk := response.read1():
                    self.wfile.write(chunk)

        do_GET = do_HEAD = do_POST = forward

    with MockServer(Handler).running() as server:
        yield f"{server.url}{prefix}/"
