"""Gives a node another date or time of day."""

import time
from pathlib import Path


def shifted_clock(seconds):
    """The environment variables that shift a node's wall clock."""
    return {"PYTHONPATH": str(Path(__file__).parent / "clock_shift"), "TEST_CLOCK_OFFSET_NS": str(int(seconds * 1e9))}


def seconds_to_midday():
    """The shift to the next 12:20 UTC. With it, no day ends during a test, and no hour for 40 minutes."""
    return (12 * 3600 + 20 * 60 - int(time.time())) % 86_400
