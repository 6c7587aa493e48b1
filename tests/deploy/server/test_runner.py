"""A runner that nodes share, as a process: jobs outlive the node that started them, but never their runner.

Every node here is killed or stopped as `kill` does it.
"""

from __future__ import annotations

import inspect
import re
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import pytest

from slimjobs.deploy.cli.operations import serve_and_runner
from slimjobs.deploy.server import runner as runner_module
from tests.deploy.support.locks import WAITING_FOR_THE_LOCK
from tests.support.nodes import (
    DEFAULT_SIGINT,
    STOP_SECONDS,
    TIMEOUT_SECONDS,
    Definitions,
    Node,
    client,
    node,
    slimjobs,
)
from tests.support.ports import free_port, free_ports
from tests.support.processes import alive, descendants, until

QUICK: Final = {"SlimFaas__BackoffSeconds": "0.01"}


@pytest.fixture
def address() -> Iterator[str]:
    """The runner's address. The path of a Unix socket must be short, and pytest's folders are not."""
    with tempfile.TemporaryDirectory() as folder:
        yield f"unix:{folder}/runner.sock"


@contextmanager
def runner(directory: Path, address: str, **settings: str) -> Iterator[Node]:
    """A runner in this directory. It ends with the block."""
    own = {"SlimData__Directory": str(directory), "SlimFaas__Runner": address}
    with Node(own | QUICK | settings, "runner") as started:
        yield started.ready()


def refused_runner(directory: Path, **settings: str) -> subprocess.CompletedProcess[str]:
    """Run `slimjobs runner`, which must end by itself."""
    return slimjobs("runner", "--directory", str(directory), **settings)


def gated_job(directory: Path) -> Definitions:
    """A job that writes a line for each attempt, and succeeds once the file `go` exists."""
    script = f"echo attempt >> {directory}/attempts; while ! [ -e {directory}/go ]; do sleep 0.02; done"
    return {"patient": {"Command": ["/bin/sh", "-c", script], "BackoffLimit": 2}}


def attempts(directory: Path) -> int:
    written = directory / "attempts"
    return len(written.read_text().splitlines()) if written.exists() else 0


# What it is for -------------------------------------------------------------------------------------------------------


def test_job_outlives_its_node(tmp_path: Path, address: str) -> None:
    jobs = gated_job(tmp_path)
    with runner(tmp_path / "runner", address):
        with node(tmp_path / "data", jobs, SlimFaas__Runner=address) as first:
            run_id = first.trigger("patient")
            first.until_status("patient", run_id, "Running")
            until(lambda: attempts(tmp_path) == 1, "it runs")
            first.kill()
        with node(tmp_path / "data", jobs, SlimFaas__Runner=address) as second:
            second.until_status("patient", run_id, "Running")
            (tmp_path / "go").touch()
            second.until_status("patient", run_id, "Succeeded")
            assert second.row("patient", run_id)["Attempts"] == 1
            assert attempts(tmp_path) == 1


@pytest.mark.slow
def test_job_may_end_while_no_node_runs(tmp_path: Path, address: str) -> None:
    jobs = gated_job(tmp_path)
    with runner(tmp_path / "runner", address) as running:
        with node(tmp_path / "data", jobs, SlimFaas__Runner=address) as first:
            run_id = first.trigger("patient")
            first.until_status("patient", run_id, "Running")
            first.kill()
        (tmp_path / "go").touch()
        until(lambda: len(descendants(running.pid)) == 1, "only the guard is left")
        with node(tmp_path / "data", jobs, SlimFaas__Runner=address) as second:
            second.until_status("patient", run_id, "Succeeded")
            assert second.row("patient", run_id)["Attempts"] == 1


@pytest.mark.slow
def test_killed_runners_jobs_are_retried(tmp_path: Path, address: str) -> None:
    jobs = gated_job(tmp_path)
    with node(tmp_path / "data", jobs, SlimFaas__Runner=address) as serving:
        with runner(tmp_path / "runner", address) as first:
            run_id = serving.trigger("patient")
            until(lambda: attempts(tmp_path) == 1, "it runs")
            children = descendants(first.pid)
            first.kill()
            until(lambda: not any(map(alive, children)), "its children are gone")
        with runner(tmp_path / "runner", address):
            until(lambda: attempts(tmp_path) == 2, "it runs again")
            (tmp_path / "go").touch()
            serving.until_status("patient", run_id, "Succeeded")
            row = serving.row("patient", run_id)
            assert row["Attempts"] == 2
            assert "NodeLost" in str(row["Events"])


@pytest.mark.slow
def test_run_waits_for_the_runner(tmp_path: Path, address: str) -> None:
    (tmp_path / "go").touch()
    with node(tmp_path / "data", gated_job(tmp_path), SlimFaas__Runner=address) as serving:
        run_id = serving.trigger("patient")
        until(lambda: bool(serving.logged("cannot reach the runner")), "the error is logged")
        assert attempts(tmp_path) == 0
        with runner(tmp_path / "runner", address):
            serving.until_status("patient", run_id, "Succeeded")
            assert attempts(tmp_path) == 1


@pytest.mark.slow
def test_two_services_share_a_runner(tmp_path: Path, address: str) -> None:
    jobs = gated_job(tmp_path)
    with (
        runner(tmp_path / "runner", address),
        node(tmp_path / "one", jobs, SlimFaas__Runner=address) as one,
        node(tmp_path / "other", jobs, SlimFaas__Runner=address) as other,
    ):
        runs = [(each, each.trigger("patient")) for each in (one, other)]
        until(lambda: attempts(tmp_path) == 2, "both run")
        (tmp_path / "go").touch()
        for each, run_id in runs:
            each.until_status("patient", run_id, "Succeeded")
        assert attempts(tmp_path) == 2


@pytest.mark.slow
def test_output_needs_the_runner(tmp_path: Path, address: str) -> None:
    jobs = {"echo": {"Command": ["/bin/echo", "hello"]}}
    with node(tmp_path / "data", jobs, SlimFaas__Runner=address) as serving:
        with runner(tmp_path / "runner", address):
            run_id = serving.trigger("echo")
            serving.until_status("echo", run_id, "Succeeded")
            assert b"".join(serving.client.stream(f"/job/echo/{run_id}/logs")) == b"hello\n"
        shown = slimjobs("logs", f"echo/{run_id}", "--url", serving.url)
        assert shown.returncode == 1
        assert "cannot be reached" in shown.stderr


@pytest.mark.slow
def test_run_logs_resumes_after_a_node_kill(tmp_path: Path, address: str) -> None:
    [port] = free_ports(1)
    script = f"echo begun; while ! [ -e {tmp_path}/go ]; do sleep 0.02; done; echo done"
    jobs = {"patient": {"Command": ["/bin/sh", "-c", script]}}
    settings = {"SlimFaas__Runner": address, "SlimFaas__HttpPort": str(port)}
    with (
        runner(tmp_path / "runner", address),
        node(tmp_path / "data", jobs, **settings) as first,
        client(first.url, "run", "patient", "--logs") as following,
    ):
        assert following.stdout is not None
        assert following.stdout.readline() == "begun\n"
        first.kill()
        with node(tmp_path / "data", jobs, **settings) as second:
            second.ready()
            (tmp_path / "go").touch()
            assert following.communicate(timeout=TIMEOUT_SECONDS)[0] == "done\n"
            assert following.returncode == 0


# Starting and stopping ------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_stopped_runner_ends_jobs_and_removes_socket(tmp_path: Path, address: str, number: signal.Signals) -> None:
    with (
        node(tmp_path / "data", gated_job(tmp_path), SlimFaas__Runner=address) as serving,
        runner(tmp_path / "runner", address, SlimFaas__GraceSeconds="3600") as running,
    ):
        serving.trigger("patient")
        until(lambda: attempts(tmp_path) == 1, "it runs")
        children = descendants(running.pid)
        assert running.stop_within(STOP_SECONDS, number) == 0
        assert not any(map(alive, children))
        assert not Path(address.removeprefix("unix:")).exists()
        assert running.logged("stopping")[0]["signal"] == number.name


def test_runner_logs_its_address(tmp_path: Path, address: str) -> None:
    with runner(tmp_path, address) as running:
        (message,) = running.logged("ready")
        assert (message["runner"], message["pid"], message["directory"]) == (address, running.pid, str(tmp_path))


@pytest.mark.slow
def test_runner_works_on_a_loopback_port(tmp_path: Path) -> None:
    address = f"127.0.0.1:{free_port()}"
    (tmp_path / "go").touch()
    with (
        runner(tmp_path / "runner", address),
        node(tmp_path / "data", gated_job(tmp_path), SlimFaas__Runner=address) as serving,
    ):
        serving.until_status("patient", serving.trigger("patient"), "Succeeded")


@pytest.mark.slow
def test_occupied_address_exits_3(tmp_path: Path, address: str) -> None:
    with runner(tmp_path / "one", address):
        result = refused_runner(tmp_path / "other", SlimFaas__Runner=address)
        assert result.returncode == 3
        message = f"slimjobs: SlimFaas__Runner: cannot listen on {address}: another runner already listens there\n"
        assert result.stderr == message
        assert not (tmp_path / "other").exists()


@pytest.mark.slow
@pytest.mark.parametrize("by", ["runner", "node"])
def test_locked_directory_exits_3(tmp_path: Path, address: str, by: str) -> None:
    with runner(tmp_path, address) if by == "runner" else node(tmp_path) as holder:
        holder.ready()
        result = refused_runner(tmp_path, SlimFaas__Runner=f"{address}.another")
        assert result.returncode == 3
        message = f"slimjobs: the directory {tmp_path} is held by process {holder.pid} (or a process started by it)\n"
        assert result.stderr == message


@pytest.mark.slow
def test_runner_stops_while_waiting_for_the_lock(tmp_path: Path, address: str) -> None:
    with runner(tmp_path, address):
        settings = {"SlimData__Directory": str(tmp_path), "SlimFaas__Runner": f"{address}.another"}
        waiting = Node(settings, "runner", WAITING_FOR_THE_LOCK)
        until(Path(f"{address}.another".removeprefix("unix:")).exists, "it listens, and then takes its directory")
        waiting.signal(signal.SIGINT)
        until(lambda: bool(waiting.logged("stopping")), "it stops")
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
from slimjobs.deploy.entry import main
main()
"""


@pytest.mark.slow
def test_second_ctrl_c_after_the_event_loop_ends_it_at_once(tmp_path, address):
    settings = {"SlimData__Directory": str(tmp_path), "SlimFaas__Runner": address}
    with Node(settings, "runner", (sys.executable, "-c", INTERRUPTED_AT_THE_END)) as stopped:
        until(lambda: bool(stopped.logged("ready")), "it is ready")
        stopped.signal(signal.SIGINT)
        assert stopped.exit_code() == -signal.SIGINT
        assert [message["event"] for message in stopped.messages] == ["ready", "stopping"]


@pytest.mark.slow
def test_embedded_runner_locks_its_directory(tmp_path: Path, address: str) -> None:
    with node(tmp_path) as holder:
        holder.ready()
        result = refused_runner(tmp_path / "runner", SlimFaas__Runner=address)
        assert (result.returncode, f"is held by process {holder.pid}" in result.stderr) == (3, True)


@pytest.mark.slow
def test_damaged_object_is_named(tmp_path: Path, address: str) -> None:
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
    used = set(re.findall(r"\bsettings\.(\w+)", inspect.getsource(runner_module)))
    assert {each.name for each in serve_and_runner.runner.params} == used


def test_runner_requires_an_address(tmp_path: Path) -> None:
    result = refused_runner(tmp_path)
    assert result.returncode == 2
    assert result.stderr.startswith("slimjobs: SlimFaas__Runner is not set; it must be unix:PATH")
