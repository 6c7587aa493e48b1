"""A node with a token for each role, and clients that hold them. Their address is an administrator's."""

import hashlib
from contextlib import asynccontextmanager
from types import SimpleNamespace

from slimjobs.core import ports
from slimjobs.core.node.access_tokens import AccessTokens
from slimjobs.core.orchestrators.kubernetes.manifest import manifest
from slimjobs.eventlog.events.roles import Role
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.http.context import ApiSettings
from tests.http.support.client import LOOPBACK, NONE, Client, running
from tests.http.support.live_node import FakeOrchestrator

RIGHTS = {
    "read": "read deploy-* smoke",
    "trigger": "trigger deploy-* smoke",
    "operate": "operate deploy-* smoke",
    "backup": "backup",
    "admin": "",
    "other_trigger": "trigger deploy-*",
    "operate_all": "operate",
}


def token_of(name):
    return hashlib.sha256(name.encode()).hexdigest()


def write_tokens(path, **changes):
    new = path.with_suffix(".new")
    new.write_text("".join(f"{name}:{token_of(name)} {rights}\n" for name, rights in (RIGHTS | changes).items()))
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
    def __init__(self, client, name):
        super().__init__(client.port, client.stop, validated=True)
        self.headers = {"authorization": f"Bearer {token_of(name)}"}

    async def request(self, method, target, body=b"", *, chunked=False, headers=NONE):
        return await super().request(method, target, body, chunked=chunked, headers={**headers, **self.headers})


@asynccontextmanager
async def signed_in(node, directory, internal_role=Role.ADMIN):
    """A client for each name in `RIGHTS`, one that has only its `address`, and the `tokens`."""
    tokens = AccessTokens(write_tokens(directory / "tokens"))
    async with running(node, ApiSettings(LOOPBACK, access_tokens=tokens, internal_role=internal_role)) as client:
        yield SimpleNamespace(address=client, tokens=tokens, **{name: SignedInClient(client, name) for name in RIGHTS})
