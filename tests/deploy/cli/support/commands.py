"""Runs commands in the test's process, which saves their start."""

import os
import subprocess
import tempfile
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from unittest import mock

import pytest

from slimjobs.deploy.cli import main
from tests.support.processes import environment


def in_process(url, monkeypatch, capfd):
    """A function that runs a command line against this service, checks its exit code and returns its output."""
    monkeypatch.setenv("SLIMJOBS_URL", url)

    def run(line, code=0, *, arguments=()):
        """`arguments` follow the line, and may have spaces."""
        monkeypatch.setattr("sys.argv", ["slimjobs", *line.split(), *arguments])
        with pytest.raises(SystemExit) as ended:
            main.main()
        printed = capfd.readouterr()
        assert ended.value.code == code, printed
        return printed

    return run


def slimjobs_in_process(*arguments, **settings):
    """Like `nodes.slimjobs`, for a command that reads no stdin. Signals, pipes and imports need a real process."""
    with (
        mock.patch.dict(os.environ, environment(settings), clear=True),
        mock.patch("sys.argv", ["slimjobs", *arguments]),
        _captured(1, redirect_stdout) as stdout,
        _captured(2, redirect_stderr) as stderr,
    ):
        with pytest.raises(SystemExit) as ended:
            main.main()
        stdout.seek(0)
        stderr.seek(0)
        return subprocess.CompletedProcess(arguments, ended.value.code, stdout.read(), stderr.read())


@contextmanager
def _captured(descriptor, redirect):
    original = os.dup(descriptor)
    with tempfile.TemporaryFile("w+", encoding="utf-8") as file, redirect(file):
        os.dup2(file.fileno(), descriptor)
        try:
            yield file
        finally:
            os.dup2(original, descriptor)
            os.close(original)
