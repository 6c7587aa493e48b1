"""Decides what happens to the backup in the folder when the schedules are checked: write, leave, or set aside.

    the folder has                               the log has schedules         the log has none
    nothing                                      write                         leave
    this cluster's backup, of a later index      leave: this node is behind    leave
    this cluster's backup                        write if it differs           write if it differs: they were removed
    the one that this cluster was restored from  write                         write
    another cluster's, or an unreadable file     set aside, then write         leave, and report it
    SlimFaas', if it is empty                    set aside, then write         leave
    SlimFaas', and one was restored              set aside, then write         set aside, then write

Pauses and limits of queues count as schedules here. While the log still waits for the backup with which it was founded,
nothing is written.
"""

from __future__ import annotations

import enum

from slimjobs.core.node.backups.document import BackupHead
from slimjobs.core.node.backups.reading import BackupSummary
from slimjobs.eventlog.events.schedules import SLIMFAAS, BackupRestored


class BackupAction(enum.Enum):
    """What to do about the backup in a folder."""

    LEAVE = "leave it"
    WRITE = "write"
    SET_ASIDE = "keep it under another name, and write"
    REFUSE = "leave a foreign backup, and report it"


def next_action(
    own: BackupHead, restored: BackupRestored | None, found: BackupHead | BackupSummary | None, *, exists: bool
) -> BackupAction:
    """The action for the log's `own` schedules. `found` is the backup in the folder; None if it cannot be read."""
    if not exists:
        return BackupAction.WRITE if own.count else BackupAction.LEAVE
    if found is not None and found.cluster == SLIMFAAS:  # keep it: a restore omits its ids and invalid entries
        if own.count or (restored is not None and restored.cluster == SLIMFAAS):
            return BackupAction.SET_ASIDE
        is_empty = isinstance(found, BackupSummary) and not (found.count or found.errors)
        return BackupAction.LEAVE if is_empty else BackupAction.REFUSE
    was_restored = found and restored and found.cluster == restored.cluster and found.index <= restored.index
    if found is None or not (found.cluster == own.cluster or was_restored):
        return BackupAction.SET_ASIDE if own.count else BackupAction.REFUSE
    is_current = found.sha256 == own.sha256 and found.time <= own.time  # a later time is from before a clock reset
    if found.cluster == own.cluster and (found.index > own.index or is_current):
        return BackupAction.LEAVE
    return BackupAction.WRITE
