"""The folder of backups: what is overwritten, what is kept under another name, and what is refused. Nothing is lost."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from slimjobs.core.node.backups.document import BackupHead, UnusableBackup, document, head_of, read_head
from slimjobs.core.node.backups.folder import NAME, BackupFolder
from slimjobs.core.node.backups.policy import BackupAction, next_action
from slimjobs.eventlog.events.schedules import BackupRestored, Plan, ScheduleId
from slimjobs.projections.schedules.backups import Backup, BackupSchedule


def make_backup(*due: int, cluster: str = "ours", index: int = 10) -> BackupHead:
    daily = Plan("@daily", "UTC")
    schedules = tuple(BackupSchedule(ScheduleId(bytes([each]) * 10), "fib", daily, each) for each in due)
    return read_head(document(head_of(Backup(cluster, index, 1000 * index, schedules))))


NOTHING, SOME, OTHERS = make_backup(), make_backup(1, 2), make_backup(3)
RESTORED = BackupRestored("older", 10, 1)


@pytest.mark.parametrize(
    ("own", "restored", "found", "action"),
    [
        (SOME, None, None, BackupAction.WRITE),
        (NOTHING, None, None, BackupAction.LEAVE),
        (SOME, None, make_backup(3, index=9), BackupAction.WRITE),
        (NOTHING, None, make_backup(3, index=9), BackupAction.WRITE),  # this cluster itself removed the schedule
        (SOME, None, make_backup(1, 2, index=9), BackupAction.LEAVE),  # nothing has changed
        (SOME, None, make_backup(3, index=11), BackupAction.LEAVE),  # this node is behind
        (NOTHING, None, make_backup(3, index=11), BackupAction.LEAVE),
        (SOME, RESTORED, make_backup(3, cluster="older"), BackupAction.WRITE),
        (
            SOME,
            RESTORED,
            make_backup(1, 2, cluster="older"),
            BackupAction.WRITE,
        ),  # the same schedules, but now of this cluster
        (NOTHING, RESTORED, make_backup(3, cluster="older"), BackupAction.WRITE),
        (
            SOME,
            RESTORED,
            make_backup(3, cluster="older", index=11),
            BackupAction.SET_ASIDE,
        ),  # newer than what was restored
        (NOTHING, RESTORED, make_backup(3, cluster="older", index=11), BackupAction.REFUSE),
        (SOME, None, make_backup(3, cluster="another"), BackupAction.SET_ASIDE),
        (NOTHING, None, make_backup(3, cluster="another"), BackupAction.REFUSE),
    ],
)
def test_next_action_table(
    own: BackupHead, restored: BackupRestored | None, found: BackupHead | None, action: BackupAction
) -> None:
    assert next_action(own, restored, found, exists=found is not None) is action


def test_backup_is_rewritten_after_clock_reset():
    ahead = msgspec.structs.replace(make_backup(1, 2, index=9), time=SOME.time + 1)
    assert next_action(SOME, None, ahead, exists=True) is BackupAction.WRITE


def test_unreadable_file_is_never_overwritten() -> None:
    assert next_action(SOME, None, None, exists=True) is BackupAction.SET_ASIDE
    assert next_action(NOTHING, None, None, exists=True) is BackupAction.REFUSE


def test_backup_is_written_only_when_changed(tmp_path: Path) -> None:
    folder = BackupFolder(tmp_path / "made" / "when needed")
    assert folder.load() is None
    assert folder.save(SOME, None) == ""
    assert folder.load() == SOME
    before = folder.file.stat()
    assert folder.save(make_backup(1, 2, index=20), None) == ""
    assert folder.file.stat() == before
    assert folder.save(make_backup(1, index=30), None) == ""
    assert folder.load() == make_backup(1, index=30)
    assert [each.name for each in folder.file.parent.iterdir()] == [NAME]


def test_backup_is_readable_by_owner_only(tmp_path: Path) -> None:
    BackupFolder(tmp_path).save(SOME, None)
    assert (tmp_path / NAME).stat().st_mode & 0o777 == 0o600


def test_partial_file_is_ignored(tmp_path: Path) -> None:
    folder = BackupFolder(tmp_path)
    (tmp_path / f".{NAME}.new").write_bytes(document(SOME)[:100])
    assert folder.load() is None
    assert folder.save(SOME, None) == ""
    assert folder.load() == SOME


@pytest.mark.parametrize("content", [document(make_backup(7, cluster="another")), b'{"some other":"service"}', b""])
def test_foreign_backup_is_set_aside(tmp_path: Path, content: bytes) -> None:
    (tmp_path / NAME).write_bytes(content)
    folder = BackupFolder(tmp_path)
    assert "is not overwritten" in folder.save(NOTHING, None)
    assert (tmp_path / NAME).read_bytes() == content
    assert folder.save(SOME, None) == ""
    [kept] = tmp_path.glob(f"{NAME}.kept-*")
    assert kept.read_bytes() == content
    assert folder.load() == SOME


def test_unwritable_folder_is_reported(tmp_path: Path) -> None:
    (tmp_path / "a file").touch()
    folder = BackupFolder(tmp_path / "a file")
    with pytest.raises(UnusableBackup, match="it cannot be read: Not a directory"):
        folder.load()
    assert "cannot back up the schedules" in folder.save(SOME, None)


def test_damaged_backup_is_refused_with_cause(tmp_path: Path) -> None:
    folder = BackupFolder(tmp_path)
    damaged = msgspec.structs.replace(SOME, sha256=OTHERS.sha256)
    (tmp_path / NAME).write_bytes(document(damaged))
    with pytest.raises(UnusableBackup, match="do not match its Sha256"):
        folder.load()
