"""Runs commands in the test's process, which saves their start."""

import pytest

from slimjobs.deploy.cli import main


def in_process(url, monkeypatch, capfd):
    """A function that runs a command line against this service, checks its exit code and returns its output."""
    monkeypatch.setenv("SLIMJOBS_URL", url)

    def run(line, code=0):
        monkeypatch.setattr("sys.argv", ["slimjobs", *line.split()])
        with pytest.raises(SystemExit) as ended:
            main.main()
        printed = capfd.readouterr()
        assert ended.value.code == code, printed
        return printed

    return run
