"""Processes of a second user, and the two ways to find a socket's user."""

import os
import subprocess
import sys
import time
from contextlib import contextmanager

import pytest

from slimjobs.eventlog.transport import socket_owners
from tests.timing import HANG_SECONDS

OTHER_UID = 23456
AS_OTHER_USER = (
    "setpriv",
    f"--reuid={OTHER_UID}",
    "--securebits=+no_setuid_fixup",
    "--inh-caps=+dac_override",
    "--ambient-caps=+dac_override",
)
"""The user keeps root's access to files, since it may not reach the tests' Python or their folders otherwise."""

SEARCHES = {"sock_diag": socket_owners._ask_sock_diag, "proc": socket_owners._read_proc}

as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can start a process of another user")


@contextmanager
def other_user(code, *arguments):
    """Runs Python code as the second user. `input()` makes it wait for the test, or until the block ends."""
    command = [*AS_OTHER_USER, sys.executable, "-uc", f"import socket, sys\n{code}", *map(str, arguments)]
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path), "PYTHONDONTWRITEBYTECODE": "1"}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, env=environment, text=True, bufsize=1, **pipes) as process:
        try:
            yield process
        finally:
            process.kill()


def close_without_trace(connection):
    """Close a client's socket, and block until the kernel has forgotten its user."""
    ends = socket_owners._end(connection.getsockname()), socket_owners._end(connection.getpeername())
    connection.close()
    deadline = time.monotonic() + HANG_SECONDS
    while socket_owners._ask_sock_diag(*ends)[::2] != (socket_owners._FIN_WAIT2, 0):  # the state and the inode
        assert time.monotonic() < deadline, "the kernel did not acknowledge the end of the connection"
        time.sleep(0.001)


@pytest.fixture(params=SEARCHES)
def search(request, monkeypatch):
    """Runs a test once with each way to find a socket's user, and gives its name."""
    monkeypatch.setattr(socket_owners, "_working_search", lambda: SEARCHES[request.param])
    return request.param
