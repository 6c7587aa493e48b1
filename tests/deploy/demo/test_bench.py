"""`slimjobs bench`: what it reports about this machine, and that nothing remains, however it ends."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from contextlib import AbstractContextManager
from pathlib import Path

import pytest

from slimjobs.deploy.demo.bench import print_results
from slimjobs.deploy.demo.measurements import Measurement, summarize
from tests.support.nodes import started
from tests.support.processes import alive, descendants
from tests.timing import HANG_SECONDS

BENCH_SECONDS = 5 * HANG_SECONDS

PROGRAM = """
import sys, trio
from unittest import mock
from slimjobs.deploy import entry
if endless := sys.argv.pop(1):
    mock.patch(f"slimjobs.deploy.demo.bench.{endless}", lambda *_: trio.sleep_forever()).start()
entry.main()
"""
LAST_CALLS = {"fdatasync": "node_ports", "starting three nodes": "leader_of"}
"""For each stage before the measurement of triggers, a function that is called before the next stage is announced."""


def start_bench(
    directory: Path, *arguments: str, stays_at: str = "", **settings: str
) -> AbstractContextManager[subprocess.Popen[str]]:
    """A running benchmark. It does not go beyond the stage `stays_at`, so that a signal cannot come too late."""
    program = [sys.executable, "-c", PROGRAM, LAST_CALLS.get(stays_at, "")]
    seconds = "60" if stays_at else "1"
    return started([*program, "bench", "--directory", str(directory), "--seconds", seconds, *arguments], **settings)


def wait_for_stderr(command: subprocess.Popen[str], text: str) -> None:
    assert command.stderr is not None
    assert any(text in line for line in command.stderr), text


@pytest.mark.slow
@pytest.mark.usefixtures("own_ports")
def test_bench_ignores_settings_and_cleans_up(tmp_path: Path) -> None:
    unrelated = {"SlimFaas__Orchestrator": "Kubernetes", "SlimFaas__HttpPort": "none", "SLIMDATA__PEERS": "nobody"}
    with start_bench(tmp_path, "--json", **unrelated) as command:
        stdout, message = command.communicate(timeout=BENCH_SECONDS)
    assert command.returncode == 0, message
    result = json.loads(stdout)
    assert [each["Callers"] for each in result["Triggers"]] == [1, 64]
    for each in (result["Fdatasync"], *result["Triggers"]):
        assert each["PerSecond"] > 0
        assert 0 < each["P50Ms"] <= each["P99Ms"]
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("fdatasync_ms", "message"),
    [(0.001, "not on a disk"), (1.0, "CPU time"), (20.0, "The disk is the bottleneck")],
)
def test_table_has_an_interpretation(capsys: pytest.CaptureFixture[str], fdatasync_ms: float, message: str) -> None:
    print_results(
        Measurement(500, fdatasync_ms, 3), {1: Measurement(200, 40, 70), 64: Measurement(4000, 160, 400)}, as_json=False
    )
    *table, meaning = capsys.readouterr().out.splitlines()
    assert message in meaning
    ratio = f"{160 / fdatasync_ms:.1f}"
    assert ["accepted triggers, 64 callers", "4,000", "160.00 ms", "400.00 ms", ratio] in [
        re.split("  +", line.strip()) for line in table
    ]


def test_summarize_computes_percentiles() -> None:
    assert summarize([each / 1000 for each in range(100, 0, -1)], 2.0) == Measurement(50.0, 51.0, 100.0)
    assert summarize([0.003], 1.0) == Measurement(1.0, 3.0, 3.0)


@pytest.mark.slow
@pytest.mark.usefixtures("own_ports")
@pytest.mark.parametrize(
    ("text", "number"),
    [("fdatasync", signal.SIGINT), ("starting three nodes", signal.SIGTERM), ("1 caller", signal.SIGINT)],
)
def test_interrupted_bench_cleans_up(tmp_path: Path, text: str, number: signal.Signals) -> None:
    with start_bench(tmp_path, stays_at=text) as command:
        wait_for_stderr(command, text)
        nodes = descendants(command.pid)
        command.send_signal(number)
        stdout, message = command.communicate(timeout=BENCH_SECONDS)
    assert (command.returncode, stdout, message) == (130, "", "")
    assert not any(map(alive, nodes))
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
@pytest.mark.usefixtures("own_ports")
def test_bench_removes_leftovers_of_a_killed_one(tmp_path: Path) -> None:
    with start_bench(tmp_path, stays_at="fdatasync") as killed, start_bench(tmp_path, stays_at="fdatasync") as command:
        wait_for_stderr(killed, "fdatasync")
        wait_for_stderr(command, "fdatasync")
        assert len(list(tmp_path.iterdir())) == 2
        killed.kill()
        killed.wait()
        with start_bench(tmp_path, stays_at="fdatasync") as following:
            wait_for_stderr(following, "fdatasync")
            assert len(list(tmp_path.iterdir())) == 2
            for each in (command, following):
                each.send_signal(signal.SIGINT)
                each.communicate(timeout=BENCH_SECONDS)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
@pytest.mark.usefixtures("own_ports")
def test_unwritable_directory_gives_no_traceback() -> None:
    with start_bench(Path("/proc/self/fd")) as command:
        stdout, message = command.communicate(timeout=BENCH_SECONDS)
    assert (command.returncode, stdout) in {(1, ""), (2, "")}  # 2: this user may not write there at all
    assert "Traceback" not in message


@pytest.mark.slow
@pytest.mark.usefixtures("own_ports")
def test_bench_fails_if_a_node_is_killed(tmp_path: Path) -> None:
    with start_bench(tmp_path, stays_at="1 caller") as command:
        wait_for_stderr(command, "1 caller")
        nodes = descendants(command.pid)
        assert len(nodes) == 3  # no runner, so no runs
        os.kill(min(nodes), signal.SIGKILL)
        stdout, message = command.communicate(timeout=BENCH_SECONDS)
    assert (command.returncode, stdout) == (1, "")
    assert re.fullmatch(r"slimjobs: node-\d was killed from outside\n", message)
    assert not any(map(alive, nodes))
    assert list(tmp_path.iterdir()) == []
