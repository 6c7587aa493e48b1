"""The stall mode, `pytest --stall`. It makes two kinds of race fail every time, instead of only on a busy machine.

- A node's log messages arrive late. Those that are still under way when it is killed are lost.
- The test pauses after its waits. A state that passes by itself, such as a job that sleeps for a second, is then over.
"""

import threading
import time
import traceback
from contextlib import contextmanager

LOG_DELAY_SECONDS = 4.0
PAUSE_SECONDS = 1.5
"""Longer than the product's intervals of one second, such as those of reloads, elections and shared responses."""

is_enabled = False

_is_waiting = False
_paused_at = set()


def begin_test():
    _paused_at.clear()


def log_delay():
    return LOG_DELAY_SECONDS if is_enabled else 0.0


@contextmanager
def pause_after():
    """Marks a block or a function as a wait.

    Only the outermost wait of the test's own thread pauses. A wait in a loop pauses only the first time.
    """
    global _is_waiting
    if not is_enabled or _is_waiting or threading.current_thread() is not threading.main_thread():
        yield
        return
    _is_waiting = True
    try:
        yield
    finally:
        _is_waiting = False
    place = tuple((frame.filename, frame.lineno) for frame in traceback.extract_stack())
    if place not in _paused_at:
        _paused_at.add(place)
        time.sleep(PAUSE_SECONDS)
