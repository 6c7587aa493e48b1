"""Runs the commands of the manual in bash, on a terminal."""

import contextlib
import os
import re
import select
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.support.ports import free_ports
from tests.support.processes import environment
from tests.timing import HANG_SECONDS


def run_in_shell(script, directory, files, **settings):
    """The script's output. Fails if the script leaves a process behind."""
    port, receiver_port = free_ports(2)
    replacements = {"5000": str(port), "5001": str(receiver_port), "/tmp/": f"{directory}/"}

    def localise(text):
        return re.sub(r"\b500[01]\b|/tmp/", lambda found: replacements[found[0]], text)

    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(localise(text))
    variables = {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "COLUMNS": "80",
        "TZ": "UTC",
        "LC_ALL": "C.UTF-8",
        "SlimFaas__Orchestrator": "Process",  # also where the tests run in a pod
        "GIT_CONFIG_GLOBAL": os.devnull,
        **dict.fromkeys(("GIT_AUTHOR_NAME", "GIT_COMMITTER_NAME", "EMAIL"), "test"),
        "TMPDIR": str(directory),
        "SlimFaas__HttpPort": str(port),
        "SLIMJOBS_URL": f"http://127.0.0.1:{port}",
    }
    screen, terminal = os.openpty()
    with subprocess.Popen(
        ["bash", "-c", localise(script)],
        cwd=directory,
        env=environment(variables | settings),
        stdin=subprocess.DEVNULL,
        stdout=terminal,
        stderr=terminal,
        start_new_session=True,
    ) as shell:
        os.close(terminal)
        try:
            output = read_screen(screen)
            assert shell.wait(HANG_SECONDS) == 0, output
            with pytest.raises(ProcessLookupError):
                os.killpg(shell.pid, 0)
        finally:
            os.close(screen)
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
    return output


def read_screen(screen):
    """What a terminal shows once all processes have closed it, without colours and overwritten lines."""
    written, deadline = b"", time.monotonic() + 4 * HANG_SECONDS
    with contextlib.suppress(OSError):  # Linux reports the end as EIO
        while (left := deadline - time.monotonic()) > 0 and select.select([screen], [], [], left)[0]:
            if not (chunk := os.read(screen, 65536)):
                break
            written += chunk
        else:
            pytest.fail(f"the script hangs, or has left a process behind:\n{written.decode()}")
    return re.sub(r"(?m)^.*\r|\x1b\[[\d;]*[mK]", "", written.decode().replace("\r\n", "\n"))
