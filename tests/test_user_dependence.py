"""Which tests `.ci/fast-tests` runs a second time, as root."""

import os
import subprocess
import sys
from pathlib import Path
from typing import Final

from tests.support.documents import REPOSITORY

FILES: Final = {
    "conftest.py": "import pytest\n@pytest.fixture\ndef mount(): pytest.skip('it needs root')",
    "test_plain.py": "def test_it(): pass",
    "test_skipped_by_fixture.py": "def test_it(mount): pass",
    "test_skipped_at_import.py": "import pytest\npytest.skip('it needs root', allow_module_level=True)",
    "test_modes.py": """
import pytest
CLOSED = 0o000
@pytest.fixture
def file(tmp_path): (tmp_path / "file").touch(CLOSED)
def test_it_plain(): pass
def test_it_through_fixture(file): pass
@pytest.mark.parametrize("mode", [0o600, 0o400])
def test_it_with_cases(mode): pass
""",
    "test_automatic.py": """
import pytest
@pytest.fixture(autouse=True)
def _closed(tmp_path): tmp_path.chmod(0o700)
def test_it(): pass
""",
    "test_not_selected.py": "def test_other(tmp_path): tmp_path.chmod(0o700)",
}


def test_root_runs_the_selected_tests_that_are_skipped_or_mention_permissions(tmp_path: Path) -> None:
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    variables = {**os.environ, "PYTHONPATH": str(REPOSITORY), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    options = ["-p", "tests.support.user_dependence", "--list-for-root=list", "--basetemp=temporary", "-k", "test_it"]
    subprocess.run([sys.executable, "-m", "pytest", *options], cwd=tmp_path, env=variables, check=True)
    assert (tmp_path / "list").read_text().split() == [
        "test_automatic.py::test_it",
        "test_modes.py::test_it_through_fixture",
        "test_modes.py::test_it_with_cases",
        "test_skipped_at_import.py",
        "test_skipped_by_fixture.py::test_it",
    ]
