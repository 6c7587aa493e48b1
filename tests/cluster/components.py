"""A component of the control plane as a process that tests can kill and restart, on ports of its own.

A compiled component ends when its stdin closes, and this process holds the other end. Any other program is killed when
its parent dies. So both end with the test in any case.
"""

from __future__ import annotations

import itertools
import random
import socket
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from tests.cluster.binary import built

START_SECONDS: Final = 90.0
END_SECONDS: Final = 20.0
# These ports are below those that the kernel assigns, so no connection takes one between the check and its use.
PORTS: Final = range(20_000, 32_000)


class Component:
    """A component, not started yet. Its output is appended to its log.

    The first argument names it: a component of the compiled binary, or with `is_compiled=False` any program.
    """

    def __init__(self, arguments: Sequence[str], log: Path, *, is_compiled: bool = True) -> None:
        self.log = log
        self._is_compiled = is_compiled
        self._arguments = arguments
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    @property
    def pid(self) -> int:
        assert self._process is not None, self.log.stem
        return self._process.pid

    def start(self) -> None:
        """Start it, with the data of its previous process."""
        assert not self.is_running, self.log.stem
        launcher = [built()] if self._is_compiled else ["setpriv", "--pdeathsig=KILL"]
        with self.log.open("ab") as log:
            self._process = subprocess.Popen(
                [*launcher, *self._arguments], stdin=subprocess.PIPE, stdout=log, stderr=log
            )

    def kill(self) -> None:
        """Kill it with SIGKILL, and wait until it is dead."""
        if self._process is not None:
            self._process.kill()
            self._reap(self._process)

    def end(self) -> None:
        """Close its stdin and wait until it ends. If it does not, kill it."""
        if self._process is None:
            return
        assert self._process.stdin is not None
        self._process.stdin.close()
        try:
            self._process.wait(END_SECONDS if self._is_compiled else 0)
        except subprocess.TimeoutExpired:
            self._process.kill()
        self._reap(self._process)

    def _reap(self, process: subprocess.Popen[bytes]) -> None:
        process.wait()
        if process.stdin is not None:
            process.stdin.close()
        self._process = None

    def until(self, holds: Callable[[], bool], what: str) -> None:
        """Return as soon as this holds. Raises RuntimeError if the process ends before, or if it takes too long."""
        deadline = time.monotonic() + START_SECONDS
        while not holds():
            if not self.is_running or time.monotonic() > deadline:
                text = self.log.read_text(errors="replace")[-2000:]
                raise RuntimeError(f"{self.log.stem}: not {what} within {START_SECONDS:.0f} s; its log:\n{text}")
            time.sleep(0.05)


def free_ports(count: int) -> list[int]:
    """Unused loopback ports."""
    return list(itertools.islice(filter(_is_free, random.sample(PORTS, len(PORTS))), count))


def _is_free(port: int) -> bool:
    with socket.socket() as candidate:
        try:
            candidate.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True
