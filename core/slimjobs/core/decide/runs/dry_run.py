"""Describes the decision about a trigger without recording it."""

from __future__ import annotations

from slimjobs.core.decide.commands import Trigger
from slimjobs.core.decide.decision import Decision
from slimjobs.eventlog.events.runs import RunAdmitted
from slimjobs.projections.runs.effective import effective
from slimjobs.projections.state import State
from slimjobs.projections.views import DryRun


def dry_run_of(state: State, trigger: Trigger, decision: Decision) -> DryRun:
    """The run that an accepted trigger of one run would create."""
    [requested] = trigger.runs
    version = state.definition_for(requested.job)
    assert version is not None, "the trigger was accepted"
    is_admitted = RunAdmitted(requested.run) in decision.events
    return DryRun(version.name, is_admitted, effective(version.definition, requested.overrides))
