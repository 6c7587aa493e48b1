"""Gives a node another date or time of day."""

import os
import time
from pathlib import Path


def shifted_clock(seconds):
    """The environment variables that shift a node's wall clock.

    `datetime.now()` and the times of output and of files stay real. So to a node that is ahead, its files look older.
    """
    path = filter(None, [str(Path(__file__).parent / "clock_shift"), os.environ.get("PYTHONPATH")])
    return {"PYTHONPATH": os.pathsep.join(path), "TEST_CLOCK_OFFSET_NS": str(int(seconds * 1e9))}


class MovableClock:
    """A `shifted_clock` that a test can move while the node runs. Give the node `environment`."""

    def __init__(self, directory):
        self._link = directory / "clock-offset"  # the target of a link can be replaced and read in one step
        self.environment = shifted_clock(0) | {"TEST_CLOCK_OFFSET_LINK": str(self._link)}
        self.shift(0)

    def shift(self, seconds):
        """From now on, the clock is this far ahead of the real one."""
        (new := self._link.with_suffix(".new")).symlink_to(str(int(seconds * 1e9)))
        new.replace(self._link)

    def set(self, unix_seconds):
        """The clock goes on from this time."""
        self.shift(unix_seconds - time.time())


def seconds_to_midday():
    """The shift to 12:20 UTC tomorrow. With it, no day ends during a test, and no hour for 40 minutes.

    It is tomorrow's so that a test does the same in the morning as in the afternoon: the node's date always differs
    from the real one, and its log's segments always look over 12 hours old, which closes them.
    """
    return 36 * 3600 + 20 * 60 - int(time.time()) % 86_400


def avoid_midnight(margin_seconds):
    """If midnight UTC is this near, wait until it has passed. Daily and yearly schedules fire then."""
    if (seconds := -time.time() % 86_400) < margin_seconds:
        time.sleep(seconds + 1)
