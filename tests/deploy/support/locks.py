"""A build for tests that act on a process while it waits for the lock of its directory."""

from typing import Final

from tests.support.builds import patched
from tests.support.nodes import DEFAULT_SIGINT
from tests.timing import HANG_SECONDS

WAITING_FOR_THE_LOCK: Final = patched(
    f"from slimjobs.core.node import lock; lock.WAIT_SECONDS = {HANG_SECONDS}; {DEFAULT_SIGINT}"
)
"""`slimjobs` at a terminal. It does not give up after a few seconds, which a slow test could miss."""
