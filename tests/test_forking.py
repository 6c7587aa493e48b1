"""A forked `slimjobs` behaves like one that was started."""

import signal
import time

import pytest

from tests.support import forking
from tests.support.clocks import shifted_clock
from tests.support.nodes import node, slimjobs
from tests.support.processes import alive

pytestmark = [pytest.mark.slow, pytest.mark.real_start]

YEAR_SECONDS = 365 * 86_400


@pytest.mark.parametrize("line", ["--version", "unknown-é", "log stat", "check jobs.json"])
def test_command_has_the_same_output_and_exit_code(line, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "jobs.json").write_text('{"Configurations": {"greet": {"Command": ["echo"]}}}')
    started = slimjobs(*line.split(), SlimData__Directory="absent")
    monkeypatch.setattr(forking, "is_enabled", True)
    assert vars(slimjobs(*line.split(), SlimData__Directory="absent")) == vars(started)


@pytest.mark.parametrize(("years", "number", "code"), [(1, signal.SIGTERM, 0), (2, signal.SIGKILL, -signal.SIGKILL)])
def test_node_has_its_own_clock_and_signals(years, number, code, tmp_path, monkeypatch):
    monkeypatch.setattr(forking, "is_enabled", True)
    with node(tmp_path, {"greet": {"Command": ["echo"]}}, **shifted_clock(years * YEAR_SECONDS)) as running:
        assert isinstance(running.popen, forking.ForkedProcess)
        queued_ms = running.row("greet", running.trigger("greet"))["InQueueTimestamp"]
        assert round((queued_ms / 1000 - time.time()) / YEAR_SECONDS) == years
        running.signal(number)
        assert (running.exit_code(), alive(running.pid)) == (code, False)
