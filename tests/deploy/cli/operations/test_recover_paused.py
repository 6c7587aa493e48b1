"""`cluster recover --paused` with real nodes: a copy of a busy service does nothing until it is resumed."""

import json
import shutil

import pytest

from tests.core.node.notifications.support.receiver import receiver, status
from tests.support.clocks import shifted_clock
from tests.support.nodes import node, slimjobs
from tests.support.processes import until

pytestmark = pytest.mark.slow

DAY = 86_400
SAYS = "No run starts and no notification is sent. To resume both: slimjobs pool resume all"


def settings_for(ops, held, starts):
    def job(name, script="true", **keys):
        return {"Command": held.command(f'echo {name} >> "$1"; {script}'), "Args": [str(starts)], **keys}

    jobs = {
        "mail": job("mail", "hold", BackoffLimit=3, Notify=["ops", "pager"]),
        "broken": job("broken", "false", BackoffLimit=0, Notify=["ops"]),
        "tick": job("tick"),
        "page": job("page"),
    }
    webhooks = {"ops": {"Url": ops.url, "Faults": True}, "pager": {"Job": "page"}}
    document = {"Configurations": jobs, "Webhooks": webhooks}
    return {"SlimFaas__JobsConfiguration": json.dumps(document), "SlimFaas__BackoffSeconds": 0}


@pytest.mark.parametrize("source", ["backup", "files", "snapshot"])
def test_copy_does_not_act_until_one_command_resumes_it(source, tmp_path, held):
    starts, copy, backup = tmp_path / "starts", tmp_path / "copy", tmp_path / "jobs.backup"
    with receiver() as ops:
        settings = settings_for(ops, held, starts)
        ops.response = status(500)
        with node(tmp_path / "data", **settings) as original:
            broken = original.trigger("broken")
            until(lambda: ops.requests, "the notification has been tried, and is pending")
            active, queued = original.trigger("mail"), original.trigger("mail")
            held.ready()
            original.until_status("mail", active, "Running")
            assert slimjobs("cluster", "backup", str(backup), SLIMJOBS_URL=original.url).returncode == 0
            original.stop()
        held.release()
        if source == "files":
            shutil.copytree(tmp_path / "data", copy, symlinks=True)
        elif source == "snapshot":  # like a disk's snapshot, it keeps the birth times of the files
            (tmp_path / "data").rename(copy)
        how = ("--from", str(backup)) if source == "backup" else ("--yes",)
        recovered = slimjobs("cluster", "recover", "--paused", *how, "--directory", str(copy))
        assert "until you use 'slimjobs pool resume all'" in recovered.stdout, recovered.stderr
        starts.write_text("")
        ops.requests.clear()
        ops.response = status(200)

        schedules = tmp_path / "backups" / "schedule-jobs-backup.json"
        settings |= {"SlimData__BackupDirectory": schedules.parent, "SlimData__BackupIntervalSeconds": 1}
        with node(copy, **settings) as staging:
            waiting = staging.trigger("tick")
            assert staging.request("POST", "/job-schedules/tick", {"Schedule": "* * * * *"}).status == 201
            staging.settle()
            staging.kill()
            staging.start(**shifted_clock(3 * DAY))
            shown = slimjobs("status", SLIMJOBS_URL=staging.url)
            assert shown.returncode == 1
            assert SAYS in shown.stdout
            staging.settle()
            assert staging.row("tick", waiting)["Status"] == "Queued"
            assert (starts.read_text(), ops.requests) == ("", [])
            assert not schedules.exists()  # it would replace the original's

            assert slimjobs("pool", "resume", "all", SLIMJOBS_URL=staging.url).returncode == 0
            staging.until_status("tick", waiting, "Succeeded")
            until(lambda: {broken, active} <= {each.json["data"].get("Id") for each in ops.requests}, "both are sent")
            until(lambda: "page" in starts.read_text(), "the receiving job runs")
            assert SAYS not in slimjobs("status", SLIMJOBS_URL=staging.url).stdout
            assert staging.row("mail", queued)["Status"] == "Queued"  # the original may have run it
            until(schedules.exists, "the schedules are backed up")


def test_it_is_refused_while_a_rollback_must_stay_possible(tmp_path):
    arguments = ("cluster", "recover", "--paused", "--from", "-", "--directory", str(tmp_path / "copy"))
    refused = slimjobs(*arguments, SlimData__HoldEventLevel="true")
    assert refused.returncode == 2
    assert "SlimData__HoldEventLevel" in refused.stderr
    assert not (tmp_path / "copy").exists()
