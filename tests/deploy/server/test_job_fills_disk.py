"""A job that fills a real volume ends and is reported. It can be stopped, and stays so after a crash."""

from __future__ import annotations

import json
import shutil
from contextlib import contextmanager

import pytest

from tests.core.node.notifications.support.receiver import receiver
from tests.deploy.support.volumes import tmpfs
from tests.support.builds import CURRENT
from tests.support.clusters import Cluster
from tests.support.jobs import HeldJob, held_command
from tests.support.processes import alive

pytestmark = pytest.mark.slow

# It is ready when the volume is full. It then takes every block that becomes free.
FILL = 'fill() { cat /dev/zero >> "$1" 2> /dev/null; }; fill "$1"; hold; while :; do fill "$1"; sleep 0.01; done'


@pytest.fixture
def filler(tmp_path):
    job = HeldJob(tmp_path)
    job.release()
    return job


@contextmanager
def service(directory, volumes, shared, **webhooks):
    """A node. Its runner is on the small volume, and so is its log unless the runner is shared."""
    definitions = {"fill": {"Command": held_command(FILL), "BackoffLimit": 5}}
    definitions["dump"] = {"Command": ["sh", "-c"], "BackoffLimit": 1, "Notify": ["mail"]}
    definitions["send"] = {"Command": ["sh", "-c", f'echo "$SLIMFAAS_NOTIFICATION_TEXT" >> {directory}/inbox']}
    jobs = json.dumps({"Configurations": definitions, "Webhooks": {"mail": {"Job": "send"}, **webhooks}})
    settings = {"SlimFaas__JobsConfiguration": jobs, "SlimFaas__BackoffSeconds": "0"}
    build = CURRENT.under(*volumes.prefix)
    with Cluster(directory, settings, names=["node"], build=build, shared_runner=shared) as nodes:
        [running] = nodes
        (nodes.runner or running).settings["SlimData__Directory"] = directory / "volume" / "data"
        nodes.start().ready()
        yield running


@pytest.mark.parametrize(("shared", "action"), [(False, "cancel"), (True, "delete")], ids=["own", "shared"])
def test_job_that_fills_the_disk_is_stopped(tmp_path, filler, shared, action):
    with tmpfs(tmp_path / "volume") as volumes:
        with service(tmp_path, volumes, shared) as running:
            run_id = running.trigger("fill", filler.argument, tmp_path / "volume" / "fill")
            pid = filler.ready()
            request = ("POST", f"/runs/{run_id}/cancel") if action == "cancel" else ("DELETE", f"/job/fill/{run_id}")
            assert running.client.request(*request).status == 200
            running.until(lambda: occupied(running) == 0, "its slot is free")
            assert not alive(pid)
        with service(tmp_path, volumes, shared) as again:
            assert occupied(again) == 0
    assert filler.pids() == [pid]


FILLS = {"is full": "cat /dev/zero >> data", "has run out of inodes": "seq -f $$.%g 500 | xargs touch 2> /dev/null"}


@pytest.mark.parametrize(("shared", "fault"), [(False, "is full"), (False, "has run out of inodes"), (True, "is full")])
def test_job_that_fills_the_disk_fails_and_its_alert_is_sent(tmp_path, shared, fault):
    def faults():
        return [each for each in running.client.request("GET", "/attention").body if each["Severity"] == "Fault"]

    inbox, dumps = tmp_path / "inbox", tmp_path / "volume" / "dumps"
    with tmpfs(dumps.parent, size=32 << 20, inodes=400) as volumes, service(tmp_path, volumes, shared) as running:
        running.client.trigger("dump", [f"mkdir -p {dumps}; cd {dumps}; {FILLS[fault]}; exit 3"])
        running.until(lambda: inbox.exists() and "exit code 3" in inbox.read_text(), "the alert has arrived")
        running.until(lambda: occupied(running) == 0, "both runs have ended")
        running.until(lambda: any(f"runner's disk {fault}" in each["Text"] for each in faults()), "the fault is listed")
        shutil.rmtree(volumes.path(dumps))
        running.until(lambda: not any("disk" in each["Text"] for each in faults()), "the fault has ended")
        assert inbox.read_text().count("exit code 3") == 1


def test_alert_is_sent_while_another_job_takes_every_free_block(tmp_path, filler):
    dump = HeldJob(tmp_path)
    with tmpfs(tmp_path / "volume") as volumes, service(tmp_path, volumes, shared=False) as running:
        running.until_status("dump", running.trigger("dump", dump.script()), "Running")
        dump.ready()
        running.trigger("fill", filler.argument, tmp_path / "volume" / "fill")
        filler.ready()
        dump.release(code=3)
        running.until((tmp_path / "inbox").exists, "the alert has arrived")


@pytest.mark.release_check
def test_full_disk_is_reported_to_a_webhook_with_faults(tmp_path, filler):
    def began():
        return [each["Text"] for request in ops.requests for each in request.json["data"]["Began"]]

    with (
        receiver() as ops,
        tmpfs(tmp_path / "volume") as volumes,
        service(tmp_path, volumes, shared=False, ops={"Url": ops.url, "Faults": True}) as running,
    ):
        running.trigger("fill", filler.argument, tmp_path / "volume" / "fill")
        filler.ready()
        running.until(lambda: any("runner's disk is full" in each for each in began()), "it is reported", 300)


def occupied(running):
    return sum(each["Occupied"] for each in running.client.request("GET", "/jobs/status").body["Definitions"])
