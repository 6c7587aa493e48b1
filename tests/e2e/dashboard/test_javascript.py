"""ESLint and TypeScript's checker on every JavaScript file of the repository that release 0.3.0 did not have."""

import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
MODULES = Path(sys.prefix) / "npm" / "node_modules"
LAST_UNCHECKED_COMMIT = "3eea37c"
OPTIONS = {
    "eslint": "--max-warnings 0 --config tests/e2e/dashboard/eslint.config.mjs",
    "tsc": "--allowJs --checkJs --noEmit --strict --skipLibCheck --target es2023 --module preserve",
}


def javascript_files(*git_arguments):
    names = subprocess.check_output(["git", *git_arguments], cwd=ROOT, text=True).splitlines()
    return {name for name in names if name.endswith((".js", ".mjs", ".cjs")) and (ROOT / name).exists()}


@pytest.fixture
def new_files(tmp_path):
    """The names of the files to check. All files are copied, since tsc also checks imported ones without a mark."""
    assert (MODULES / ".bin" / "tsc").exists(), "`make e2e` installs ESLint and TypeScript"
    (tmp_path / "node_modules").symlink_to(MODULES)
    present = javascript_files("ls-files", "--cached", "--others", "--exclude-standard")
    older = javascript_files("ls-tree", "-r", "--name-only", LAST_UNCHECKED_COMMIT)
    for name in present:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes((b"// @ts-nocheck\n" if name in older else b"") + (ROOT / name).read_bytes())
    return sorted(present - older)


def check(tool, directory, names):
    command = [MODULES / ".bin" / tool, *OPTIONS[tool].split(), *names]
    return subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("tool", OPTIONS)
def test_new_files_pass(tmp_path, new_files, tool):
    assert any("/static/" in name for name in new_files)
    result = check(tool, tmp_path, new_files)
    assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.parametrize(("tool", "finding"), [("eslint", "no-unused-vars"), ("tsc", "'titel' does not exist")])
def test_mistake_is_found(tmp_path, new_files, tool, finding):
    (tmp_path / new_files[0]).write_text("const unused = document.titel;\n")
    result = check(tool, tmp_path, new_files[:1])
    assert result.returncode != 0
    assert finding in result.stdout


def test_lock_file_names_no_registry():
    assert '"resolved"' not in Path(__file__).with_name("package-lock.json").read_text()
