"""Gives a node another date or time of day."""

from pathlib import Path


def shifted_clock(seconds):
    """The environment variables that shift a node's wall clock."""
    return {"PYTHONPATH": str(Path(__file__).parent / "clock_shift"), "TEST_CLOCK_OFFSET_NS": str(int(seconds * 1e9))}
