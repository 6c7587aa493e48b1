"""Finds the areas that changed files touch."""

import ast
import subprocess
from fnmatch import fnmatch
from functools import cache
from pathlib import PurePosixPath

from tests.ci.areas import AREAS, area_of
from tests.scheduling import TESTS

TOUCHES = {
    "*.md": "manual",
    "docs/*": "manual",
    ".ci/*": "tools",
    ".github/*": "packaging",
    "eventlog/slimjobs/eventlog/raft/*": "cluster logic releases",
    "eventlog/slimjobs/eventlog/storage/*": "cluster logic node history releases memory",
    "eventlog/slimjobs/eventlog/transport/*": "cluster releases memory",
    "projections/*": "logic http commands history cluster releases memory",
    "core/slimjobs/core/audit/*": "history logic releases",
    "core/slimjobs/core/configuration/*": "logic http commands node manual releases",
    "core/slimjobs/core/decide/*": "logic http commands cluster releases",
    "core/slimjobs/core/machine/*": "logic http commands node cluster releases memory",
    "core/slimjobs/core/node/history/*": "history http commands cluster releases memory",
    "core/slimjobs/core/node/*": "node logic http commands cluster releases memory",
    "core/slimjobs/core/orchestrators/containers/*": "containers releases",
    "core/slimjobs/core/orchestrators/kubernetes/*": "kubernetes memory",
    "core/slimjobs/core/orchestrators/process/*": "node containers releases",
    "core/slimjobs/core/orchestrators/shared/*": "node containers cluster releases",
    "core/slimjobs/core/supervisor/*": "logic node containers kubernetes",
    "core/slimjobs/core/work/*": "logic http commands",
    "http/slimjobs/http/dashboard/*": "dashboard",
    "http/slimjobs/http/metrics/*": "http packaging releases",
    "http/*": "http node commands dashboard releases memory",
    "deploy/slimjobs/client/*": "http commands manual packaging releases",
    "deploy/slimjobs/testing/*": "logic manual releases",
    "deploy/slimjobs/deploy/simulation/*": "logic commands manual releases",
    "deploy/slimjobs/deploy/cli/*": "commands history manual releases",
    "deploy/slimjobs/deploy/demo/*": "cluster",
    "deploy/Dockerfile*": "packaging memory",
    "deploy/compile_lean.py": "packaging memory",
    "deploy/chart/*": "packaging",
    "deploy/client/*": "packaging",
    "deploy/compose/*": "packaging",
    "deploy/jobs.schema.json": "logic",
    "deploy/kubernetes/*": "packaging kubernetes",
    "deploy/monitoring/*": "packaging",
    "deploy/systemd/*": "commands",
}
"""The areas that are most likely to notice a fault in a file outside tests/. The first row that matches applies.

The row of all code that defines a stored format needs `releases`, since the gate reads little of the older releases.
A file without a row touches every area. Examples are the events, the server's assembly and the lock files.
"""


def changed_since(commit, repository):
    """The paths that differ from this commit, also uncommitted and untracked ones. A renamed file has both paths."""

    def git(*arguments):
        return subprocess.run(["git", *arguments], cwd=repository, capture_output=True, text=True, check=True).stdout

    tracked = git("diff", "--name-only", "--no-renames", "-z", "--end-of-options", commit, "--")
    untracked = git("ls-files", "--others", "--exclude-standard", "-z")
    return sorted(filter(None, (tracked + untracked).split("\0")))


def touched_areas(paths):
    """The areas of these files, and of the tests that use them, directly or through helpers."""
    found, pending = set(paths), list(paths)
    while pending:
        users = _users(pending.pop()) - found
        found |= users
        pending += users
    return {area for path in found for area in own_areas(path)}


def own_areas(path):
    """The areas of this file, without those of the tests that use it."""
    if not path.startswith("tests/"):
        return next((areas.split() for pattern, areas in TOUCHES.items() if fnmatch(path, pattern)), AREAS)
    if path.startswith("tests/support/") and not _users(path):  # it is loaded in a way that `_users` cannot see
        return AREAS
    return filter(None, [area_of(path.removeprefix("tests/"))])


def _users(path):
    """The files in tests/ that import this file, or have its path or module as a string."""
    file = PurePosixPath(path)
    if file.name == "conftest.py":
        return {user for user in _references() if user.startswith(f"{file.parent}/")}
    names = {path, path.removesuffix(".py").replace("/", ".")}
    return {user for user, references in _references().items() if names & references}


@cache
def _references():
    files = TESTS.rglob("*.py")
    return {each.relative_to(TESTS.parent).as_posix(): set(_names_in(each)) for each in files}


def _names_in(file):
    for node in ast.walk(ast.parse(file.read_bytes(), file)):
        match node:
            case ast.ImportFrom(module, names):
                yield module
                yield from (f"{module}.{each.name}" for each in names)
            case ast.Import(names):
                yield from (each.name for each in names)
            case ast.Constant(str(text)):
                yield text
