"""Control groups (cgroup v2) for attempts. Only a leaf may have processes, so the runner divides its group:

    slimjobs.service/        delegated to the runner; nothing outside it is written
      runner/                the node or runner, its guard, keepers and services
      attempt-RUN-NUMBER/    a program and all that it starts

A keeper creates and removes its attempt's group. If the keeper is killed, the runner removes it. If the runner is
killed, the guard undoes the division. All functions block.
"""

from __future__ import annotations

import contextlib
import errno
import functools
import os
import signal
import time

CONTROLLERS = ("cpu", "memory", "pids")
RUNNER_GROUP = "runner"
ATTEMPT_PREFIX = "attempt-"

_CPU_PERIOD_MICROSECONDS = 100_000
_MIN_CPU_QUOTA_MICROSECONDS = 1000  # the kernel refuses less

_REMOVAL_TRIES = 200
_REMOVAL_PAUSE_SECONDS = 0.005


class AttemptGroup:
    """The cgroup of one attempt."""

    def __init__(self, path: str) -> None:
        self._path = path

    def create(self, memory_bytes: int, millicores: int, tasks: int) -> None:
        """Create the group with these limits. For memory and CPU, 0 means no limit. Raises OSError."""
        os.mkdir(self._path)
        _write(self._path, "pids.max", tasks)
        _write(self._path, "memory.oom.group", 1)
        if memory_bytes:
            _write(self._path, "memory.max", memory_bytes)
            with contextlib.suppress(FileNotFoundError):  # the kernel has no swap
                _write(self._path, "memory.swap.max", 0)
        if millicores:
            quota = max(millicores * _CPU_PERIOD_MICROSECONDS // 1000, _MIN_CPU_QUOTA_MICROSECONDS)
            _write(self._path, "cpu.max", f"{quota} {_CPU_PERIOD_MICROSECONDS}")

    def join(self) -> None:
        """Move this process into the group. Raises OSError."""
        _write(self._path, "cgroup.procs", 0)

    def has_memory_kill(self) -> bool:
        return _memory_kills(self._path) > 0

    def usage(self) -> list[int]:
        """The processor time in ms and the peak memory in bytes, as far as known. The latter needs Linux 5.19."""
        if (microseconds := _counter(self._path, "cpu.stat", "usage_usec")) is None:
            return []
        return [round(microseconds / 1000), *map(int, read(self._path, "memory.peak"))]

    def kill(self) -> bool:
        """Send SIGKILL to all its processes, also to those of other users. False before Linux 5.14."""
        try:
            _write(self._path, "cgroup.kill", 1)
        except OSError:
            return False
        return True

    def has_left(self, pid: int) -> bool:
        """Whether a process runs outside the group and its subgroups."""
        lines = read(f"/proc/{pid}", "cgroup")
        return bool(lines) and not any(os.path.basename(self._path) in line.split("/") for line in lines)

    def remove(self) -> None:
        """Kill what is left, and remove the group with any that the job has made in it. Gives up after a second."""
        for _ in range(_REMOVAL_TRIES):
            try:
                return os.rmdir(self._path)
            except OSError as error:
                if error.errno != errno.EBUSY:
                    return None
            self.kill()
            for group, _, _ in os.walk(self._path, topdown=False):
                for pid in filter(None, map(int, read(group, "cgroup.procs"))):  # 0: it is in another namespace
                    with contextlib.suppress(OSError):
                        os.kill(pid, signal.SIGKILL)
                with contextlib.suppress(OSError):
                    os.rmdir(group)
            time.sleep(_REMOVAL_PAUSE_SECONDS)
        return None


def divide(delegated: str) -> None:
    """Move this process, the group's only one, into a leaf, and enable the controllers. Raises OSError."""
    _remove_attempts(delegated)
    os.makedirs(leaf := f"{delegated}/{RUNNER_GROUP}", exist_ok=True)
    _write(leaf, "cgroup.procs", 0)
    _write(delegated, "cgroup.subtree_control", " ".join(f"+{name}" for name in CONTROLLERS))


def restore(delegated: str) -> None:
    """Undo `divide`, so that the next runner can be started in the same group. Raises OSError."""
    _remove_attempts(delegated)
    _write(delegated, "cgroup.subtree_control", " ".join(f"-{name}" for name in CONTROLLERS))
    for pid in read(leaf := f"{delegated}/{RUNNER_GROUP}", "cgroup.procs"):
        with contextlib.suppress(ProcessLookupError):
            _write(delegated, "cgroup.procs", pid)
    os.rmdir(leaf)


def kill_attempts(delegated: str) -> None:
    """Send SIGKILL to the processes of all attempts. Raises OSError."""
    for group in _attempts(delegated):
        group.kill()


def _remove_attempts(delegated: str) -> None:
    for group in _attempts(delegated):
        group.remove()


def _attempts(delegated: str) -> list[AttemptGroup]:
    return [AttemptGroup(f"{delegated}/{name}") for name in os.listdir(delegated) if name.startswith(ATTEMPT_PREFIX)]


@functools.cache
def own_group() -> str:
    """The directory of the cgroup that this process was in at the first call. Empty without cgroup v2."""
    with contextlib.suppress(OSError), open("/proc/self/cgroup", "rb") as lines:
        for line in lines:
            if line.startswith(b"0::/") and os.path.exists("/sys/fs/cgroup/cgroup.controllers"):
                return os.path.normpath("/sys/fs/cgroup" + os.fsdecode(line[3:-1]))
    return ""


def own_memory_kills() -> int:
    """How many processes in this process's cgroup the kernel has killed for lack of memory."""
    return _memory_kills(own_group()) if own_group() else 0


def _memory_kills(group: str) -> int:
    return _counter(group, "memory.events", "oom_kill") or 0


def _counter(group: str, name: str, key: str) -> int | None:
    words = read(group, name)
    return int(words[words.index(key) + 1]) if key in words else None


def read(group: str, name: str) -> list[str]:
    """The words in a file of a group. Empty if it cannot be read."""
    try:
        with open(f"{group}/{name}", "rb", 0) as file:
            return file.readall().decode(errors="replace").split()
    except OSError:
        return []


def _write(group: str, name: str, value: int | str) -> None:
    fd = os.open(f"{group}/{name}", os.O_WRONLY)
    try:
        os.write(fd, str(value).encode())
    finally:
        os.close(fd)
