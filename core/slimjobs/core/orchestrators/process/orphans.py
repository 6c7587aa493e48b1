"""Kills processes of a run or a service whose keeper is gone. It finds them by a mark in their environment.

This is the last resort behind the guard, for when a keeper was killed, or node, guard and keeper together. Child
processes inherit the mark, so nothing is killed by a remembered pid that may belong to another process by now.

The mark alone does not make an orphan: a copy of a directory has the same runs as the original, which may be running
them. A keeper is the subreaper of all that it starts, so a process with a live keeper among its ancestors is spared.
This needs nothing from the directory, and holds for the processes of every release.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Callable, Collection
from pathlib import Path
from typing import Final, NamedTuple

from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.storage.descriptors import OUT_OF_DESCRIPTORS, wait_for_descriptor

SERVICE_OUTPUT: Final = "SLIMFAAS_SERVICE_OUTPUT"
"""The variable that marks a service's processes. Its value is the path of their output file."""

_GUARD_COMMAND: Final = b"\nimport guard\nguard.main("
"""Part of the command line of a guard and its keepers (`attempts.py`). Other releases look for it too."""

_POLL_SECONDS: Final = 0.005
_MAX_POLLS_FOR_EXECVE: Final = 200
"""Limits the wait for a process that hangs in execve, which may be any process on the machine."""
_PF_EXITING: Final = 0x4
"""The kernel's flag of a process that has begun to exit."""

Mark = Callable[[bytes], bool]
"""Whether a variable, as NAME=value, marks a process."""


def run_mark(run: RunId) -> Mark:
    """The mark of all processes of this run."""
    return f"SLIMFAAS_JOB_ID={run_id_text(run)}".encode().__eq__


def service_mark(output: Path) -> Mark:
    """The mark of all processes of the replica with this output file."""
    return os.fsencode(f"{SERVICE_OUTPUT}={output}").__eq__


def services_mark(outputs: Path, names: Collection[str]) -> Mark:
    """The mark of all services whose output files are in `outputs`, or were there before the folder was moved.

    `names` are the files in the folder. A process matches if its output has one of these names and no longer exists.
    """
    prefix = f"{SERVICE_OUTPUT}=".encode()

    def marks(variable: bytes) -> bool:
        if not variable.startswith(prefix):
            return False
        output = Path(os.fsdecode(variable.removeprefix(prefix)))
        return output.parent == outputs or (output.name in names and not os.path.exists(output))

    return marks


def kill_orphans(mark: Mark) -> None:
    """Kill every process with this mark and no keeper, until none is left. Blocks; call it in a thread."""
    killed: set[int] = set()
    while pids := wait_for_descriptor(lambda: _orphans(mark)):
        killed.update(pids)
        for pid in pids:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.kill(pid, signal.SIGKILL)
        time.sleep(_POLL_SECONDS)
    # A process that exits loses its environment before it releases its files, locks and ports.
    while wait_for_descriptor(lambda: any(_stat(pid).is_exiting for pid in killed)):
        time.sleep(_POLL_SECONDS)


def _orphans(mark: Mark) -> list[int]:
    pids = map(int, filter(str.isdecimal, os.listdir("/proc")))
    marked = [pid for pid in pids if any(map(mark, _environment(pid)))]
    # This runner may itself run as a job, below a keeper that adopts its orphans. That outer keeper must not protect
    # them, unless the mark is that of the outer job itself.
    own = os.getpid()
    lineage = {own, *_ancestors(own)}
    adopters = lineage if lineage.isdisjoint(marked) else set()
    return [pid for pid in marked if not any(each not in adopters and _is_keeper(each) for each in _ancestors(pid))]


def _environment(pid: int) -> list[bytes]:
    """A process's variables. Empty for a zombie, a process that has ended meanwhile, and another user's process."""
    try:
        for _ in range(_MAX_POLLS_FOR_EXECVE):
            # It also reads as empty while the process starts another program.
            if (content := Path(f"/proc/{pid}/environ").read_bytes()) or not _stat(pid).may_have_environment:
                return content.split(b"\0")
            time.sleep(_POLL_SECONDS)
    except OSError as error:
        if error.errno in OUT_OF_DESCRIPTORS:
            raise
    return []


def _is_keeper(pid: int) -> bool:
    """Whether this process is a keeper, or another runner's guard.

    Our own guard does not count: a job's process that it has adopted has lost its keeper, and so is an orphan.
    """
    return _GUARD_COMMAND in _read(pid, "cmdline") and _stat(pid).parent != os.getpid()


def _ancestors(pid: int) -> list[int]:
    """The parent, its parent, and so on. An ancestor that exits cuts the chain, so it is read until it is stable."""
    previous = None
    while True:
        chain, child = [], pid
        while child := _stat(child).parent:
            chain.append(child)
        if chain == previous:
            return chain
        previous = chain


class _Stat(NamedTuple):
    """What /proc/PID/stat says. The defaults are those of a process that has ended, or cannot be read."""

    parent: int = 0
    is_exiting: bool = False
    may_have_environment: bool = False


def _stat(pid: int) -> _Stat:
    if not (after_name := _read(pid, "stat").rpartition(b")")[2].split()):
        return _Stat()
    field = dict(enumerate(after_name, start=3))  # numbered as in proc(5)
    state, parent, flags, threads = field[3], int(field[4]), int(field[9]), int(field[20])
    has_memory, is_loading_program = int(field[23]) > 0, int(field[26]) == 0
    environment_start, environment_end = field.get(50), field.get(51)
    return _Stat(
        parent,
        is_exiting=bool(flags & _PF_EXITING) and (state not in b"ZX" or threads > 1),
        may_have_environment=has_memory and (is_loading_program or environment_start != environment_end),
    )


def _read(pid: int, name: str) -> bytes:
    """Read a file in /proc/PID. Empty if the process has ended or may not be read.

    Other errors are raised, since they do not show that the process is gone.
    """
    try:
        return Path(f"/proc/{pid}/{name}").read_bytes()
    except FileNotFoundError, ProcessLookupError, PermissionError:
        return b""
