"""Mutants of `Requeue` and `ReplaceQueued`: work that is repeated, lost, or postponed for ever."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

REPLACED_TRY = "core/machine/test_requeue.py::test_try_is_replaced_where_its_first_run_could_be"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "overtaken-run-is-requeued",
        "core/decide/runs/requeue.py",
        "if run.newer_run is not None:",
        "if False:",
        (f"{REPLACED_TRY}[admin-replaces0-admin-True]",),
    ),
    Mutant(
        "waiting-try-is-not-replaced",
        "core/decide/runs/replacement.py",
        "if replaces(event, each)",
        "if replaces(event, each) and not each.requeues",
        (f"{REPLACED_TRY}[admin-replaces0-admin-False]",),
    ),
    Mutant(
        "try-outlives-its-stopped-run",
        "core/decide/runs/stopping.py",
        "return last if _is_unfinished(state, last) else command.run",
        "return command.run",
        ("core/machine/test_requeue.py::test_stopping_a_forgotten_run_ends_its_try[delete-False]",),
    ),
    Mutant(
        "cancelled-run-is-requeued",
        "core/decide/runs/requeue.py",
        "failed.reason == runs.CANCELLED or ",
        "",
        ("core/machine/test_requeue.py::test_cancellation_and_recovery_are_final",),
    ),
    Mutant(
        "schedule-forgets-waiting-try",
        "projections/schedules/tables.py",
        "if next_try is not None:",
        "if False:",
        ("core/machine/test_requeue.py::test_forbid_counts_the_waiting_try",),
    ),
    Mutant(
        "debounce-has-no-bound",
        "core/decide/runs/replacement.py",
        "if until is None:",
        "if True:",
        ("core/decide/runs/test_replacement.py::test_stream_postpones_by_ten_times_the_first_delay",),
    ),
    Mutant(
        "replacement-goes-to-the-end",
        "projections/runs/tables.py",
        "if not is_alike or second.ordinal < first.ordinal:",
        "if True:",
        ("core/decide/runs/test_replacement.py::test_replacement_keeps_the_place_and_spares_other_runs",),
    ),
)
