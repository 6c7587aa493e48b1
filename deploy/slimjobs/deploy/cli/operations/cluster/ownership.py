"""Lets root write a data directory as the user to whom it belongs.

The node can then open the new files. And a link that this user has put there leads to nothing that only root may write.
"""

from __future__ import annotations

import os
import pwd
import stat
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.eventlog.storage.identity import IDENTITY


@contextmanager
def as_owner_of(directory: Path) -> Iterator[None]:
    """During the block, root has only the rights of the directory's owner. Other users keep their own."""
    with ExitStack() as undo:
        if os.geteuid() == 0 and (owner := _owner(directory.absolute())).st_uid != 0:
            above = {each: each.stat().st_uid for each in directory.absolute().parents if os.path.exists(each)}
            try:
                _become(owner, undo)
            except OSError:  # in a container without the capabilities
                undo.close()
            closed = next((each for each in reversed(above) if not os.access(each, os.X_OK, effective_ids=True)), None)
            # The owner may be unable to reach the directory, as with a copy in /root. Their own link is no such case.
            if closed and above[closed] != owner.st_uid and not stat.S_ISLNK(owner.st_mode):
                undo.close()
        try:
            yield
        except ImportError as error:  # some modules are loaded only at their first use
            if os.getuid() == os.geteuid():
                raise
            raise CommandError(
                ExitCode.FAILED,
                f"the directory's owner may not read this copy of slimjobs or Python ({error}); "
                "repeat the command with the copy that runs the node",
            ) from None


def _owner(directory: Path) -> os.stat_result:
    """The first link of a user on the way. Without one, the log, or else the nearest folder that exists."""
    found = os.stat("/")
    with suppress(OSError, ValueError):
        for path in (*reversed(directory.parents), directory, directory / IDENTITY):
            if stat.S_ISLNK((link := path.lstat()).st_mode) and link.st_uid != 0:
                return link
            found = path.stat()
    return found


def _become(owner: os.stat_result, undo: ExitStack) -> None:
    try:
        account = pwd.getpwuid(owner.st_uid)
        gid, groups = account.pw_gid, os.getgrouplist(account.pw_name, account.pw_gid)
    except KeyError:
        gid, groups = owner.st_gid, []
    own_gid, own_groups = os.getegid(), os.getgroups()
    os.setgroups(groups)
    undo.callback(os.setgroups, own_groups)
    os.setegid(gid)
    undo.callback(os.setegid, own_gid)
    os.seteuid(owner.st_uid)
    undo.callback(os.seteuid, 0)
