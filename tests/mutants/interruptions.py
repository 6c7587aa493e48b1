"""Mutants that take a pod for a success although it was stopped before it exited with 0."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

TESTS: Final = "core/orchestrators/kubernetes/status/test_interruptions.py"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "evicted-pod-succeeds",
        "core/orchestrators/kubernetes/status/interruptions.py",
        "Ending(Verdict.INTERRUPTED, cause, deleted_at, exited_at)",
        "Ending(Verdict.FINISHED, cause, deleted_at, exited_at)",
        (f"{TESTS}::test_order_of_exit_and_stop_decides[exits at once]",),
    ),
    Mutant(
        "new-leader-forgets-an-interruption",
        "core/decide/runs/observation.py",
        "if last.reason == runs.INTERRUPTED:",
        "if False:",
        (f"{TESTS}::test_new_leader_uses_what_the_log_knows[before0-listed0-Interrupted]",),
    ),
)
