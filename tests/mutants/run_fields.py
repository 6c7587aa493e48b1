"""Mutants of the copies of a run: a field that a retry, the history or a recovery loses."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

FIELDS = "core/test_run_fields.py"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "retry-loses-its-owner",
        "core/node/history/queries/retries.py",
        "owner=row.owner,",
        "",
        (f"{FIELDS}::test_retry[original]",),
    ),
    Mutant(
        "history-loses-the-scheduled-date",
        "core/node/history/queries/details.py",
        "scheduled_date=row.scheduled_date,",
        "",
        (f"{FIELDS}::test_history[queued-original]",),
    ),
    Mutant(
        "recovery-loses-the-parent",
        "projections/runs/follow_ups.py",
        "(*state.former_clusters, state.cluster)",
        "(state.cluster,)",
        ("core/node/backups/test_derived_ids.py::test_both_routes_name_the_parent_after_each_recovery",),
    ),
)
