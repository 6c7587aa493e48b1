"""Which areas `.ci/run --since` selects."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from tests.ci.areas import AREAS
from tests.ci.changes import TOUCHES, changed_since, own_areas, touched_areas
from tests.support.documents import REPOSITORY

STORED_FORMATS = {
    "events": "eventlog/slimjobs/eventlog/events/*.py",
    "members": "eventlog/slimjobs/eventlog/raft/*.py",
    "log and snapshot files": "eventlog/slimjobs/eventlog/storage/*.py",
    "folds, snapshot tables and history rows": "projections/slimjobs/projections/**/*.py",
    "derived ids": "core/slimjobs/core/decide/**/*.py",
    "keys of faults": "core/slimjobs/core/machine/**/*.py",
    "digests of idempotency keys": "http/slimjobs/http/routes/**/*.py",
    "runner files and stored output": "core/slimjobs/core/orchestrators/process/**/*.py",
    "runner files and labels of containers": "core/slimjobs/core/orchestrators/containers/*.py",
    "observations in runner files": "core/slimjobs/core/ports/*.py",
    "history store": "core/slimjobs/core/node/history/**/*.py",
    "backups": "core/slimjobs/core/node/backups/*.py",
    "archives": "core/slimjobs/core/audit/archive/**/*.py",
    "configuration and settings": "core/slimjobs/core/configuration/**/*.py",
    "token file": "core/slimjobs/core/node/access/*.py",
    "layout of the data directory": "deploy/slimjobs/deploy/server/*.py",
    "files of an installation": "deploy/slimjobs/deploy/cli/**/install*/*.py",
}
SIGN_OF_A_FORMAT = re.compile(
    r"(?m)@added\(|array_like=True|msgpack|^import sqlite3|os\.f(data)?sync\(|^\w*(FORMAT|MAGIC): Final = [\db\"]"
)


def without_releases(files):
    paths = [each.relative_to(REPOSITORY).as_posix() for each in files]
    assert paths
    return [each for each in paths if "releases" not in own_areas(each)]


@pytest.mark.parametrize("name", STORED_FORMATS)
def test_change_of_a_stored_format_selects_the_older_releases(name):
    assert without_releases(REPOSITORY.glob(STORED_FORMATS[name])) == []


def test_code_that_encodes_or_stores_selects_the_older_releases():
    """Finds a new format in a folder that has had none."""
    sources = REPOSITORY.glob("*/slimjobs/**/*.py")
    found = without_releases(each for each in sources if SIGN_OF_A_FORMAT.search(each.read_text()))
    assert [Path(each).name for each in found] == ["measurements.py"]  # `slimjobs bench` times syncs of a scratch file


def test_rows_name_existing_files_and_areas():
    assert [each for each in TOUCHES if not any(REPOSITORY.glob(each))] == []
    assert set(" ".join(TOUCHES.values()).split()) == set(AREAS)


@pytest.mark.slow
@pytest.mark.parametrize(
    "row",  # one string each, since a test that has a path as a string counts as its user
    [
        "http/slimjobs/http/dashboard/static/main.js: dashboard",
        "core/slimjobs/core/orchestrators/kubernetes/runs/new.py: kubernetes memory",
        "docs/recipes/sign-in.md: manual dashboard",  # a test reads it
        "tests/e2e/test_memory_of_a_new_kind.py: memory",
        "tests/e2e/containers/support/compose.py: containers packaging",  # the test of the image imports it
        "tests/e2e/host/test_install.py:",
        "tests/compatibility/released/1234567/stopped.tar.gz: releases",
        "tests/conftest.py: all",
        "tests/support/forking.py: all",
        "tests/support/clock_shift/sitecustomize.py: all",
        "requirements.lock: all",
        "core/slimjobs/core/new_package/new.py: all",
    ],
)
def test_file_touches_its_areas(row):
    path, areas = row.split(":")
    assert touched_areas([path]) == set(AREAS if areas == " all" else areas.split())


def test_changes_include_uncommitted_untracked_renamed_and_deleted_files(tmp_path):
    script = """
        git init -q; git config user.name test; git config user.email test
        for name in same committed edited old deleted; do echo $name > $name; done
        echo ignored > .gitignore
        git add .; git commit -qm first
        echo more >> committed; git mv old new; git commit -qam second
        echo more >> edited; rm deleted; touch ignored 'new ü'
    """
    variables = {"PATH": os.environ["PATH"], "GIT_CONFIG_GLOBAL": os.devnull}
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, env=variables, check=True)
    assert changed_since("HEAD~", tmp_path) == ["committed", "deleted", "edited", "new", "new ü", "old"]
