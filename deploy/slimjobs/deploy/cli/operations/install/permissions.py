"""Decides who may read the existing files in /etc/slimjobs.

Both services have the group `slimjobs`, which new files inherit. The node's secrets get the node's own group instead.
"""

from __future__ import annotations

import grp
import os
import pwd
import stat
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from slimjobs.deploy.cli.operations.install.accounts import find_group, find_uid
from slimjobs.deploy.cli.operations.install.layout import DEFAULT_USER, Layout
from slimjobs.deploy.cli.operations.install.needs import Need
from slimjobs.deploy.cli.operations.install.root_files import path_weakness, pinned
from slimjobs.deploy.cli.operations.install.steps import FOLDER_MODE, SetAccess
from slimjobs.eventlog import paths


def adoption_steps(needs: Iterable[Need], layout: Layout, jobs_uid: int | None) -> Iterator[SetAccess]:
    """The steps that give this machine's groups to files that were there before the first installation.

    An archive from another machine leaves that machine's group ids, and a plain copy leaves root's. The group of the
    folder shows which id stood for `slimjobs`, so the folder itself must change after these steps.
    """
    if not paths.exists(layout.etc) or (former := layout.etc.stat().st_gid) == find_group(layout.group):
        return
    named = {each for path in _changeable((need.path for need in needs), jobs_uid) for each in (path, *path.parents)}
    known, etc = {each.gr_gid for each in grp.getgrall()}, layout.etc.resolve()
    for path, status in _changeable(sorted(etc.rglob("*")), jobs_uid).items():
        if etc not in path.parents:
            continue
        mode = stat.S_IMODE(status.st_mode)
        if status.st_gid == former and (former != 0 or path in named):
            yield SetAccess(path, status.st_uid, layout.group, mode)
        elif status.st_gid not in known or path.parent == layout.jobs:
            # An unused id may soon be that of `slimjobs`, so it must not stay on an old copy of the tokens.
            yield SetAccess(path, status.st_uid, layout.node_user, mode)


def privacy_steps(
    of_node: Sequence[Need], of_jobs: Sequence[Need], layout: Layout, jobs_uid: int | None
) -> Iterator[SetAccess]:
    """The steps that let only the node read its secrets and the configuration.

    A secret that a job names too stays shared. A file outside /etc/slimjobs may serve other programs, so it changes
    only if it was given to the user or the group `slimjobs`. The probes report what remains.
    """
    of_node = [each for each in of_node if each.path.parent != layout.jobs]  # their folder protects them
    shared = _changeable((each.path for each in of_jobs if each.path != layout.tokens), jobs_uid)
    secrets = [layout.tokens, layout.alert_url, *(each.path for each in of_node if each.is_private)]
    files = _changeable((each.path for each in of_node), jobs_uid)
    private = _changeable([*secrets, layout.jobs], jobs_uid)
    for path, status in (files | private).items():
        is_folder = stat.S_ISDIR(status.st_mode)
        is_given = status.st_gid == find_group(layout.group) or status.st_uid == find_uid(DEFAULT_USER)
        if is_folder != (path == layout.jobs.resolve()) or not (is_given or layout.etc.resolve() in path.parents):
            continue
        if path in private and path not in shared:
            owner = 0 if status.st_uid == jobs_uid or not _is_user(status.st_uid) else status.st_uid
            yield SetAccess(path, owner, layout.node_user, FOLDER_MODE if is_folder else 0o640)
        elif status.st_uid == jobs_uid and not is_folder and not status.st_mode & stat.S_IROTH:
            yield SetAccess(path, status.st_uid, layout.group, 0o640)  # until now, the node has read it as its owner


def effective(steps: Iterable[SetAccess]) -> Iterator[SetAccess]:
    """The last step for each path, unless it would change nothing."""
    for path, step in {each.path: each for each in steps}.items():
        status = path.stat()
        if (status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode)) != (
            step.owner,
            find_group(step.group),
            step.mode,
        ):
            yield step


def _changeable(named: Iterable[Path], jobs_uid: int | None) -> dict[Path, os.stat_result]:
    """The real paths of those files and folders that only root can replace, and to which no link of a job leads."""
    found = {}
    for path in named:
        with suppress(OSError, ValueError), pinned(path, jobs_uid) as name:
            real = name.readlink()
            if (paths.is_file(name) or paths.is_dir(name)) and path_weakness(real.parent) is None:
                found[real] = name.stat()
    return found


def _is_user(uid: int) -> bool:
    try:
        pwd.getpwuid(uid)
    except KeyError:
        return False
    return True
