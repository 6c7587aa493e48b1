"""A runner that nodes share, as a process: jobs outlive the node that started them, but never their runner.

Every node here is killed or stopped as `kill` does it.
"""

from __future__ import annotations

import grp
import inspect
import os
import re
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from slimjobs.deploy.cli.operations import serve_and_runner
from slimjobs.deploy.server import runner as runner_module
from tests.deploy.support.locks import WAITING_FOR_THE_LOCK
from tests.support.builds import patched
from tests.support.clusters import Cluster
from tests.support.jobs import HeldJob
from tests.support.nodes import (
    DEFAULT_SIGINT,
    STOP_SECONDS,
    TIMEOUT_SECONDS,
    Node,
    client,
    configuration,
    node,
    slimjobs,
)
from tests.support.ports import free_port
from tests.support.processes import alive, descendants, until

QUICK: Final = {"SlimFaas__BackoffSeconds": "0.01"}


@pytest.fixture
def job(tmp_path: Path) -> HeldJob:
    return HeldJob(tmp_path)


@pytest.fixture
def nodes(tmp_path: Path, job: HeldJob) -> Iterator[Cluster]:
    """One node and its runner, neither of them started."""
    jobs = {
        "patient": {"Command": job.command("echo begun; hold; echo done"), "BackoffLimit": 2},
        "echo": {"Command": ["/bin/echo", "hello"]},
    }
    with Cluster(
        tmp_path, {"SlimFaas__JobsConfiguration": configuration(jobs)}, names=["node"], shared_runner=True
    ) as launched:
        launched.runner.settings |= QUICK
        yield launched


@pytest.fixture
def runner(nodes: Cluster) -> Node:
    return nodes.runner


@pytest.fixture
def address(runner: Node) -> str:
    return runner.settings["SlimFaas__Runner"]


def refused_runner(directory: Path, **settings: str) -> subprocess.CompletedProcess[str]:
    """Run `slimjobs runner`, which must end by itself."""
    return slimjobs("runner", "--directory", str(directory), **settings)


# What it is for -------------------------------------------------------------------------------------------------------


def test_job_outlives_its_node(nodes: Cluster, job: HeldJob) -> None:
    [serving] = nodes.start().ready()
    run_id = serving.trigger("patient")
    serving.until_status("patient", run_id, "Running")
    job.ready()
    serving.kill()
    serving.start().ready().until_status("patient", run_id, "Running")
    job.release()
    assert serving.until_status("patient", run_id, "Succeeded")["Attempts"] == 1
    assert len(job.pids()) == 1


@pytest.mark.slow
def test_job_may_end_while_no_node_runs(nodes: Cluster, runner: Node, job: HeldJob) -> None:
    [serving] = nodes.start().ready()
    run_id = serving.trigger("patient")
    serving.until_status("patient", run_id, "Running")
    job.ready()
    serving.kill()
    job.release()
    runner.until(lambda: len(descendants(runner.pid)) == 1, "only the guard is left")
    assert serving.start().ready().until_status("patient", run_id, "Succeeded")["Attempts"] == 1


@pytest.mark.slow
def test_killed_runners_jobs_are_retried(nodes: Cluster, runner: Node, job: HeldJob) -> None:
    [serving] = nodes.start().ready()
    run_id = serving.trigger("patient")
    job.ready()
    children = descendants(runner.pid)
    runner.kill()
    until(lambda: not any(map(alive, children)), "its children are gone")
    runner.start()
    job.ready(times=2)
    job.release()
    row = serving.until_status("patient", run_id, "Succeeded")
    assert row["Attempts"] == 2
    assert "NodeLost" in str(row["Events"])


@pytest.mark.slow
def test_run_waits_for_the_runner(nodes: Cluster, runner: Node, job: HeldJob) -> None:
    [serving] = nodes
    job.release()
    run_id = serving.start().ready().trigger("patient")
    serving.expect_log("cannot reach the runner")
    assert job.pids() == []
    runner.start()
    serving.until_status("patient", run_id, "Succeeded")
    assert len(job.pids()) == 1


@pytest.mark.slow
def test_two_services_share_a_runner(tmp_path: Path, nodes: Cluster, job: HeldJob) -> None:
    [one] = nodes.start().ready()
    with Node(one.settings | {"SlimData__Directory": tmp_path / "other", "SlimFaas__HttpPort": 0}) as other:
        runs = [(each, each.trigger("patient")) for each in (one, other)]
        job.ready(times=2)
        job.release()
        for each, run_id in runs:
            each.until_status("patient", run_id, "Succeeded")
        assert len(job.pids()) == 2


@pytest.mark.slow
def test_output_needs_the_runner(nodes: Cluster, runner: Node) -> None:
    [serving] = nodes.start().ready()
    run_id = serving.trigger("echo")
    serving.until_status("echo", run_id, "Succeeded")
    assert b"".join(serving.client.stream(f"/job/echo/{run_id}/logs")) == b"hello\n"
    runner.kill()
    shown = slimjobs("logs", f"echo/{run_id}", "--url", serving.url)
    assert shown.returncode == 1
    assert "cannot be reached" in shown.stderr


@pytest.mark.slow
def test_run_logs_resumes_after_a_node_kill(nodes: Cluster, job: HeldJob) -> None:
    [serving] = nodes.start().ready()
    with client(serving.url, "run", "patient", "--logs") as following:
        assert following.stdout is not None
        assert following.stdout.readline() == "begun\n"
        serving.kill()
        serving.start().ready()
        job.release()
        assert following.communicate(timeout=TIMEOUT_SECONDS)[0] == "done\n"
        assert following.returncode == 0


# Starting and stopping ------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_stopped_runner_ends_jobs_and_removes_socket(
    nodes: Cluster, runner: Node, address: str, job: HeldJob, number: signal.Signals
) -> None:
    runner.settings["SlimFaas__GraceSeconds"] = 3600
    nodes.start().ready().trigger("patient")
    job.ready()
    children = descendants(runner.pid)
    assert runner.stop_within(STOP_SECONDS, number) == 0
    assert not any(map(alive, children))
    assert not Path(address.removeprefix("unix:")).exists()
    assert runner.logged("stopping")[0]["signal"] == number.name


@pytest.mark.slow
@pytest.mark.real_start
def test_runner_logs_its_address(runner: Node, address: str) -> None:
    runner.start().ready().stop()
    (message,) = runner.logged("ready")
    assert (message["runner"], message["pid"], message["directory"]) == (address, runner.pid, str(runner.directory))


@pytest.mark.slow
def test_runner_works_on_a_loopback_port(nodes: Cluster, runner: Node, job: HeldJob) -> None:
    [serving] = nodes
    serving.settings["SlimFaas__Runner"] = runner.settings["SlimFaas__Runner"] = f"127.0.0.1:{free_port()}"
    job.release()
    nodes.start().ready()
    serving.until_status("patient", serving.trigger("patient"), "Succeeded")


@pytest.mark.slow
def test_occupied_address_exits_3(tmp_path: Path, runner: Node, address: str) -> None:
    runner.start().ready()
    result = refused_runner(tmp_path / "other", SlimFaas__Runner=address)
    assert result.returncode == 3
    message = f"slimjobs: SlimFaas__Runner: cannot listen on {address}: another runner already listens there\n"
    assert result.stderr == message
    assert not (tmp_path / "other").exists()


@pytest.mark.slow
@pytest.mark.parametrize("by", ["runner", "node"])
def test_locked_directory_exits_3(runner: Node, address: str, by: str) -> None:
    directory = runner.directory
    with runner if by == "runner" else node(directory) as holder:
        holder.ready()
        result = refused_runner(directory, SlimFaas__Runner=f"{address}.another")
        assert result.returncode == 3
        message = f"slimjobs: the directory {directory} is held by process {holder.pid} (or a process started by it)\n"
        assert result.stderr == message


@pytest.mark.slow
def test_runner_stops_while_waiting_for_the_lock(runner: Node, address: str) -> None:
    runner.start().ready()
    settings = {"SlimData__Directory": runner.directory, "SlimFaas__Runner": f"{address}.another"}
    with Node(settings, "runner", build=WAITING_FOR_THE_LOCK) as waiting:
        until(Path(f"{address}.another".removeprefix("unix:")).exists, "it listens, and then takes its directory")
        waiting.signal(signal.SIGINT)
        waiting.expect_log("stopping")
        waiting.signal(signal.SIGINT)
        assert waiting.exit_code() in (0, 130, -signal.SIGINT), "the second may come at any moment of its end"
        assert [message["event"] for message in waiting.messages] == ["stopping"]


INTERRUPTED_AT_THE_END = f"""
{DEFAULT_SIGINT}
import trio
def run_and_interrupt(*arguments, run=trio.run):
    run(*arguments)
    signal.raise_signal(signal.SIGINT)
trio.run = run_and_interrupt
"""


@pytest.mark.slow
def test_second_ctrl_c_after_the_event_loop_ends_it_at_once(runner):
    runner.start(patched(INTERRUPTED_AT_THE_END)).ready()
    runner.signal(signal.SIGINT)
    assert runner.exit_code() == -signal.SIGINT
    assert [message["event"] for message in runner.messages] == ["ready", "stopping"]


@pytest.mark.slow
def test_embedded_runner_locks_its_directory(tmp_path: Path, address: str) -> None:
    with node(tmp_path) as holder:
        holder.ready()
        result = refused_runner(tmp_path / "runner", SlimFaas__Runner=address)
        assert (result.returncode, f"is held by process {holder.pid}" in result.stderr) == (3, True)


@pytest.mark.slow
def test_damaged_object_is_named(tmp_path: Path, address: str) -> None:
    (tmp_path / "lock").write_text("4711\n")
    (tmp_path / "objects").mkdir()
    (tmp_path / "objects" / "torn.json").write_bytes(b"{")
    result = refused_runner(tmp_path, SlimFaas__Runner=address)
    assert result.returncode == 4
    assert "torn.json" in result.stderr
    assert len(result.stderr.splitlines()) == 1


@pytest.mark.slow
@pytest.mark.parametrize("wrong", ["10.0.0.1:5001", "0.0.0.0:5001", "[::]:5001", "example.com:5001", "unix:", "5001"])
def test_runner_listens_only_locally(tmp_path: Path, wrong: str) -> None:
    result = refused_runner(tmp_path, SlimFaas__Runner=wrong)
    assert result.returncode == 2
    message = "must be unix:PATH or a loopback address such as 127.0.0.1:5001"
    assert result.stderr == f"slimjobs: SlimFaas__Runner: {wrong!r} is not valid; {message}\n"


def test_runner_flags_match_the_settings_it_uses() -> None:
    used = set(re.findall(r"(?<!configuration\.)\bsettings\.(\w+)", inspect.getsource(runner_module)))
    used.remove("refuses_container_jobs")  # derived from the orchestrator
    assert {each.name for each in serve_and_runner.runner.params} == used | {"socket_group"}  # only a flag


def test_runner_requires_an_address(tmp_path: Path) -> None:
    result = refused_runner(tmp_path)
    assert result.returncode == 2
    assert result.stderr.startswith("slimjobs: SlimFaas__Runner is not set; it must be unix:PATH")


@pytest.mark.slow
def test_socket_can_be_opened_to_a_group(tmp_path: Path) -> None:
    group = "daemon" if os.geteuid() == 0 else grp.getgrgid(os.getgid()).gr_name
    with Node({}, "runner", "--runner", "unix:socket", "--socket-group", group, cwd=tmp_path) as started:
        started.ready()
        assert ((tmp_path / "socket").group(), (tmp_path / "socket").stat().st_mode & 0o777) == (group, 0o660)
    for name, message in ((group, "needs a unix: address"), ("no-such-group", "there is no group")):
        done = slimjobs("runner", "--runner", f"127.0.0.1:{free_port()}", "--socket-group", name)
        assert (done.returncode, message in done.stderr) == (2, True)
