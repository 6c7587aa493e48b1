"""Arguments and names of files in Latin-1. Python reads them as UTF-8 in every locale, and `ü` becomes a surrogate."""

import json

import pytest

from tests.deploy.cli.support.commands import slimjobs_in_process
from tests.support.nodes import node

pytestmark = pytest.mark.slow

NAME = "M\udcfcller"
JOBS = json.dumps({"Configurations": {"greet": {"Command": ["echo"]}}})
CAUSE = r"the argument M\xfcller is not UTF-8"


@pytest.fixture(scope="module")
def file(tmp_path_factory):
    path = tmp_path_factory.mktemp("latin") / f"{NAME}.json"
    path.write_text(JOBS)
    return path


@pytest.fixture(scope="module")
def served(file):
    with node(file.parent / NAME, SlimFaas__JobsConfiguration="", SlimFaas__JobsConfigurationFile=str(file)) as running:
        yield running


@pytest.mark.parametrize(
    "words",
    [
        ["run", "greet"],
        ["schedule", "add", "greet", "@daily"],
        ["queue", "pause", "greet", "--reason"],
        ["history", "--caller"],
    ],
)
def test_refusal_of_a_text_names_the_encoding_and_what_to_do(served, words):
    result = slimjobs_in_process(*words, NAME, SLIMJOBS_URL=served.url)
    assert result.returncode == 2
    assert CAUSE in result.stderr
    assert "PYTHONUTF8=0" in result.stderr


def test_refusal_of_utf_8_does_not_blame_the_encoding(served):
    result = slimjobs_in_process("run", "Müller", SLIMJOBS_URL=served.url)
    assert result.returncode == 2
    assert "UTF-8" not in result.stderr


def test_error_in_a_file_does_not_blame_its_name(tmp_path):
    (tmp_path / NAME).write_text("[]")
    result = slimjobs_in_process("check", str(tmp_path / NAME))
    assert result.returncode == 2
    assert "UTF-8" not in result.stderr


def test_node_with_such_files_runs_jobs_and_reports_their_problems(served, file):
    served.until_status("greet", served.trigger("greet"), "Succeeded")
    file.write_text("[]")
    served.expect_log("the changed configuration is invalid")
    result = slimjobs_in_process("status", SLIMJOBS_URL=served.url)
    assert r"M\udcfcller.json" in "".join(result.stdout.split())
