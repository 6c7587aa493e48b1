"""The repository itself: its layout, its lock files, its wheel, and names that no file may contain."""

import graphlib
import os
import re
import subprocess
import sys
import sysconfig
import tomllib
import zipfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

import grimp
import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests import scheduling
from tests.support.documents import REPOSITORY, read

ROOTS: Final = ("eventlog", "projections", "core", "http", "deploy")
LOCKS: Final = ("requirements.lock", "requirements-dev.lock", "requirements-cluster.lock", "requirements-docs.lock")
IGNORED_FOLDERS: Final = frozenset({"__pycache__", "data", "dist", "build"})

MACHINE_PATH: Final = re.compile(r"(?<!core)(?<!projections)/(work|root|home)/")  # both have a package `work`
REGISTRY: Final = re.compile(r"\b(pypi|pythonhosted|npmjs|crates|proxy\.golang|maven|deb\.debian)\.(org|io|com)\b")
PIN: Final = re.compile(
    r"^(?P<name>[A-Za-z0-9._-]+)==(?P<version>[^\s;]+)[^\\\n]*(?P<hashes>(\\\n +--hash=sha256:[0-9a-f]{64} ?)*)$", re.M
)
IMPORT: Final = re.compile(r"^ *(?:from (?:tests|\.)\S* import (?:\([^)]*\)|.*)|import tests.*)", re.M)
TEST_MODULE: Final = re.compile(r"\b(test_\w+|conftest)\b")


def pins(lock: str) -> Mapping[str, str]:
    return {canonicalize_name(pin["name"]): pin["version"] for pin in PIN.finditer(read(lock))}


def files() -> Iterator[Path]:
    """Every file of the repository, found without git, so that this also works in a downloaded archive."""
    for folder, subfolders, names in os.walk(REPOSITORY):
        subfolders[:] = [
            name for name in subfolders if name not in IGNORED_FOLDERS and (name == ".ci" or not name.startswith("."))
        ]
        yield from (Path(folder, name) for name in names if name != ".git" and not name.startswith(".coverage"))


def test_scheduling_names_existing_files() -> None:
    assert [each for each in scheduling.FIRST if not any(scheduling.TESTS.glob(each))] == []


@pytest.mark.parametrize("root", ROOTS)
def test_slimjobs_is_a_namespace_package(root: str) -> None:
    # A top-level http/__init__.py would shadow the standard library; a slimjobs/__init__.py would hide four roots.
    assert not (REPOSITORY / root / "__init__.py").exists()
    assert not (REPOSITORY / root / "slimjobs" / "__init__.py").exists()
    assert (REPOSITORY / root / "slimjobs" / root / "__init__.py").is_file()


@pytest.mark.parametrize("lock", LOCKS)
def test_locks_contain_only_hashed_pins(lock: str) -> None:
    assert all(pin["hashes"] for pin in PIN.finditer(read(lock)))
    assert PIN.sub("", read(lock)).strip() == ""


@pytest.mark.parametrize(
    ("lock", "parts"),
    [
        (LOCKS[0], ["project", "s3", "build"]),
        (LOCKS[1], ["project", "s3", "async", "build", "dev"]),
        (LOCKS[2], ["cluster"]),
        (LOCKS[3], ["docs"]),
    ],
)
def test_lock_satisfies_the_requirements(lock: str, parts: list[str]) -> None:
    project = tomllib.loads(read("pyproject.toml"))
    groups = {"project": project["project"]["dependencies"], **project["dependency-groups"]}
    groups |= project["project"]["optional-dependencies"]
    required = [line for part in parts for line in groups[part]]
    locked = pins(lock)
    for requirement in map(Requirement, required):
        assert requirement.specifier.contains(locked[canonicalize_name(requirement.name)]), requirement


def test_dev_lock_matches_the_runtime_lock() -> None:
    tested = pins("requirements-dev.lock")
    assert {name: tested[name] for name in pins("requirements.lock")} == pins("requirements.lock")


def test_wheel_has_all_packages_and_runs(tmp_path: Path) -> None:
    build = [sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", str(tmp_path)]
    subprocess.run(build, cwd=REPOSITORY, check=True, capture_output=True)
    (wheel,) = tmp_path.glob("slimjobs-*.whl")
    unpacked = tmp_path / "unpacked"
    zipfile.ZipFile(wheel).extractall(unpacked)
    assert sorted(path.name for path in (unpacked / "slimjobs").iterdir()) == sorted(
        ["__main__.py", "client", "testing", *ROOTS]
    )
    assert (unpacked / "slimjobs" / "client" / "py.typed").is_file()
    assert (unpacked / "slimjobs" / "testing" / "py.typed").is_file()
    static = Path("slimjobs/http/dashboard/static")
    shipped, written = (
        {path.relative_to(root) for path in (root / static).rglob("*")} for root in (unpacked, REPOSITORY / "http")
    )
    assert static / "index.html" in shipped == written
    # Libraries on a path that is set by hand do not load their .pth files, so no editable install is found either.
    program = f"""
import importlib, runpy, sys
sys.path[:0] = {[str(unpacked), sysconfig.get_path("purelib"), sysconfig.get_path("platlib")]}
for root in {ROOTS}:
    print(importlib.import_module("slimjobs." + root).__file__)
sys.argv = ["slimjobs", "--help"]
runpy.run_module("slimjobs", run_name="__main__")
"""
    run = subprocess.run([sys.executable, "-I", "-S", "-c", program], check=True, capture_output=True, text=True)
    modules, usage, _ = run.stdout.partition("Usage: slimjobs ")
    assert usage
    assert modules.split() == [str(unpacked / "slimjobs" / root / "__init__.py") for root in ROOTS]


def test_no_file_names_a_registry_or_local_path() -> None:
    seen = {path: path.read_text(encoding="utf-8", errors="replace") for path in files()}
    assert REPOSITORY / "Makefile" in seen
    assert [path for path, text in seen.items() if REGISTRY.search(text) or MACHINE_PATH.search(text)] == []


def test_source_has_no_import_cycle() -> None:
    # The graph also has the imports inside functions and under TYPE_CHECKING.
    graph = grimp.build_graph(*(f"slimjobs.{name}" for name in (*ROOTS, "client", "testing")), cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}
    order = list(graphlib.TopologicalSorter(imports).static_order())  # raises CycleError, which names the modules
    assert order.index("slimjobs.core.ports") < order.index("slimjobs.deploy.entry")


def test_no_file_imports_a_test_file() -> None:
    # What several test files need belongs in a `support` folder.
    sources = (REPOSITORY / "tests").rglob("*.py")
    imports = [(path, line) for path in sources for line in IMPORT.findall(path.read_text(encoding="utf-8"))]
    assert imports
    assert [(path, line) for path, line in imports if TEST_MODULE.search(line)] == []


def test_make_reports_a_missing_python(tmp_path: Path) -> None:
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("MAKE", "MFLAGS"))}
    make = ["make", f"VENV={tmp_path}/venv", "PYTHON=false", f"{tmp_path}/venv/.locked"]
    run = subprocess.run(make, cwd=REPOSITORY, env=environment, capture_output=True, text=True, check=False)
    assert run.returncode == 2
    assert "slimjobs needs Python 3.15 or newer with its venv module" in run.stderr
    assert not (tmp_path / "venv").exists()
