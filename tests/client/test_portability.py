"""The client's files also make up `slimjobs-client`, which has no required dependencies and does not need Linux."""

import ast
import shutil
import subprocess
import sys
import tomllib

import pytest

from tests.client.support.generate import WRITTEN_BY_HAND, generated_files
from tests.support.documents import REPOSITORY, read

SOURCE = REPOSITORY / "deploy/slimjobs/client"


def test_absolute_imports_name_only_the_standard_library():
    files = set(SOURCE.rglob("*.py")) - {SOURCE / "asynchronous" / name for name in ("connection.py", "runtime.py")}
    nodes = [node for file in files for node in ast.walk(ast.parse(file.read_bytes()))]
    modules = {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    modules |= {node.module for node in nodes if isinstance(node, ast.ImportFrom) and node.level == 0}
    assert "http.client" in modules
    assert {name for name in modules if name.partition(".")[0] not in sys.stdlib_module_names} == set()


def test_blocking_package_is_generated():
    files = (each for each in (SOURCE / "blocking").glob("*.py") if each.name not in WRITTEN_BY_HAND)
    present = {each: each.read_text("utf-8") for each in files}
    assert present == generated_files(), "run python -m tests.client.support.generate"


def test_both_distributions_have_the_same_extra():
    whole, alone = (tomllib.loads(read(f"{folder}pyproject.toml"))["project"] for folder in ("", "deploy/client/"))
    assert whole["optional-dependencies"]["async"] == alone["optional-dependencies"]["async"]
    assert "anyio" not in read("requirements.lock")


def test_missing_extra_is_named(tmp_path):
    (tmp_path / "slimjobs_client").symlink_to(SOURCE)
    code = "from slimjobs_client import *; print(Client.__name__); from slimjobs_client import AsyncClient"
    result = subprocess.run([sys.executable, "-S", "-c", code], cwd=tmp_path, capture_output=True, text=True)
    assert result.stdout == "Client\n"
    assert "ImportError: AsyncClient needs the extra 'async': install slimjobs-client[async]" in result.stderr


@pytest.mark.slow
def test_client_uses_no_name_that_windows_lacks(tmp_path):
    """The stubs of the standard library say on which platforms each name exists."""
    shutil.copytree(SOURCE, tmp_path / "slimjobs_client")
    command = [sys.executable, "-m", "mypy", "--strict", "--platform=win32", "slimjobs_client"]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
