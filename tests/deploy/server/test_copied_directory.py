"""Serving a copy of a data directory, taken while jobs run, leaves the jobs of the original alone."""

import os
import signal
from contextlib import contextmanager

import pytest

from slimjobs.deploy.exits import ExitCode
from tests.core.orchestrators.process.support.world import parent
from tests.support.builds import extract_release
from tests.support.nodes import Node, configuration, node
from tests.support.processes import alive, copy_while_paused, until

pytestmark = pytest.mark.slow


def jobs(path):
    """Each process appends its pid to a file, and stays."""
    command = ["sh", "-c", f"echo $$ >> {path}/pids; exec sleep 60"]
    return {"stay": {"Command": command, "NumberParallelJob": 2, "BackoffLimit": 0}}


def start_run(serving, path):
    """Trigger a run. Returns its id and its process."""
    pids = path / "pids"
    pids.touch()
    before = pids.read_text().count("\n")
    run = serving.trigger("stay")
    serving.until_status("stay", run, "Running")
    until(lambda: pids.read_text().count("\n") > before, "the process has started")
    return run, int(pids.read_text().split()[-1])


@contextmanager
def runner(directory):
    """Yields a runner's address and its process id."""
    address = f"unix:{directory}.sock"
    with Node({"SlimData__Directory": str(directory), "SlimFaas__Runner": address}, "runner") as started:
        started.ready()
        yield address, started.pid


def test_copy_of_node_spares_live_job(tmp_path):
    with node(tmp_path / "live", jobs(tmp_path)) as live:
        run, pid = start_run(live, tmp_path)
        copy_while_paused(live.pid, tmp_path / "live", tmp_path / "copy")
        with node(tmp_path / "copy", jobs(tmp_path)) as copy:
            copy.until_status("stay", run, "Failed")
        assert alive(pid)
        assert live.row("stay", run)["Status"] == "Running"


def test_released_process_is_ended_only_as_an_orphan(tmp_path):
    release, live = extract_release(tmp_path / "release"), tmp_path / "live"
    definitions = jobs(tmp_path)
    definitions["stay"]["Command"][-1] = f"sleep 60 & echo $! >> {tmp_path}/pids; wait"
    settings = {"SlimData__Directory": str(live), "SlimFaas__JobsConfiguration": configuration(definitions)}
    with Node(release.environment(settings), program=release.command(tmp_path / "imports")) as old:
        run, child = start_run(old, tmp_path)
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


def test_copy_of_node_and_shared_runner_spares_live_job(tmp_path):
    with (
        runner(tmp_path / "r1") as (first, runner_pid),
        node(tmp_path / "live", jobs(tmp_path), SlimFaas__Runner=first) as live,
    ):
        run, pid = start_run(live, tmp_path)
        copy_while_paused(live.pid, tmp_path / "live", tmp_path / "copy")
        copy_while_paused(runner_pid, tmp_path / "r1", tmp_path / "r2")
        with (
            runner(tmp_path / "r2") as (other, _),
            node(tmp_path / "copy", jobs(tmp_path), SlimFaas__Runner=other) as copy,
        ):
            copy.until_status("stay", run, "Failed")
        assert alive(pid)
        assert live.row("stay", run)["Status"] == "Running"


def test_copy_of_node_is_refused_the_live_nodes_runner(tmp_path):
    with (
        runner(tmp_path / "r") as (address, _),
        node(tmp_path / "live", jobs(tmp_path), SlimFaas__Runner=address) as live,
    ):
        _, earlier = start_run(live, tmp_path)
        copy_while_paused(live.pid, tmp_path / "live", tmp_path / "copy")
        _, later = start_run(live, tmp_path)  # the copy does not know this run, and would delete it
        with node(tmp_path / "copy", jobs(tmp_path), SlimFaas__Runner=f"unix:{tmp_path}/r/../r.sock") as copy:
            until(lambda: not copy.is_running or not alive(later), "the copy has ended")
            assert alive(earlier)
            assert alive(later)
            assert copy.exit_code() == ExitCode.IN_USE
            assert "a copy of this data directory" in str(copy.messages)
        live.kill()
        with node(tmp_path / "live", jobs(tmp_path), SlimFaas__Runner=address) as restarted:
            restarted.ready()
