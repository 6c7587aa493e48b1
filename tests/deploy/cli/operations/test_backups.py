"""Backups of a real node and a real cluster: after the loss of every volume with a log, the schedules are restored."""

from __future__ import annotations

import json
import os
import shutil
import time
from collections.abc import Mapping
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest

from slimjobs.client import RequestRefused
from slimjobs.core.node.backups.document import document, head_of
from slimjobs.core.node.backups.folder import NAME
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.schedules import Plan, ScheduleId
from slimjobs.projections.schedules.backups import Backup, BackupSchedule
from tests.deploy.cli.support.backups import REPORT, backed_up, problems, schedules
from tests.deploy.cli.support.schedules import NOT_DUE
from tests.support.clusters import NAMES, Cluster
from tests.support.nodes import Node, configuration, node, slimjobs
from tests.support.ports import free_port
from tests.support.processes import copy_while_paused


@pytest.fixture
def backup_settings(tmp_path: Path) -> Mapping[str, str]:
    return {"SlimData__BackupDirectory": str(tmp_path / "backup"), "SlimData__BackupIntervalSeconds": "0.1"}


def add(running: Node, expression: str, **more: Any) -> str:
    body = {"Schedule": expression, **more}
    created: str = running.client.request("POST", "/job-schedules/report", body).body["Id"]
    return created


@pytest.mark.slow
def test_schedules_are_restored_after_log_loss(tmp_path: Path, backup_settings: Mapping[str, str]) -> None:
    folder = tmp_path / "backup"
    with node(tmp_path / "data", REPORT, **backup_settings) as running:
        yearly = add(running, NOT_DUE, TimeZone="Europe/Berlin", Args=["--all"])
        paused = add(running, "*/5 * * * *", Paused=True)
        running.until(lambda: backed_up(folder) == {yearly, paused}, "they are backed up")
        before = schedules(running)
        running.kill()
    shutil.rmtree(tmp_path / "data")
    with node(tmp_path / "data", REPORT, **backup_settings) as running:
        running.until(lambda: schedules(running) == before, "they are restored")
        running.until(lambda: problems(running) == [], "nothing is waited for")
        running.client.request("DELETE", f"/job-schedules/report/{yearly}")
        running.client.request("DELETE", f"/job-schedules/report/{paused}")
        running.until(lambda: backed_up(folder) == set(), "the log has removed them, and so has the backup")
    assert (folder / NAME).exists()


@pytest.mark.slow
def test_damaged_backup_is_kept_and_reported(tmp_path: Path, backup_settings: Mapping[str, str]) -> None:
    file = tmp_path / "backup" / NAME
    file.parent.mkdir()
    file.write_text('{"Format": 1, "Cluster": "c1", "Ind')
    with node(tmp_path / "data", REPORT, **backup_settings) as running:
        running.until(lambda: any("is not overwritten" in each for each in problems(running)), "it is reported")
        assert file.read_text().endswith("Ind")
        created = add(running, NOT_DUE)
        running.until(lambda: created in file.read_text(), "what is there now is backed up")
        running.until(lambda: problems(running) == [], "the problem is gone")
    [kept] = file.parent.glob(f"{NAME}.kept-*")
    assert kept.read_text().endswith("Ind")


@pytest.mark.slow
def test_backup_and_restore_commands(tmp_path: Path) -> None:
    file = tmp_path / "by hand.json"
    with node(tmp_path / "old", REPORT) as running:
        created = {add(running, NOT_DUE), add(running, "0 12 1 * *")}
        result = slimjobs("backup", "--directory", str(tmp_path / "old"))  # while the node runs
        assert {each["Id"] for each in json.loads(result.stdout)["Schedules"]} == created
        dry = slimjobs("backup", str(file), "--dry-run", "--directory", str(tmp_path / "old"))
        assert "2 schedules" in dry.stderr
        assert "all runs and the history; `slimjobs cluster backup` saves those" in dry.stderr
        assert not file.exists()
        assert slimjobs("backup", str(file), "--directory", str(tmp_path / "old")).returncode == 0
    with node(tmp_path / "new", REPORT) as running:
        url, before = running.url, file.read_text()
        refused = slimjobs("backup", str(file), "--directory", str(tmp_path / "new"))
        assert (refused.returncode, "it was not changed" in refused.stderr, file.read_text()) == (1, True, before)
        dry = slimjobs("restore", str(file), "--dry-run", "--url", url)
        assert (dry.returncode, len(dry.stdout.splitlines())) == (0, 2)
        assert schedules(running) == {}
        done = slimjobs("restore", str(file), "--url", url, "--json")
        assert json.loads(done.stdout) == {"Restored": 2, "Known": 0}
        assert set(schedules(running)) == created
        again = slimjobs("restore", "-", "--url", url, stdin=file.read_text())
        assert again.stdout == "0 schedules restored; 2 already existed and were not changed\n"
        assert slimjobs("backup", str(file), "--directory", str(tmp_path / "new")).returncode == 0


@pytest.mark.slow
def test_backup_writes_through_pipe_and_link(tmp_path: Path) -> None:
    with node(tmp_path / "data", REPORT) as running:
        add(running, NOT_DUE)
    pipe, link, file = (tmp_path / name for name in ("pipe", "link", "file"))
    os.mkfifo(pipe)
    link.symlink_to(file)
    reader = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)
    try:
        for target in (pipe, link):
            assert slimjobs("backup", str(target), "--directory", str(tmp_path / "data")).returncode == 0
        assert os.read(reader, 10_000) == file.read_bytes()
    finally:
        os.close(reader)
    assert (pipe.is_fifo(), link.is_symlink()) == (True, True)


@pytest.mark.slow
def test_backup_never_replaces_a_newer_one(tmp_path: Path) -> None:
    file = tmp_path / "backup.json"
    with node(tmp_path / "data", REPORT) as running:
        add(running, "@monthly")  # what is acknowledged is on the disk, so also in the copy
        copy_while_paused(running.pid, tmp_path / "data", tmp_path / "behind")
        add(running, NOT_DUE)
        assert slimjobs("backup", str(file), "--directory", str(tmp_path / "data")).returncode == 0
        newer = file.read_text()
        refused = slimjobs("backup", str(file), "--directory", str(tmp_path / "behind"))
        assert (refused.returncode, file.read_text()) == (1, newer)
        assert "another node has more; it was not changed" in refused.stderr


@pytest.mark.slow
def test_invalid_backup_changes_nothing(tmp_path: Path) -> None:
    file = tmp_path / "backup.json"
    with node(tmp_path / "data", REPORT) as running:
        add(running, NOT_DUE)
        slimjobs("backup", str(file), "--directory", str(tmp_path / "data"))
        file.write_text(file.read_text().replace(NOT_DUE, "@daily"))
        before = schedules(running)
        refused = slimjobs("restore", str(file), "--url", running.url)
        assert refused.returncode == 2
        assert "damaged or was edited (--edited accepts it)" in refused.stderr
        with pytest.raises(RequestRefused, match="the body is not a valid backup"):
            running.client.request("POST", "/cluster/restore", file.read_bytes())
        assert slimjobs("restore", str(file), "--edited", "--url", running.url).returncode == 0
        assert schedules(running) == before
    missing = slimjobs("restore", str(tmp_path / "none"), "--url", f"http://127.0.0.1:{free_port()}")
    assert missing.returncode == 2
    nowhere = slimjobs("backup", "--directory", str(tmp_path / "none"))
    assert nowhere.returncode == 2


@pytest.mark.slow
def test_large_schedules_are_restored_in_parts(tmp_path: Path) -> None:
    file = tmp_path / "many.json"
    with node(tmp_path / "old", REPORT) as running:
        for _ in range(6):
            add(running, NOT_DUE, Args=["x" * 100_000] * 2)
        slimjobs("backup", str(file), "--directory", str(tmp_path / "old"))
    with node(tmp_path / "new", REPORT) as running:
        done = slimjobs("restore", str(file), "--url", running.url)
        assert done.stdout.startswith("6 schedules restored")
        assert "slimjobs: 6 of 6 schedules" in done.stderr
        assert len(schedules(running)) == 6


# Three thousand in one request took their leader more than a second. It was deposed, and nobody knew what was restored.
@pytest.mark.slow
def test_restore_limits_schedules_per_request(tmp_path: Path) -> None:
    file, ids = tmp_path / "many.json", (ScheduleId(number.to_bytes(10, "big")) for number in range(1000))
    taken_ms = int(time.time() - 3 * 365 * 86_400) * 1000  # the work of a restore grows with the age
    entries = tuple(BackupSchedule(each, "report", Plan("@yearly", "UTC"), next_due=taken_ms) for each in ids)
    file.write_bytes(document(head_of(Backup("before", 500, taken_ms, entries))))
    with node(tmp_path / "new", REPORT) as running:
        lines = slimjobs("restore", str(file), "--url", running.url).stderr.splitlines()
    restored = [int(line.split()[1]) for line in lines if line.endswith("of 1000 schedules")]
    assert restored[-1] == 1000
    assert max(later - before for before, later in pairwise([0, *restored])) < 500


@pytest.mark.slow
def test_cluster_restores_newest_backup(tmp_path: Path) -> None:
    folders = {name: tmp_path / f"backup of {name}" for name in NAMES}
    settings = {"SlimFaas__JobsConfiguration": configuration(REPORT), "SlimData__BackupIntervalSeconds": "0.1"}
    with Cluster(tmp_path, settings) as running:
        for member in running:
            member.settings["SlimData__BackupDirectory"] = folders[member.name]
        founder, *others = running.start().ready()

        def add_once(expression: str) -> str:
            body, key = {"Schedule": expression}, {"Idempotency-Key": expression}
            return running.request("POST", "/job-schedules/report", body, via=others[0], headers=key).body["Id"]

        old = add_once("@yearly")
        running.until(lambda: all(backed_up(folder) == {old} for folder in folders.values()), "all have it")
        running.until(lambda: [row["Voter"] for row in running.members().values()] == [True] * 3, "all nodes vote")
        founder.kill()
        running.leader()
        new = add_once("@monthly")
        for _ in range(200):
            running.trigger("report", via=others[1])
        newest = [folders[member.name] for member in others]
        running.until(
            lambda: all(backed_up(folder) == {old, new} for folder in newest), "the surviving nodes have both"
        )
        for member in others:
            member.kill()
        for member in running:
            shutil.rmtree(member.directory)
        running.start().ready()

        def has_both(member: Node) -> bool:
            response = member.request("GET", "/job-schedules/report")
            return response.status == 200 and {each["Id"] for each in response.body} == {old, new}

        running.until(lambda: all(map(has_both, running)), "every node shows both")
        running.until(
            lambda: all(backed_up(folder) == {old, new} for folder in folders.values()), "and has them backed up"
        )


@pytest.mark.slow
def test_long_backup_is_restored_in_parts(tmp_path, backup_settings):
    plan = Plan("@yearly", "UTC", Overrides(args=("x" * 30_000,)))
    entries = tuple(BackupSchedule(ScheduleId(b"schedule-%d" % number), "report", plan, -1) for number in range(7))
    (tmp_path / "backup").mkdir()
    (tmp_path / "backup" / NAME).write_bytes(document(head_of(Backup("c1", 50, 1000, entries))))
    with node(tmp_path / "data", REPORT, **backup_settings) as running:
        running.expect_log("schedules restored")
        assert len(schedules(running)) == 7
        running.until(lambda: problems(running) == [], "nothing is waited for")
        events = [*map(json.loads, slimjobs("events", "--json", "--url", running.url).stdout.splitlines())]
    assert [each["Schedules"] for each in events if each["Type"] == "BackupRestored"] == [7]
    records = {each["Index"].partition(".")[0] for each in events if each["Type"] == "ScheduleAdded"}
    assert len(records) == 4
