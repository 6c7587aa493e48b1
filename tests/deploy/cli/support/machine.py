"""A temporary root for `slimjobs install`. The command must run in the test's process, and with `--dry-run`."""

import os
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest

from slimjobs.deploy.cli.operations.install import command, steps
from slimjobs.deploy.cli.operations.install.conversion import StopIdleServices
from slimjobs.deploy.cli.operations.install.layout import Layout
from slimjobs.deploy.cli.operations.install.package import Package
from slimjobs.deploy.cli.operations.install.plan import Request, make_plan
from slimjobs.deploy.exits import CommandError

as_root = pytest.mark.skipif(os.geteuid() != 0, reason="it needs files of root and of another user")

JOBS = "# my comment\nConfigurations:\n  dump: {Command: [/bin/true]}\n"
URL = "smtp://me:hunter2@localhost?from=jobs@example.com&to=ops@example.com"


class Machine:
    """A root folder that looks like a machine with systemd. Only files are ever installed in it."""

    def __init__(self, root):
        self.root, self.layout = root, Layout(root)
        self.layout.group, self.layout.node_user = "daemon", "bin"  # accounts that every machine has
        (root / "etc").mkdir()
        self.layout.systemd_marker.mkdir(parents=True)
        program = self.write("opt/bin/slimjobs", "#!/bin/sh\n")
        program.chmod(0o755)
        self.package = Package.running()._replace(program=program, folders=(root / "opt",))
        self.jobs, self.alert_url = self.write("home/jobs.yaml", JOBS), self.write("home/alert-url", URL)

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def plan(self, file=None, user=None, alert_url=None, separate_users=False):
        return make_plan(Request(file, user, alert_url, separate_users), self.layout, self.package)

    def install(self, *arguments, count=None):
        for step in [
            each for each in self.plan(*arguments).steps if not isinstance(each, steps.Run | StopIdleServices)
        ][:count]:
            step.apply()

    def refusal(self, *arguments):
        with pytest.raises(CommandError) as raised:
            self.plan(*arguments)
        assert raised.value.code == 2
        return str(raised.value)

    def files(self):
        return {path: path.read_bytes() for path in self.root.rglob("*") if path.is_file()}


@contextmanager
def temporary_machine():
    """Not below `tmp_path`, which other users cannot enter."""
    umask = os.umask(0o022)
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as monkeypatch:
        os.chmod(folder, 0o755)
        made = Machine(Path(folder).resolve())
        monkeypatch.setattr(command, "Layout", lambda: made.layout)
        monkeypatch.setattr(Package, "running", lambda: made.package)
        try:
            yield made
        finally:
            os.umask(umask)
