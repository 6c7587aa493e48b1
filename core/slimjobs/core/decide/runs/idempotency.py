"""The limits and the lifetime of idempotency keys.

A key counts towards the definition of its job, and that of a batch towards the definition of its first run. Event
level 1 can record neither a definition nor a lifetime: there a key lives 24 hours and counts towards the total only.
"""

from __future__ import annotations

from slimjobs.core.decide.commands import IdempotencyKey
from slimjobs.core.decide.decision import Limits
from slimjobs.core.decide.errors import KeyReused, TooManyKeys
from slimjobs.eventlog.events.levels import FIRST_LEVEL
from slimjobs.eventlog.events.runs import KeyUsed
from slimjobs.projections.state import State

SHORT_KEY_LIFETIME_MS = 600_000


def previous_result(state: State, key: IdempotencyKey | None, at: int) -> bytes | KeyReused | None:
    """The ids (`pack_ids`) returned to an earlier request with this key; None if there was none."""
    if key is None or (used := state.keys.get(key.key, at)) is None:
        return None
    return used.runs if used.body == key.body else KeyReused()


def previously_skipped(state: State, key: IdempotencyKey | None, at: int) -> tuple[int, ...]:
    """What the earlier request with this key left out (see `KeyUsed`)."""
    return () if key is None or (used := state.keys.get(key.key, at)) is None else used.skipped


def key_used(state: State, key: IdempotencyKey, runs: bytes, definition: str, limits: Limits) -> KeyUsed:
    """The event that records a new key and its result."""
    if state.level == FIRST_LEVEL:
        return KeyUsed(key.key, key.body, runs)
    lifetime_ms = SHORT_KEY_LIFETIME_MS if key.is_short_lived else limits.key_lifetime_ms
    return KeyUsed(key.key, key.body, runs, definition, lifetime_ms, key.skipped)


def too_many_keys(state: State, definition: str, limits: Limits, wall_ms: int) -> TooManyKeys | None:
    """Refuse a new key if a limit is reached, with the time until enough keys have expired."""
    at = max(state.at, wall_ms)
    checked: dict[str | None, int] = {None: limits.total_keys(state.level)}
    if state.level > FIRST_LEVEL:
        checked[definition] = limits.idempotency_keys_per_job
    refusals = []
    for owner, limit in checked.items():
        if state.keys.count(at, owner) >= limit:
            free_at = state.keys.below_limit_at(limit, at, owner) if limit else at + limits.key_lifetime_ms
            refusals.append(TooManyKeys(limit, (free_at - wall_ms + 999) // 1000, owner or ""))
    return max(refusals, key=lambda refusal: refusal.retry_after_seconds, default=None)
