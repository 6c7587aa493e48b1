"""Mutants of a queue's order: priorities that are ignored, and delayed runs that start early or late."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

ORDER: Final = "core/decide/runs/test_order.py"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "batch-ignores-priorities",
        "core/decide/runs/trigger.py",
        "key=lambda each: band_of(each[0].overrides))",
        "key=lambda each: 0)",
        (f"{ORDER}::test_urgent_items_of_a_batch_get_the_free_slots",),
    ),
    Mutant(
        "run-is-due-a-second-early",
        "core/decide/runs/trigger.py",
        "            if not_before > wall_ms:",
        "            if not_before > wall_ms + 1000:",
        (f"{ORDER}::test_due_runs_are_recorded_in_bounded_records",),
    ),
    Mutant(
        "due-run-is-not-admitted",
        "core/decide/runs/delays.py",
        "heapq.merge(startable(state, queue, observed), ready)",
        "startable(state, queue, observed)",
        (f"{ORDER}::test_delayed_run_starts_at_its_instant",),
    ),
)
