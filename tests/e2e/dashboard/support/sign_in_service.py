"""Stands in for oauth2-proxy with `--set-xauthrequest`, and for the identity provider behind it.

The paths, statuses and header names are those of https://oauth2-proxy.github.io/oauth2-proxy/configuration/integration.
"""

import socket
import uuid
from contextlib import contextmanager
from urllib.parse import parse_qsl, urlencode

from tests.support.mock_server import MockHandler, MockServer

MANY_GROUPS = ",".join([*(str(uuid.uuid5(uuid.NAMESPACE_OID, str(each))) for each in range(199)), "ops"])
GROUPS = {"alice": "staff", "bob": "staff,ops", "carol": "staff", "dave": MANY_GROUPS, "guest": ""}
# The sign-in page of oauth2-proxy also adds the URL's fragment to `rd`, since no server gets it.
KEEP_FRAGMENT = "<script>for (const link of document.links) link.href += encodeURIComponent(location.hash)</script>"


class Handler(MockHandler):
    def do_GET(self):
        path, _, query = self.path.partition("?")
        user = dict(parse_qsl(self.headers.get("Cookie", ""), separator="; ")).get("session")
        if path == "/oauth2/sign_in":
            back = self.headers["X-Auth-Request-Redirect"]
            links = (f'<a href="/oauth2/start?{urlencode({"user": each, "rd": back})}">{each}</a>' for each in GROUPS)
            self.respond(200, " ".join([*links, KEEP_FRAGMENT]).encode(), {"Content-Type": "text/html"})
        elif path == "/oauth2/start":
            given = dict(parse_qsl(query))
            self.respond(
                302, b"", {"Location": given["rd"], "Set-Cookie": f"session={given['user']}; Path=/; HttpOnly"}
            )
        elif path == "/oauth2/auth" and user in GROUPS:
            self.respond(
                202, b"", {"X-Auth-Request-Email": f"{user}@example.com", "X-Auth-Request-Groups": GROUPS[user]}
            )
        else:
            self.respond(401, b"Unauthorized", {"Content-Type": "text/plain"})


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextmanager
def sign_in_service():
    """Yields its port."""
    with MockServer(Handler).running() as server:
        yield server.server_port
