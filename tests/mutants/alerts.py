"""Mutants of the rules for alerts, which the months of mishaps must find."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

MONTHS: Final = ("simulation/months/test_months.py::test_faults_and_remedies_agree_with_the_judge[0]",)
FLAKY: Final = ("simulation/months/test_months.py::test_flaky_job_causes_at_most_four_messages_a_day[0]",)
HEALTHY: Final = ("simulation/months/test_months.py::test_healthy_months_send_nothing[0]",)

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "alerts-new-notice-waits-for-the-reminder",
        "core/machine/alerts/changes.py",
        "EARLY_REMINDER_MS: Final = HOUR_MS // 2",
        "EARLY_REMINDER_MS: Final = REMINDER_MS",
        MONTHS,
    ),
    Mutant(
        "alerts-success-with-other-input-resolves",
        "projections/notifications/undone_folds.py",
        "bool(undone.input) and undone.input == self.work.input",
        "True",
        MONTHS,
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
)
