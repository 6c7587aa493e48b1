"""Content negotiation: `Accept` against the types that a route returns, and the `Content-Encoding` of a body.

The `Content-Type` of a body is ignored: every body is read as JSON, since `curl -d` labels everything as a form.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Final

from slimjobs.http.problems import DETAILS, plain_problem
from slimjobs.http.responses import HttpResponse

WILDCARD: Final = b"*/*"
MAX_CACHED_BYTES: Final = 512
IDENTITY_CODINGS: Final = frozenset({b"", b"identity"})

_RANGE: Final = re.compile(r"(?P<range>[^\s;/]+/[^\s;/]+)(?P<parameters>\s*(?:;.*)?)", re.S)
_WEIGHT: Final = re.compile(r";\s*q\s*=\s*([01](?:\.[0-9]*)?)\s*(?:;|$)")


def not_acceptable(accept: bytes | None, media: Sequence[str], instance: str) -> HttpResponse | None:
    """The 406 for a request whose `Accept` (repeated ones joined) excludes every type of its route; else None."""
    if accept is None or accept == WILDCARD or not media:
        return None
    accepts = _accepts_cached if len(accept) <= MAX_CACHED_BYTES else _accepts
    if accepts(accept, tuple(media)):
        return None
    return plain_problem(406, f"Accept excludes the available media types: {', '.join(media)}.", instance)


def accepts_explicitly(accept: bytes | None, media: bytes) -> bool:
    """Whether `Accept` names this type explicitly. A client that accepts anything must not get an endless stream."""
    named = (accept or b"").lower().split(b",")
    return any(each.partition(b";")[0].strip() == media for each in named) and _accepts(
        accept or b"", (media.decode(),)
    )


def preferred(accept: bytes | None, media: Sequence[str]) -> str:
    """The type with the greatest weight in `Accept`.

    If weights are equal, a type that `Accept` names explicitly wins, and after that the first in `media`.
    """
    weights = _weights(accept or b"")
    return max(media, key=lambda each: (_weight(each, weights), each in weights))


def reject_encoded(headers: Mapping[bytes, bytes], instance: str) -> HttpResponse | None:
    """The 415 for a compressed body, with the encoding that is accepted instead (RFC 9110 §12.5.3); else None."""
    coding = headers.get(b"content-encoding", b"").strip().lower()
    if coding in IDENTITY_CODINGS:
        return None
    return plain_problem(415, DETAILS[415], instance, ((b"accept-encoding", b"identity"),))


def _accepts(accept: bytes, media: tuple[str, ...]) -> bool:
    """Whether `Accept` allows any of these types."""
    weights = _weights(accept)
    return not weights or any(_weight(each, weights) for each in media)


def _weights(accept: bytes) -> dict[str, float]:
    """The weight of each range. Invalid ranges are ignored, and parameters other than `q`: no type has variants."""
    weights = {}
    for text in accept.decode("latin-1").lower().split(","):
        if (found := _RANGE.fullmatch(text.strip())) is not None:
            weight = _WEIGHT.search(found["parameters"])
            weights[found["range"]] = 1.0 if weight is None else float(weight[1])
    return weights


def _weight(media: str, weights: Mapping[str, float]) -> float:
    """The most specific range that matches a type decides (RFC 9110 §12.5.1)."""
    return weights.get(media, weights.get(f"{media.partition('/')[0]}/*", weights.get("*/*", 0.0)))


_accepts_cached = lru_cache(maxsize=256)(_accepts)
