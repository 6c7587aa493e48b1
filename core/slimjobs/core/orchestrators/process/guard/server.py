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
from .processes import adopt_orphans, children_of, has_children, kill, reap, sigchld_pipe

# A terminal or an init system may send these to all processes, but only the node handles them. The guard ends after the
# node.
_IGNORED_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def run_guard(cgroup: str, control_fd: int, lock_fd: int | None = None) -> None:
    """Fork keepers until the node is gone, then wait until all other processes are.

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
    while has_children():
        if cgroup:  # a killed keeper may have left processes of another user
            with contextlib.suppress(OSError):
                cgroups.kill_attempts(cgroup)
        kill(children_of(os.getpid()) - keepers)
        os.waitpid(-1, 0)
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
            _reap_keepers(keepers)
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
        os._exit(0)


def _reap_keepers(keepers: set[int]) -> None:
    """Reap children, and kill the processes that were adopted because their keeper is gone."""
    for pid, _ in reap():
        keepers.discard(pid)
    if has_children():
        kill(children_of(os.getpid()) - keepers)
