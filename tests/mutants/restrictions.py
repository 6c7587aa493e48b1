"""Mutants of pauses, limits and follow-ups."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

RESTRICTIONS: Final = "core/machine/test_restrictions.py"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "changed-definition-ignores-the-limit",
        "projections/definitions/folds.py",
        "queue.cap = event.definition.number_parallel_job",
        "queue.cap, queue.operator_limit = event.definition.number_parallel_job, None",
        (f"{RESTRICTIONS}::test_restriction_outlasts_a_changed_definition",),
    ),
    Mutant(
        "snapshot-forgets-the-pause",
        "projections/queues/folds.py",
        "        update_operator_limit(state, name)",
        "        pass",
        (f"{RESTRICTIONS}::test_snapshot_restores_the_free_slots",),
    ),
    Mutant(
        "follow-up-is-lost-on-a-full-disk",
        "core/machine/leader/follow_ups.py",
        "journal.record(final + dropped, ",
        "journal.record(events, ",
        ("core/machine/test_follow_ups.py::test_full_disk_still_ends_the_parent",),
    ),
)
