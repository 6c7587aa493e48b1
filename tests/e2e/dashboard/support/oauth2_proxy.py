"""The real oauth2-proxy, with a stand-in for an OpenID Connect provider. `make test-release` installs it."""

import base64
import json
import secrets
import sys
import time
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import parse_qsl, urlencode

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from tests.e2e.dashboard.support.sign_in_service import GROUPS, is_listening
from tests.support.mock_server import MockHandler, MockServer
from tests.support.ports import free_port
from tests.support.processes import Process

PROGRAMS = Path(sys.prefix, "proxies")
CLIENT = "slimjobs"


def base64url(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Provider(MockHandler):
    """Signs in whoever is chosen. Its tokens name the groups only if that scope was requested."""

    key = rsa.generate_private_key(65537, 2048)

    def do_GET(self):
        path, _, query = self.path.partition("?")
        if path == "/authorize":
            given, links = dict(parse_qsl(query)), []
            for user in GROUPS:
                answer = urlencode({"state": given["state"], "code": f"{user} {given['scope']}"})
                links.append(f'<a href="{given["redirect_uri"]}?{answer}">{user}</a>')
            self.respond(200, " ".join(links).encode(), {"Content-Type": "text/html"})
        elif path == "/keys":
            modulus = self.key.public_key().public_numbers().n.to_bytes(256)
            self.respond_json({"keys": [{"kty": "RSA", "n": base64url(modulus), "e": "AQAB"}]})
        else:
            paths = {"issuer": "", "authorization_endpoint": "/authorize", "token_endpoint": "/", "jwks_uri": "/keys"}
            self.respond_json({name: self.server.url + each for name, each in paths.items()})

    def do_POST(self):
        form = dict(parse_qsl(self.read_body().decode()))
        user, *scopes = form["code"].split()
        claims = {"iss": self.server.url, "aud": CLIENT, "sub": user, "email": f"{user}@example.com"}
        if "groups" in scopes and GROUPS[user]:
            claims["groups"] = GROUPS[user].split(",")
        parts = ({"alg": "RS256"}, {**claims, "exp": int(time.time()) + 3600})
        signed = ".".join(base64url(json.dumps(each).encode()) for each in parts)
        signature = base64url(self.key.sign(signed.encode(), padding.PKCS1v15(), hashes.SHA256()))
        tokens = {"id_token": f"{signed}.{signature}", "access_token": secrets.token_urlsafe(1500)}
        self.respond_json({**tokens, "token_type": "Bearer", "expires_in": 3600})

    def respond_json(self, value):
        self.respond(200, value, {"Content-Type": "application/json"})


@contextmanager
def oauth2_proxy(flags):
    """Yields its port."""
    port = free_port()
    with MockServer(Provider).running() as provider:
        command = [
            PROGRAMS / "bin/oauth2-proxy",
            f"--http-address=127.0.0.1:{port}",
            "--provider=oidc",
            f"--oidc-issuer-url={provider.url}",
            f"--client-id={CLIENT}",
            "--client-secret=unchecked",
            f"--cookie-secret={secrets.token_hex(16)}",
            "--email-domain=example.com",
            *flags,
        ]
        with Process(command, env={}) as process:
            process.until(lambda: is_listening(port), "oauth2-proxy listens")
            yield port
