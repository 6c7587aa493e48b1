"""Mutants that let a stop change the outcome of a job that has exited with 0, or take a stopped job for finished."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

MACHINE: Final = "core/machine/test_finishing_runs.py"
PODS: Final = "core/orchestrators/kubernetes/status/test_finishing.py"
SEEDS: Final = "simulation/test_seeds.py::test_seeds_are_clean_and_deterministic[0-19]"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "late-stop-fails-the-run",
        "core/decide/runs/observation.py",
        "if is_stopped and is_finishing(run, job):",
        "if False:",
        (SEEDS,),
    ),
    Mutant(
        "deletion-loses-the-success",
        "core/machine/leader/finishing_runs.py",
        "return [run for run in deleted if self._end_events(run)]",
        "return []",
        (SEEDS,),
    ),
    Mutant(
        "finishing-run-is-spared-for-a-minute",
        "core/machine/leader/finishing_runs.py",
        "SPARED_NS: Final = 30 *",
        "SPARED_NS: Final = 60 *",
        (f"{MACHINE}::test_pod_that_stays_can_be_stopped",),
    ),
    Mutant(
        "result-waits-for-the-end-of-its-run",
        "core/decide/runs/results.py",
        "(end or has_exited)",
        "end",
        (f"{MACHINE}::test_result_outlasts_a_restart_and_its_pod",),
    ),
    Mutant(
        "exit-on-our-signal-counts-as-finished",
        "core/orchestrators/kubernetes/status/phases.py",
        "is not None and not kubernetes_attempts.termination_reason(pod):",
        "is not None and False:",
        (f"{PODS}::test_stop_of_unfinished_work_fails_the_run[FinishesOnStop-deadline]",),
    ),
)
