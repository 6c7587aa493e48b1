"""Makes the tests independent of the machine's speed, and removes overhead that all of them would have."""

from __future__ import annotations

import gc
import inspect
import os
from collections import Counter
from itertools import chain
from pathlib import Path

import pytest
import structlog
from hypothesis import HealthCheck, settings
from xdist.scheduler import LoadFileScheduling

from slimjobs.client import Client
from tests.scheduling import FIRST, position, unit_of_work
from tests.support import forking, stall
from tests.support.clocks import avoid_midnight
from tests.support.jobs import HeldJob
from tests.timing import HANG_SECONDS, run_with_idle_clock

E2E = Path(__file__).parent / "e2e"

# pytest shows the values in a failed assertion only in test files, and in these helpers.
pytest.register_assert_rewrite(
    "tests.core.configuration.support",
    "tests.core.decide.support.index_checker",
    "tests.core.decide.support.schedule_clock",
    "tests.core.machine.support.cluster_steps",
    "tests.core.machine.support.stored_steps",
    "tests.http.support.event_node",
)

settings.register_profile("untimed", settings(), deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("untimed")

# By default, rich draws each logged traceback with its local variables, which takes over a second.
structlog.dev.ConsoleRenderer.get_active().exception_formatter = structlog.dev.plain_traceback


def pytest_addoption(parser):
    parser.addoption("--stall", action="store_true", help="delay log messages and pause after waits, to find races")
    parser.addoption("--skip-older-releases", action="store_true", help="leave out the tests marked `older_release`")


def pytest_configure(config):
    stall.is_enabled = config.getoption("--stall")
    if stall.is_enabled:
        Client.wait = stall.pause_after()(Client.wait)


class SpreadingScheduler(LoadFileScheduling):
    """`--dist loadfile`, except for the files that tests/scheduling.py spreads over the workers."""

    def _split_scope(self, nodeid):
        return unit_of_work(nodeid)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config, log):
    return SpreadingScheduler(config, log) if config.getoption("dist") == "loadfile" else None


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Hide the modules and test cases from the garbage collector. They stay until the end, and slow each full pass."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.hookimpl(tryfirst=True)  # before `-m` selects, and before pytest-trio adds its own marker
def pytest_collection_modifyitems(config, items):
    if hasattr(config, "workerinput"):  # a worker of pytest-xdist
        items.sort(key=lambda item: position(item.path, FIRST))
    cases = Counter()
    for item in items:
        if item.get_closest_marker("release_check"):
            item.add_marker(pytest.mark.slow)
        if (marker := item.get_closest_marker("slow_after")) and not item.get_closest_marker("slow"):
            cases[item.function] += 1
            if cases[item.function] > marker.args[0]:
                item.add_marker(pytest.mark.slow)
        if inspect.iscoroutinefunction(item.obj) and not item.path.is_relative_to(E2E):
            item.add_marker(pytest.mark.trio(run=run_with_idle_clock))
    if config.getoption("--skip-older-releases"):
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("older_release")])
        items[:] = [item for item in items if not item.get_closest_marker("older_release")]


@pytest.hookimpl(tryfirst=True)  # before the test's fixtures
def pytest_runtest_setup(item):
    forking.is_enabled = not item.get_closest_marker("real_start")
    stall.begin_test()
    avoid_midnight(HANG_SECONDS)


def pytest_terminal_summary(terminalreporter, config):
    """With `--durations`, also list the slowest files, since one worker runs all tests of most files."""
    if (count := config.getoption("durations")) is None:
        return
    seconds = Counter()
    for report in chain.from_iterable(terminalreporter.stats.values()):
        if isinstance(report, pytest.TestReport):
            seconds[report.fspath] += report.duration
    terminalreporter.section("slowest files")
    for file, total in seconds.most_common(count or None):
        terminalreporter.line(f"{total:.1f}s {file}")


@pytest.fixture
def held(tmp_path):
    return HeldJob(tmp_path)


@pytest.fixture(scope="session", autouse=True)
def _no_screen_width():
    """Tables follow `COLUMNS`, which the shell or readline may have set."""
    os.environ.pop("COLUMNS", None)


@pytest.fixture(scope="session", autouse=True)
def _no_installation():
    """Without a token, even an empty one, root's commands would administer the service that is installed here."""
    os.environ["SLIMJOBS_TOKEN"] = ""


@pytest.fixture(scope="session", autouse=True)
def _no_inherited_options():
    """Some tests start pytest and read its output, which an option such as `-v` would change."""
    os.environ.pop("PYTEST_ADDOPTS", None)
