"""Gives the data directory to the node's user, and moves it out of the jobs' folder, where a job could rename it.

It may come from a node that shared the jobs' user, or from a restore by root. Its owner may have put links into it.
"""

from __future__ import annotations

import os
import pwd
import re
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from slimjobs.deploy.cli.operations.install.accounts import find_uid
from slimjobs.deploy.cli.operations.install.layout import NODE, Layout
from slimjobs.deploy.cli.operations.install.root_files import path_weakness, pinned
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import printable
from slimjobs.eventlog import paths
from slimjobs.eventlog.storage.files import LOCK, sync_directory
from slimjobs.eventlog.storage.identity import IDENTITY


class MoveData(NamedTuple):
    """Rename the data directory."""

    source: Path
    """An entry of the jobs' folder."""
    target: Path
    """An entry of the node's folder."""

    def describe(self) -> str:
        return f"move {self.source} to {self.target}"

    def apply(self) -> None:
        self.target.parent.mkdir(mode=0o700, exist_ok=True)
        self.source.rename(self.target)
        for folder in (self.target.parent.parent, self.target.parent, self.source.parent):
            sync_directory(folder)


class GiveFolder(NamedTuple):
    """Create a folder if it is missing, and let only one user open it and its contents."""

    path: Path
    """A folder that only root can replace."""
    user: str
    """The new owner."""

    def describe(self) -> str:
        return f"give {self.path} and its contents to the user {self.user} (700)"

    def apply(self) -> None:
        account = pwd.getpwnam(self.user)
        self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        os.chown(self.path, account.pw_uid, account.pw_gid)
        self.path.chmod(0o700)
        for name in _foreign_entries(self.path, account.pw_uid):
            os.chown(name, account.pw_uid, account.pw_gid)
            name.chmod(name.stat().st_mode & 0o700)


def data_steps(named: Path, layout: Layout) -> tuple[Path, list[MoveData | GiveFolder]]:
    """Where the data directory `named` will be, and the steps for that. Raises `CommandError`."""
    uid = find_uid(layout.node_user)
    steps: list[MoveData | GiveFolder] = []
    directory = layout.data if named.parent == layout.state else named
    try:
        if directory != named and os.path.lexists(named):
            _check_move(named, layout)
            _count_foreign_entries(named, uid)
            steps.append(MoveData(named, directory))
        folder = layout.node_state if directory.is_relative_to(layout.node_state) else _own_folder(directory, layout)
        status = folder.stat() if paths.exists(folder) else None
        is_private = status is not None and (status.st_uid, stat.S_IMODE(status.st_mode)) == (uid, 0o700)
        if (status and _count_foreign_entries(folder, uid)) or steps or not is_private:
            steps.append(GiveFolder(folder, layout.node_user))
    except OSError as error:
        raise CommandError(ExitCode.USAGE, printable(str(error))) from None
    return directory, steps


def _check_move(source: Path, layout: Layout) -> None:
    if os.path.islink(source) or not paths.is_dir(source):
        raise _misplaced(f"{source} is a link or a file", layout)
    if paths.exists(layout.data) and any(layout.data.iterdir()):
        raise OSError(f"both {source} and {layout.data} exist; move the one away that the node should not use")
    if _mount_of(source) != _mount_of(next(each for each in (layout.data, *layout.data.parents) if paths.exists(each))):
        raise _misplaced(f"{source} is in the jobs' folder, and on another volume than {layout.data}", layout)


def _own_folder(directory: Path, layout: Layout) -> Path:
    """The real path of a data directory that the settings have put elsewhere."""
    real = Path(os.path.realpath(directory))
    if weakness := path_weakness(directory.parent) or path_weakness(real.parent):
        raise _misplaced(f"{weakness}, so {directory} could be replaced", layout)
    names = set(os.listdir(real)) - {LOCK, "lost+found"} if paths.exists(real) else set()
    if real.is_relative_to(layout.state.resolve()) or (names and IDENTITY not in names):
        raise _misplaced(f"{directory} is also used for other files than the node's", layout)
    return real


def _misplaced(reason: str, layout: Layout) -> OSError:
    return OSError(
        f"{reason}. Stop {NODE}, and move its data to a folder that only root can replace, such as {layout.data}. "
        f"Name that as SlimData__Directory in {layout.settings}, and repeat this command"
    )


def _mount_of(path: Path) -> tuple[int, list[str]]:
    """What must be equal for a rename. A bind mount has the same device, and a subvolume the same mount."""
    with pinned(path, None) as name:
        return name.stat().st_dev, re.findall(r"mnt_id:.*", Path("/proc/self/fdinfo", name.name).read_text())


def _count_foreign_entries(folder: Path, uid: int | None) -> int:
    return sum(1 for _ in _foreign_entries(folder, uid))


def _foreign_entries(folder: Path, uid: int | None) -> Iterator[Path]:
    """A name for each entry below the folder that is not this user's. It is valid until the next one is taken.

    Raises `OSError` for a link, through which a file elsewhere would change its owner, or be written by the node.
    """
    for parent, folders, files, descriptor in os.fwalk(os.path.realpath(folder)):
        for name in (*folders, *files):
            try:
                entry = os.open(name, os.O_PATH | os.O_NOFOLLOW, dir_fd=descriptor)
            except FileNotFoundError:  # the node is running
                continue
            try:
                if (status := os.fstat(entry)).st_uid == uid:
                    continue
                if stat.S_ISLNK(status.st_mode) or (status.st_nlink > 1 and not stat.S_ISDIR(status.st_mode)):
                    raise OSError(f"{parent}/{name} is a link, which no node makes; remove it, or put a copy there")
                yield Path(f"/proc/self/fd/{entry}")
            finally:
                os.close(entry)
