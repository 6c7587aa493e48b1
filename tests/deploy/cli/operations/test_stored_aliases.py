"""Aliases survive both kinds of backup, and an archive has only their digests."""

import gzip
import json

import pytest

from tests.support.nodes import node, slimjobs

pytestmark = pytest.mark.slow

JOBS = {"report": {"Command": ["true"]}}
ALIAS, LEAP_DAY = "customer-17", "0 9 29 2 *"


def command(*arguments):
    done = slimjobs(*map(str, arguments))
    assert done.returncode == 0, done.stderr
    return done.stdout


def set_and_replace(running):
    client = running.ready().client
    client.set_schedule("report", ALIAS, "0 8 29 2 *", paused=True)
    return client.set_schedule("report", ALIAS, LEAP_DAY).raw


def test_alias_survives_both_kinds_of_backup(tmp_path):
    with node(tmp_path / "old", JOBS, SlimData__Name="a") as old:
        stored = set_and_replace(old)
        command("backup", tmp_path / "schedules.json", "--directory", old.directory)
        command("cluster", "backup", tmp_path / "full", "--url", old.url)
    recovery = "--from", tmp_path / "full", "--directory", tmp_path / "recovered", "--node-name", "a", "--yes"
    command("cluster", "recover", *recovery)
    for directory in "recovered", "empty":
        with node(tmp_path / directory, JOBS, SlimData__Name="a") as new:
            command("restore", tmp_path / "schedules.json", "--url", new.ready().url)
            [listed] = new.client.schedules("report")
            assert listed.raw | {"Version": stored["Version"]} == stored  # a list has no versions
            assert new.client.set_schedule("report", ALIAS, LEAP_DAY).raw == stored
            assert len(list(new.client.schedules("report"))) == 1


@pytest.mark.parametrize("keeps_values", [False, True])
def test_archive_has_the_replacement_and_hides_the_alias(tmp_path, keeps_values):
    archive, key = tmp_path / "archives" / "archive", tmp_path / "key"
    archive.parent.mkdir()
    command("audit", "keygen", key)
    with node(tmp_path / "data", JOBS) as running:
        schedule = set_and_replace(running)["Id"]
        command("archive", archive, "--key", key, "--url", running.url, *["--keep-values"] * keeps_values)
    contents = [each.read_bytes() for each in archive.parent.rglob("*") if each.is_file()]
    plain = b"".join(gzip.decompress(each) if each.startswith(b"\x1f\x8b") else each for each in contents)
    assert (schedule.encode() in plain, ALIAS.encode() in plain) == (True, keeps_values)
    changed, _ = json.loads(command("changes", "--kind", "Schedule", "--json", "--archive", archive))
    assert (changed["Name"], changed["Action"]) == (schedule, "Changed")
    assert changed["Fields"] == [{"Field": "Expression", "From": "0 8 29 2 *", "To": LEAP_DAY}]
