"""Describes the decision about a trigger without recording it."""

from __future__ import annotations

from collections.abc import Collection

from slimjobs.core.decide.commands import RunsAccepted, Trigger
from slimjobs.core.decide.decision import Decision
from slimjobs.core.decide.runs.admission import would_start
from slimjobs.projections.runs.effective import effective
from slimjobs.projections.state import State
from slimjobs.projections.views import DryRun


def dry_run_of(state: State, trigger: Trigger, decision: Decision, observed: Collection[str], wall_ms: int) -> DryRun:
    """The run that an accepted trigger of one run would create."""
    [requested] = trigger.runs
    version = state.definition_for(requested.job)
    assert version is not None, "the trigger was accepted"
    assert isinstance(decision.result, RunsAccepted)
    is_admitted = bool(decision.events) and would_start(state, version, requested.overrides, observed, wall_ms)
    definition = effective(version.definition, requested.overrides)
    return DryRun(version.name, is_admitted, definition, decision.result.due_early)
