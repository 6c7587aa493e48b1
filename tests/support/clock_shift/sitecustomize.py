"""Shifts the wall clock of a Python process that has this directory on its PYTHONPATH."""

import os
import time

_time_ns = time.time_ns


def _offset_ns():
    """The variables are read at each call, since a forked process gets its environment later."""
    if link := os.environ.get("TEST_CLOCK_OFFSET_LINK"):
        return int(os.readlink(link))
    return int(os.environ.get("TEST_CLOCK_OFFSET_NS", "0"))


time.time_ns = lambda: _time_ns() + _offset_ns()
time.time = lambda: time.time_ns() / 1e9
