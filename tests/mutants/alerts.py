"""Mutants of the rules for alerts. The months of mishaps must find most of them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

MONTHS: Final = ("simulation/months/test_months.py::test_faults_and_remedies_agree_with_the_judge[0]",)
FLAKY: Final = ("simulation/months/test_months.py::test_flaky_job_causes_at_most_four_messages_a_day[0]",)
HEALTHY: Final = ("simulation/months/test_months.py::test_healthy_months_send_nothing[0]",)
URGENCY: Final = "simulation/months/test_months.py::test_growing_failures_are_sent_soon_and_steady_ones_rarely"
HELD_BACK: Final = "core/machine/test_held_back_alerts.py"
WARNINGS: Final = "core/machine/test_early_warning_alerts.py"
LATE_WORK: Final = "core/machine/test_late_work.py"
GROWING: Final = "core/machine/test_growing_failure_alerts.py"
REPLACED: Final = "core/machine/test_replaced_try_alerts.py"
RETURNING: Final = "core/machine/test_returning_failure_alerts.py"
OUTCOMES: Final = "core/machine/test_alert_outcomes.py"
IN_STEPS: Final = "core/machine/test_alerts_in_steps.py"
RECEIVER: Final = "simulation/test_fault_receiver.py"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "end-of-a-fault-hides-a-held-back-one",
        "core/machine/alerts/changes.py",
        "if held.fault.job in jobs_with_an_end:",
        "if False:",
        ("core/machine/test_held_back_alerts.py::test_failure_is_not_held_back_past_the_end_of_its_jobs_other_fault",),
    ),
    Mutant(
        "alerts-new-notice-waits-for-the-reminder",
        "core/machine/alerts/changes.py",
        "EARLY_DAILY_MESSAGE_MS: Final = HOUR_MS // 2",
        "EARLY_DAILY_MESSAGE_MS: Final = DAILY_MESSAGE_MS",
        MONTHS,
    ),
    Mutant(
        "alerts-success-with-other-input-resolves",
        "projections/work/failed_run_folds.py",
        "lambda each: each.work in works",
        "lambda each: True",
        (f"{OUTCOMES}::test_open_fault_causes_no_records_and_its_end_leaves_nothing_behind",),
    ),
    Mutant(
        "alerts-failure-is-deferred-for-ever",
        "projections/runs/deferral.py",
        "newer is not None and not waiting.requeues",
        "newer is not None",
        (f"{REPLACED}::test_job_that_always_fails_is_sent_when_the_second_try_is_replaced",),
    ),
    Mutant(
        "alerts-failure-passes-to-a-far-run",
        "projections/runs/deferral.py",
        "if _due_at(state, newer) <= _deadline(failure):",
        "if True:",
        (f"{REPLACED}::test_each_failure_of_a_chain_has_its_own_day",),
    ),
    Mutant(
        "alerts-returning-fault-is-sent-at-once",
        "core/machine/alerts/holding.py",
        "HOLD_MS: Final = HOUR_MS",
        "HOLD_MS: Final = 0",
        FLAKY,
    ),
    Mutant(
        "alerts-usual-time-is-ignored",
        "core/machine/attention/pace.py",
        "usual_time.usual_ms(successes, since)",
        "0",
        HEALTHY,
    ),
    Mutant(
        "alerts-grace-lasts-two-due-times",
        "core/machine/attention/pace.py",
        "GRACE_INSTANTS: Final = 3",
        "GRACE_INSTANTS: Final = 2",
        MONTHS,
    ),
    Mutant(
        "alerts-doubled-failures-wait-an-hour",
        "core/machine/alerts/changes.py",
        "= HOUR_MS // 2",
        "= HOUR_MS",
        (f"{GROWING}::test_early_messages_are_half_an_hour_apart",),
    ),
    Mutant(
        "alerts-schedules-must-triple",
        "core/machine/alerts/growth.py",
        "2 * reported,",
        "3 * reported,",
        (f"{URGENCY}[second_schedule_fails-0]",),
    ),
    Mutant(
        "alerts-thirty-requests-must-fail",
        "core/machine/alerts/growth.py",
        "RUNS: Final = 10",
        "RUNS: Final = 30",
        (f"{URGENCY}[every_second_request_fails-0]",),
    ),
    Mutant(
        "alerts-count-is-forgotten-at-once",
        "core/machine/alerts/growth.py",
        "PEAK_KEPT_MS: Final = DAY_MS",
        "PEAK_KEPT_MS: Final = 0",
        (f"{GROWING}::test_count_is_kept_for_a_day_whatever_other_jobs_cause",),
    ),
    Mutant(
        "alerts-count-is-kept-for-two-days",
        "core/machine/alerts/growth.py",
        "PEAK_KEPT_MS: Final = DAY_MS",
        "PEAK_KEPT_MS: Final = 2 * DAY_MS",
        (f"{GROWING}::test_count_is_kept_for_a_day_whatever_other_jobs_cause",),
    ),
    Mutant(
        "alerts-returning-failure-waits-three-hours",
        "core/machine/alerts/holding.py",
        "= 2 * HOUR_MS",
        "= 3 * HOUR_MS",
        (f"{RETURNING}::test_it_waits_for_two_hours_at_most",),
    ),
    Mutant(
        "alerts-returning-failure-waits-for-no-run",
        "core/machine/alerts/holding.py",
        "= 2 * HOUR_MS",
        "= HOUR_MS",
        (f"{URGENCY}[hourly_job_fails_three_times_a_day-0]",),
    ),
    Mutant(
        "alerts-failure-with-catch-up-waits-for-the-next-time",
        "projections/work/missing.py",
        "next_chance=0 if under_way == total else END_OF_TIME",
        "next_chance=0",
        (f"{RETURNING}::test_it_is_sent_at_once_with_catch_up_since_the_next_time_does_not_replace_it",),
    ),
    Mutant(
        "alerts-schedule-in-two-hours-is-due-soon",
        "core/machine/alerts/holding.py",
        "missing.next_chance <= now_ms + HOLD_MS",
        "missing.next_chance <= now_ms + 2 * HOLD_MS",
        (f"{RETURNING}::test_it_is_sent_at_once_if_a_schedule_is_not_due_within_the_hour",),
    ),
    Mutant(
        "alerts-new-leader-ends-held-back-faults",
        "core/machine/alerts/changes.py",
        " and not (held and comparison.is_leader_new):",
        ":",
        (f"{HELD_BACK}::test_new_leader_does_not_end_a_held_back_fault_of_which_it_has_yet_to_hear",),
    ),
    Mutant(
        "alerts-pool-with-a-hold-is-stalled",
        "core/machine/attention/waits.py",
        "if isinstance(slots, str) and count_holds(state, slots) > 0:",
        "if False:",
        (f"{LATE_WORK}::test_run_is_not_late_while_it_waits_for_the_hold_on_a_slot_beside_a_worker",),
    ),
    Mutant(
        "alerts-lone-end-is-only-counted",
        "core/machine/alerts/messages.py",
        "(*entries(ended), *dropped)",
        "(*entries(ended if len(ended) > 1 else ()), *dropped)",
        (f"{RECEIVER}::test_end_of_a_lone_failure_must_be_named",),
    ),
    Mutant(
        "alerts-any-rare-schedule-ends-the-hold",
        "core/machine/alerts/holding.py",
        "    if missing.of_schedules:",
        "    if any(each.next_due > now_ms + HOLD_MS for each in state.schedules.of(fault.job)):\n"
        "        return 0\n"
        "    if missing.of_schedules:",
        (f"{RECEIVER}::test_failure_of_the_hourly_schedule_is_held_back_beside_a_rare_one",),
    ),
    Mutant(
        "alerts-fault-ends-although-a-step-has-missed-work",
        "core/machine/alerts/steps.py",
        "return has_schedules_changed and job in self.state.schedules.by_job",
        "return False",
        (f"{IN_STEPS}::test_edit_that_gives_the_schedule_a_new_id_does_not_end_its_fault",),
    ),
    Mutant(
        "alerts-fault-begins-with-work-that-is-gone",
        "core/machine/alerts/records.py",
        "return newest is not None and find_item(self._state, fault.job, newest.id) is None",
        "return False",
        (f"{IN_STEPS}::test_work_that_is_given_up_meanwhile_is_never_resolved",),
    ),
    Mutant(
        "alerts-every-nightly-failure-is-new",
        "core/machine/alerts/growth.py",
        "any(_is_first_failure(state, each) for each in unreported)",
        "True",
        (f"{GROWING}::test_work_that_fails_again_after_a_quiet_day_is_nothing_new",),
    ),
    Mutant(
        "alerts-warning-is-repeated",
        "core/machine/alerts/warning_notices.py",
        "warned = dict(state.faults.warned)",
        "warned = {}",
        (f"{WARNINGS}::test_neither_further_runs_nor_a_new_leader_repeat_it_and_the_fault_follows",),
    ),
    Mutant(
        "alerts-idle-leader-sleeps-through-a-warning",
        "core/machine/alerts/warning_notices.py",
        "min([forecast.changes_at, ",
        "min([inf, ",
        (f"{WARNINGS}::test_idle_leader_wakes_when_a_hung_run_can_no_longer_be_repeated_in_time",),
    ),
)
