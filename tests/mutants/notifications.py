"""Mutants of notifications: sent for a record that may be lost, or taken for delivered although they failed."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

NOTIFIER: Final = "core/machine/leader/notifier.py"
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
)
