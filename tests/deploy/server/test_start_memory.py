"""The check of memory at a start ends only a node that the kernel would kill."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.slow

# It has its own process, since the check ends that, and looks at its children.
START = """
import itertools, subprocess, sys, threading
from pathlib import Path
from slimjobs.core.configuration.settings.settings import read_settings
from slimjobs.core.node.host import detect_environment
from slimjobs.core.node.memory.budget import CgroupLimit
from slimjobs.deploy.server import start_memory

folder, used_mib, has_guard = Path(sys.argv[1]), int(sys.argv[2]), sys.argv[3] == "True"
measurements, has_survived = itertools.count(), threading.Event()

def measure():
    if next(measurements) == 10:
        has_survived.set()
    return used_mib << 20

start_memory.anonymous_bytes = measure
start_memory.cgroup_limit = lambda: CgroupLimit(76 << 20, folder)
start_memory.SWAP_AREAS = folder / "swaps"
if has_guard:
    guard = subprocess.Popen([sys.executable, "-S", "-c", "import sys; sys.stdin.read()"], stdin=subprocess.PIPE)
with start_memory.exiting_before_a_kill(read_settings({}, {}, detect_environment({})).settings):
    if threading.active_count() > 1:
        has_survived.wait()
"""
NO_SWAP = "Filename Type Size Used Priority\n"
SWAP = NO_SWAP + "/swapfile file 1048572 0 -2\n"


def is_ended(folder, used_mib, files, has_guard=False):
    for name, text in files.items():
        (folder / name).write_text(text)
    command = [sys.executable, "-c", START, folder, str(used_mib), str(has_guard)]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    has_message = "lacks the memory" in result.stdout + result.stderr
    assert result.returncode == has_message, result.stderr
    return has_message


@pytest.mark.parametrize(
    ("used_mib", "has_guard", "expected"), [(72, False, False), (75, False, True), (72, True, True), (68, True, False)]
)
def test_memory_of_the_guard_counts_only_once_it_runs(tmp_path, used_mib, has_guard, expected):
    assert is_ended(tmp_path, used_mib, {"swaps": NO_SWAP}, has_guard) == expected


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({"memory.swap.max": "max\n"}, False),
        ({"memory.swap.max": "0\n"}, True),
        ({"memory.memsw.limit_in_bytes": f"{152 << 20}\n"}, False),
        ({"memory.memsw.limit_in_bytes": f"{76 << 20}\n"}, True),
        ({}, False),
    ],
)
def test_node_that_can_swap_goes_on(tmp_path, files, expected):
    assert is_ended(tmp_path, 75, {"swaps": SWAP} | files) == expected
