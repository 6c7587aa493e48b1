"""The simulator itself: a failure is reported, repeated by its command, and reduced; what is drawn is counted."""

from __future__ import annotations

import subprocess
import sys

import msgspec
import pytest

from slimjobs.core.ports import Effect, Outcome
from tests.simulation import run
from tests.simulation.faults import NAMES, TABLE
from tests.simulation.minimise import minimised
from tests.simulation.programs.run import PROGRAMS
from tests.simulation.scenario import Scenario, ScenarioResult
from tests.simulation.server import FaultyOrchestrator
from tests.simulation.simulation import Simulation, play

SHORT = 20


@pytest.fixture
def double_release(monkeypatch: pytest.MonkeyPatch) -> None:
    """A bug that the simulator must find: every run has a second released object."""
    perform = FaultyOrchestrator.perform

    def releases(server: FaultyOrchestrator, effect: Effect) -> Outcome:
        outcome = perform(server, effect)
        for job in server.objects.values():
            server.released.setdefault(job.run, set()).add("another")
        return outcome

    monkeypatch.setattr(FaultyOrchestrator, "perform", releases)


def test_fault_names_are_unique() -> None:
    assert len(set(NAMES)) == len(TABLE)


def test_seeds_draw_different_faults() -> None:
    drawn = [frozenset(fault.name for fault in Simulation(Scenario(seed)).table) for seed in range(20)]
    assert len(set(drawn)) == 20
    assert set().union(*drawn) == set(NAMES)


def test_excluded_fault_is_not_injected() -> None:
    result = play(Scenario(3, SHORT, faults=("crash",)))
    assert not result.failure
    assert set(result.faults) <= {"crash"}


def test_calls_are_limited() -> None:
    assert play(Scenario(3, SHORT, calls=2)).calls == 2


@pytest.mark.usefixtures("double_release")
def test_violation_names_invariant_and_has_timeline() -> None:
    result = play(Scenario(1, SHORT))
    assert "two objects of one run were released" in result.failure
    assert "[at most one object of a run is released" in result.failure
    assert result.event_lines


@pytest.mark.slow
@pytest.mark.usefixtures("double_release")
def test_violation_exits_1_and_prints_command(capsys: pytest.CaptureFixture[str]) -> None:
    assert run.main(["--seeds", "3", "--seconds", str(SHORT), "--processes", "1", "--minimise-seconds", "1"]) == 1
    printed = capsys.readouterr()
    assert "to repeat it: python -m tests.simulation.run --seeds 1 --first 0" in printed.err
    assert "seeds       1, 1 failed" in printed.out


@pytest.mark.slow
def test_clean_run_exits_0_and_prints_summary(capsys: pytest.CaptureFixture[str]) -> None:
    assert run.main(["--seeds", "2", "--seconds", str(SHORT), "--processes", "1"]) == 0
    printed = capsys.readouterr().out
    assert "seeds       2, 0 failed" in printed
    assert "reads show the state at their index" in printed


@pytest.mark.slow
@pytest.mark.parametrize("module", ["tests.simulation.run", "tests.simulation.programs.run"])
def test_sigterm_prints_partial_summary(module: str) -> None:
    command = [sys.executable, "-m", module, "--seeds", "100000", "--seconds", "1"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as running:
        assert running.stderr is not None
        assert running.stderr.readline().startswith("1/100000 seeds")
        running.terminate()
        printed, errors = running.communicate(timeout=20)
    assert running.returncode == 130
    assert "0 failed" in printed
    assert "Traceback" not in errors


def test_unknown_fault_is_rejected() -> None:
    with pytest.raises(SystemExit):
        run.main(["--faults", "earthquake"])


@pytest.mark.parametrize("nodes", [1, 5])
def test_nodes_can_be_chosen(nodes: int) -> None:
    assert {len(Simulation(Scenario(seed, nodes=nodes)).world.hosts) for seed in range(5)} == {nodes}


@pytest.mark.slow
def test_choosing_the_drawn_number_of_nodes_changes_nothing() -> None:
    drawn = play(Scenario(3, SHORT))
    assert play(Scenario(3, SHORT, nodes=drawn.nodes)).trace == drawn.trace


@pytest.mark.slow
@pytest.mark.usefixtures("double_release")
def test_printed_commands_keep_the_nodes(capsys: pytest.CaptureFixture[str]) -> None:
    assert run.main(["--seeds", "1", "--seconds", str(SHORT), "--nodes", "1", "--processes", "1"]) == 1
    original, shrunk = (line for line in capsys.readouterr().err.splitlines() if "to repeat it" in line)
    assert "--nodes 1" in original
    assert "--nodes 1" in shrunk


@pytest.mark.parametrize(
    ("tier", "nodes", "error"),
    [
        (run.MACHINES, "0", "--nodes: invalid choice"),
        (run.MACHINES, "6", "--nodes: invalid choice"),
        (run.MACHINES, "one", "--nodes: invalid int value"),
        (PROGRAMS, "1", "unrecognized arguments: --nodes"),
    ],
)
def test_wrong_nodes_are_rejected(tier: run.Tier, nodes: str, error: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        run.main(["--nodes", nodes], tier)
    assert error in capsys.readouterr().err


def fails_with_two_faults(scenario: Scenario) -> ScenarioResult:
    """Fails if both `crash` and `reload` occur and it lasts at least 30 s."""
    faults = ("crash", "cut", "pause", "reload", "storm") if scenario.faults is None else scenario.faults
    fails = {"crash", "reload"} <= set(faults) and scenario.seconds >= 30
    calls = 50 if scenario.calls is None else scenario.calls
    nothing: dict[str, int] = {}
    result = ScenarioResult(scenario, "", 31.5, 0.1, 3, 10, calls, dict.fromkeys(faults, 1), nothing, nothing)
    return msgspec.structs.replace(result, failure="it fails") if fails else result


def test_failure_is_minimised() -> None:
    scenario = minimised(fails_with_two_faults(Scenario(7)), 10.0, fails_with_two_faults).scenario
    assert scenario.faults == ("crash", "reload")
    assert scenario.seconds == 32
    assert scenario.calls == 0
    assert scenario.command.endswith("--first 7 --seconds 32 --faults 'crash,reload' --calls 0")
