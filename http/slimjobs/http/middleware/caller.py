"""The sender of a request, as `trust` has classified it."""

from __future__ import annotations

import msgspec

from slimjobs.core.ports import UNKNOWN_IDENTITY, CallerIdentity
from slimjobs.eventlog.events.actors import Actor, ActorKind, actor_text
from slimjobs.eventlog.events.roles import ADMINISTRATOR, Rights
lazy from slimjobs.core.node.access.tokens import Credential


class Caller(msgspec.Struct, frozen=True):
    """The sender of a request: its address, its rights, and what else is known of it."""

    address: str
    rights: Rights
    """Which routes it may use, and what it sees."""
    identity: CallerIdentity = UNKNOWN_IDENTITY
    user: str = ""
    reason: str = ""
    """Why it is external, as a sentence."""
    cross_origin: bool = False
    """A web page of another origin sent the request, or may have done so by DNS rebinding."""
    credential: Credential | None = None
    """The named token or proxy's user that gives it its role."""
    token_refused: bool = False
    """It sent a bearer token that does not count."""
    trusted_by_default: bool = False
    """Its connection has a role only because `SlimFaas__TrustedNetworks` is not set."""
    advice: str = ""
    """What a 403 adds, since this caller probably expected more rights."""
    may_use_local_token: bool = False
    """It has signed in with the node's local token, or it is external and could do so."""
    may_use_account_token: bool = True
    """False if a service account's token would be ignored, because of the page or the proxy that it comes from."""
    commands_as_admin: bool = False
    """It is a pod or service account with the default role. See `command_rights`."""

    @property
    def command_rights(self) -> Rights:
        """The rights with which its commands are decided and recorded, once their route has let it in."""
        return ADMINISTRATOR if self.commands_as_admin and self.rights.has_role else self.rights

    def actor(self, request_id: str) -> Actor:
        """The caller as the log records it."""
        rights = self.command_rights
        kind = ActorKind.INTERNAL if rights.has_role else ActorKind.EXTERNAL
        role = rights.role if rights.grant or self.credential else None
        actor = Actor(kind, actor_text(self.address), request_id, user=self.user, role=role)
        if self.identity is UNKNOWN_IDENTITY:
            return actor
        pod, account = actor_text(self.identity.pod), actor_text(self.identity.service_account)
        return msgspec.structs.replace(actor, pod=pod, service_account=account)
