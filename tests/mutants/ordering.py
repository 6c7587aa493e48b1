"""Mutants of a queue's order: priorities that are ignored, and delayed runs that start early or late."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

ORDER: Final = "core/decide/runs/test_order.py"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "batch-ignores-priorities",
        "core/decide/runs/admission.py",
        "lane.lowest() for",
        "min(lane.after(-1), key=lambda place: (place & 0xFFFF, -place)) for",
        (f"{ORDER}::test_urgent_items_of_a_batch_get_the_free_slots",),
    ),
    Mutant(
        "run-is-due-a-second-early",
        "core/decide/runs/trigger.py",
        "not_before <= wall_ms:",
        "not_before <= wall_ms + 1000:",
        (f"{ORDER}::test_due_runs_are_recorded_in_bounded_records",),
    ),
    Mutant(
        "due-run-is-not-admitted",
        "projections/queues/lanes.py",
        "if queue.free > 0:",
        "if queue.free > 0 and queued.due is None:",
        (f"{ORDER}::test_delayed_run_starts_at_its_instant",),
    ),
)
