"""Which test files start first, which are spread over the workers, and which never run together.

Paths are below tests/.
"""

from fnmatch import fnmatch
from functools import cache
from pathlib import Path

TESTS = Path(__file__).parent

ONE_AT_A_TIME = (
    "e2e/test_memory_at_limits.py",
    "e2e/test_memory_with_dense_bodies.py",
    "e2e/test_memory_with_groups.py",
    "e2e/test_large_configuration.py",
    "e2e/test_deadline_under_load.py",
    "e2e/test_many_jobs_under_load.py",
    "e2e/memory_search/*",
)
"""Each keeps three nodes busy, most with a control plane. One worker runs them all, beside tests that mostly wait."""

FIRST = (
    *ONE_AT_A_TIME,
    "e2e/containers/*",
    "e2e/test_faults.py",
    "e2e/test_kubernetes_jobs.py",
    "e2e/test_chart.py",
    "e2e/test_image.py",
    "e2e/dashboard/*",
    "e2e/test_memory_*",
    "compatibility/test_mixed_versions.py",
    "compatibility/test_released_output.py",
    "deploy/test_manual.py",
    "deploy/server/test_small_disk.py",
    "simulation/*",
    "compatibility/*",
    "testing/*",
    "deploy/cluster/*",
    "deploy/demo/*",
)
"""Long files. If one of them started late, the other workers would be idle at the end."""

SPREAD = (
    "compatibility/test_backups_after_upgrade.py",
    "compatibility/test_released_commands.py",
    "compatibility/test_released_data.py",
    "compatibility/test_released_folds.py",
    "compatibility/test_released_history.py",
    "compatibility/test_released_installations.py",
    "compatibility/test_released_interface.py",
    "compatibility/test_released_repairs.py",
    "compatibility/test_released_settings.py",
    "compatibility/test_released_signed_archives.py",
)
"""Long files whose tests are independent, so that any worker may run each. Every worker sets up their fixtures."""


def unit_of_work(test_id):
    """One worker runs all tests with the same unit: the test itself if its file is spread, and otherwise that file."""
    file = test_id.partition("::")[0]
    return test_id if file.removeprefix("tests/") in SPREAD else file


@cache
def position(file, patterns):
    """The index of the first pattern that matches this file, or else the number of patterns."""
    name = file.relative_to(TESTS).as_posix()
    return next((index for index, pattern in enumerate(patterns) if fnmatch(name, pattern)), len(patterns))


def is_listed(file, patterns):
    return position(file, patterns) < len(patterns)
