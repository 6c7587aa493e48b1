"""`slimjobs bench`: what it reports about this machine, and that nothing remains, however it ends."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
from contextlib import AbstractContextManager
from pathlib import Path

import pytest

from slimjobs.deploy.demo.bench import show
from slimjobs.deploy.demo.measurements import Measurement, summarize
from tests.deploy.support.nodes import SLIMJOBS, alive, descendants, started

BENCH_SECONDS = 60


def benched(directory: Path, *arguments: str, **settings: str) -> AbstractContextManager[subprocess.Popen[str]]:
    return started([*SLIMJOBS, "bench", "--directory", str(directory), "--seconds", "1", *arguments], **settings)


def until_told(command: subprocess.Popen[str], words: str) -> None:
    assert command.stderr is not None
    assert any(words in line for line in command.stderr), words


@pytest.mark.slow
def test_it_measures_beside_whatever_is_set_and_leaves_nothing(tmp_path: Path) -> None:
    disturbing = {"SlimFaas__Orchestrator": "Kubernetes", "SlimFaas__HttpPort": "none", "SLIMDATA__PEERS": "nobody"}
    with benched(tmp_path, "--json", **disturbing) as command:
        shown, told = command.communicate(timeout=BENCH_SECONDS)
    assert command.returncode == 0, told
    result = json.loads(shown)
    assert [each["Callers"] for each in result["Triggers"]] == [1, 64]
    for each in (result["Fdatasync"], *result["Triggers"]):
        assert each["PerSecond"] > 0
        assert 0 < each["P50Ms"] <= each["P99Ms"]
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("fdatasync_ms", "told"),
    [(0.001, "not on a disk"), (1.0, "CPU time"), (20.0, "The disk is the bottleneck")],
)
def test_people_get_a_table_and_what_it_means(
    capsys: pytest.CaptureFixture[str], fdatasync_ms: float, told: str
) -> None:
    show(
        Measurement(500, fdatasync_ms, 3), {1: Measurement(200, 40, 70), 64: Measurement(4000, 160, 400)}, as_json=False
    )
    *table, meaning = capsys.readouterr().out.splitlines()
    assert told in meaning
    ratio = f"{160 / fdatasync_ms:.1f}"
    assert ["accepted triggers, 64 callers", "4,000", "160.00 ms", "400.00 ms", ratio] in [
        re.split("  +", line.strip()) for line in table
    ]


def test_percentiles_are_of_what_was_measured() -> None:
    assert summarize([each / 1000 for each in range(100, 0, -1)], 2.0) == Measurement(50.0, 51.0, 100.0)
    assert summarize([0.003], 1.0) == Measurement(1.0, 3.0, 3.0)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "number"),
    [("fdatasync", signal.SIGINT), ("starting three nodes", signal.SIGTERM), ("1 caller", signal.SIGINT)],
)
def test_who_stops_it_finds_nothing_left(tmp_path: Path, words: str, number: signal.Signals) -> None:
    with benched(tmp_path) as command:
        until_told(command, words)
        nodes = descendants(command.pid)
        command.send_signal(number)
        shown, told = command.communicate(timeout=BENCH_SECONDS)
    assert (command.returncode, shown, told) == (130, "", "")
    assert not any(map(alive, nodes))
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
def test_what_a_killed_one_has_left_is_removed_by_the_next(tmp_path: Path) -> None:
    with benched(tmp_path) as killed, benched(tmp_path) as command:
        until_told(killed, "fdatasync")
        until_told(command, "fdatasync")
        assert len(list(tmp_path.iterdir())) == 2
        killed.kill()
        killed.wait()
        with benched(tmp_path) as following:
            until_told(following, "fdatasync")
            assert len(list(tmp_path.iterdir())) == 2
            for each in (command, following):
                each.send_signal(signal.SIGINT)
                each.communicate(timeout=BENCH_SECONDS)
    assert list(tmp_path.iterdir()) == []


def test_a_directory_that_takes_no_files_is_told_in_one_line() -> None:
    with benched(Path("/proc/self/fd")) as command:
        shown, told = command.communicate(timeout=BENCH_SECONDS)
    assert (command.returncode, shown) in {(1, ""), (2, "")}  # 2: this user may not write there at all
    assert "Traceback" not in told


@pytest.mark.slow
def test_a_node_that_is_killed_ends_it(tmp_path: Path) -> None:
    with benched(tmp_path) as command:
        until_told(command, "1 caller")
        nodes = descendants(command.pid)
        assert len(nodes) == 3  # no runner, so no runs
        os.kill(min(nodes), signal.SIGKILL)
        shown, told = command.communicate(timeout=BENCH_SECONDS)
    assert (command.returncode, shown) == (1, "")
    assert re.fullmatch(r"slimjobs: node-\d was killed from outside\n", told)
    assert not any(map(alive, nodes))
    assert list(tmp_path.iterdir()) == []
