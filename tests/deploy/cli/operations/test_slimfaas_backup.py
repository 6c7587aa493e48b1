"""A real node takes over the volumes and the schedules of SlimFaas."""

import os

import pytest

from slimjobs.core.node.backups.folder import NAME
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
from tests.deploy.cli.support.backups import REPORT, backed_up, problems, schedules
from tests.support.clusters import Cluster
from tests.support.nodes import configuration, node, slimjobs

pytestmark = pytest.mark.slow

DEFAULTS = NULL, text(""), integer(1), integer(60), text("Never")
TOO_LARGE = members(text("0 1 * * *"), *DEFAULTS, members(items(text("cpu") + text("2")), NULL), NULL, NULL)
CONTENT = backup_file(DAILY, NULL_OBJECT, TOO_LARGE)


def test_cold_start_restores_and_keeps_the_files(tmp_path):
    folder, old_log = tmp_path / "backup", tmp_path / "data" / "slimfaas-0" / "0"
    for file, content in ((folder / NAME, CONTENT), (old_log, b"its Raft log")):
        file.parent.mkdir(parents=True)
        file.write_bytes(content)
    settings = {"SlimData__BackupDirectory": str(folder), "SlimData__BackupIntervalSeconds": "0.1"}
    with node(tmp_path / "data", REPORT, **settings) as running:
        running.until(lambda: len(schedules(running)) == 2, "they are restored")
        running.until(lambda: b"Hashsets" not in (folder / NAME).read_bytes(), "they are backed up")
        restored = schedules(running)
        assert backed_up(folder) == set(restored)
        assert all(each["NextExecutionTimestamp"] > 0 for each in restored.values())
        running.until(lambda: len(problems(running)) == 2, "both problems are reported")
        refused, left_out = problems(running)
        assert "were not restored: ScheduleJob:report guid-1: it is null" in left_out
        assert "cannot fire" in refused
        assert "resource 'cpu' is not in the job's definition" in refused
    assert [each.read_bytes() for each in folder.glob(f"{NAME}.kept-*")] == [CONTENT]
    assert old_log.read_bytes() == b"its Raft log"


def test_command_and_route_name_invalid_entries(tmp_path):
    (file := tmp_path / NAME).write_bytes(CONTENT)
    with node(tmp_path / "data", REPORT) as running:
        result = slimjobs("restore", str(file), "--url", running.url)
        assert (result.returncode, result.stdout.startswith("2 schedules restored")) == (1, True)
        assert "guid-1: it is null" in result.stderr
        again = running.client.request("POST", "/cluster/restore", CONTENT).body
        assert again == {"Restored": 0, "Known": 2, "Errors": ["ScheduleJob:report guid-1: it is null"]}
        assert slimjobs("backup", str(file), "--directory", str(tmp_path / "data")).returncode == 1
    assert file.read_bytes() == CONTENT


def test_other_times_than_in_slimfaas_are_named(tmp_path):
    content, words = backup_file(members(text("0 0 * * 1-7"), *DEFAULTS, NULL_OBJECT, NULL, NULL)), "fires on Sundays"
    (file := tmp_path / "copy.json").write_bytes(content)
    (tmp_path / NAME).write_bytes(content)
    with node(tmp_path / "data", REPORT, SlimData__BackupDirectory=str(tmp_path)) as running:
        running.expect_log("a restored schedule", warning=words)
        result = slimjobs("restore", str(file), "--url", running.url)
        assert (result.returncode, words in result.stderr) == (0, True)
        assert words in running.client.request("POST", "/cluster/restore", content).body["Warnings"][0]


def test_cluster_restores_the_file_that_was_modified_last(tmp_path):
    settings = {"SlimFaas__JobsConfiguration": configuration(REPORT), "SlimData__BackupIntervalSeconds": "0.1"}
    with Cluster(tmp_path, settings) as running:
        files = {}
        for count, member in enumerate(running, 1):
            file = tmp_path / f"backup of {member.name}" / NAME
            file.parent.mkdir()
            files[file] = backup_file(*[DAILY] * count)
            file.write_bytes(files[file])
            os.utime(file, (0, 2000 if count == 2 else 1000))
            member.settings["SlimData__BackupDirectory"] = str(file.parent)
        running.start().ready()
        running.until(lambda: all(b"Hashsets" not in file.read_bytes() for file in files), "every node has backed up")
        for file, content in files.items():
            assert len(backed_up(file.parent)) == 2
            assert [each.read_bytes() for each in file.parent.glob(f"{NAME}.kept-*")] == [content]
