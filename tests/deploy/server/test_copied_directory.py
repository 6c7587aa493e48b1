"""Serving a copy of a data directory, taken while jobs run, leaves the jobs of the original alone."""

import os
import signal
from pathlib import Path

import pytest

from slimjobs.deploy.exits import ExitCode
from tests.core.orchestrators.process.support.world import parent
from tests.support.builds import extract_release
from tests.support.clusters import cluster
from tests.support.jobs import HeldJob
from tests.support.nodes import node
from tests.support.processes import alive, copy_while_paused, until

pytestmark = pytest.mark.slow


@pytest.fixture
def job(tmp_path):
    job = HeldJob(tmp_path)
    yield job
    job.release()  # ends an orphan that a failed test has left


def jobs(job):
    return {"stay": {"Command": job.command(), "NumberParallelJob": 2, "BackoffLimit": 0}}


def start_run(serving, job):
    """Trigger a run. Returns its id and its process."""
    before = len(job.pids())
    run = serving.trigger("stay")
    serving.until_status("stay", run, "Running")
    return run, job.ready(times=before + 1)


def test_copy_of_node_spares_live_job(tmp_path, job):
    with node(tmp_path / "live", jobs(job)) as live:
        run, pid = start_run(live, job)
        copy_while_paused(live.pid, tmp_path / "live", tmp_path / "copy")
        with node(tmp_path / "copy", jobs(job)) as copy:
            copy.until_status("stay", run, "Failed")
        assert alive(pid)
        assert live.row("stay", run)["Status"] == "Running"


def test_released_process_is_ended_only_as_an_orphan(tmp_path, job):
    release, live = extract_release(tmp_path / "release"), tmp_path / "live"
    definitions = jobs(job)
    definitions["stay"]["Command"] = ["sh", "-c", '"$@" & wait', "sh", *job.command()]
    with node(live, definitions, build=release) as old:
        run, child = start_run(old, job)
        keeper = parent(parent(child))
        copy_while_paused(old.pid, live, tmp_path / "copy")
        with node(tmp_path / "copy", definitions) as copy:
            copy.until_status("stay", run, "Failed")
        old.signal(signal.SIGSTOP)  # or it would clean up after its keeper
        for victim in (parent(keeper), keeper):
            os.kill(victim, signal.SIGKILL)
    assert alive(child)
    with node(live.rename(tmp_path / "moved"), definitions) as upgraded:
        upgraded.until_status("stay", run, "Failed")
        assert not alive(child)


def test_copy_of_node_and_shared_runner_spares_live_job(tmp_path, job):
    with cluster(tmp_path / "live", jobs(job), names=["node"], shared_runner=True) as nodes:
        [live] = nodes
        run, pid = start_run(live, job)
        for each in (live, nodes.runner):
            copy_while_paused(each.pid, each.directory, tmp_path / "copy" / each.directory.name)
        with cluster(tmp_path / "copy", jobs(job), names=["node"], shared_runner=True) as [copy]:
            copy.until_status("stay", run, "Failed")
        assert alive(pid)
        assert live.row("stay", run)["Status"] == "Running"


def test_copy_of_node_is_refused_the_live_nodes_runner(tmp_path, job):
    with cluster(tmp_path, jobs(job), names=["live"], shared_runner=True) as [live]:
        _, earlier = start_run(live, job)
        copy_while_paused(live.pid, tmp_path / "live", tmp_path / "copy")
        _, later = start_run(live, job)  # the copy does not know this run, and would delete it
        socket = Path(live.settings["SlimFaas__Runner"].removeprefix("unix:"))
        respelled = f"unix:{socket.parent}/../{socket.parent.name}/{socket.name}"
        with node(tmp_path / "copy", jobs(job), SlimData__Name=live.name, SlimFaas__Runner=respelled) as copy:
            until(lambda: not copy.is_running or not alive(later), "the copy has ended")
            assert alive(earlier)
            assert alive(later)
            assert copy.exit_code() == ExitCode.IN_USE
            assert "a copy of this data directory" in str(copy.messages)
        live.kill()
        live.start().ready()
