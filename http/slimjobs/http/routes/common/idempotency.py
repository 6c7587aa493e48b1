"""Idempotency keys: their validation, and the digests by which the log remembers them."""

from __future__ import annotations

import re
from hashlib import blake2b
from typing import Final

import msgspec

from slimjobs.core.decide.commands import DIGEST_BYTES, IdempotencyKey
from slimjobs.core.decide.errors import FieldError
from slimjobs.eventlog.events.levels import canonical
from slimjobs.http.context import RequestContext
from slimjobs.http.responses import Header

SHORT_LIVED_PREFIX: Final = b"slimjobs-retry-"
"""Marks the keys that a client generates for its own retries."""

_VISIBLE: Final = re.compile(rb"[\x21-\x7e]{1,255}")
_NORMALISED: Final = msgspec.msgpack.Encoder(order="deterministic")
_REPLAYED: Final[Header] = (b"idempotent-replayed", b"true")


def key_problems(key: bytes | None) -> list[FieldError]:
    """The validation errors of a key."""
    if key is None or _VISIBLE.fullmatch(key):
        return []
    return [FieldError("", "an Idempotency-Key must be one header of 1 to 255 visible ASCII characters")]


def idempotency_key(key: bytes | None, path: str, context: RequestContext, request: object) -> IdempotencyKey | None:
    """The digests of a key in its scope (method, path, kind of caller or owner) and of the normalised request."""
    if key is None:
        return None
    rights = context.caller.command_rights
    scope = _NORMALISED.encode(("POST", path, rights.is_admin if rights.grant is None else rights.grant.owner, key))
    body = _NORMALISED.encode(canonical(request))
    return IdempotencyKey(_digest(scope), _digest(body), key.startswith(SHORT_LIVED_PREFIX))


def replayed(is_replayed: bool) -> tuple[Header, ...]:
    """The header that marks the response to an earlier request with the same key."""
    return (_REPLAYED,) if is_replayed else ()


def _digest(data: bytes) -> bytes:
    return blake2b(data, digest_size=DIGEST_BYTES).digest()
