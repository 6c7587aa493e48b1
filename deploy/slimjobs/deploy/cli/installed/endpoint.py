"""The address of the installed node, and its administrator's token."""

from __future__ import annotations

import pwd
from pathlib import Path
from typing import Final, NamedTuple

from slimjobs.deploy.cli.installed.installation import InstalledUnit
lazy from slimjobs.core.node.access.token_file import TokenFile
lazy from slimjobs.core.text_files import TextFileError, read_regular_text_file
lazy from slimjobs.eventlog.events.roles import Role

ADMINISTRATOR: Final = "admin"

_MAX_TOKEN_FILE_BYTES: Final = 1 << 20
_LOOPBACK_OF: Final = {"*": "127.0.0.1", "0.0.0.0": "127.0.0.1", "::": "::1"}


class InstalledEndpoint(NamedTuple):
    """How a command on this machine reaches the node."""

    url: str
    """Its host is an address of this machine."""
    uid: int
    """The user of the node."""
    certificate: Path | None
    """None without HTTPS."""
    token: str | None
    """None if there is none, or if the caller may not read it."""


def read_endpoint(node: InstalledUnit) -> InstalledEndpoint | None:
    """None if the caller may not read the settings, or if the node's user is gone.

    Only four settings are read, so that a mistake in another one does not cut the commands off from the running node.
    """
    try:
        variables, uid = node.variables(), pwd.getpwnam(node.user).pw_uid
    except OSError, KeyError:
        return None
    given = {name.casefold(): value.strip() for name, value in variables.items() if value.strip()}
    host = given.get("slimfaas__httphost", "*").strip("[]")
    host, port = _LOOPBACK_OF.get(host, host), given.get("slimfaas__httpport", "5000")
    certificate, tokens = given.get("slimfaas__httptlscertificate"), given.get("slimfaas__accesstokenfile")
    return InstalledEndpoint(
        url=f"{'https' if certificate else 'http'}://{f'[{host}]' if ':' in host else host}:{port}",
        uid=uid,
        certificate=node.directory / certificate if certificate else None,
        token=_administrator_token(node.directory / tokens) if tokens else None,
    )


def _administrator_token(path: Path) -> str | None:
    """Another administrator's token is not taken, since the audit log would then name the wrong person."""
    try:
        lines = TokenFile(read_regular_text_file(path, _MAX_TOKEN_FILE_BYTES), digest=bytes).tokens
    except TextFileError:
        return None
    tokens = (token for token, line in lines.items() if line.name == ADMINISTRATOR and line.role is Role.ADMIN)
    return next(map(bytes.decode, tokens), None)
