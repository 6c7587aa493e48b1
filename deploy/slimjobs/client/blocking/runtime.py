"""Time, wake-ups and callbacks for threads."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Generator

type Callback[T] = Callable[[T], None]


def now() -> float:
    return time.monotonic()


def sleep(seconds: float) -> None:
    time.sleep(seconds)


def call[T](callback: Callback[T], value: T) -> None:
    callback(value)


def iterate[T](prepare: Callable[[], Generator[T]]) -> Generator[T]:
    """The generator that `prepare` returns. That is called at once, so it raises before the first iteration."""
    return prepare()


class WakeUp:
    """Wakes one thread, which must then check what it waits for."""

    def __init__(self) -> None:
        self._event = threading.Event()

    def set(self) -> None:
        self._event.set()

    def wait(self, until: float) -> None:
        """Wait until this time, or until `set` has been called since the last wait."""
        seconds = until - now()
        self._event.wait(seconds if seconds < threading.TIMEOUT_MAX else None)
        self._event.clear()
