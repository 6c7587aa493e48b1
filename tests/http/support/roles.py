"""A node with a token for each role, and clients that hold them. Their address is an administrator's."""

import hashlib
from contextlib import asynccontextmanager
from ipaddress import ip_network
from types import SimpleNamespace

from slimjobs.core import ports
from slimjobs.core.node.access.tokens import AccessTokens
from slimjobs.core.orchestrators.kubernetes.runs.manifest import manifest
from slimjobs.eventlog.events.roles import Role
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.http.context import ApiSettings
from tests.http.support.client import LOOPBACK, NONE, Client, running
from tests.http.support.live_node import FakeOrchestrator

PROXY = "127.0.0.9"
RIGHTS = {
    "read": "read deploy-* smoke",
    "trigger": "trigger deploy-* smoke",
    "operate": "operate deploy-* smoke",
    "backup": "backup",
    "admin": "",
    "other_trigger": "trigger deploy-*",
    "operate_all": "operate",
    "operate_and_read": "operate deploy-* smoke read *",
    "trigger_and_read": "trigger deploy-* read payroll",
}


def token_of(name):
    return hashlib.sha256(name.encode()).hexdigest()


def bearer(name):
    return {"authorization": f"Bearer {token_of(name)}"}


def proxy_user(name):
    """The headers with which the proxy names a user who has the rights of the token of that name."""
    return {"x-slimfaas-proxy-token": token_of("proxy"), "x-user": name, "x-groups": f"everybody,team-{name}"}


def write_tokens(path, **changes):
    lines = [f"proxy {token_of('proxy')}"]
    for name, rights in (RIGHTS | changes).items():
        lines += f"{name}:{token_of(name)} {rights}", f"group team-{name} {rights or 'admin'}"
    new = path.with_suffix(".new")
    new.write_text("\n".join(lines) + "\n")
    return new.rename(path)


class TrustRecorder(FakeOrchestrator):
    """`untrusted` has the runs whose pod would be annotated so."""

    def __init__(self):
        super().__init__()
        self.untrusted = set()

    async def carry_out(self, effect):
        if isinstance(effect, ports.Create):
            annotations = manifest(effect.job)["spec"]["template"]["metadata"]["annotations"]
            if annotations.get("SlimFaas/DefaultTrust") == "Untrusted":
                self.untrusted.add(run_id_text(effect.job.run))
        return await super().carry_out(effect)


class SignedInClient(Client):
    def __init__(self, client, headers, address="127.0.0.1"):
        super().__init__(client.port, client.stop, validated=True, address=address)
        self.headers = headers

    async def request(self, method, target, body=b"", *, chunked=False, headers=NONE):
        return await super().request(method, target, body, chunked=chunked, headers={**headers, **self.headers})


@asynccontextmanager
async def signed_in(node, directory, internal_role=Role.ADMIN):
    """A client for each name in `RIGHTS`, one that has only its `address`, and the `tokens`.

    `users` has the same names as users of a proxy, and `proxy` has only that proxy's address.
    """
    tokens = AccessTokens(write_tokens(directory / "tokens"))
    proxy = {"trusted_proxies": (ip_network(PROXY),), "user_header": "X-User", "groups_header": "X-Groups"}
    settings = ApiSettings(LOOPBACK, access_tokens=tokens, internal_role=internal_role, **proxy)
    async with running(node, settings) as client:
        yield SimpleNamespace(
            address=client,
            tokens=tokens,
            proxy=SignedInClient(client, {}, PROXY),
            users=SimpleNamespace(**{name: SignedInClient(client, proxy_user(name), PROXY) for name in RIGHTS}),
            **{name: SignedInClient(client, bearer(name)) for name in RIGHTS},
        )
