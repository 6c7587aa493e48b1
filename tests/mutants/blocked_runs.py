"""Mutants that hide a run which cannot start, raise an alarm for a healthy one, or give harmful advice."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

FAULT: Final = "core/machine/attention/blocked_runs.py"
TIMES: Final = "core/supervisor/obstacle_times.py"
ADVICE: Final = "core/machine/attention/outdated_runs.py"
TESTS: Final = "core/machine/test_blocked_runs.py"
CORRECTIONS: Final = "core/machine/test_corrections.py"
ADVICE_TESTS: Final = "core/machine/test_outdated_runs.py"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "blocked-run-is-listed-late",
        FAULT,
        "= 60_000",
        "= 70_000",
        (f"{TESTS}::test_status_has_the_fault_after_a_minute_and_webhooks_after_five",),
    ),
    Mutant(
        "blocked-run-is-sent-early",
        FAULT,
        "= 300_000",
        "= 280_000",
        (f"{TESTS}::test_status_has_the_fault_after_a_minute_and_webhooks_after_five",),
    ),
    Mutant(
        "failed-mount-counts-unrepeated",
        FAULT,
        "(blocked.obstacle.confirmed_at_ms or now_ms)",
        "now_ms",
        (f"{TESTS}::test_large_image_after_a_late_volume_is_silent",),
    ),
    Mutant(
        "busy-disk-is-a-fault-early",
        FAULT,
        "= 600_000",
        "= 590_000",
        (f"{TESTS}::test_obstacle_that_often_passes_is_a_fault_after_ten_minutes",),
    ),
    Mutant(
        "outdated-run-is-a-fault-early",
        FAULT,
        "= 900_000",
        "= 890_000",
        (f"{CORRECTIONS}::test_run_without_room_for_its_old_requests_is_a_notice_and_after_15_minutes_a_fault",),
    ),
    Mutant(
        "deployment-raises-a-fault",
        FAULT,
        "corrections.needs",
        "corrections.everything",
        (f"{CORRECTIONS}::test_other_change_raises_nothing",),
    ),
    Mutant(
        "throttled-mount-needs-a-repetition",
        "core/orchestrators/kubernetes/status/wait_events.py",
        " or self._is_throttled",
        "",
        (f"{TESTS}::test_fault_of_four_missing_volumes_needs_no_further_events",),
    ),
    Mutant(
        "obstacle-is-quoted-to-everybody",
        FAULT,
        " and redacted(message, viewer) == message",
        "",
        (f"{TESTS}::test_message_is_shown_to_those_who_may_read_it",),
    ),
    Mutant(
        "obstacle-is-timed-for-each-run",
        TIMES,
        "self._note_end(known, now_ms)",
        "pass",
        (f"{TESTS}::test_obstacle_is_timed_across_runs_that_replace_each_other",),
    ),
    Mutant(
        "stranger-blocks-a-job",
        TIMES,
        "not may_be_strangers_doing(state, active, obstacle.kind)",
        "True",
        (f"{TESTS}::test_overrides_of_an_external_caller_cause_no_fault",),
    ),
    Mutant(
        "advice-starts-a-delayed-run",
        ADVICE,
        "if not queued.is_delayed:",
        "if True:",
        (f"{ADVICE_TESTS}::test_only_due_runs_with_the_old_definition_that_never_started_are_named",),
    ),
    Mutant(
        "advice-frees-the-slot-first",
        ADVICE,
        "*self._queued, *self._successors, *self._holders",
        "*self._holders, *self._queued, *self._successors",
        (f"{ADVICE_TESTS}::test_only_due_runs_with_the_old_definition_that_never_started_are_named",),
    ),
    Mutant(
        "advice-takes-a-working-definition",
        ADVICE,
        "self._state.versions[number].definition == self._definition",
        "True",
        (f"{ADVICE_TESTS}::test_runs_of_another_old_definition_are_left_alone",),
    ),
    Mutant(
        "advice-trusts-a-cancelled-successor",
        ADVICE,
        "bool(newer)",
        "bool(run.newer_run)",
        (f"{ADVICE_TESTS}::test_run_is_only_cancelled_while_a_newer_one_has_its_work",),
    ),
    Mutant(
        "advice-reads-the-whole-queue",
        ADVICE,
        "islice(places.after(-1), MAX_SEARCHED)",
        "places.after(-1)",
        (f"{ADVICE_TESTS}::test_cost_does_not_grow_with_the_queue",),
    ),
    Mutant(
        "new-leader-counts-the-pull-as-blocked",
        TIMES,
        " and _is_reported(state, run.job)",
        "",
        (f"{TESTS}::test_new_leader_times_an_unreported_obstacle_itself",),
    ),
    Mutant(
        "any-input-hides-a-policy",
        TIMES,
        " and any(inputs)",
        "",
        (f"{TESTS}::test_overrides_that_only_an_administrator_may_set_hide_no_fault",),
    ),
)
