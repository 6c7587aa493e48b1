"""Starts, watches and stops processes."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from signal import SIGTERM
from typing import Any, Final, Self

from tests.support import forking, stall
from tests.timing import HANG_SECONDS, within

SETTING_PREFIXES: Final = ("slimfaas__", "slimdata__", "slimjobs", "kube")


@stall.pause_after()
def until(probe: Callable[[], Any], description: str, seconds: float = HANG_SECONDS, pause: float = 0.01) -> Any:
    """Poll until `probe` returns something true, and return that. Fail if it does not within this time."""
    return _poll(probe, description, seconds, pause)


def _poll(probe: Callable[[], Any], description: str, seconds: float = HANG_SECONDS, pause: float = 0.01) -> Any:
    deadline = time.monotonic() + seconds
    while not (result := probe()):
        assert time.monotonic() < deadline, f"not within {seconds} s: {description}"
        time.sleep(pause)
    return result


class Process:
    """A long-running command, not started yet. Its stdout and stderr are appended to `log`; `options` go to `Popen`.

    In a `with` statement it runs during the block, and an exception that leaves the block carries its last output.
    """

    def __init__(self, command: Sequence[str | Path], log: Path | None = None, **options: Any) -> None:
        self.command, self.log, self._options = command, log, options
        self.popen: subprocess.Popen[Any] | None = None

    def start(self) -> Self:
        """Start the command, or start it again after it has ended."""
        assert not self.is_running, self.command
        with ExitStack() as stack:
            log = self.log and stack.enter_context(self.log.open("ab"))
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            self.popen = forking.popen(self.command, **streams | self._options)
        return self

    def __enter__(self) -> Self:
        return self if self.popen else self.start()

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if error is not None:
            self._explain(error)
        self.kill()

    def _explain(self, error: BaseException) -> None:
        if (note := self.last_output()) not in getattr(error, "__notes__", ()):
            error.add_note(note)

    def last_output(self) -> str:
        """Only to explain a failure, since lines may be missing."""
        return f"last output of {self.log or self.command[-1]}:\n{self._read_log()[-2000:]}"

    @property
    def pid(self) -> int:
        return self.popen.pid

    @property
    def is_running(self) -> bool:
        return self.popen is not None and self.popen.poll() is None

    @property
    def output(self) -> str:
        """All that it has written, once it has ended."""
        self._require_exit()
        return self._read_log()

    def _require_exit(self) -> None:
        assert not self.is_running, "its last lines may be under way: use expect_log(), or stop it first"
        self._finish_log()

    def _finish_log(self) -> None:
        """Collect the last lines of a process that has ended. A file has them already."""

    def _read_log(self) -> str:
        return self.log.read_text(errors="replace") if self.log and self.popen else ""

    def until(
        self, probe: Callable[[], Any], description: str, seconds: float = HANG_SECONDS, pause: float = 0.05
    ) -> Any:
        """Like the function `until`, but fail as soon as the process has ended, and show its output."""

        def probe_while_running() -> Any:
            if not (was_running := self.is_running):
                self._finish_log()
            result = probe()
            assert result or was_running, f"exited with {self.popen.returncode} before: {description}"
            return result

        try:
            return until(probe_while_running, description, seconds, pause)
        except AssertionError as error:
            self._explain(error)
            raise

    def within(self, seconds: float, probe: Callable[[], Any], description: str) -> None:
        """Like the function `within`, for this process and its descendants."""
        within(seconds, {self.pid, *descendants(self.pid)}, probe, description)

    def expect_log(self, text: str, *, times: int = 1) -> str:
        """Wait until it has written so many whole lines with this text. Returns the last of them."""

        def found() -> list[str]:
            return [line for line in self._read_log().split("\n")[:-1] if text in line][times - 1 :]

        return self.until(found, f"it has written {text!r} {times} times")[0]

    def signal(self, number: signal.Signals) -> None:
        self.popen.send_signal(number)

    def exit_code(self, seconds: float = HANG_SECONDS) -> int:
        """Wait until the process ends. Returns its exit code."""
        return self.popen.wait(seconds)

    def stop(self, seconds: float = HANG_SECONDS) -> int:
        """Stop the process with SIGTERM. Returns its exit code."""
        self.signal(SIGTERM)
        return self.exit_code(seconds)

    def stop_within(self, seconds: float, number: signal.Signals = SIGTERM) -> int:
        """Send a signal, after which the process must end `within` this idle time. Returns its exit code."""
        self.signal(number)
        self.within(seconds, lambda: not self.is_running, f"it exits after {number.name}")
        return self.exit_code()

    def kill(self) -> None:
        """End the process with SIGKILL if it still runs, and wait until it is dead."""
        if self.popen is not None:
            self.popen.kill()
            self.exit_code()
            if self.popen.stdin is not None:
                self.popen.stdin.close()


def memory_mib(pid: int, field: str = "VmRSS") -> float:
    """The resident memory of a process. The field `VmHWM` is its peak, and `RssAnon` its anonymous part."""
    assert not forking.is_forked(pid), "mark a test of memory with `real_start`"
    return int(Path(f"/proc/{pid}/status").read_text().partition(f"{field}:")[2].split()[0]) / 1024


def environment(settings: Mapping[str, object]) -> dict[str, str]:
    """The environment for a process, without those of the tests' own variables that would configure the service.

    It names a container engine that does not exist, so that no test reaches the one of this machine by default.
    The empty token keeps commands from using this machine's installation.
    A setting that is None is not set at all.
    """
    inherited = {name: value for name, value in os.environ.items() if not name.lower().startswith(SETTING_PREFIXES)}
    variables = {**inherited, "DOCKER_HOST": "unix:///dev/null/no-engine", "SLIMJOBS_TOKEN": "", **settings}
    return {name: str(value) for name, value in variables.items() if value is not None}


def descendants(pid: int) -> set[int]:
    """All processes that this one has started, directly or through others."""
    parents: dict[int, int] = {}
    for folder in Path("/proc").iterdir():
        if folder.name.isdigit():
            try:
                stat = (folder / "stat").read_text()
            except FileNotFoundError, ProcessLookupError:
                continue
            parents[int(folder.name)] = int(stat.rpartition(")")[2].split()[1])
    found: set[int] = set()
    while new := {child for child, parent in parents.items() if parent in {pid, *found}} - found:
        found |= new
    return found


@contextmanager
def paused(pid: int) -> Iterator[None]:
    """Suspend a process during the block. The block begins when all its threads have stopped."""
    os.kill(pid, signal.SIGSTOP)
    try:
        _poll(lambda: {_state(thread) for thread in os.listdir(f"/proc/{pid}/task")} <= set("TZX"), "it is paused")
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def copy_while_paused(pid: int, directory: Path, copy: Path, **options: Any) -> None:
    """Copy the directory of a running process as of one moment, like a snapshot of its volume.

    Without the pause, a file could vanish during the copy, and the copied files might not belong together.
    """
    with paused(pid):
        shutil.copytree(directory, copy, **options)


def assert_orphans_end(pids: Collection[int]) -> None:
    """The descendants of a process that has died must end with it, without waiting for a grace period."""
    within(5, pids, lambda: not any(map(alive, pids)), "its descendants are gone")


def alive(pid: int) -> bool:
    """Whether a process runs. Zombies do not."""
    return _state(pid) not in "ZX"


def _state(pid: int | str) -> str:
    """The letter with which `ps` shows the state of a process or thread. It is X for one that is gone."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except FileNotFoundError, ProcessLookupError:
        return "X"
