"""Processes of a second user, and the two ways to find a socket's user."""

import os
import subprocess
import sys
from contextlib import contextmanager

import pytest

from slimjobs.eventlog.transport import socket_owners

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


@pytest.fixture(params=SEARCHES)
def search(request, monkeypatch):
    """Runs a test once with each way to find a socket's user, and gives its name."""
    monkeypatch.setattr(socket_owners, "_working_search", lambda: SEARCHES[request.param])
    return request.param
