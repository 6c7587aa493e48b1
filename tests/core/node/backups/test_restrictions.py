"""The backup of schedules also has the pauses and limits of queues, from event level 3 on."""

import io
import json

import msgspec
import pytest

from slimjobs.core.decide.commands import RestoreBackup
from slimjobs.core.decide.runs.restrictions import DEFINITION_WAIT_MS, end_due_restrictions, next_restriction_end
from slimjobs.core.decide.schedules.restore import decide_restore
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.node.backups.document import UnusableBackup, document, head_of, read, read_head, split
from slimjobs.core.node.backups.folder import BackupFolder
from slimjobs.core.node.backups.reading import read_summary
from slimjobs.core.node.backups.task import restorable_backup
from slimjobs.eventlog.events.cluster import ClusterFounded, DefinitionDeclared, LevelRaised
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.queues import PoolPaused, QueueLimitChanged, QueuePaused, QueueResumed
from slimjobs.eventlog.events.record import Record, encode_record
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.projections.fold import apply
from slimjobs.projections.schedules.backups import Backup, BackupSchedule, backup_of
from slimjobs.projections.state import State

AT = 1_800_000_000_000
PAUSE = QueuePaused("mail", None, 'the "relay" is down \u2603')
LIMIT = QueueLimitChanged("report", 2, AT + 3_600_000)
SCHEDULE = BackupSchedule(b"schedule-1", "mail", Plan("@daily", "UTC"), AT + 86_400_000)
BACKUP = Backup("old", 7, AT, (SCHEDULE,), (PAUSE, LIMIT))


def write(state, *events):
    record = Record(AT, "test", events)
    apply(state, state.index + 1, encode_record(record), record)
    return state


def declared(number, job):
    return DefinitionDeclared(number, job, Source.CONFIGURATION, Definition(number_parallel_job=5))


def cluster(level=3):
    return write(State(), ClusterFounded("new"), LevelRaised(level), declared(1, "mail"), declared(2, "report"))


def restore(state, backup, at=AT):
    events = decide_restore(state, RestoreBackup(backup), TimetableCache(), at).events
    write(state, *events)
    return events


@pytest.mark.parametrize("schedules", [(), (SCHEDULE,)])
def test_document_has_restrictions(schedules):
    backup = msgspec.structs.replace(BACKUP, schedules=schedules)
    content = document(head_of(backup))
    assert read(read_head(content)) == backup
    assert read(read_head(json.dumps(json.loads(content), indent=2).encode())) == backup
    assert json.loads(content)["Queues"] == [
        {"Job": "mail", "Reason": PAUSE.note},
        {"Job": "report", "Limit": 2, "Until": LIMIT.until_ms},
    ]
    summary = read_summary(io.BytesIO(content))
    assert (summary.sha256, summary.count) == (head_of(backup).sha256, 2 + len(schedules))


def test_checksum_covers_restrictions():
    content = document(head_of(BACKUP)).replace(b'"Limit":2', b'"Limit":0')
    with pytest.raises(UnusableBackup, match="Sha256"):
        read_summary(io.BytesIO(content))
    with pytest.raises(UnusableBackup, match=r"\$\.Queues\[1\]\.Limit"):
        read(read_head(content, edited=True))


def test_backup_without_restrictions_has_no_queues():
    written = json.loads(document(head_of(backup_of(cluster(3)))))
    assert written["Format"] == 11
    assert list(written) == ["Format", "Cluster", "Index", "Time", "Sha256", "Schedules"]


def test_first_part_has_the_restrictions():
    schedules = tuple(msgspec.structs.replace(SCHEDULE, schedule=b"%010d" % number) for number in range(500))
    parts = split(head_of(msgspec.structs.replace(BACKUP, schedules=schedules)))
    assert [read(read_head(document(part))).restrictions for part in parts] == [(PAUSE, LIMIT), ()]


def test_restrictions_alone_are_backed_up_and_removed(tmp_path):
    state, folder = write(cluster(), PAUSE), BackupFolder(tmp_path)
    assert folder.save(head_of(backup_of(state)), None) == ""
    assert (read(folder.load()).restrictions, restorable_backup(folder).cluster) == ((PAUSE,), "new")
    assert folder.save(head_of(backup_of(write(state, QueueResumed("mail")))), None) == ""
    assert read(folder.load()).restrictions == ()


def test_restore_adds_only_missing_restrictions():
    own = QueuePaused("mail", None, "another reason")
    state = write(cluster(), own)
    restore(state, BACKUP)
    assert backup_of(state).restrictions == (own, LIMIT)
    assert restore(state, BACKUP) == ()


def test_restore_omits_restrictions_that_are_over():
    state = cluster()
    restore(state, BACKUP, LIMIT.until_ms)
    assert backup_of(state).restrictions == (PAUSE,)


def test_restored_pause_waits_for_its_definition():
    state = cluster()
    restore(state, Backup("old", 7, AT, (), (QueuePaused("discovered"), QueuePaused("gone"))))
    assert end_due_restrictions(state, AT + DEFINITION_WAIT_MS - 1) == ()
    write(state, declared(3, "discovered"))
    assert state.queues["discovered"].is_paused
    assert next_restriction_end(state) == AT + DEFINITION_WAIT_MS
    assert end_due_restrictions(state, AT + DEFINITION_WAIT_MS) == (QueueResumed("gone"),)


def test_pause_of_a_pool_is_restored_once():
    pause = PoolPaused("db", AT + 1000, "upgrade")
    backup, state = read(read_head(document(head_of(backup_of(write(cluster(), pause)))))), cluster()
    assert pause not in restore(cluster(), backup, AT + 1000)
    assert pause in restore(state, backup)
    assert restore(state, backup) == ()
