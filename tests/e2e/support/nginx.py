"""Runs Debian's nginx as the manual does."""

import os
import signal
import subprocess
import sys
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path
from types import SimpleNamespace

from tests.e2e.dashboard.support.sign_in_service import is_listening
from tests.support.processes import environment, until
from tests.timing import HANG_SECONDS

NGINX = """/usr/sbin/nginx -p "$PWD" -c nginx.conf -g 'daemon off;'"""


@contextmanager
def shell(script, files, port, **variables):
    """Runs a script that starts nginx on this port. Its `read` ends with the block. Yields its directory and output."""
    with tempfile.TemporaryDirectory() as name:
        started = SimpleNamespace(directory=Path(name), output=None)
        started.directory.chmod(0o755)  # under root, the workers of nginx run as another user
        for file, text in files.items():
            (started.directory / file).write_text(text)
        with subprocess.Popen(
            ["bash", "-c", script],
            cwd=name,
            env=environment({"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}", **variables}),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        ) as process:
            try:
                until(lambda: is_listening(port), "nginx listens")
                yield started
                started.output, _ = process.communicate(timeout=HANG_SECONDS)
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
