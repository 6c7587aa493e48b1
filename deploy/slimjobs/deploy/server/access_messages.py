"""The log messages at a node's start that say who has a role. The event log has neither settings nor tokens."""

from __future__ import annotations

from typing import Final

import structlog

from slimjobs.core.configuration.settings.settings import OrchestratorKind, Settings
from slimjobs.deploy.streams import waiting_for_stderr
lazy from slimjobs.core.node.access.tokens import AccessTokens

WAIT_SECONDS: Final = 2.0
"""How long the start may wait for the reader of stderr. A pipe holds the messages of only about 400 names."""

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs")


def log_access(settings: Settings, tokens: AccessTokens | None) -> None:
    """Log the settings for trust, and then each role of the token file. It may block, so the node must not run yet."""
    roles = [] if tokens is None else tokens.describe_roles()
    networks = settings.trusted_networks
    optional = {
        "trusted_namespace": settings.orchestrator is OrchestratorKind.KUBERNETES and settings.namespace,
        "trusted_proxies": list(map(str, settings.trusted_proxies)),
        "user_header": settings.trusted_proxy_user_header,
        "groups_header": settings.trusted_proxy_groups_header,
        "host_names": list(settings.host_names),
        "token_file": str(settings.access_token_file or ""),
        "proxy_tokens": tokens and tokens.proxy_token_count,
    }
    with waiting_for_stderr(WAIT_SECONDS):
        _log.info(
            "access settings",
            node=settings.node_name,
            internal_role=str(settings.internal_role or "default"),
            trusted_networks=["own user"] if networks is None else list(map(str, networks)),
            **{name: value for name, value in optional.items() if value},
            roles=len(roles),
        )
        for fields in roles:
            _log.info("role", **fields)
