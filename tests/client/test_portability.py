"""The client's files also make up `slimjobs-client`, which has no dependencies and does not need Linux."""

import ast
import shutil
import subprocess
import sys

import pytest

from tests.support.documents import REPOSITORY

SOURCE = REPOSITORY / "deploy/slimjobs/client"


def test_absolute_imports_name_only_the_standard_library():
    nodes = [node for file in SOURCE.rglob("*.py") for node in ast.walk(ast.parse(file.read_bytes()))]
    modules = {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    modules |= {node.module for node in nodes if isinstance(node, ast.ImportFrom) and node.level == 0}
    assert "http.client" in modules
    assert {name for name in modules if name.partition(".")[0] not in sys.stdlib_module_names} == set()


@pytest.mark.slow
def test_client_uses_no_name_that_windows_lacks(tmp_path):
    """The stubs of the standard library say on which platforms each name exists."""
    shutil.copytree(SOURCE, tmp_path / "slimjobs_client")
    command = [sys.executable, "-m", "mypy", "--strict", "--platform=win32", "--no-site-packages", "slimjobs_client"]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
