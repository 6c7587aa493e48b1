"""Real limits on memory and processor time: a control group below that of the test process.

It works with cgroup v1 or v2, and needs root.
"""

import os
import signal
import threading
import uuid
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from pathlib import Path

from tests.support.processes import descendants, until

POD_MIB = 76
MIB = 1024 * 1024
ROOT = Path("/sys/fs/cgroup")
SAMPLE_SECONDS = 0.02
LEAF = "slimjobs-tests"


class MemoryGroup:
    """A control group. `launcher` is the prefix of a command that runs it in the group from its first instruction."""

    def __init__(self, path, is_v2):
        self.path, self._is_v2 = path, is_v2
        self._peak_mib = 0.0
        self.launcher = ("/bin/sh", "-c", 'echo $$ > "$0" && exec "$@"', str(path / "cgroup.procs"))

    def set_limit(self, limit_mib):
        """Limit memory, and allow no swap beyond it."""
        limit = limit_mib * MIB
        (self.path / ("memory.max" if self._is_v2 else "memory.limit_in_bytes")).write_text(str(limit))
        swap = self.path / ("memory.swap.max" if self._is_v2 else "memory.memsw.limit_in_bytes")
        if swap.exists():
            swap.write_text("0" if self._is_v2 else str(limit))

    @property
    def oom_kills(self):
        return self._counters("memory.events" if self._is_v2 else "memory.oom_control")["oom_kill"]

    # The group's own peak says little, because the page cache fills whatever is left.
    def sample_until(self, stopped):
        while not stopped.wait(SAMPLE_SECONDS):
            self._peak_mib = max(self._peak_mib, self.anonymous_mib)

    def take_peak_mib(self):
        """The highest anonymous memory since the last call."""
        peak, self._peak_mib = self._peak_mib, 0.0
        return max(peak, self.anonymous_mib)

    @property
    def anonymous_mib(self):
        return self._counters("memory.stat")["anon" if self._is_v2 else "rss"] / MIB

    @property
    def pids(self):
        return [int(pid) for pid in (self.path / "cgroup.procs").read_text().split()]

    def _counters(self, name):
        return {key: int(value) for key, value in map(str.split, (self.path / name).read_text().splitlines())}


@contextmanager
def memory_group(limit_mib):
    """A new group with this limit. Its processes are killed and the group is removed at the end of the block."""
    parent, is_v2 = _own_group("memory")
    group = MemoryGroup(parent / f"slimjobs-test-{uuid.uuid4().hex[:8]}", is_v2)
    with _controller(parent, "memory") if is_v2 else nullcontext():
        group.path.mkdir()
        stopped = threading.Event()
        sampler = threading.Thread(target=group.sample_until, args=(stopped,))
        sampler.start()
        try:
            group.set_limit(limit_mib)
            yield group
        finally:
            stopped.set()
            sampler.join()
            until(lambda: _kill_all(group), "the control group is empty")
            group.path.rmdir()


@contextmanager
def processor_limit(pid, millicores):
    """Limit a running process during the block, as Kubernetes does: to a share of every 100 ms."""
    parent, is_v2 = _own_group("cpu")
    group = parent / f"slimjobs-test-{uuid.uuid4().hex[:8]}"
    with _controller(parent, "cpu") if is_v2 else nullcontext(), ExitStack() as undo:
        group.mkdir()
        undo.callback(group.rmdir)
        (group / ("cpu.max" if is_v2 else "cpu.cfs_quota_us")).write_text(str(100 * millicores))
        # Like a pod's request, the weight makes sure that it gets its share on a busy machine.
        (group / ("cpu.weight" if is_v2 else "cpu.shares")).write_text("1000" if is_v2 else "10240")
        (group / "cgroup.procs").write_text(str(pid))
        undo.callback(_move_own_processes, group, parent / LEAF if (parent / LEAF).exists() else parent)
        yield


def _kill_all(group):
    """Kill the processes of a group. True if there were none."""
    pids = group.pids
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    return not pids


def _own_group(controller):
    """The directory of this process's group in the hierarchy that has this controller, and whether that is v2."""
    lines = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    paths = {name: path for _, names, path in lines for name in names.split(",")}
    if controller in paths:
        nested = ROOT / controller / paths[controller].lstrip("/")
        return nested if nested.exists() else ROOT / controller, False  # a container has its own group as the root
    return ROOT / paths[""].lstrip("/").removesuffix(LEAF), True


# With v2, only a group without processes of its own can give its children a limit (cgroup-v2.rst, "No Internal
# Process Constraint"). So this process and those that it started move into a leaf meanwhile. No others are moved.
@contextmanager
def _controller(parent, name):
    control, leaf = parent / "cgroup.subtree_control", parent / LEAF
    if name in control.read_text().split():
        yield
        return
    with ExitStack() as undo:
        leaf.mkdir()
        undo.callback(leaf.rmdir)
        undo.callback(_move_own_processes, leaf, parent)
        _move_own_processes(parent, leaf)
        try:
            control.write_text(f"+{name}")
        except OSError as error:
            error.add_note("run the tests in a group of their own: systemd-run --scope -p Delegate=yes pytest ...")
            raise
        undo.callback(control.write_text, f"-{name}")
        yield


def _move_own_processes(source, target):
    own = {os.getpid(), *descendants(os.getpid())}
    for pid in own & {*map(int, (source / "cgroup.procs").read_text().split())}:
        with suppress(ProcessLookupError):
            (target / "cgroup.procs").write_text(str(pid))
