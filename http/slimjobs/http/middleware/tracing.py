"""The ids of a request: its own, and that of the trace that it belongs to (W3C Trace Context).

Every response has an `X-Request-Id`, which finds the request in the log: the caller's own, or else the trace id of its
`traceparent`, or else a new one. Runs that the request triggers continue its trace.
"""

from __future__ import annotations

import re
import secrets
from collections.abc import Mapping, Sequence
from itertools import count
from typing import Final

import msgspec

from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides

REQUEST_ID: Final = b"x-request-id"
MAX_TRACE_BYTES: Final = 256 * 1024

# Later versions may append fields, but the first ones keep their meaning (Trace Context §3.2.2.1, §4.2).
_PARENT: Final = re.compile(
    rb"(?P<version>(?!ff)[0-9a-f]{2})(?P<known>-(?!0{32})(?P<trace>[0-9a-f]{32})-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2})"
    rb"(?P<more>-[\x21-\x7e]*)?"
)
_STATE: Final = re.compile(rb"[\x20-\x7e]{1,512}")
_ID: Final = re.compile(rb"[\x21-\x7e]{1,128}")

_ID_PREFIX: Final = secrets.token_hex(4)  # makes ids unique across nodes and restarts, where the numbers begin again
_numbers: Final = count(1)


class Trace(msgspec.Struct, frozen=True):
    """The id of a request, and the environment variables that continue its trace in runs; none without a trace."""

    request: str
    variables: tuple[EnvironmentVariable, ...] = ()


def trace_of(headers: Mapping[bytes, bytes]) -> Trace:
    """Read the trace from headers (by lower-case name, repeated ones joined). Invalid ones count as absent."""
    given = headers.get(REQUEST_ID)
    own = given.decode() if given is not None and _ID.fullmatch(given) else ""
    parent = headers.get(b"traceparent")
    found = None if parent is None else _PARENT.fullmatch(parent)
    if found is None or (found["version"] == b"00" and found["more"] is not None):
        return Trace(own or f"{_ID_PREFIX}-{next(_numbers)}")
    variables = [EnvironmentVariable("TRACEPARENT", f"00{found['known'].decode()}")]
    state = headers.get(b"tracestate", b"")
    if _STATE.fullmatch(state):
        variables.append(EnvironmentVariable("TRACESTATE", state.decode()))
    return Trace(own or found["trace"].decode(), tuple(variables))


def within_size_limit(variables: Sequence[EnvironmentVariable], runs: int) -> Sequence[EnvironmentVariable]:
    """The trace variables for a batch of this many runs; none if their copies would exceed `MAX_TRACE_BYTES`.

    The log stores a copy with each run, so the record could otherwise be many times as large as the request.
    """
    size = sum(len(each.name) + len(each.value or "") for each in variables)
    return variables if runs * size <= MAX_TRACE_BYTES else ()


def with_trace(overrides: Overrides, variables: Sequence[EnvironmentVariable]) -> Overrides:
    """Add these variables to the overrides, unless the caller has set any of them itself."""
    existing = overrides.environments or ()
    if not variables or {each.name for each in existing} & {each.name for each in variables}:
        return overrides
    return msgspec.structs.replace(overrides, environments=(*existing, *variables))
