"""The problem of a system that does not tell which user owns a local connection, such as some sandboxes."""

from __future__ import annotations

from slimjobs.core.configuration.settings.setting_types import LoopbackAddress
from slimjobs.core.configuration.settings.settings import Settings
from slimjobs.deploy.server.peering import has_peers, is_loopback


def unknown_user_problems(settings: Settings, *, in_pod: bool) -> tuple[str, ...]:
    """What this node cannot check on such a system, with the remedies. Empty if it needs none of those checks.

    A pod does not trust local callers anyway, and its peers have other networks unless they are on loopback.
    """
    effects = []
    if settings.trusted_networks is None and not in_pod:
        effects.append(
            "Local callers need a token, such as the one in the file local-token of the data directory; "
            "SlimFaas__TrustedNetworks=127.0.0.0/8 trusts every local user instead"
        )
    uses_loopback = any(is_loopback(each.host) for each in settings.peers)
    may_have_local_peers = has_peers(settings) and (uses_loopback or not in_pod)
    allows_plaintext = settings.tls_certificate is None or settings.allow_plaintext_peers
    if may_have_local_peers and allows_plaintext and settings.check_peer_addresses is not False:
        effects.append("Any local user can pose as a peer; use TLS between the nodes")
    if isinstance(settings.runner, LoopbackAddress):
        effects.append("Any local user can use the runner or pose as it; give it a unix: address")
    if not effects:
        return ()
    cause = "This node cannot find the user of a local connection, since neither sock_diag nor /proc/net/tcp shows it"
    return (". ".join((cause, *effects)),)
