"""The mutant runner, on a made-up project. These tests do not depend on whether the real mutants fit the code."""

import json

import pytest

from tests.mutants.mutant import Mutant
from tests.mutants.run import main, try_mutant
from tests.mutants.table import MUTANTS
from tests.mutants.tree import ROOTS, Tree

SOURCE = """
def majority(voters):
    return voters // 2 + 1
"""
TESTS = """
import runpy
import pytest

majority = runpy.run_path("core/slimjobs/core/quorum.py")["majority"]

@pytest.mark.slow
@pytest.mark.parametrize("voters", [1, 4])
def test_majority(voters):
    assert majority(voters) > voters / 2

def test_broken():
    assert majority(3) == 3
"""
FINDER = "test_quorum.py::test_majority"
FOUND = Mutant("found", "core/quorum.py", "voters // 2 + 1", "(voters + 1) // 2", (FINDER,))
SURVIVOR = FOUND._replace(name="survivor", finders=(f"{FINDER}[1]",))
STALE = FOUND._replace(name="stale", text="nodes // 2")


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    for folder in (*ROOTS, "core/slimjobs/core", "tests"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "pyproject.toml").write_text(
        '[tool.pytest.ini_options]\nmarkers = ["slow"]\naddopts = ["-p", "_hypothesis_pytestplugin"]\n'
    )
    (tmp_path / "tests/test_quorum.py").write_text(TESTS)
    FOUND.path(tmp_path).write_text(SOURCE)
    return tmp_path


def test_mutant_names_are_unique():
    assert len({mutant.name for mutant in MUTANTS}) == len(MUTANTS)


@pytest.mark.slow
def test_check_reports_each_kind_of_stale_mutant(project, capsys):
    cases = [
        ({"file": "core/moved.py"}, "core/moved.py does not exist"),
        ({"text": "nodes // 2"}, "its text occurs 0 times in core/quorum.py, not once"),
        ({"text": "voters"}, "its text occurs 2 times in core/quorum.py, not once"),
        ({"replacement": "(voters // 2) + 1"}, "its replacement changes no code in core/quorum.py"),
        ({"replacement": "voters //"}, "its replacement leaves a syntax error in core/quorum.py: invalid syntax"),
        ({"finders": ()}, "it names no test"),
        ({"finders": ("test_moved.py::test_majority",)}, "pytest does not collect test_moved.py::test_majority"),
        ({"finders": (FINDER, "test_quorum.py::test_major")}, "pytest does not collect test_quorum.py::test_major"),
        ({"finders": (f"{FINDER}[5]",)}, f"pytest does not collect {FINDER}[5]"),
    ]
    stale = [FOUND._replace(name=str(number), **change) for number, (change, _) in enumerate(cases)]
    assert main(["--check"], [FOUND, *stale], project) == 1
    assert capsys.readouterr().out.splitlines() == [f"{number}: stale: {why}" for number, (_, why) in enumerate(cases)]


@pytest.mark.slow
def test_check_passes_without_running_tests(project, capsys):
    assert main(["--check"], [FOUND, SURVIVOR], project) == 0
    assert capsys.readouterr().out == ""


@pytest.mark.slow
def test_check_shows_collection_errors(project):
    (project / "tests/test_quorum.py").write_text("import renamed_module")
    with pytest.raises(SystemExit, match="No module named 'renamed_module'"):
        main(["--check"], [FOUND], project)


@pytest.mark.slow
def test_run_passes_when_a_slow_test_finds_the_named_mutant(project, capsys):
    assert main(["found"], [FOUND, SURVIVOR, STALE], project) == 0
    assert capsys.readouterr().out.startswith(f"found: found by tests/{FINDER}[4] in ")
    assert FOUND.path(project).read_text() == SOURCE


@pytest.mark.slow
def test_run_fails_for_a_survivor(project, capsys):
    assert main([], [SURVIVOR], project) == 1
    assert capsys.readouterr().out == "survivor: survived\n"


@pytest.mark.slow
def test_run_fails_for_a_stale_mutant_and_still_tries_the_others(project, capsys):
    assert main(["--json"], [FOUND, STALE], project) == 1
    assert [(each["name"], each["found_by"], each["error"]) for each in json.loads(capsys.readouterr().out)] == [
        ("stale", "", "stale: its text occurs 0 times in core/quorum.py, not once"),
        ("found", f"tests/{FINDER}[4]", ""),
    ]


@pytest.mark.slow
def test_run_rejects_a_finder_that_fails_without_a_fault(project):
    with pytest.raises(SystemExit, match="test_broken does not pass without any fault"):
        main([], [FOUND._replace(finders=("test_quorum.py::test_broken",))], project)


@pytest.mark.slow
def test_timeout_does_not_count_as_found(project, tmp_path_factory, monkeypatch):
    monkeypatch.setattr("tests.mutants.tree.BOUND_SECONDS", 0.0)
    result = try_mutant(SURVIVOR, Tree(project, tmp_path_factory.mktemp("copy")), seeds=0)
    assert (result.found_by, result.error) == ("", f"tests/{FINDER}[1] timed out after 0 s")
