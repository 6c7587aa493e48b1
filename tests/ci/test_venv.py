"""`.ci/run` tests with the interpreter that it names, whichever has made `.venv`."""

import os
import subprocess
import sys

from tests.support.builds import REPOSITORY


def chosen(clone, python=sys.executable):
    variables = {**os.environ, "PYTHON": str(python)}
    return subprocess.check_output(["bash", REPOSITORY / ".ci/venv"], cwd=clone, env=variables, text=True).strip()


def other_interpreter(path):
    """A program that says, as an interpreter would, where it is."""
    path.parent.mkdir(parents=True)
    path.write_text('#!/bin/sh\nrealpath "$0"\n')
    path.chmod(0o700)
    return path


def test_fresh_clone_gets_the_usual_environment(tmp_path):
    assert chosen(tmp_path) == ".venv"


def test_environment_of_the_same_interpreter_is_used(tmp_path):
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", tmp_path / ".venv"], check=True)
    assert chosen(tmp_path) == ".venv"


def test_each_other_interpreter_gets_an_environment_of_its_own(tmp_path):
    other_interpreter(tmp_path / ".venv/bin/python")
    own = chosen(tmp_path)
    assert own.startswith(".venv/ci-")
    assert chosen(tmp_path) == own
    assert chosen(tmp_path, other_interpreter(tmp_path / "third/python")) not in (".venv", own)
