"""Which test files start first, and which never run together. Paths are below tests/."""

from fnmatch import fnmatch
from functools import cache
from pathlib import Path

TESTS = Path(__file__).parent

ONE_AT_A_TIME = (
    "e2e/test_memory_at_limits.py",
    "e2e/test_memory_with_dense_bodies.py",
    "e2e/test_memory_with_groups.py",
    "e2e/test_large_configuration.py",
    "e2e/memory_search/*",
)
"""Each keeps three nodes and a control plane busy. One worker runs them all, beside tests that mostly wait."""

FIRST = (
    *ONE_AT_A_TIME,
    "e2e/containers/*",
    "e2e/test_faults.py",
    "e2e/test_kubernetes_jobs.py",
    "e2e/test_chart.py",
    "e2e/test_image.py",
    "e2e/dashboard/*",
    "e2e/test_memory_*",
    "compatibility/test_released_data.py",
    "deploy/test_manual.py",
    "deploy/server/test_small_disk.py",
    "simulation/*",
    "compatibility/*",
    "testing/*",
    "deploy/cluster/*",
    "deploy/demo/*",
)
"""Long files. If one of them started late, the other workers would be idle at the end."""


@cache
def position(file, patterns):
    """The index of the first pattern that matches this file, or else the number of patterns."""
    name = file.relative_to(TESTS).as_posix()
    return next((index for index, pattern in enumerate(patterns) if fnmatch(name, pattern)), len(patterns))


def is_listed(file, patterns):
    return position(file, patterns) < len(patterns)
