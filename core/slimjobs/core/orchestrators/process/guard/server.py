# ruff: noqa: TID251  # it takes the relative imports for imports of `core`
"""The guard's own process: forks keepers, and cleans up after them and after the node."""

from __future__ import annotations

import contextlib
import gc
import os
import select
import signal
import sys
from _socket import CMSG_LEN, socket

from . import cgroups
from .keeper import refusal, report, run_keeper
from .processes import adopt_orphans, children, has_children, kill, reap, sigchld_pipe

# A terminal or an init system may send these to all processes, but only the node handles them. The guard ends after the
# node.
_IGNORED_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def run_guard(cgroup: str, control_fd: int, lock_fd: int | None = None) -> None:
    """Fork keepers until the node is gone. Then wait until all descendants have ended.

    `cgroup` is the delegated cgroup that the node has divided, or empty.
    """
    for fd in (control_fd, lock_fd):
        if fd is not None:
            os.set_inheritable(fd, False)
    for signum in _IGNORED_SIGNALS:
        signal.signal(signum, signal.SIG_IGN)
    adopt_orphans()
    gc.collect()
    gc.freeze()  # pages that the collector never touches stay shared with the keepers
    keepers: set[int] = set()
    _serve(socket(fileno=control_fd), keepers)
    may_have_adopted = True
    while has_children():
        if may_have_adopted or not keepers:
            if cgroup:  # a killed keeper may have left processes of another user
                with contextlib.suppress(OSError):
                    cgroups.kill_attempts(cgroup)
            kill(children() - keepers)
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT)
        may_have_adopted = _reap_children(keepers)
    if cgroup:
        with contextlib.suppress(OSError):  # the init system may be removing it too
            cgroups.restore(cgroup)


def _serve(control: socket, keepers: set[int]) -> None:
    sigchld = sigchld_pipe()
    poll = select.poll()
    poll.register(control.fileno(), select.POLLIN)
    poll.register(sigchld, select.POLLIN)
    while True:
        ready = {fd for fd, _ in poll.poll()}
        if sigchld in ready:
            os.read(sigchld, 4096)
            if _reap_children(keepers):
                kill(children() - keepers)
        if control.fileno() in ready:
            message, ancillary, _, _ = control.recvmsg(1, CMSG_LEN(4))
            if not message:
                return
            # If descriptors have run out, none arrives, and the node finds its channel closed.
            for _, _, rights in ancillary:
                channel = int.from_bytes(rights[:4], sys.byteorder)
                os.set_inheritable(channel, False)  # a job must not be able to send reports as its keeper
                keepers |= _fork_keeper(channel, control, sigchld)
                os.close(channel)


def _fork_keeper(channel: int, control: socket, sigchld: int) -> set[int]:
    try:
        pid = os.fork()
    except OSError as error:
        report(channel, refusal("fork a helper process", error))
        return set()
    if pid:
        return {pid}
    try:
        # If the control socket stayed open here, the node would not notice the guard's death.
        control.close()
        os.close(sigchld)
        run_keeper(channel)
    except OSError as error:
        sys.stderr.write(f"slimjobs: lost an attempt: {error}\n")
    finally:
        os._exit(has_children())  # 0 tells the guard that it has adopted nothing


def _reap_children(keepers: set[int]) -> bool:
    """Reap the children that have ended. Returns whether one of them may have left processes to the guard."""
    reaped = dict(reap())
    may_have_adopted = any(status != 0 or pid not in keepers for pid, status in reaped.items())
    keepers.difference_update(reaped)
    return may_have_adopted
