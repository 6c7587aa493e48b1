"""`slimjobs demo`: what users see in the first minute, and what `kill -9` does to all of it, or to a part."""

from __future__ import annotations

import os
import re
import signal
import socket
import subprocess
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

import pytest

from slimjobs.deploy.cli.client import connect
from tests.support import stall
from tests.support.builds import Build, patched
from tests.support.jobs import HeldJob
from tests.support.nodes import SLIMJOBS
from tests.support.processes import Process, alive, assert_orphans_end, descendants, environment, until
from tests.timing import HANG_SECONDS

DEMO_SECONDS = 5 * HANG_SECONDS
PORT = 5000

pytestmark = [pytest.mark.real_start, pytest.mark.usefixtures("own_ports")]


def with_holds(job: HeldJob, numbers: Collection[int]) -> Build:
    """A build in which the fibonacci runs with these arguments continue as this job, instead of ending."""
    step = f"if n in {tuple(numbers)}: sys.stdout.flush(); os.execv('/bin/sh', {job.command()})"
    return patched(f"from slimjobs.deploy.demo import configuration; configuration.FIBONACCI += {step!r}")


class Demo(Process):
    """A demonstration as a process. Its output goes to files, which can be read at any moment.

    Its runs have the arguments 10, 20 and so on, and take 2 s. Those that are `held` do not end before `release`.
    """

    def __init__(self, directory: Path, *arguments: str, held: Collection[int] = (), **settings: str) -> None:
        directory.mkdir(exist_ok=True)
        self._stderr = directory / "stderr"
        (directory / "stdout").write_text("")
        self._job = HeldJob(directory)
        program = with_holds(self._job, held).program if held else SLIMJOBS
        command = [*program, "demo", "--directory", str(directory / "data"), *arguments]
        variables = environment({"PYTHONUNBUFFERED": "1", **settings})
        with self._stderr.open("w") as stderr:
            super().__init__(command, directory / "stdout", env=variables, stderr=stderr)
            self.start()

    @property
    def stdout(self) -> str:
        return self.log.read_text()

    @property
    def stderr(self) -> str:
        return self._stderr.read_text()

    def _read_log(self) -> str:
        return self.stdout + self.stderr

    def kill(self) -> None:
        """Also waits for its nodes to end, since the next test may need their ports."""
        children = descendants(self.pid) if self.is_running else ()
        super().kill()
        assert_orphans_end(children)

    def release(self) -> None:
        self._job.release()

    def wait_for_output(self, pattern: str, times: int = 1) -> None:
        description = f"{pattern} is shown {times} times"
        self.until(lambda: len(re.findall(pattern, self.stdout)) >= times, description, DEMO_SECONDS, pause=0.01)

    def exit_code(self, seconds: float = DEMO_SECONDS) -> int:
        return super().exit_code(seconds)


def pid_of(name: str, output: str) -> int:
    """The process id of a node or of the runner, as shown at the start."""
    return int(re.findall(rf"^  {name}  \S+  pid (\d+)", output, re.MULTILINE)[0])


def max_running(output: str) -> int:
    """The most runs that held a slot at the same time, as shown."""
    most, occupied = 0, set[str]()
    for run, state in re.findall(r"^  (\w{16})  (\w+)", output, re.MULTILINE):
        occupied = occupied | {run} if state in ("pending", "running") else occupied - {run}
        most = max(most, len(occupied))
    return most


def in_order(output: str, *patterns: str) -> list[str]:
    """What the groups of these patterns match, each pattern after the one before it."""
    match = re.search(".*?".join(patterns), output, re.DOTALL)
    assert match is not None, output
    return list(match.groups())


def recorded_runs(directory: Path, word: str) -> list[str]:
    """The runs whose processes wrote that they `began` or `ended`, once for each process."""
    return re.findall(rf"(\w{{16}}) {word}\n", (directory / "data" / "witnessed").read_text())


def occupy_a_port() -> socket.socket:
    """Listen on a port whose neighbours stay free. Those of a port from the kernel go to outgoing connections."""
    for port in range(PORT + 200, PORT + 300):
        with suppress(OSError):
            return socket.create_server(("127.0.0.1", port))
    pytest.fail("no port is free")


# What it shows --------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_demo_survives_the_leaders_death(tmp_path: Path) -> None:
    unrelated = {
        "SlimFaas__Orchestrator": "Kubernetes",
        "SlimFaas__JobsConfiguration": "{ no json",
        "SlimFaas__HttpPort": "none",
        "SlimFaas__Runner": "nowhere",
        "SlimData__Directory": str(tmp_path / "elsewhere"),
        "SLIMDATA__PEERS": "nobody",
    }
    with Demo(tmp_path, "--exit-when-done", held=(40, 50, 60), **unrelated) as demo:
        demo.wait_for_output(r" attempt\n", 3)
        children = descendants(demo.pid)
        demo.release()
        assert demo.exit_code() == 0
        assert demo.stderr == ""
        leader, killed, ms, *_, back, _, _ = in_order(
            demo.stdout,
            r"fibonacci1  was scaled to zero and has been started: it listens on port \d+\n.*\w{16}  running",
            r"\n(node-\d) is the leader, and 3 runs are running: kill -9 (\d+)",
            r"accepted by the other nodes (\d+) ms later",
            r"(node-\d) is the new leader",
            r"(\w{16})  running, in the same attempt",
            r"(node-\d) has been restarted, pid (\d+)",
            r"has caught up \S+ s after its start: it had missed (\d+) records",
        )
        assert PORT <= int(in_order(demo.stdout, r"node-0  http://127\.0\.0\.1:(\d+) ")[0]) <= PORT + 100
        assert int(killed) == pid_of(leader, demo.stdout)
        assert back == leader
        assert int(ms) < 10_000
        assert "All 9 runs have ended: none was lost, none ran twice, none failed." in demo.stdout
        assert len(set(re.findall(r"(\w{16})  succeeded: fibonacci", demo.stdout))) == 9
        assert max_running(demo.stdout) == 3
        assert len(re.findall(r"^ node-\d .* yes ", demo.stdout, re.MULTILINE)) == 3
        until(lambda: not any(map(alive, children)), "nothing is left")
    assert not (tmp_path / "elsewhere").exists()
    assert len(recorded_runs(tmp_path, "ended")) == 9


@pytest.mark.slow
def test_demo_leaves_a_failure_a_queue_and_schedules(tmp_path: Path) -> None:
    with Demo(tmp_path) as demo:
        demo.wait_for_output(r"the token is \S+\n")
        client = connect(*in_order(demo.stdout, r"in the dashboard: (\S+)/#/\?period=15m\n"))
        [token] = in_order(demo.stdout, r"the token is (\S+)\n")
        caller = client.request("GET", "/whoami", None, {"Authorization": f"Bearer {token}"}).body
        assert (caller["Role"], caller["TokenKinds"]) == ("admin", ["Local"])
        [failed] = demo.until(lambda: client.request("GET", "/runs?status=Failed").body, "an import fails")
        assert b"expected a price" in b"".join(client.stream(f"/runs/{failed['Id']}/logs"))
        jobs = {each["Name"]: each for each in client.request("GET", "/jobs/status").body["Definitions"]}
        assert (jobs["encode-video"]["Queued"] > 30, len(jobs["send-report"]["Schedules"])) == (True, 2)
        demo.signal(signal.SIGINT)
        assert demo.exit_code() == 0


@pytest.mark.slow
def test_demo_resumes_after_sigkill(tmp_path: Path) -> None:
    with Demo(tmp_path, held=(10, 20, 30)) as first:
        first.wait_for_output(" running\n", 3)
        children = descendants(first.pid)
        (demo_pid,) = re.findall(r"kill -9 (\d+) +kills everything", first.stdout)
        assert int(demo_pid) == first.pid
        os.kill(int(demo_pid), signal.SIGKILL)
        assert first.exit_code() == -signal.SIGKILL
        accepted = set(re.findall(r"(\w{16})  accepted", first.stdout))
        assert len(accepted) == 8
        assert_orphans_end(children)
        first.release()
    with Demo(tmp_path, "--exit-when-done", held=(90,)) as second:
        second.wait_for_output("accepted by the other nodes")
        assert re.search(r"Recovered: 8 earlier runs, [1-8] of them not ended yet", second.stdout)
        (newest,) = re.findall(r"(\w{16})  accepted by the other nodes", second.stdout)
        until(lambda: newest in recorded_runs(tmp_path, "began"), "a process of it runs", DEMO_SECONDS)
        os.kill(pid_of("runner", second.stdout), signal.SIGKILL)
        second.wait_for_output(r"runner \(pid")
        second.release()
        assert second.exit_code() == 1
        assert f"{newest} took 2 attempts" in second.stderr
        assert not any(run in second.stderr for run in accepted)
    assert accepted | {newest} <= set(recorded_runs(tmp_path, "ended"))


@pytest.mark.slow
def test_demo_uses_free_ports_and_its_hints_work(tmp_path: Path) -> None:
    with (
        occupy_a_port() as taken,
        Demo(tmp_path, "--port", str(taken.getsockname()[1]), held=(10, 20, 30)) as demo,  # so it kills no node itself
    ):
        demo.wait_for_output("accepted by")
        trigger, job, runs, node = in_order(
            demo.stdout,
            r"\n  curl -X POST (http://127\S+)/(job/fibonacci) -d '{\"Args\": \[\"50\"\]}'",
            r"\n  curl (http://127\S+)/job/fibonacci",
            r"\n  kill -9 (\d+) +kills one node",
        )
        assert taken.getsockname()[1] < int(trigger.rpartition(":")[2]) < int(runs.rpartition(":")[2])
        run_id = connect(trigger).request("POST", f"/{job}", {"Args": ["50"]}).body["Id"]
        assert run_id in [row["Id"] for row in connect(runs).request("GET", f"/{job}").body]
        os.kill(int(node), signal.SIGKILL)
        demo.wait_for_output(rf"node-2 \(pid {node}\) was killed from outside; restarting it")
        demo.signal(signal.SIGINT)
        assert demo.exit_code() == 0
        assert demo.stderr == ""


@pytest.mark.slow
def test_second_demo_in_a_directory_exits_3(tmp_path: Path) -> None:
    with Demo(tmp_path) as first:
        first.wait_for_output("started")
        second_directory = tmp_path / "second"
        second_directory.mkdir()
        (second_directory / "data").symlink_to(tmp_path / "data")
        with Demo(second_directory) as second:
            assert second.exit_code() == 3
            assert re.fullmatch(r"slimjobs: the directory \S+ is held by process \d+ .*\n", second.stderr)


# How it ends ----------------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_demo_stops_during_startup(tmp_path: Path, number: signal.Signals) -> None:
    with Demo(tmp_path, "--exit-when-done") as demo:
        with stall.pause_after():
            demo.wait_for_output("Starting three nodes")
            demo.signal(number)
        assert demo.exit_code() == 0
        assert demo.stderr == ""


@pytest.mark.slow
def test_demo_reports_a_childs_failure(tmp_path: Path) -> None:
    objects = tmp_path / "data" / "runner" / "objects"
    objects.mkdir(parents=True)
    (objects / "greet-slimfaas-job-torn.json").write_bytes(b"{")
    with Demo(tmp_path) as demo:
        assert demo.exit_code() == 4
        assert re.fullmatch(r"slimjobs: runner: .*torn\.json.*\n", demo.stderr)


@pytest.mark.slow
def test_demo_ends_quietly_if_stdout_closes(tmp_path: Path) -> None:
    process = subprocess.Popen(
        [*SLIMJOBS, "demo", "--directory", str(tmp_path)],
        env=environment({}),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )
    assert process.stdout is not None
    process.stdout.readline()
    process.stdout.close()
    process.stdout = None
    assert process.communicate(timeout=DEMO_SECONDS)[1] == b""
    assert process.returncode == 0
