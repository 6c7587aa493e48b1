"""Finds, reaps and kills the processes below this one."""

from __future__ import annotations

import contextlib
import ctypes
import os
import signal
from collections.abc import Iterator

_MAX_REPORTED_NAMES = 8
_PR_SET_CHILD_SUBREAPER = 36

libc = ctypes.CDLL(None, use_errno=True)


def adopt_orphans() -> None:
    """Become the parent of every descendant whose own parent ends."""
    libc.prctl(_PR_SET_CHILD_SUBREAPER, 1)


def sigchld_pipe() -> int:
    """A descriptor that becomes readable when a child of this process has ended."""
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    signal.signal(signal.SIGCHLD, lambda signum, frame: None)
    signal.set_wakeup_fd(writer, warn_on_full_buffer=False)
    return reader


def has_children() -> bool:
    return _has_child(os.P_ALL, 0)


def _has_child(id_type: int, number: int) -> bool:
    """Whether a child that is not reaped yet has this pid, or is in this group."""
    try:
        os.waitid(id_type, number, os.WEXITED | os.WNOWAIT | os.WNOHANG)
    except ChildProcessError:
        return False
    return True


def reap() -> Iterator[tuple[int, int]]:
    """Reap the children that have ended: their pids and statuses."""
    while has_children():
        pid, status = os.waitpid(-1, os.WNOHANG)
        if pid == 0:
            return
        yield pid, status


def kill_next_groups(first: int) -> bool:
    """Send SIGKILL to the group `first` while a child is in it, and after that to the groups of all children.

    Repeat this whenever a child has ended: its own children have then become those of this process. Most attempts have
    only one group, and so end without a look at /proc. Returns whether each group had a process that got the signal.
    """
    # The child also proves that the group's number has not been given to another process.
    return _kill_groups({first} if _has_child(os.P_PGID, first) else groups_of_children())


def _kill_groups(groups: set[int]) -> bool:
    killed = {group for group in groups if kill_group(group, signal.SIGKILL)}
    return killed == groups


def kill_descendants() -> set[int]:
    """Send SIGKILL to everything below this process. Returns the processes that it may not signal.

    This reads a file for each process of the machine. One may fork meanwhile, so repeat it whenever a child has ended.
    """
    _kill_groups(groups_of_children())  # processes can fork faster than /proc is read, but none escapes this signal
    return {pid for pid in kill(descendants()) if _stat(pid)[:1] not in ([], [b"Z"])}


def descendants() -> set[int]:
    found: set[int] = set()
    parents = {pid: int(fields[1]) for pid in _pids() if (fields := _stat(pid))}
    generation = {os.getpid()}
    while generation := {pid for pid, parent in parents.items() if parent in generation}:
        found |= generation
    return found


def names_of(pids: set[int]) -> bytes:
    """The names of some of these processes, as words of printable ASCII. Arguments are left out: they may be secret."""
    names = set()
    for pid in pids:
        with contextlib.suppress(OSError), open(f"/proc/{pid}/comm", "rb") as comm:
            names.add(bytes(byte if ord("!") <= byte <= ord("~") else ord("?") for byte in comm.read().strip()))
    return b" ".join(sorted(names)[:_MAX_REPORTED_NAMES]) or b"?"


# Not every kernel has /proc/PID/task/TID/children. Asking about each pid is far cheaper than reading its parent.
def children() -> set[int]:
    return {pid for pid in _pids() if _has_child(os.P_PID, pid)}


def groups_of_children() -> set[int]:
    return set(map(os.getpgid, children())) - {os.getpgrp()}


def _pids() -> Iterator[int]:
    return map(int, filter(str.isdecimal, os.listdir("/proc")))


def _stat(pid: int) -> list[bytes]:
    """The state of a process, its parent, and so on. Empty if it has ended."""
    try:
        with open(f"/proc/{pid}/stat", "rb") as stat:
            return stat.read().rpartition(b")")[2].split()
    except OSError:
        return []


def kill(pids: set[int]) -> set[int]:
    """Send SIGKILL. Returns the processes that this one may not signal, such as those that sudo has started."""
    refused = set()
    for pid in pids:
        try:
            os.kill(pid, signal.SIGKILL)
        except PermissionError:
            refused.add(pid)
        except ProcessLookupError:
            pass
    return refused


def kill_group(group: int, signum: int) -> bool:
    """Signal a process group. Returns whether any process got the signal."""
    try:
        os.killpg(group, signum)
    except (ProcessLookupError, PermissionError):
        return False
    return True
