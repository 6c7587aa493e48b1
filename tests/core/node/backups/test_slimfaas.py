"""SlimFaas' backup of schedules.

No .NET program wrote the samples. They are assembled here from MemoryPack's wire format specification (its README), in
the member order of `ScheduleCreateJob`, `EnvVarInput` and `CreateJobResources` in SlimFaas' source.
"""

import json
import os

import pytest

from slimjobs.core.node.backups.document import UnusableBackup, errors_of, head_of, read
from slimjobs.core.node.backups.folder import BackupFolder
from slimjobs.core.node.backups.reading import read_any
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides, Resources, RestartPolicy
from slimjobs.eventlog.events.schedules import SLIMFAAS, BackupRestored
from slimjobs.projections.schedules.backups import Backup
from tests.core.node.backups.support.slimfaas import (
    DAILY,
    NULL,
    NULL_OBJECT,
    backup_file,
    integer,
    items,
    members,
    text,
)

NOW = 1_800_000_000_000


def converted(*entries):
    head = read_any(backup_file(*entries), NOW)
    return read(head).schedules, errors_of(head)


def test_unset_fields_override_nothing():
    [schedule], errors = converted(DAILY)
    assert (schedule.job, schedule.plan.expression, schedule.plan.time_zone) == ("report", "0 0 * * *", "UTC")
    assert (schedule.plan.overrides, schedule.next_due, schedule.author) == (Overrides(args=("42",)), NOW + 1, None)
    assert errors == ()


def test_every_field_is_converted():
    secret = members(text("URL"), text(""), members(text("db"), text("url")), *[NULL_OBJECT] * 3)
    cpus = members(text("CPUS"), NULL, *[NULL_OBJECT] * 3, members(text(""), text("limits.cpu"), text("")))
    resources = members(items(text("cpu") + text("200m")), NULL)
    utf16 = integer(2) + "é!".encode("utf-16-le")
    first = text("*/5 * * * *"), items(text("😀"), utf16), text("app:2"), integer(3), integer(600), text("OnFailure")
    entry = members(*first, resources, items(secret, cpus), items(text("db")), text("Europe/Paris"))
    [schedule], _ = converted(entry)
    assert schedule.plan.time_zone == "Europe/Paris"
    assert schedule.plan.overrides == Overrides(
        image="app:2",
        args=("😀", "é!"),
        resources=Resources({"cpu": "200m"}, {}),
        environments=(
            EnvironmentVariable("URL", None, b'{"secretKeyRef":{"key":"url","name":"db"}}'),
            EnvironmentVariable("CPUS", None, b'{"resourceFieldRef":{"resource":"limits.cpu"}}'),
        ),
        depends_on=("db",),
        backoff_limit=3,
        ttl_seconds_after_finished=600,
        restart_policy=RestartPolicy.ON_FAILURE,
    )


def test_ids_are_stable_and_distinct():
    first, again = ([each.schedule for each in converted(DAILY, DAILY)[0]] for _ in range(2))
    assert first == again
    assert len(set(first)) == 2


@pytest.mark.parametrize(
    ("entry", "reason"),
    [
        (DAILY + b"\0", "1 bytes follow"),
        (b"\x0b" + DAILY[1:], "11 members"),
        (NULL_OBJECT, "it is null"),
        (members(text("0 0 * * *"), integer(2**31 - 1)), "cannot have 2147483647 items"),
        (members(integer(~2) + integer(2) + b"\xff\xfe"), "not valid utf-8"),
        (members(integer(~2) + integer(3) + b"ab"), "declared length"),
        (members(text("61 * * * *")), "$.Schedule"),
        ("not base64!", "base64"),
        (7, "base64"),
    ],
)
def test_invalid_entry_is_named_and_others_are_kept(entry, reason):
    schedules, [error] = converted(DAILY, entry)
    assert len(schedules) == 1
    assert error.startswith("ScheduleJob:report guid-1: ")
    assert reason in error


def test_every_truncation_is_an_error():
    schedules, errors = converted(*(DAILY[:length] for length in range(len(DAILY))))
    assert (schedules, len(errors)) == ((), len(DAILY))


def test_damaged_file_is_refused():
    with pytest.raises(UnusableBackup, match="not a valid backup of SlimFaas"):
        read_any(backup_file(DAILY)[:-2], NOW)


@pytest.mark.parametrize("restored", [None, BackupRestored(SLIMFAAS, 0, 1)])
def test_file_is_kept_whether_restored_or_not(tmp_path, restored):
    folder, content = BackupFolder(tmp_path), backup_file(DAILY, NULL_OBJECT)
    folder.file.write_bytes(content)
    os.utime(folder.file, (1000, 1000))
    assert (folder.summary().time, folder.load().time) == (1_000_000, 1_000_000)
    problem = folder.save(head_of(Backup("ours", 5, NOW, ())), restored)
    assert content in [file.read_bytes() for file in tmp_path.iterdir()]
    if restored:
        assert (problem, json.loads(folder.file.read_bytes())["Cluster"]) == ("", "ours")
    else:
        assert "1 valid schedule," in problem
        assert "guid-1: it is null" in problem


def test_empty_file_is_no_problem(tmp_path):
    folder = BackupFolder(tmp_path)
    folder.file.write_bytes(b'{"Hashsets":{}}')
    assert folder.save(head_of(Backup("ours", 5, NOW, ())), None) == ""
    assert folder.file.read_bytes() == b'{"Hashsets":{}}'
