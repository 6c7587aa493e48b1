"""Who added a schedule, and removing all those of a token that has leaked."""

import hashlib
import json
from functools import partial

import pytest

from slimjobs.client import Client
from tests.deploy.cli.support.backups import problems
from tests.support.nodes import node, slimjobs

pytestmark = pytest.mark.slow

JOBS = {"default": {"Command": ["true"]}, "report": {"Command": ["true"]}}
TOKENS = {name: hashlib.sha256(name.encode()).hexdigest() for name in ("ci", "root", "ops")}
KEPT = f"ops:{TOKENS['ops']} operate\n"


def add(served, name, job="report"):
    client = Client(served.url, token=TOKENS.get(name, ""))
    return client.request("POST", f"/job-schedules/{job}", {"Schedule": "0 0 29 2 *"}).body["Id"]


def test_schedules_of_revoked_tokens_are_listed_and_removed_after_a_restore(tmp_path):
    file, backups = tmp_path / "tokens", tmp_path / "backups"
    file.write_text(f"{KEPT}ci:{TOKENS['ci']} operate\nroot:{TOKENS['root']}\n")
    settings = {"SlimFaas__AccessTokenFile": str(file), "SlimData__BackupDirectory": str(backups)}
    with node(tmp_path / "old", JOBS, SlimData__BackupIntervalSeconds="0.1", **settings) as served:
        leaked = [add(served, "ci", "undefined"), *(add(served, "ci") for _ in range(101))]  # a status has only 100
        of_root, *kept = (add(served, name) for name in ("root", "ops", None))
        assert problems(served) == []
        for path in ("/job-schedules/report", "/jobs/status", "/events", "/changes"):
            shown = b"".join(Client(served.url, token=TOKENS["ops"]).transport.stream(path))
            assert not any(name in shown for name in (b'"ci"', b'"root"')), path
        file.unlink()  # nobody must be advised to remove all schedules
        [problem] = served.until(lambda: problems(served), "the missing file")
        assert "cannot be read" in problem
        backup = backups / "schedule-jobs-backup.json"
        served.until(lambda: backup.exists() and kept[-1] in backup.read_text(), "a backup")

    file.write_text(KEPT)
    with node(tmp_path / "new", JOBS, **settings) as served:
        remove = partial(slimjobs, "schedule", "remove", SLIMJOBS_URL=served.url)
        served.until(
            lambda: [each.rpartition(" --owner ")[2] for each in problems(served)] == ["ci", "root"],
            "the owners of the restored schedules are the only problems",
        )
        assert of_root in str(problems(served))
        assert remove("--dry-run", f"report/{of_root}").returncode == 2
        assert remove("--owner", "root", "--dry-run").stdout == f"report/{of_root} would be removed\n"
        assert remove("--owner", "root").stdout == f"report/{of_root} is removed\n"
        assert [each["Id"] for each in json.loads(remove("--owner", "ci", "--json").stdout)] == leaked
        left = served.get("/job-schedules/report")
        assert [(each["Id"], each.get("Owner")) for each in left] == [(kept[0], "ops"), (kept[1], None)]
        assert problems(served) == []
