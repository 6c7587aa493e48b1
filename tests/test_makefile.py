"""What `make` prints for a newcomer: the list of targets, and the steps of the first installation."""

import os
import re
import shutil
import subprocess

import pytest

from tests.support.documents import REPOSITORY, read

# As `python -m venv --clear DIRECTORY`, it creates an environment of copies of itself. It only reports other modules.
FAKE_PYTHON = """\
#!/bin/sh
[ "$1" = -m ] || exit 0
echo "[$2]" >&2
if [ "$2" = venv ]; then
    mkdir -p "$4/bin"
    cp "$0" "$4/bin/python"
    cp "$0" "$4/bin/slimjobs"
fi
"""


@pytest.fixture
def make(tmp_path):
    """Runs make in a new clone, with a Python that installs nothing."""
    for name in ("Makefile", "tools.mk", "pyproject.toml", "requirements.lock"):
        shutil.copy2(REPOSITORY / name, tmp_path)
        os.utime(tmp_path / name, (0, 0))  # older than the stamp files, whatever the clock does
    python = tmp_path / "python"
    python.write_text(FAKE_PYTHON)
    python.chmod(0o700)
    variables = {"PATH": os.environ["PATH"], "PYTHON": "./python"}

    def run(target):
        return subprocess.run(["make", target], cwd=tmp_path, env=variables, capture_output=True, text=True, check=True)

    return run


def targets_in(text):
    return re.findall(r"^  make (\S+)", text, re.M)


def test_help_begins_with_the_five_everyday_targets(make):
    first_paragraph = make("help").stdout.split("\n\n")[0]
    assert targets_in(first_paragraph) == ["demo", "test", "lint", "format", "docs"]


def test_help_lists_every_other_target(make):
    targets = set(re.findall(r"^([a-z][\w-]*):", read("Makefile") + read("tools.mk"), re.M))
    assert set(targets_in(make("help").stdout)) == targets - {"help"}


def test_first_demo_names_each_step_before_it_begins(make):
    assert make("demo").stderr.splitlines() == [
        "creating .venv with ./python ...",
        "[venv]",
        "downloading and installing the libraries of requirements.lock ...",
        "[pip]",
        "compiling the libraries ...",
        "[compileall]",
        "installing slimjobs ...",
        "[pip]",
    ]


def test_second_demo_names_no_step(make):
    make("demo")
    assert make("demo").stderr == ""
