"""What a decision may depend on, besides its command."""

from __future__ import annotations

from collections.abc import Callable, Collection

import msgspec

from slimjobs.core.decide import commands, dismissal
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.errors import Refusal
from slimjobs.core.decide.runs.finishing import IsSpared
from slimjobs.core.decide.schedules import management
from slimjobs.core.decide.schedules.calendar import Calendar
from slimjobs.eventlog.events.roles import Rights
from slimjobs.projections.state import State
from slimjobs.projections.work.missing import Summary


class LeaderContext(msgspec.Struct, frozen=True):
    """What the leader knows besides the state: its settings, its recent retries, and the condition of the members."""

    calendar: Calendar
    first_instants: management.KnownInstants
    image_required: bool
    kept_since: Callable[[int], int]
    """Returns, for a given time, how far back the history then keeps ended runs (both Unix ms)."""
    receivers: Callable[[], Collection[str]]
    """The jobs that receive notifications."""
    is_selection_outdated: Callable[[commands.Trigger], bool]
    limits_for_ended_runs: Callable[[], Limits]
    tight_limits: Callable[[], Limits | None]
    memory_refusal: Callable[[Decision], Refusal | None]
    decide_transfer: Callable[[str], Decision | Refusal]
    """Decides a leadership transfer. Unlike other decisions it has a side effect: it chooses the successor.

    That is harmless to repeat. The response does not wait for the commit.
    """
    decide_removal: Callable[[str], Decision | Refusal]
    find_notices: dismissal.FindNotices
    missing_work: Callable[[str, Rights], Summary]
    """The sums of a job's list, as this caller sees it."""


class DecisionContext(msgspec.Struct, frozen=True, gc=False):
    """What a decision may depend on."""

    state: State
    limits: Limits
    wall_ms: int
    leader: LeaderContext
    is_spared: IsSpared
