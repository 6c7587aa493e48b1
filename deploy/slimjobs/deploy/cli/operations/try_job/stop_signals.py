"""Ctrl-C, SIGTERM and SIGHUP while a job is tried: the first cancels the run, and another ctrl-C kills the job."""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from types import FrameType
from typing import Final

STOP_SIGNALS: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class Abandoned(BaseException):
    """Raised by a signal to stop waiting for the node or the job.

    It is no `KeyboardInterrupt`, since a wait would then tell the user that the run goes on.
    """


class StopSignals:
    """Handles the stop signals, and remembers the first one in `received`.

    The first signal calls `cancel`, or raises `Abandoned` if `cancel` is not set. A later ctrl-C raises `Abandoned`.
    """

    def __init__(self) -> None:
        self.received: int | None = None
        self.cancel: Callable[[], None] | None = None

    @contextmanager
    def handled(self) -> Iterator[None]:
        """Handle the signals during the block, except those that are ignored, as under `nohup`."""
        with ExitStack() as stack:
            for number in STOP_SIGNALS:
                if signal.getsignal(number) is not signal.SIG_IGN:
                    stack.enter_context(handling(number, self._on_signal))
            yield

    def _on_signal(self, number: int, _: FrameType | None) -> None:
        if self.received is None:
            self.received = number
            if self.cancel is None:
                raise Abandoned
            self.cancel()
        elif number == signal.SIGINT:  # `timeout` sends each SIGTERM twice
            raise Abandoned


@contextmanager
def handling(number: int, handler: Callable[[int, FrameType | None], None]) -> Iterator[None]:
    """Use this handler of a signal during the block."""
    previous = signal.signal(number, handler)
    try:
        yield
    finally:
        signal.signal(number, previous)
