"""When the node is gone, keepers leave no process, and search /proc no more than they must."""

from __future__ import annotations

import os
import sys
from collections import Counter
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest
import trio

from slimjobs.core.orchestrators.process import attempts
from tests.core.orchestrators.process.support.world import pid_in
from tests.timing import HANG_SECONDS, until

RECORD_READS = """
import guard.keeper, os
guard.keeper._SEARCH_AFTER_SECONDS = {seconds}
log = os.open({log!r}, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
def record(event, arguments):
    if event == "os.listdir" and arguments[0] == "/proc":
        os.write(log, b"listing ")
    elif event == "open" and str(arguments[0]).endswith("/stat"):
        os.write(log, b"stat ")
sys.addaudithook(record)
import guard
"""

# Each process starts the next in a session of its own. Every other one exits at once, which makes an orphan.
KEEPS_FORKING = """
import os, sys, time
for number in range(300):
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
    """Runs commands until each has written a pid to the file that it is given, and then closes the node's sockets."""
    log = tmp_path / "reads"

    @asynccontextmanager
    async def open_guard(search_after_seconds):
        recording = RECORD_READS.format(seconds=search_after_seconds, log=str(log))
        monkeypatch.setattr(attempts, "_GUARD_PROGRAM", attempts._GUARD_PROGRAM.replace("\nimport guard\n", recording))
        monkeypatch.setattr(attempts, "_GUARD_EXIT_SECONDS", HANG_SECONDS)
        guard = attempts.Guard(lock_fd=None)
        try:
            yield guard
        finally:
            await guard.close()

    async def run(commands, search_after_seconds=3600):
        environment = {"PATH": os.defpath, "MARK": str(tmp_path)}
        async with open_guard(search_after_seconds) as guard, trio.open_nursery() as nursery:
            for number, command in enumerate(commands):
                output, ready = tmp_path / f"output-{number}", tmp_path / f"pid-{number}"
                nursery.start_soon(attempts.Attempt(1).run, guard, output, 4096, (*command, str(ready)), environment)
                await pid_in(ready)
            await until(lambda: len(marked_processes(tmp_path)) >= len(commands))
            nursery.cancel_scope.cancel()
        assert marked_processes(tmp_path) == []
        return Counter(log.read_text().split())

    return run


async def test_plain_attempts_end_without_a_search(run_and_abandon):
    reads = await run_and_abandon([("sh", "-c", "sleep 600 & (sleep 600 &); echo $$ > $0; wait")] * 20)
    assert reads["stat"] == 0
    assert reads["listing"] <= 2  # both by the guard


async def test_other_groups_cost_a_listing_for_each_generation(run_and_abandon):
    reads = await run_and_abandon([("sh", "-c", """setsid sh -c 'echo $$ > $0; exec sleep 600' $0 & wait""")] * 10)
    assert reads["stat"] == 0
    assert 10 <= reads["listing"] <= 12


@pytest.mark.parametrize("search_after_seconds", [0, 3600])
async def test_processes_that_appear_meanwhile_are_killed(run_and_abandon, search_after_seconds):
    script = f'{sys.executable} -ISc "$0" "$1"; exec sleep 600'
    await run_and_abandon([("sh", "-c", script, KEEPS_FORKING)], search_after_seconds)


async def test_process_that_does_not_end_shields_no_descendant(run_and_abandon):
    reads = await run_and_abandon([(sys.executable, "-ISc", TRACED_BY_ITS_CHILD)], search_after_seconds=0.05)
    assert reads["stat"] > 0
