"""The names and places of an installation."""

from __future__ import annotations

from pathlib import Path
from typing import Final

NODE: Final = "slimjobs.service"
RUNNER: Final = "slimjobs-runner.service"
DEFAULT_USER: Final = "slimjobs"
GROUP: Final = "slimjobs"
"""May read the configuration. The units add it to the user's groups, since other people may share the primary one."""


class Layout:
    """All paths, below the root of a file system."""

    def __init__(self, root: Path = Path("/")) -> None:
        self.etc = root / "etc/slimjobs"
        self.settings = self.etc / "settings"
        self.tokens = self.etc / "tokens"
        self.alert_url = self.etc / "alert-url"
        self.jobs = self.etc / "jobs"
        self.alerts = self.jobs / "install-alerts.yaml"
        """The webhook has a file of its own, so that the user's files stay exactly as they are."""

        self.state = root / "var/lib/slimjobs"
        self.data = self.state / "data"
        self.socket = self.state / "runner.sock"

        self.units = root / "etc/systemd/system"
        self.unit_folders = [
            self.units,
            *(root / each / "systemd/system" for each in ("run", "usr/local/lib", "usr/lib")),
        ]
        self.needrestart = root / "etc/needrestart/conf.d/slimjobs.conf"
        self.lock = root / "run/slimjobs-install.lock"

        self.systemd_marker = root / "run/systemd/system"
        """It exists if the machine was booted with systemd, see sd_booted(3)."""
        self.cgroups = root / "sys/fs/cgroup"
        self.swaps = root / "proc/swaps"
        self.system_crontab = root / "etc/crontab"
        self.system_crontabs = root / "etc/cron.d"
        self.user_crontabs = [root / "var/spool" / each for each in ("cron", "cron/crontabs", "cron/tabs")]
