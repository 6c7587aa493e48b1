"""Mutants of notifications: sent too early, taken for delivered although they failed, or about the wrong lapse."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

NOTIFIER: Final = "core/machine/leader/notifier.py"
HEALTH: Final = "projections/notifications/health.py"
RECEIVERS: Final = "core/decide/runs/receivers.py"
RECEIVER_TESTS: Final = "core/machine/test_receiving_jobs.py"
OVERDUE_TESTS: Final = "core/machine/test_overdue_jobs.py"
TESTS: Final = "core/machine/test_notifications.py"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "notification-is-sent-before-its-commit",
        NOTIFIER,
        "if notification.index <= self._journal.applied_index:",
        "if notification.index:",
        (f"{TESTS}::test_notification_waits_for_commit",),
    ),
    Mutant(
        "failed-notification-counts-as-delivered",
        NOTIFIER,
        "        if not ended.error:",
        "        if not ended.retry_after_seconds:",
        (f"{TESTS}::test_dead_receiver_backs_off_and_recovers",),
    ),
    Mutant(
        "notification-overtakes-its-output",
        NOTIFIER,
        "chain(complete, due)",
        "chain(untried, due)",
        (f"{TESTS}::test_notification_waits_until_its_output_is_committed",),
    ),
    Mutant(
        "run-of-a-notification-is-trusted",
        RECEIVERS,
        "return delivered, *owned",
        "return delivered, *decision.events",
        (f"{RECEIVER_TESTS}::test_pods_are_untrusted_and_get_literal_values_in_every_try",),
    ),
    Mutant(
        "receiver-exceeds-its-share",
        NOTIFIER,
        "if self._is_held(receiver) or now.monotonic_ns",
        "if now.monotonic_ns",
        (f"{RECEIVER_TESTS}::test_hanging_receiver_leaves_room_for_others_and_loses_nothing[bytes-job]",),
    ),
    Mutant(
        "caller-forges-a-notification",
        "core/decide/table.py",
        "return _unless_forged(decision, command.runs, command.rights, ctx)",
        "return decision",
        (f"{RECEIVER_TESTS}::test_callers_cannot_forge_a_notification[trigger]",),
    ),
    Mutant(
        "reload-repeats-an-overdue-event",
        HEALTH,
        "overdue_since=health.deadline if goes_on else -1",
        "overdue_since=-1",
        (f"{OVERDUE_TESTS}::test_count_starts_with_the_key_and_outlasts_reloads",),
    ),
    Mutant(
        "success-does-not-move-the-deadline",
        HEALTH,
        "return max(self.last_success, self.expected_since)",
        "return self.expected_since",
        (f"{OVERDUE_TESTS}::test_each_lapse_has_one_event_and_one_recovery",),
    ),
    Mutant(
        "every-failure-is-the-first",
        "projections/notifications/run_folds.py",
        " in wanted and run.job not in before.failing",
        " in wanted",
        (f"{OVERDUE_TESTS}::test_entry_gets_the_recovery_of_what_it_reports",),
    ),
)
