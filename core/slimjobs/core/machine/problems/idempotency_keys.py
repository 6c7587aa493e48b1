"""Warns before requests with a new idempotency key are refused."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from slimjobs.core.decide.decision import Limits
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.problem import Problem
from slimjobs.eventlog.events.levels import FIRST_LEVEL
from slimjobs.eventlog.events.runs import DEFAULT_KEY_LIFETIME_MS
from slimjobs.projections.state import State

WARNING_PERCENT: Final = 80


# The texts have no counts, so that a problem stays the same while it lasts.
def key_problems(state: State, limits: Limits, wall_ms: int) -> Iterator[Problem]:
    """Describe the settings that the event level does not allow yet, and each limit that is nearly reached."""
    at, total, per_job = max(state.at, wall_ms), limits.total_keys(state.level), limits.idempotency_keys_per_job
    consequence = "at the limit, requests with a new key are refused"
    if state.level == FIRST_LEVEL and (limits.key_lifetime_ms != DEFAULT_KEY_LIFETIME_MS or per_job < total):
        yield Problem(
            "SlimFaas__IdempotencyKeySeconds and SlimFaas__MaxIdempotencyKeysPerJob need event level 2. Until all "
            "nodes are upgraded and the level has risen, keys live 24 hours and only their total is limited",
            ProblemKind.KEY_SETTINGS_UNUSED,
        )
    if total and 100 * state.keys.count(at) >= WARNING_PERCENT * total:
        yield Problem(
            f"At least {WARNING_PERCENT} % of the {total} idempotency keys are in use (SlimFaas__MaxIdempotencyKeys); "
            f"{consequence}",
            ProblemKind.KEYS_NEAR_LIMIT,
        )
    for definition, count in sorted(state.keys.counts(at).items()):
        if per_job < total and 100 * count >= WARNING_PERCENT * per_job:
            yield Problem(
                f"Job '{definition}' uses at least {WARNING_PERCENT} % of its {per_job} idempotency keys "
                f"(SlimFaas__MaxIdempotencyKeysPerJob); {consequence}",
                ProblemKind.JOB_KEYS_NEAR_LIMIT,
                name=definition,
            )
