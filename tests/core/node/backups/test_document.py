"""The document of a backup: it is read back as written, people can read it, and damaged ones are refused."""

from __future__ import annotations

import json
import random

import msgspec
import pytest

from slimjobs.core.node.backups.document import (
    FORMAT,
    BackupHead,
    UnusableBackup,
    checksum,
    document,
    head_of,
    read,
    read_head,
)
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides, Resources, RestartPolicy
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, Plan, ScheduleId, schedule_id_text
from slimjobs.projections.schedules.backups import Backup, BackupSchedule

ID = ScheduleId(b"schedule-1")
EVERYTHING = Overrides(
    args=("--n", "9 \u2603", ""),
    image="registry.local/fib:2",
    resources=Resources({"cpu": "100m"}, {"cpu": "1", "memory": "64Mi"}),
    environments=(
        EnvironmentVariable("PLAIN", "a=b"),
        EnvironmentVariable("EMPTY", ""),
        EnvironmentVariable("SECRET", value_from=b'{"secretKeyRef":{"key":"k","name":"s","optional":true}}'),
    ),
    depends_on=("db", "cache"),
    backoff_limit=0,
    ttl_seconds_after_finished=7,
    restart_policy=RestartPolicy.ON_FAILURE,
)
FULL = BackupSchedule(
    ID,
    "fib",
    Plan("*/5 8-18 * * MON-FRI", "Europe/Berlin", EVERYTHING, ConcurrencyPolicy.REPLACE, 30),
    next_due=1_700_000_100_000,
    last_fired=1_699_999_800_000,
    paused_since=1_700_000_000_000,
)
PLAIN = BackupSchedule(ScheduleId(b"schedule-2"), "web", Plan("@daily", "UTC"), next_due=1_700_006_400_000)
BACKUP = Backup("c1", 77, 1_700_000_000_500, (FULL, PLAIN))


def lines_of(head: BackupHead) -> list[str]:
    return document(head).decode().splitlines()


def test_backup_round_trips() -> None:
    assert read(read_head(document(head_of(BACKUP)))) == BACKUP
    assert read(read_head(b"\xef\xbb\xbf" + document(head_of(BACKUP)))) == BACKUP  # as editors of Windows save it


def test_all_overrides_round_trip() -> None:
    rng = random.Random(1)
    fields = EVERYTHING.__struct_fields__
    for _ in range(200):
        kept = {field: getattr(EVERYTHING, field) for field in fields if rng.random() < 0.5}
        plan = msgspec.structs.replace(FULL.plan, overrides=Overrides(**kept))
        backup = Backup("c1", 1, 2, (msgspec.structs.replace(FULL, plan=plan),))
        assert read(read_head(document(head_of(backup)))) == backup


def test_document_has_one_schedule_per_line() -> None:
    head = head_of(BACKUP)
    message = json.loads(document(head))
    assert list(message) == ["Format", "Cluster", "Index", "Time", "Sha256", "Schedules"]
    assert message["Schedules"][1] == {
        "Id": schedule_id_text(PLAIN.schedule),
        "Job": "web",
        "Schedule": "@daily",
        "TimeZone": "UTC",
        "ConcurrencyPolicy": "Allow",
        "StartingDeadlineSeconds": 200,
        "NextDue": 1_700_006_400_000,
    }
    assert sum(line.startswith('{"Id"') for line in lines_of(head)) == 2


def test_empty_backup_is_valid() -> None:
    nothing = Backup("c1", 3, 4, ())
    assert read(read_head(document(head_of(nothing)))) == nothing


@pytest.mark.parametrize("at", range(0, 1200, 37))
def test_changed_byte_is_detected(at: int) -> None:
    content = bytearray(document(head_of(BACKUP)))
    at %= len(content)
    content[at] ^= 1
    try:
        head = read_head(bytes(content))
    except UnusableBackup:
        return
    # The checksum covers only the schedules. The rest says whose backup it is, which the callers compare.
    assert head.schedules == [*head_of(BACKUP).schedules]


@pytest.mark.parametrize("length", [0, 1, 50, 400, -2])
def test_truncated_backup_is_refused(length: int) -> None:
    with pytest.raises(UnusableBackup, match="not a backup of schedules"):
        read_head(document(head_of(BACKUP))[:length])


@pytest.mark.parametrize(
    "content", [b"[]", b"null", b'{"ScheduleJob:fib": {"id": 1}}', b"\xff\xfe", b"{" * 10_000, b'{"Format": "one"}']
)
def test_other_content_is_refused(content: bytes) -> None:
    with pytest.raises(UnusableBackup, match="not a backup of schedules"):
        read_head(content)


@pytest.mark.parametrize("changes", [{}, {"NewKey": 1}, {"Schedules": {"another": "shape"}}])
def test_newer_format_is_refused(changes: dict[str, object]) -> None:
    newer = {**json.loads(document(head_of(BACKUP))), "Format": FORMAT + 1, **changes}
    expected = f"its format is {FORMAT + 1}, but this version reads only up to {FORMAT}: use a later version"
    with pytest.raises(UnusableBackup, match=expected):
        read_head(json.dumps(newer).encode())


def test_deep_nesting_is_refused() -> None:
    with pytest.raises(UnusableBackup, match="not a backup of schedules"):
        read_head(b'{"Format": 1, "Unknown": ' + b"[" * 200_000)


def test_older_format_is_read(monkeypatch: pytest.MonkeyPatch) -> None:
    older = document(head_of(BACKUP))
    monkeypatch.setattr("slimjobs.core.node.backups.document.FORMAT", FORMAT + 1)
    assert read(read_head(older)) == BACKUP


@pytest.mark.parametrize("number", [0, -1])
def test_format_below_one_is_refused(number: int) -> None:
    with pytest.raises(UnusableBackup, match=r"not a backup of schedules: .*>= 1.*Format"):
        read_head(document(msgspec.structs.replace(head_of(BACKUP), format=number)))


def test_edited_backup_needs_the_edited_flag() -> None:
    content = document(head_of(BACKUP)).replace(b'"Job":"web"', b'"Job":"www"')
    with pytest.raises(UnusableBackup, match="damaged or was edited"):
        read_head(content)
    assert [each.job for each in read(read_head(content, edited=True)).schedules] == ["fib", "www"]


def test_all_schedule_errors_are_reported() -> None:
    schedules = [
        b'{"Id":"short","Job":"web","Schedule":"@daily","TimeZone":"UTC"}',
        b'{"Id":"aaaaaaaaaaaaaaaa","Job":"No Name","Schedule":"61 * * * *","NextDue":"soon"}',
        b'{"Id":"aaaaaaaaaaaaaaaa","Job":"web","Schedule":"@daily"}',
        b'{"Id":"aaaaaaaaaaaaaaaa","Job":"web","Schedule":"@daily","Image":3}',
    ]
    raw = [msgspec.Raw(each) for each in schedules]
    with pytest.raises(UnusableBackup) as refused:
        read(BackupHead(1, "c1", 1, 1, checksum(raw), raw))
    message = str(refused.value)
    for problem in ("$.Schedules[0].Id: expected an id", "$.Schedules[1].Job", "$.Schedules[1].Schedule", "NextDue"):
        assert problem in message
    assert "$.Schedules[3]: the id aaaaaaaaaaaaaaaa is given twice" in message
    assert "$.Schedules[3].Image" in message


def test_duplicate_key_names_its_schedule():
    raw = [msgspec.Raw(b'{"Id":"aaaaaaaaaaaaaaaa","Job":"web","Job":"web","Schedule":"@daily"}')]
    with pytest.raises(UnusableBackup, match=r"^\$\.Schedules\[0\]\.Job: the key is given twice"):
        read(BackupHead(1, "c1", 1, 1, checksum(raw), raw))


def test_administrator_and_alias_are_read_back() -> None:
    named = msgspec.structs.replace(PLAIN, administrator="alice")
    aliased = msgspec.structs.replace(named, schedule=id_of_alias("web", "acme"), alias="acme")
    backups = [msgspec.structs.replace(BACKUP, schedules=(each,)) for each in (PLAIN, named, aliased)]
    assert [read(read_head(document(head_of(each)))) for each in backups] == backups


def test_id_follows_an_edited_job_or_alias() -> None:
    aliased = msgspec.structs.replace(PLAIN, schedule=id_of_alias("web", "acme"), alias="acme")
    written = document(head_of(msgspec.structs.replace(BACKUP, schedules=(aliased,))))
    [moved] = read(read_head(written.replace(b'"web"', b'"shop"'), edited=True)).schedules
    assert moved.schedule == id_of_alias("shop", "acme")
    with pytest.raises(UnusableBackup, match=r"Schedules\[0\].Alias: .*an alias has up to 128"):
        read(read_head(written.replace(b'"acme"', b'"a/b"'), edited=True))


@pytest.mark.parametrize("bound", [{"not_before": "2030-01-01"}, {"not_after": "2030-01-31T08:00:00+01:00"}])
def test_bounds_are_read_back(bound: dict[str, str]) -> None:
    bounded = msgspec.structs.replace(PLAIN, plan=msgspec.structs.replace(PLAIN.plan, **bound))
    backup = Backup("c1", 1, 2, (FULL, bounded))
    assert read(read_head(document(head_of(backup)))) == backup
