"""Protects root from other users: reads without following their links, and finds what they can change."""

from __future__ import annotations

import errno
import os
import pwd
import stat
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

from slimjobs.eventlog import paths

_MAX_LINKS: Final = 40


@contextmanager
def pinned(path: Path, distrusted: int | None) -> Iterator[Path]:
    """Yield a name for the file or folder at `path` that stays valid if somebody replaces a part of that path.

    Raises `OSError`, also for a link of the user `distrusted`. It could lead to a file that only root may read, which
    would then be quoted in an error or copied for that user.
    """
    with ExitStack() as descriptors:

        def open_part(name: str, folder: int | None) -> int:
            descriptor = os.open(name, os.O_PATH | os.O_NOFOLLOW, dir_fd=folder)
            descriptors.callback(os.close, descriptor)
            return descriptor

        current, parts, links = open_part(".", None), list(path.parts), 0
        while parts:
            entry = open_part(name := parts.pop(0), current)
            status = os.fstat(entry)
            if not stat.S_ISLNK(status.st_mode):
                current = entry
            elif status.st_uid == distrusted and distrusted != 0:
                raise OSError(
                    errno.EPERM, f"'{name}' is a link of {_name(status.st_uid)}; use the file that it leads to"
                )
            elif (links := links + 1) > _MAX_LINKS:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))
            else:
                parts[:0] = Path(os.readlink("", dir_fd=entry)).parts
        yield Path(f"/proc/self/fd/{current}")


def path_weakness(path: Path) -> str | None:
    """How a user other than root could change what is at this absolute path, or create it. None if nobody can."""
    current, parts, links = Path("/"), list(path.parts), 0
    while parts and links <= _MAX_LINKS:
        entry = Path(os.path.normpath(current / parts.pop(0)))
        try:
            status = entry.lstat()
        except FileNotFoundError, NotADirectoryError:
            break
        # In a sticky folder such as /tmp, nobody can replace root's entries.
        if weakness := _weakness(entry, status, may_be_shared=bool(status.st_mode & stat.S_ISVTX)):
            return weakness
        if stat.S_ISLNK(status.st_mode):
            parts[:0], links = entry.readlink().parts, links + 1
        else:
            current = entry
    return _weakness(current, current.lstat())


def tree_weakness(roots: Iterable[Path]) -> str | None:
    """The first `path_weakness` of anything in these folders, or of what their links lead to."""
    for path, status in walk(roots):
        if weakness := path_weakness(path) if status is None else _weakness(path, status):
            return weakness
    return None


def walk(roots: Iterable[Path]) -> Iterator[tuple[Path, os.stat_result | None]]:
    """Each path in these folders with its `stat`, following links. The `stat` is None for the roots and for links."""
    pending: list[tuple[Path, os.stat_result | None]] = [(root, None) for root in roots]
    seen = set()
    while pending:
        path, status = pending.pop()
        yield path, status
        if status is None:
            path = Path(os.path.realpath(path))
        if path not in seen and (paths.is_dir(path) if status is None else stat.S_ISDIR(status.st_mode)):
            seen.add(path)
            with os.scandir(path) as entries:
                pending += ((Path(entry), None if entry.is_symlink() else entry.stat()) for entry in entries)


def _weakness(path: Path, status: os.stat_result, *, may_be_shared: bool = False) -> str | None:
    if status.st_uid != 0:
        return f"{path} belongs to {_name(status.st_uid)}"
    # With an access control list, the bits of the group are the most that any of its entries grants.
    if status.st_mode & (stat.S_IWGRP | stat.S_IWOTH) and not (may_be_shared or stat.S_ISLNK(status.st_mode)):
        return f"{path} is writable by {'everybody' if status.st_mode & stat.S_IWOTH else 'its group'}"
    return None


def _name(uid: int) -> str:
    try:
        return f"the user {pwd.getpwuid(uid).pw_name}"
    except KeyError:
        return f"the user {uid}"
