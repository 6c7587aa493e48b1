"""Stands in for oauth2-proxy with `--set-xauthrequest`, and for the identity provider behind it.

The paths, statuses and header names are those of https://oauth2-proxy.github.io/oauth2-proxy/configuration/integration.
"""

import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlencode

GROUPS = {"alice": "staff", "bob": "staff,ops", "carol": "staff", "guest": ""}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        path, _, query = self.path.partition("?")
        user = self.headers.get("Cookie", "").removeprefix("session=")
        if path == "/oauth2/sign_in":
            back = self.headers["X-Auth-Request-Redirect"]
            links = (f'<a href="/oauth2/start?{urlencode({"user": each, "rd": back})}">{each}</a>' for each in GROUPS)
            self.respond(200, {"Content-Type": "text/html"}, " ".join(links))
        elif path == "/oauth2/start":
            given = dict(parse_qsl(query))
            self.respond(302, {"Location": given["rd"], "Set-Cookie": f"session={given['user']}; Path=/; HttpOnly"})
        elif path == "/oauth2/auth" and user in GROUPS:
            self.respond(202, {"X-Auth-Request-Email": f"{user}@example.com", "X-Auth-Request-Groups": GROUPS[user]})
        else:
            self.respond(401, {"Content-Type": "text/plain"}, "Unauthorized")

    def respond(self, status, headers, body=""):
        self.send_response(status)
        for name, value in headers.items():
            if value:
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


@contextmanager
def sign_in_service():
    """Yields its port."""
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()
