"""Types generated from a node's document accept the REST page's example, which then runs against that node."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.documents import blocks
from tests.support.nodes import node
from tests.support.processes import environment
from tests.support.transcripts import saved_files

PAGE = "docs/reference/rest.md"
MODULES = Path(sys.prefix) / "npm" / "node_modules"


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    return tmp_path_factory.mktemp("typescript")


@pytest.fixture(scope="module")
def printed(project):
    """The output of the page's commands. The locked packages stand in for its `npm install`."""
    [commands] = [text for text in blocks(PAGE, "sh") if "openapi-typescript" in text]
    installation, script = commands.split("\n", 1)
    for package in installation.removeprefix("npm install ").split():
        assert (MODULES / package.partition("@")[0]).exists(), f"`make e2e` installs {package}"
    (project / "node_modules").symlink_to(MODULES)
    with node(project / "data", {"greet": {"Command": ["echo", "hello"]}}) as running:
        url = running.ready().url
        (project / "greet.mts").write_text(saved_files(PAGE)["greet.mts"].replace("http://127.0.0.1:5000", url))
        return shell(script.replace("http://127.0.0.1:5000", url), project)


def shell(script, directory):
    variables = environment({"npm_config_offline": "true"})
    result = subprocess.run(
        ["sh", "-ec", script], cwd=directory, env=variables, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def test_example_compiles_and_runs(printed):
    assert printed.splitlines()[-2:] == ["Succeeded 0", "[ 'Succeeded' ]"]


@pytest.mark.usefixtures("printed")
def test_types_accept_right_uses_and_refuse_wrong_ones(project):
    shutil.copy(Path(__file__).with_name("uses.mts"), project)
    assert shell("npx tsc --strict --module nodenext --noEmit uses.mts", project) == ""
