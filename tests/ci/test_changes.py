"""Which areas `.ci/run --since` selects."""

import os
import subprocess

import pytest

from tests.ci.areas import AREAS
from tests.ci.changes import TOUCHES, changed_since, touched_areas
from tests.support.documents import REPOSITORY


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
