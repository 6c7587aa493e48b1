"""What `.ci/run` selects, compared with what pytest collects."""

import os
import subprocess
import sys
from fnmatch import fnmatch

import pytest
import yaml

from tests.ci.areas import AREAS, area_of, stage_of
from tests.ci.gate import GATE
from tests.ci.plan import STAGES, plan
from tests.scheduling import TESTS
from tests.support.documents import REPOSITORY, read


def ci_run(*arguments):
    variables = {**os.environ, "PYTHON": sys.executable}
    command = ["bash", REPOSITORY / ".ci/run", "--list", *arguments]
    return subprocess.run(command, env=variables, capture_output=True, text=True, check=False)


def test_every_test_file_has_an_area_and_every_pattern_a_file():
    files = [each.relative_to(TESTS).as_posix() for each in TESTS.rglob("test_*.py")]
    assert [each for each in files if stage_of(each) and not area_of(each)] == []
    patterns = [each for row in AREAS.values() for each in row.split()]
    assert [each for each in patterns if not any(TESTS.glob(each))] == []


@pytest.mark.parametrize("entry", GATE)
def test_gate_names_existing_tests(entry):
    file, *names = entry.partition("[")[0].split("::")
    assert (TESTS / file).is_file()
    assert not names or f" {names[0]}(" in read(f"tests/{file}")


def test_workflow_runs_every_stage():
    jobs = yaml.safe_load(read(".github/workflows/test.yaml"))["jobs"]["test"]["strategy"]["matrix"]["stages"]
    assert plan(" ".join(jobs).split()) == plan(["all"]) == {stage: [] for stage in STAGES}


def test_gate_and_areas_have_every_stage():
    assert tuple(plan(["gate", *AREAS])) == STAGES


def test_test_that_is_selected_twice_runs_once():
    tests = plan(["gate", "manual"])["test-slow"]
    assert [each for each in tests if "test_manual" in each] == ["tests/deploy/test_manual.py"]
    assert plan(["gate", "e2e"])["e2e"] == []


def test_default_is_the_gate():
    listed = ci_run()
    assert (listed.returncode, listed.stdout) == (0, "")
    assert set(listed.stderr.split()) == {"test", "dist", "test-slow", "e2e", *(f"tests/{each}" for each in GATE)}


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["dashbord"], "'dashbord' is not 'gate', 'all', an area (cluster, "),
        (["--since", "no-such-commit"], "cannot compare with 'no-such-commit'"),
        (["--since", ""], "cannot compare with ''"),
    ],
)
def test_wrong_argument_is_an_error(arguments, message):
    refused = ci_run(*arguments)
    assert refused.returncode == 2
    assert message in refused.stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    ("stage", "arguments"),
    [("test-slow", ["-m", "slow and not release_check"]), ("e2e", ["-m", "not release_check", "tests/e2e"])],
)
def test_areas_divide_the_collected_tests_and_the_gate_is_among_them(stage, arguments):
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", *arguments]
    printed = subprocess.check_output(command, cwd=REPOSITORY, text=True)
    collected = [line for line in printed.splitlines() if fnmatch(line, "tests/*::*")]
    files = {area: plan([area])[stage] for area in AREAS if stage in plan([area])}
    tests = {area: [each for each in collected if each.partition("::")[0] in own] for area, own in files.items()}
    assert [area for area, own in tests.items() if not own] == [], "pytest fails if it finds no test"
    assert sorted(each for own in tests.values() for each in own) == sorted(collected)
    assert [entry for entry in plan(["gate"])[stage] if not any(each.startswith(entry) for each in collected)] == []
