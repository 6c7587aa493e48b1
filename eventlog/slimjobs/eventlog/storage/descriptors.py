"""Handles a lack of free file descriptors. Such a shortage is temporary, so it must not count as a disk failure.

The disk thread waits for a descriptor, except in work that can be skipped. Any other caller gets the error.
"""

from __future__ import annotations

import errno
import logging
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

OUT_OF_DESCRIPTORS: Final = frozenset({errno.EMFILE, errno.ENFILE})
"""No file descriptors left, in this process or the system."""

RETRY_SECONDS: Final = 0.05

logger: Final = logging.getLogger(__name__)
may_wait: Final = ContextVar("may_wait", default=False)


def with_descriptor[T](call: Callable[[], T]) -> T:
    """Makes a call that needs a descriptor, and waits for one if this thread `may_wait`."""
    return wait_for_descriptor(call) if may_wait.get() else call()


def wait_for_descriptor[T](call: Callable[[], T]) -> T:
    """Repeats a call until it no longer fails for lack of a descriptor. Blocks."""
    is_logged = False
    while True:
        try:
            return call()
        except OSError as error:
            if error.errno not in OUT_OF_DESCRIPTORS:
                raise
            if not is_logged:
                logger.warning("waiting for a free file descriptor: %s", error.strerror)
        is_logged = True
        time.sleep(RETRY_SECONDS)


# Listing a directory takes a descriptor. An append takes none, and must not be held up while there is none.
@contextmanager
def unless_out_of_descriptors() -> Iterator[None]:
    """Aborts the block if the process has no free file descriptor."""
    before = may_wait.set(False)
    try:
        yield
    except OSError as error:
        if error.errno not in OUT_OF_DESCRIPTORS:
            raise
    finally:
        may_wait.reset(before)
