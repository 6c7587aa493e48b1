"""Locks a directory that another process may still hold for a moment.

A killed node leaves its guard process behind, which ends the node's jobs and then unlocks the directory.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import trio

from slimjobs.eventlog.storage.errors import DirectoryLocked

WAIT_SECONDS: Final = 3.0
RETRY_SECONDS: Final = 0.02


# Only `acquire` runs in a thread. The pauses do not, because a waiting thread cannot be cancelled.
async def acquire_with_retry[Locked](acquire: Callable[[], Locked]) -> Locked:
    """Returns what `acquire` returns in a thread. Retries for `WAIT_SECONDS` while another process holds the directory,
    then raises `DirectoryLocked`.
    """
    deadline = trio.current_time() + WAIT_SECONDS
    while True:
        try:
            return await trio.to_thread.run_sync(acquire)
        except DirectoryLocked:
            if trio.current_time() >= deadline:
                raise
        await trio.sleep(RETRY_SECONDS)
