"""Selects the entries that may be intended: possible workers, paused schedules, and pauses with a declared end.

Each of them may also be a mistake that stops work. So alerts send it as a notice once it has lasted a day. A possible
worker is sent as a fault instead, unless an external caller has started it.
"""

from __future__ import annotations

from typing import Final

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.attention.item import AttentionItem
from slimjobs.eventlog.events.schedules import Author
from slimjobs.projections.state import State
from slimjobs.projections.views import Restriction
from slimjobs.projections.work import intended

LASTING_MS: Final = intended.MIN_AGE_MS
"""The age at which such an entry is sent. It is also the age from which a dismissal marks it as intended."""


def lasting_since(state: State, item: AttentionItem) -> int | None:
    """The time (Unix ms) from which the item's age counts. None if it is no such entry, or was dismissed."""
    if item.may_be_worker:
        return item.at
    since = _since(state, item)
    return None if since is None or intended.is_marked(state, item.job, item.kind, since) else since


def _since(state: State, item: AttentionItem) -> int | None:
    if item.kind == AttentionKind.SCHEDULE_PAUSED and item.schedule is not None:
        return None if state.schedules.by_id[item.schedule].author is Author.EXTERNAL else item.at
    restriction = restriction_of(state, item)
    return None if restriction is None or restriction.until is None else restriction.since


def restriction_of(state: State, item: AttentionItem) -> Restriction | None:
    """The pause or limit that the item is about. It may have ended since an earlier step has found it."""
    match item.kind:
        case AttentionKind.QUEUE_PAUSED:
            return state.restrictions.pauses.get(item.job)
        case AttentionKind.QUEUE_LIMITED:
            return state.restrictions.limits.get(item.job)
        case AttentionKind.POOL_PAUSED:
            return state.pools.pauses.get(item.describe().subject)
    return None
