"""When the node is gone, keepers leave no process, and read only their own descendants in /proc."""

from __future__ import annotations

import os
import shlex
import sys
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest
import trio

from slimjobs.core.orchestrators.process import attempts
from tests.core.orchestrators.process.support.world import pid_in
from tests.timing import HANG_SECONDS, until

ATTEMPTS = 8

RECORD_READS = """
import guard.processes, os
guard.processes._KERNEL_LISTS_CHILDREN &= {lists_children}
log = os.open({log!r}, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
def record(event, arguments):
    if event in ("open", "os.listdir") and str(arguments[0]).startswith("/proc"):
        os.write(log, arguments[0].encode() + b" ")
sys.addaudithook(record)
import guard
"""

# Each process starts the next in a session of its own. Every other one exits at once, which makes an orphan.
KEEPS_FORKING = """
import os, sys, time
for number in range(100):
    if os.fork():
        time.sleep(number % 2 * 600)
        os._exit(0)
    os.setsid()
    if number == 10:
        print(os.getpid(), file=open(sys.argv[1], "w"), flush=True)
time.sleep(600)
"""

# Until its tracer has waited for a killed process, its parent hears nothing of its end.
TRACED_BY_ITS_CHILD = """
import ctypes, os, sys, time
libc, PR_SET_PTRACER, PTRACE_SEIZE = ctypes.CDLL(None), 0x59616D61, 0x4206
libc.prctl(PR_SET_PTRACER, ctypes.c_ulong(os.getpid()), 0, 0, 0)
if not os.fork():
    os.setsid()
    assert libc.ptrace(PTRACE_SEIZE, os.getppid(), None, None) == 0
    print(os.getpid(), file=open(sys.argv[1], "w"), flush=True)
time.sleep(600)
"""


def marked_processes(mark: Path) -> list[str]:
    found = []
    for path in Path("/proc").glob("[0-9]*/environ"):
        with suppress(OSError):
            found += [path.parent.name] * (f"MARK={mark}\0".encode() in path.read_bytes())
    return found


@pytest.fixture
def run_and_abandon(tmp_path, monkeypatch):
    """Runs commands until each has written a pid to the file that it is given, and then closes the node's sockets.

    Returns the paths in /proc that the guard and the keepers read from then on.
    """
    log = tmp_path / "reads"

    @asynccontextmanager
    async def open_guard(lists_children):
        recording = RECORD_READS.format(lists_children=lists_children, log=str(log))
        monkeypatch.setattr(attempts, "_GUARD_PROGRAM", attempts._GUARD_PROGRAM.replace("\nimport guard\n", recording))
        monkeypatch.setattr(attempts, "_GUARD_EXIT_SECONDS", HANG_SECONDS)
        guard = attempts.Guard(lock_fd=None)
        try:
            yield guard
        finally:
            await guard.close()

    async def run(commands, lists_children=True):
        environment = {"PATH": os.defpath, "MARK": str(tmp_path)}
        async with open_guard(lists_children) as guard, trio.open_nursery() as nursery:
            for number, command in enumerate(commands):
                output, ready = tmp_path / f"output-{number}", tmp_path / f"pid-{number}"
                nursery.start_soon(attempts.Attempt(1).run, guard, output, 4096, (*command, str(ready)), environment)
                await pid_in(ready)
            await until(lambda: len(marked_processes(tmp_path)) >= len(commands))
            log.write_text("")
            nursery.cancel_scope.cancel()
        assert marked_processes(tmp_path) == []
        return log.read_text().split()

    return run


@pytest.mark.skipif(not Path("/proc/thread-self/children").exists(), reason="the kernel lists no children")
@pytest.mark.parametrize("start", ["", "setsid"])
async def test_reads_do_not_grow_with_other_attempts(run_and_abandon, start):
    script = f"""({start} sleep 600 &); {start} sh -c 'echo $$ > $0; exec sleep 600' $0 & wait"""
    reads = await run_and_abandon([("sh", "-c", script)] * ATTEMPTS)
    assert "/proc" not in reads
    # An attempt has three processes, so it is searched at most four times. One search reads at most 12 paths.
    assert 0 < len(reads) <= ATTEMPTS * 4 * 12 + 2


async def test_guard_does_not_search_after_each_keeper(run_and_abandon):
    reads = await run_and_abandon([("sh", "-c", "echo $$ > $0; exec sleep 600")] * ATTEMPTS, lists_children=False)
    assert reads.count("/proc") <= 2 * ATTEMPTS + 1  # each keeper looks for groups, and then for descendants


@pytest.mark.parametrize("lists_children", [True, False])
async def test_processes_that_appear_meanwhile_are_killed(run_and_abandon, lists_children):
    script = f'{shlex.quote(sys.executable)} -ISc "$0" "$1"; exec sleep 600'
    await run_and_abandon([("sh", "-c", script, KEEPS_FORKING)], lists_children)


@pytest.mark.parametrize("lists_children", [True, False])
async def test_process_that_does_not_end_shields_no_descendant(run_and_abandon, lists_children):
    await run_and_abandon([(sys.executable, "-ISc", TRACED_BY_ITS_CHILD)], lists_children)
