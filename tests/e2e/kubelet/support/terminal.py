"""An administrator's terminal, with the real `kubectl` and the working tree's `slimjobs`."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.e2e.kubelet.support import network
from tests.e2e.kubelet.support.installation import SECONDS, eventually


class Terminal:
    """Runs lines in a shell. `kubectl` must be on the path."""

    def __init__(self, kubeconfig: Path, home: Path) -> None:
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        self._environment = {"PATH": path, "HOME": str(home), "KUBECONFIG": str(kubeconfig)}

    @contextmanager
    def started(self, script: str) -> Iterator[subprocess.Popen[str]]:
        """Run the script during the block. It stops at its first error, and its stdout includes its stderr."""
        options = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with subprocess.Popen(["bash", "-ec", script], env=self._environment, text=True, **options) as process:
            try:
                yield process
            finally:
                process.kill()

    def run(self, script: str, exit_code: int = 0) -> str:
        with self.started(script) as process:
            output, _ = process.communicate(timeout=SECONDS)
        assert process.returncode == exit_code, output
        return output

    @contextmanager
    def forwarding(self, command: str) -> Iterator[None]:
        """Run this `kubectl port-forward` of port 5000 during the block."""
        with self.started(f"exec {command}"):
            eventually(lambda: network.accepts("127.0.0.1", 5000), "the port is forwarded")
            yield
