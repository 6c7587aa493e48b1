"""Puts a run's timeout into the words that people read in a terminal and in a message: "timed out after 30 min".

The dashboard has the same words in `lib/causes.js`.
"""

from __future__ import annotations


def timeout_text(started_at: int, ended_at: int) -> str:
    """The words for a run with these times (Unix ms). A time that is unknown is -1."""
    seconds = (ended_at - started_at) // 1000
    return f"timed out after {_rounded_down(seconds)}" if started_at >= 0 and seconds > 0 else "timed out"


def _rounded_down(seconds: int) -> str:
    """A run ends a little after its deadline. Rounding down gives the number that the user has set."""
    if seconds < 120:
        return f"{seconds} s"
    if seconds < 7200:
        return f"{seconds // 60} min"
    hours, minutes = divmod(seconds // 60, 60)
    return f"{hours} h {minutes} min" if minutes else f"{hours} h"
