"""Makes root try an installed job as the jobs' user. Files that it created as root would fail the next real run."""

from __future__ import annotations

import grp
import os
import pwd
import sys
from pathlib import Path
from typing import Final

from slimjobs.core.node.configuration.files import load_path
from slimjobs.deploy.cli.installed.installation import InstalledService, InstalledUnit, find_installation
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr, printable
from slimjobs.eventlog.events.names import lower_case

_KEPT_VARIABLES: Final = ("COLUMNS", "DOCKER_HOST", "LANG", "LC_ALL", "LC_CTYPE", "NO_COLOR", "TERM", "TZ")
"""The caller's other variables may have secrets, which every job could read from the temporary node."""


def switch_user_if_installed(file: Path, job: str) -> None:
    """Give up root for good, and take on the runner's user, groups, directory and `PATH`. Raises `CommandError`.

    The whole command switches, since it removes the directory that the temporary node names.
    """
    installation = find_installation() if os.geteuid() == 0 else None
    if installation is None or not _is_installed(installation, file, job):
        return
    runner = installation.runner
    try:
        _become(runner)
    except (OSError, KeyError, ValueError) as error:
        raise CommandError(ExitCode.FAILED, f"cannot run {job} as the jobs' user, {runner.user}: {error}") from None
    print_stderr(printable(f"slimjobs: {job} is an installed job, so it runs as the user {runner.user}"))


def _is_installed(installation: InstalledService, file: Path, job: str) -> bool:
    """A job of the same name in another file counts too. That is the original or a draft, and writes the same files."""
    if file.resolve().is_relative_to(installation.jobs.resolve()):
        return True
    installed = load_path(installation.jobs).configuration
    return installed is None or lower_case(job) in installed.definitions  # a draft may be the repair of invalid files


def _become(runner: InstalledUnit) -> None:
    account, variables = pwd.getpwnam(runner.user), runner.variables()
    gid = _group_id(runner.value("Group") or str(account.pw_gid))
    os.setgroups(sorted({*os.getgrouplist(runner.user, gid), *map(_group_id, runner.words("SupplementaryGroups"))}))
    os.setgid(gid)
    os.setuid(account.pw_uid)
    os.umask(int(runner.value("UMask") or "022", 8))
    os.chdir(runner.directory)
    if not (os.access(sys.executable, os.X_OK) and os.access(__file__, os.R_OK)):
        raise PermissionError("that user may not run this copy of slimjobs; use the installed one")
    of_runner: dict[str, str] = {key: variables[key] for key in ("PATH", "HOME", "DOCKER_HOST") if key in variables}
    of_caller = {name: os.environ[name] for name in _KEPT_VARIABLES if name in os.environ}
    os.environ.clear()
    os.environ.update({"HOME": account.pw_dir, **of_runner, **of_caller})


def _group_id(group: str) -> int:
    return int(group) if group.isdecimal() else grp.getgrnam(group).gr_gid
