"""A component of the control plane as a process that tests can kill and restart.

A compiled component ends when its stdin closes, and this process holds the other end. Any other program is killed when
its parent dies. So both end with the test in any case.
"""

from __future__ import annotations

import subprocess
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from tests.cluster.binary import built
from tests.support.processes import Process

START_SECONDS: Final = 90.0
END_SECONDS: Final = 20.0


class Component(Process):
    """A component, not started yet. Its output is appended to its log.

    The first argument names it: a component of the compiled binary, or with `is_compiled=False` any program.
    """

    def __init__(self, arguments: Sequence[str], log: Path, *, is_compiled: bool = True) -> None:
        launcher = [built()] if is_compiled else ["setpriv", "--pdeathsig=KILL"]
        super().__init__([*launcher, *arguments], log, stdin=subprocess.PIPE)
        self._is_compiled = is_compiled

    def end(self) -> None:
        """Close its stdin and wait until it ends. If it does not, kill it."""
        if self.is_running and self._is_compiled:
            self.popen.stdin.close()
            with suppress(subprocess.TimeoutExpired):
                self.exit_code(END_SECONDS)
        self.kill()

    def until(self, probe: Callable[[], bool], description: str) -> None:
        super().until(probe, description, START_SECONDS)
