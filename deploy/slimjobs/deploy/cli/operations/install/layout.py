"""The names and places of an installation."""

from __future__ import annotations

from pathlib import Path
from typing import Final

NODE: Final = "slimjobs.service"
RUNNER: Final = "slimjobs-runner.service"
DEFAULT_USER: Final = "slimjobs"
GROUP: Final = "slimjobs"
"""May enter /etc/slimjobs. The units add it to their users' groups, since other people may share the primary one."""


class Layout:
    """All paths, below the root of a file system, and the accounts that own them."""

    def __init__(self, root: Path = Path("/")) -> None:
        self.group = GROUP
        self.node_user = "slimjobs-node"
        """Also the name of that user's group."""

        self.etc = root / "etc/slimjobs"
        self.settings = self.etc / "settings"
        self.runner_settings = self.etc / "runner-settings"
        self.tokens = self.etc / "tokens"
        self.alert_url = self.etc / "alert-url"
        self.jobs = self.etc / "jobs"
        self.alerts = self.jobs / "install-alerts.yaml"
        """The webhook has a file of its own, so that the user's files stay exactly as they are."""

        self.state = root / "var/lib/slimjobs"
        """The folder of the jobs' user."""
        self.runner = self.state / "runner"
        self.node_state = root / "var/lib/slimjobs-node"
        self.data = self.node_state / "data"
        self.socket = root / "run/slimjobs/runner.sock"
        self.single_user_socket = self.state / "runner.sock"

        self.units = root / "etc/systemd/system"
        self.unit_folders = [
            self.units,
            *(root / each / "systemd/system" for each in ("run", "usr/local/lib", "usr/lib")),
        ]
        self.needrestart = root / "etc/needrestart/conf.d/slimjobs.conf"
        self.lock = root / "run/slimjobs-install.lock"

        self.systemd_marker = root / "run/systemd/system"
        """It exists if the machine was booted with systemd, see sd_booted(3)."""
        self.credentials = root / "run/credentials"
        self.temporary_folders = [root / "tmp", root / "var/tmp"]
        self.cgroups = root / "sys/fs/cgroup"
        self.swaps = root / "proc/swaps"
        self.system_crontab = root / "etc/crontab"
        self.system_crontabs = root / "etc/cron.d"
        self.anacrontab = root / "etc/anacrontab"
        self.user_crontabs = [root / "var/spool" / each for each in ("cron", "cron/crontabs", "cron/tabs")]
