"""Mutants that let two pods of one run start, or hide that they did."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

CHOICE: Final = "core/decide/runs/gates.py"
PHASES: Final = "core/orchestrators/kubernetes/status/phases.py"
TESTS: Final = "core/orchestrators/kubernetes/status/test_duplicates.py"
STRIPPED: Final = "core/orchestrators/kubernetes/runs/test_stripped_gates.py"
SEEDS: Final = tuple(f"simulation/test_duplicate_pods.py::test_one_pod_runs_at_a_time[{seed}]" for seed in range(3))

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant("pod-is-chosen-beside-a-running-one", CHOICE, "is not PodState.UNUSED]", "is PodState.GATED]", SEEDS),
    Mutant(
        "pod-is-chosen-beyond-the-limit",
        CHOICE,
        "started >= gates.max_starts",
        "False",
        (f"{TESTS}::test_pod_that_may_have_run_counts_against_the_backoff_limit",),
    ),
    Mutant(
        "pod-is-started-before-the-commit",
        "core/supervisor/plan.py",
        "gated(desired.pod)",
        "gated(seen.job.gates.pods[-1].uid)",
        SEEDS,
    ),
    Mutant("pod-runs-twice-without-warning", "core/decide/runs/observation.py", "yield warned", "pass", SEEDS),
    Mutant(
        "pod-is-chosen-for-a-stopped-run",
        CHOICE,
        "if run.stop is not None or run.given_up:",
        "if False:",
        (f"{TESTS}::test_cancelled_run_gets_no_pod",),
    ),
    Mutant(
        "pod-is-chosen-beside-a-terminating-one",
        PHASES,
        " and not pod.spec.node_name:",
        ":",
        (f"{TESTS}::test_second_pod_waits_until_the_first_is_gone[terminating]",),
    ),
    Mutant(
        "evicted-pod-is-not-replaced",
        "core/orchestrators/kubernetes/runs/manifest.py",
        "objects.REPLACE_TERMINATING if",
        "objects.REPLACE_FAILED if",
        SEEDS,
    ),
    Mutant(
        "pod-is-gated-without-the-right-to-lift",
        "core/orchestrators/kubernetes/runs/jobs.py",
        "replace(job, gates_pods=False)",
        "replace(job, gates_pods=True)",
        ("core/orchestrators/kubernetes/runs/test_patch_right.py::test_refused_lift_stops_further_gates_at_once",),
    ),
    Mutant(
        "job-relies-on-a-stripped-gate",
        "core/orchestrators/kubernetes/runs/manifest.py",
        "has_gate and not may_lose_gate",
        "has_gate",
        (f"{STRIPPED}::test_pod_without_its_gate_changes_its_own_job_and_later_ones",),
    ),
    Mutant(
        "lifted-gate-counts-as-stripped",
        "core/orchestrators/kubernetes/status/object_cache.py",
        "if before is None and not pod.terminated:",
        "if not pod.terminated:",
        (f"{STRIPPED}::test_no_fault_on_a_former_leader_that_sees_its_successor_lift_a_gate",),
    ),
    Mutant(
        "work-in-doubt-is-not-repeated",
        "core/orchestrators/kubernetes/status/counted_stops.py",
        "is_given_up=position < given_up",
        "is_given_up=False",
        (
            "core/orchestrators/kubernetes/status/test_counted_stops.py::test_pod_whose_second_container_is_stopped_is_repeated",
        ),
    ),
)
