"""A recovered cluster beside the processes that its predecessor has left in a shared runner."""

import json
import tempfile

import pytest

from tests.deploy.cli.support.backups import problems
from tests.support.clusters import cluster
from tests.support.jobs import ENDLESS
from tests.support.nodes import slimjobs

JOBS = {"long": {"Command": ENDLESS}}


@pytest.mark.slow
def test_old_process_holds_its_slot_until_it_is_deleted(tmp_path):
    backup, directory = str(tmp_path / "backup"), str(tmp_path / "new")
    with cluster(tmp_path, JOBS, names=["a"], shared_runner=True) as (running,):
        active, queued = running.trigger("long"), running.trigger("long")
        running.until_status("long", active, "Running")
        assert slimjobs("cluster", "backup", backup, "--url", running.url).returncode == 0
        running.kill()
        done = slimjobs("cluster", "recover", "--from", backup, "--directory", directory, "--node-name", "a", "--json")
        before = json.loads(done.stdout)["before"]
        delete = "cluster", "delete-jobs", before, "--runner", running.settings["SlimFaas__Runner"]
        running.start(SlimData__Directory=directory).ready()
        running.until(
            lambda: any(" ".join(delete) in each for each in problems(running)), "the old process is reported"
        )
        running.client.request("POST", "/queues/long/resume")
        assert "from before the log was lost or recovered" in json.dumps(running.row("long", queued)["Why"])

        assert slimjobs(*delete).returncode == 0
        running.until_status("long", queued, "Running")
        running.until(lambda: not problems(running), "nothing of the old cluster is left")
        again = slimjobs(*delete)
        assert (again.returncode, "has no job of the cluster" in again.stderr) == (1, True)
        assert running.row("long", queued)["Status"] == "Running"


@pytest.mark.slow
def test_missing_runner_is_named():
    without = slimjobs("cluster", "delete-jobs", "0123")
    assert (without.returncode, "--runner" in without.stderr) == (2, True)
    with tempfile.TemporaryDirectory() as short:
        absent = slimjobs("cluster", "delete-jobs", "0123", "--runner", f"unix:{short}/none")
    assert (absent.returncode, f"{short}/none" in absent.stderr) == (1, True)
