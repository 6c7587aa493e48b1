"""Tells a webhook with patterns of its triggered runs that have failed under `Default`.

All such runs share the fault of `Default`, which counts the runs of every team. So if `billing-x` has no definition:

    `Faults: true`          gets `RunFailed/default`
    `Faults: [billing-*]`   gets `RunFailed/billing-x/default`, which has only the runs of that name
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.alerts.audience import Audience
from slimjobs.core.machine.alerts.sightings import Sighting
from slimjobs.core.machine.alerts.steps import VISITS_PER_TEXT, Comparison
from slimjobs.core.machine.attention.missing_fault import missing_entry
from slimjobs.core.machine.attention.remedies import Remedies
from slimjobs.eventlog.events.faults import ReportedFault, key_under_default
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.projections.state import DEFAULT_DEFINITION, State
from slimjobs.projections.work.failed_runs import Field
from slimjobs.projections.work.missing import summary_of_runs


def names_under_default(comparison: Comparison, audience: Audience) -> Iterator[Sighting | None]:
    """A sighting for each failing name that some webhook does not hear of through `Default`. None ends a step."""
    state = comparison.state
    remedies = Remedies(state, ADMINISTRATOR, comparison.kept_since)
    for job, digest in list(state.failed_names.items()):
        key = key_under_default(job)
        if audience.of(ReportedFault(key, AttentionKind.RUN_FAILED, job, "")) and _has_failure(state, digest):
            summary = summary_of_runs(state, job)
            describe = partial(missing_entry, job, summary, remedies, with_details=False)
            at = summary.since if summary.newest is None else summary.newest.at
            yield Sighting(key, AttentionKind.RUN_FAILED, job, at, describe, missing=summary)
            yield from comparison.budget.spend(VISITS_PER_TEXT + summary.total // 3)
        yield from comparison.budget.spend(audience.visits_per_fault)


def _has_failure(state: State, digest: bytes) -> bool:
    """That of an external caller does not count. Otherwise each name that it invents would send a message."""
    row = state.failed_runs.get(DEFAULT_DEFINITION)
    return row is not None and not all(row.at(each).ends_with_any_success for each in row.search(Field.NAME, digest))
