"""A temporary root for `slimjobs install`. The command must run in the test's process, and with `--dry-run`.

The machine has a package and a Python of its own, so the owner and the modes of the real ones do not matter.
"""

import os
import shlex
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest

from slimjobs.deploy.cli.operations.install import command, probes, steps
from slimjobs.deploy.cli.operations.install.conversion import StopIdleServices
from slimjobs.deploy.cli.operations.install.layout import Layout
from slimjobs.deploy.cli.operations.install.package import Package
from slimjobs.deploy.cli.operations.install.plan import Request, make_plan
from slimjobs.deploy.exits import CommandError

as_root = pytest.mark.skipif(os.geteuid() != 0, reason="it needs files of root and of another user")

JOBS = "# my comment\nConfigurations:\n  dump: {Command: [/bin/true]}\n"
URL = "smtp://me:hunter2@localhost?from=jobs@example.com&to=ops@example.com"
LATE_USER = Path(__file__).with_name("late_user.py")


class Machine:
    """A root folder that looks like a machine with systemd. Only files are ever installed in it."""

    def __init__(self, root):
        self.root, self.layout = root, Layout(root)
        self.layout.group, self.layout.node_user = "daemon", "bin"  # accounts that every machine has
        (root / "etc").mkdir()
        self.layout.systemd_marker.mkdir(parents=True)
        self._python = self.write_script("opt/bin/python", f'exec {shlex.quote(sys.executable)} "$@"')
        self.package = Package(self.write_script("opt/bin/slimjobs", ""), self._python, (root / "opt",))
        self.jobs, self.alert_url = self.write("home/jobs.yaml", JOBS), self.write("home/alert-url", URL)

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def write_script(self, name, line):
        path = self.write(name, f"#!/bin/sh\n{line}\n")
        path.chmod(0o755)
        return path

    def run_probe(self, arguments, *, user, group, extra_groups, **options):
        """Stands in for `subprocess.run`. Root's probe, and one with a test's own interpreter, start unchanged."""
        if user == 0 or arguments[0] != self._python:
            return subprocess.run(arguments, user=user, group=group, extra_groups=extra_groups, **options)
        ids = map(str, (user, group, *extra_groups))
        return subprocess.run([self._python, "-I", "-B", LATE_USER, *ids], **options)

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
        monkeypatch.setattr(probes, "subprocess", SimpleNamespace(**vars(subprocess) | {"run": made.run_probe}))
        try:
            yield made
        finally:
            os.umask(umask)
