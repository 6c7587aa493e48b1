"""Mutants of pools and caps per key: slots that leak, stay idle, or go to the wrong run."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

POOLS: Final = "core/decide/runs/test_pools.py"
HOLDS: Final = "core/decide/runs/test_holds.py"
RELOADS: Final = "core/machine/test_reloads.py"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "pool-ignores-priorities",
        "core/decide/runs/admission.py",
        "Offer(place >> ORDINAL_BITS, ",
        "Offer(0, ",
        (f"{POOLS}::test_pool_admits_by_priority_then_age",),
    ),
    Mutant(
        "pool-slot-is-offered-to-one-job",
        "projections/queues/slots.py",
        "state.changed_queues.add(EVERY_QUEUE)",
        "pass",
        (f"{POOLS}::test_pool_admits_by_priority_then_age",),
    ),
    Mutant(
        "offers-outlast-a-change-of-readiness",
        "core/decide/runs/admission.py",
        "offers.outdated.update(state.queues)",
        "pass",
        (f"{POOLS}::test_free_slot_goes_to_a_run_whose_dependency_became_ready_while_the_pool_was_full",),
    ),
    Mutant(
        "pool-slot-stays-when-a-job-moves",
        "projections/queues/slots.py",
        "_count_in_pools(state, queue, -taken)",
        "taken = 0",
        (f"{POOLS}::test_admission_equals_the_naive_model",),
    ),
    Mutant(
        "hold-counts-from-the-admission",
        "projections/queues/holds.py",
        "in (runs.AttemptStarted, ",
        "in (runs.RunAdmitted, ",
        (f"{HOLDS}::test_hold_counts_from_the_first_attempt",),
    ),
    Mutant(
        "deleted-run-leaves-no-hold",
        "projections/runs/folds.py",
        "else state.deleted[event.run].started_at",
        "else None",
        (f"{HOLDS}::test_deleted_run_of_a_removed_job_leaves_its_hold",),
    ),
    Mutant(
        "key-cap-is-one-too-high",
        "projections/queues/keys.py",
        ">= self.cap",
        "> self.cap",
        (f"{POOLS}::test_blocked_key_holds_back_nobody",),
    ),
    Mutant(
        "key-of-deleted-run-is-not-saved",
        "projections/runs/folds.py",
        "concurrency_key=queue.holders.get(run.run)",
        "concurrency_key=None",
        (f"{POOLS}::test_deleted_run_of_removed_job_keeps_its_slots_in_a_snapshot",),
    ),
    Mutant(
        "pool-goes-with-its-job",
        "core/decide/pools.py",
        "pool not in needed",
        "True",
        (f"{RELOADS}::test_renamed_pool_limits_the_runs_of_the_old_job_until_they_have_ended",),
    ),
    Mutant(
        "removed-job-forgets-its-active-runs",
        "projections/state.py",
        "self.order.length or self.holders",
        "self.order.length",
        (f"{RELOADS}::test_pause_of_a_removed_job_holds_the_try_of_its_active_run",),
    ),
)
