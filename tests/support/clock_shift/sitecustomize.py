"""Shifts the wall clock of a Python process that has this directory on its PYTHONPATH."""

import os
import time

_offset_ns = int(os.environ["TEST_CLOCK_OFFSET_NS"])
_time_ns = time.time_ns

time.time_ns = lambda: _time_ns() + _offset_ns
time.time = lambda: time.time_ns() / 1e9
