"""Mutants of what the routes, the history and reads in steps add to the machine. The fault simulator misses these."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

IN_STEPS: Final = "core/machine/test_attention_in_steps.py"
CALLERS: Final = ("simulation/rest/test_callers.py::test_work_is_done_once_and_limits_hold[0]",)

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "rest-bulk-retry-takes-retried-runs",
        "http/routes/runs/retry_by_filter.py",
        "retried=not include_retried,",
        "retried=False,",
        CALLERS,
    ),
    Mutant(
        "rest-bulk-retry-takes-cancelled-runs",
        "http/routes/runs/retry_by_filter.py",
        "cancelled=requested.reason != CANCELLED and (arguments[SKIP_CANCELLED] or not requested.ids),",
        "cancelled=False,",
        CALLERS,
    ),
    Mutant(
        "rest-bulk-retry-takes-items-beside-their-group",
        "core/node/history/queries/retries.py",
        "            self._take_groups(skips)\n",
        "",
        ("simulation/rest/test_callers.py::test_failed_group_and_its_items_are_retried_once",),
    ),
    Mutant(
        "rest-group-retry-repeats-repaired-item",
        "core/node/history/queries/group_retries.py",
        "if done is None or (state is not PieceState.DONE and row.seq not in done):",
        "if True:",
        CALLERS,
    ),
    Mutant(
        "rest-group-retry-ignores-work-under-way",
        "core/node/history/queries/group_retries.py",
        "kind = _OF_OWN_RETRY.get(state)",
        "kind = None",
        ("simulation/rest/test_callers.py::test_group_is_not_retried_while_a_retry_of_its_item_is_under_way",),
    ),
    Mutant(
        "rest-bulk-action-ignores-the-role",
        "projections/runs/selection.py",
        "and caller.covers(run.job)",
        "",
        CALLERS,
    ),
    Mutant(
        "rest-bulk-action-ends-items-before-their-group",
        "core/node/selection.py",
        "selected.add(state, run)",
        "selected.runs += run",
        CALLERS,
    ),
    Mutant(
        "rest-attention-lacks-skipped-schedules",
        "core/machine/attention/missing_work.py",
        "if owed is None or not owed.packed_unmet:",
        "if owed is None or owed.failure is None:",
        CALLERS,
    ),
    Mutant(
        "attention-trusts-a-disturbed-search",
        "core/machine/attention/listing.py",
        "if has_fault(found) or state_key(state) == began_with:",
        "if True:",
        (f"{IN_STEPS}::test_change_between_any_steps_does_not_hide_that_there_is_a_fault",),
    ),
    Mutant(
        "late-work-is-described-after-its-step",
        "core/machine/attention/late_work.py",
        "if late.job in self._described:",
        "if False:",
        (f"{IN_STEPS}::test_change_between_any_steps_does_not_hide_that_there_is_a_fault",),
    ),
    Mutant(
        "late-schedules-are-judged-in-one-step",
        "core/machine/attention/lateness.py",
        "from _late_times(moment, waits, budget)",
        "from filter(None, _late_times(moment, waits, budget))",
        (f"{IN_STEPS}::test_no_step_examines_all_schedules",),
    ),
    Mutant(
        "reads-in-steps-run-together",
        "core/node/state_reads.py",
        "lock or nullcontext()",
        "nullcontext()",
        ("http/routes/test_reads_in_steps.py::test_concurrent_reads_take_their_steps_one_read_after_another",),
    ),
    Mutant(
        "rest-attention-lacks-failures",
        "core/machine/attention/missing_work.py",
        "total.plus(of_runs).plus(",
        "total.plus(",
        CALLERS,
    ),
    Mutant(
        "run-by-hand-leaves-its-item-missing",
        "projections/work/run_folds.py",
        "owed.by_hand = event.run if not_named.packed_unmet else None",
        "pass",
        ("core/machine/test_attention.py::test_run_by_hand_is_compared_by_the_arguments_that_it_gets",),
    ),
)
