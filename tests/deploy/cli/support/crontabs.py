"""Imports crontabs in the test's process, as on a machine with fixed defaults."""

from pathlib import Path

import yaml

from slimjobs.deploy.cli.operations.import_crontab import command
from slimjobs.deploy.cli.operations.import_crontab.machine import CronDefaults
from tests.deploy.cli.support.commands import slimjobs_in_process

DEFAULTS = CronDefaults("app", "/usr", "Europe/Paris", "/bin/bash")


def converter(directory, monkeypatch):
    """A function that imports a text, and checks the exit code and that the output passes `check --strict`."""
    monkeypatch.setattr(command, "cron_defaults", lambda: DEFAULTS)
    monkeypatch.chdir(directory)

    def run(text, *options, code=0):
        Path("crontab").write_bytes(text.encode(errors="surrogateescape"))
        result = slimjobs_in_process("import", "crontab", *options, "crontab")
        assert result.returncode == code, result.stderr
        Path("jobs.yaml").write_text(result.stdout)
        check = slimjobs_in_process("check", "--strict", "--orchestrator", "Process", "jobs.yaml")
        assert check.returncode == 0, check
        return result, yaml.safe_load(result.stdout)

    return run
