"""The code that a node or a command runs: the working tree, a release from git history, or a patched copy.

Source trees use the interpreter and the libraries of the test run. Releases get their own Hypercorn, and the first two
also their own Quart.
"""

import ast
import fcntl
import io
import shutil
import subprocess
import sys
import zipfile
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from tests.support import forking
from tests.support.processes import environment
from tests.timing import HANG_SECONDS

REPOSITORY = Path(__file__).resolve().parents[2]


@dataclass(frozen=True)
class ReleasedCode:
    """Where a release is in the git history, and the highest event level that it supports."""

    version: str
    commit: str
    event_level: int

    def __str__(self):
        return self.version


FIRST_CODE = ReleasedCode("0.1.0", "32f4a497548504f8491ced9a75843e6346870b0b", 1)
SECOND_CODE = ReleasedCode("0.2.0.dev0", "9c22740f737e30934c028210f9dadfcef86bc2e0", 2)
THIRD_CODE = ReleasedCode("0.3.0", "3eea37c4154669fe808ad69ca24f38fd8df1e8a5", 3)
FOURTH_CODE = ReleasedCode("0.4.0", "9fd1c5c66e77bd813f1d6f6b39ea1d6e250d0682", 4)
FIFTH_CODE = ReleasedCode("0.5.0", "a559167e06ff9abb1f8b137d4e9acbd3105a1dd3", 5)
SIXTH_CODE = ReleasedCode("0.6.0", "93083becd54cb77c0e93028384a76b86150e589a", 6)
SEVENTH_CODE = ReleasedCode("0.7.0", "caa8f197a8ffc5b83b3aa4a7815638161bfba8f9", 7)
EIGHTH_CODE = ReleasedCode("0.8.0", "25b16921c7eb8428542ddafc724771185b0e3c7e", 8)
NINTH_CODE = ReleasedCode("0.9.0", "d76666611a75335d195d6c010cc57784a7caa80a", 9)
TENTH_CODE = ReleasedCode("0.10.0", "c00a661de7046d6adfce104c4d2ff7b780da58f1", 10)
ELEVENTH_CODE = ReleasedCode("0.11.0", "315da2c548323b6c76f4321944bae03b476a6e78", 11)
RELEASED_CODE = (
    FIRST_CODE,
    SECOND_CODE,
    THIRD_CODE,
    FOURTH_CODE,
    FIFTH_CODE,
    SIXTH_CODE,
    SEVENTH_CODE,
    EIGHTH_CODE,
    NINTH_CODE,
    TENTH_CODE,
    ELEVENTH_CODE,
)
LAST_CODE = RELEASED_CODE[-1]

# `slimjobs` is a namespace package, so an editable install adds the working tree to every process. This program limits
# the package to one tree. At exit, it fails if it has imported a file of another.
FROM_TREE = """
import atexit, os, pathlib, sys

tree = pathlib.Path(sys.argv[1])
sys.argv[:2] = ["slimjobs"]
sys.path[:0] = roots = [str(portion.parent) for portion in tree.glob("*/slimjobs")]
os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [*roots, os.environ.get("PYTHONPATH")]))
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
sys.dont_write_bytecode = False

import slimjobs
slimjobs.__path__ = [f"{root}/slimjobs" for root in roots]

@atexit.register
def check_imports():
    modules = [module for name, module in list(sys.modules.items()) if name.startswith("slimjobs.")]
    files = [module.__file__ for module in modules if getattr(module, "__file__", None)]
    foreign = [file for file in files if not file.startswith(f"{tree}/")]
    if foreign or not files:
        os.write(2, f"imported slimjobs from outside {tree}: {foreign}\\n".encode())
        os._exit(99)
"""


@dataclass(frozen=True)
class Build:
    """`program` is the command line that stands for `slimjobs`. `tree` has its source, if it runs from one."""

    name: str
    program: tuple
    tree: Path | None = None

    def under(self, *prefix):
        """The same code, run by another command such as `nsenter` or `prlimit`."""
        return replace(self, program=(*prefix, *self.program))

    def run(self, *arguments, stdin="", timeout=HANG_SECONDS, **settings):
        """Run a command, and capture its output. The settings are variables of its environment."""
        command = [*self.program, *map(str, arguments)]
        return forking.run(command, env=environment(settings), stdin=stdin, timeout=timeout)


CURRENT = Build("current", forking.SLIMJOBS, REPOSITORY)


def patched(code):
    """The working tree, in a new interpreter that first runs this Python code."""
    return Build("patched", (sys.executable, "-c", f"{code}\n{forking.MAIN}"))


def from_tree(name, tree, main=forking.MAIN):
    """The code in a tree with the import roots of the repository. Its bytecode is cached. `main` is what it runs."""
    return Build(name, (sys.executable, "-P", "-c", FROM_TREE + main, str(tree)), tree)


def extract_release(tree, *more_paths, release=FIRST_CODE):
    """Link the source of a release into this directory, and extract these paths of its repository there."""
    tree.mkdir(parents=True, exist_ok=True)
    for root in _shared_source(release).iterdir():
        (tree / root.name).symlink_to(root)
    if more_paths:
        _extract(release, tree, *more_paths)
    return from_tree("released", tree)


def _shared_source(release):
    """The only copy of a release's source, so that its bytecode is compiled once. Tests must not change it."""
    source = Path(sys.prefix, "releases", release.commit)
    source.parent.mkdir(exist_ok=True)
    with source.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not source.exists():
            _extract(release, tree := source.with_suffix(".partial"), ":(glob)*/slimjobs/**")
            # Release 0.1.0 reads its version from package metadata, and would otherwise find that of the working tree.
            metadata = tree / "deploy" / f"slimjobs-{release.version}.dist-info" / "METADATA"
            metadata.parent.mkdir(exist_ok=True)
            metadata.write_text(f"Metadata-Version: 2.1\nName: slimjobs\nVersion: {release.version}\n")
            if release.event_level <= ELEVENTH_CODE.event_level:
                shutil.copytree(Path(sys.prefix, "lib/earlier-releases"), tree / "http", dirs_exist_ok=True)
            if release in (FIRST_CODE, SECOND_CODE):
                shutil.copytree(Path(sys.prefix, "lib/first-releases"), tree / "http", dirs_exist_ok=True)
            tree.rename(source)
    return source


def _extract(release, tree, *paths):
    command = ["git", "archive", "--format=zip", release.commit, *paths]
    archive = subprocess.run(command, cwd=REPOSITORY, capture_output=True, check=False)
    if archive.returncode:
        pytest.fail(
            f"cannot read release {release.version} (commit {release.commit[:7]}) from the git history. These tests "
            f"need a full clone; in a shallow one, run `git fetch --unshallow`. git: {archive.stderr.decode().strip()}",
            pytrace=False,
        )
    with zipfile.ZipFile(io.BytesIO(archive.stdout)) as files:
        files.extractall(tree)


def copy_with_priority_field(tree, *, gated):
    """Copy the working tree and add `extra_priority: int = 0` to `Definition`, with or without `@added`."""
    for portion in REPOSITORY.glob("*/slimjobs"):
        shutil.copytree(portion, tree / portion.relative_to(REPOSITORY), ignore=shutil.ignore_patterns("__pycache__"))
    path, definition = _find_top_level(tree, ast.ClassDef, "Definition")
    fields = [node for node in definition.body if isinstance(node, ast.AnnAssign)]
    name = "extra_priority"
    if not gated:
        # The gate rejects a plain field behind a gated one, so this one follows the last field of level 1.
        arguments = [node for decorator in definition.decorator_list for node in ast.walk(decorator)]
        gated_names = {node.value for node in arguments if isinstance(node, ast.Constant)}
        fields = [field for field in fields if field.target.id not in gated_names]

    lines = path.read_text().splitlines()
    lines.insert(fields[-1].end_lineno, " " * fields[-1].col_offset + f"{name}: int = 0")
    if gated:
        gate_path, _ = _find_top_level(tree, ast.FunctionDef, "added")
        module = ".".join(gate_path.relative_to(tree).with_suffix("").parts[1:]).removesuffix(".__init__")
        start = min(node.lineno for node in (definition, *definition.decorator_list)) - 1
        imports = [] if gate_path == path else [f"from {module} import EVENT_LEVEL, added"]
        lines[start:start] = [*imports, f'@added(EVENT_LEVEL, "{name}")']
    path.write_text("\n".join(lines) + "\n")
    return from_tree("gated" if gated else "ungated", tree)


def _find_top_level(tree, kind, name):
    """The file and the syntax node of the only top-level class or function with this name."""
    found = [
        (path, node)
        for path in tree.glob("*/slimjobs/**/*.py")
        if name in (source := path.read_text())
        for node in ast.parse(source).body
        if isinstance(node, kind) and node.name == name
    ]
    assert len(found) == 1, f"expected one definition of {name}, found it in {[str(path) for path, _ in found]}"
    return found[0]
