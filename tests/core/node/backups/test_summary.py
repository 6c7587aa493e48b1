"""A backup is checked and replaced without being in memory as a whole."""

import io
import json
import tracemalloc

import pytest

from slimjobs.core.node.backups.document import UnusableBackup, document, head_of, read_head
from slimjobs.core.node.backups.folder import BackupFolder
from slimjobs.core.node.backups.reading import BackupSummary, read_summary
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.projections.schedules.backups import Backup, BackupSchedule


def backup(count, argument="x", index=7):
    plan = Plan("* * * * *", "UTC", Overrides(args=(argument,)))
    return Backup("c1", index, 1000, tuple(BackupSchedule(each.to_bytes(10), "fib", plan, 1) for each in range(count)))


def summary_of_whole(content):
    head = read_head(content)
    return BackupSummary(head.cluster, head.index, head.time, head.sha256, len(head.schedules))


def outcome(read, content):
    try:
        return read(content)
    except UnusableBackup as error:
        return str(error)


@pytest.mark.parametrize("count", [0, 1, 3])
def test_summary_matches_full_read_after_damage(count):
    intact = document(head_of(backup(count)))
    variants = [intact, intact + b"x", intact.replace(b"\n", b"\r\n"), json.dumps(json.loads(intact)).encode()]
    for at in range(len(intact)):
        variants += [intact[:at], intact[:at] + intact[at + 1 :], intact[:at] + b"," + intact[at + 1 :]]
    assert read_summary(io.BytesIO(intact)).count == count
    for content in variants:
        assert outcome(read_summary, io.BytesIO(content)) == outcome(summary_of_whole, content)


def test_large_backup_is_saved_in_little_memory(tmp_path):
    folder = BackupFolder(tmp_path)
    old, new = backup(500, "x" * 8000), backup(500, "y" * 8000, index=8)
    folder.save(head_of(old), None)
    tracemalloc.start()
    try:
        assert folder.save(head_of(new), None) == ""
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert folder.file.read_bytes() == document(head_of(new))
    assert peak < 400_000
