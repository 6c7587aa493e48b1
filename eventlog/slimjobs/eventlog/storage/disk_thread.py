"""The disk thread, which owns the storage of a running node, so that no fdatasync blocks the event loop.

`worker` does the work itself. Responses are delivered in lists by a callback in this thread, which passes them to the
loop. If the disk fails, `on_failure` is called once, and every later request raises `DiskFailed`.
"""

from __future__ import annotations

import logging
import queue
import threading
from collections.abc import Callable, Sequence
from typing import Final

from slimjobs.eventlog.storage.descriptors import may_wait
from slimjobs.eventlog.storage.errors import DiskFailed
from slimjobs.eventlog.storage.requests import DiskRequest, DiskResponse
from slimjobs.eventlog.storage.store import Storage
from slimjobs.eventlog.storage.worker import DiskWorker

logger: Final = logging.getLogger(__name__)


class DiskThread:
    """Takes requests from any thread and executes them in order. Create it in the loop, then call `start`."""

    def __init__(
        self,
        storage: Storage,
        deliver: Callable[[Sequence[DiskResponse]], None],
        on_failure: Callable[[DiskFailed], None],
    ) -> None:
        self._storage, self._on_failure = storage, on_failure
        self._worker = DiskWorker(storage, deliver)
        self._queue: queue.SimpleQueue[DiskRequest | None] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._run, name="disk", daemon=True)
        self._error: DiskFailed | None = None

    def start(self) -> None:
        self._thread.start()

    def submit(self, request: DiskRequest) -> None:
        """Queues a request, without blocking. Raises `DiskFailed` after a failure or a stop."""
        if self._error is not None:
            raise self._error
        self._queue.put(request)

    def stop(self, timeout_seconds: float | None = None) -> bool:
        """Executes queued requests, marks them as durable and releases the directory. Returns False after a timeout.

        Blocks. After the timeout the thread is left alone, and the process may end without it.
        """
        self._error = self._error or DiskFailed("the disk thread was stopped")
        self._queue.put(None)
        self._thread.join(timeout_seconds)
        return not self._thread.is_alive()

    def _run(self) -> None:
        may_wait.set(True)
        try:
            running = True
            while running:
                requests, running = self._wait()
                self._worker.serve(requests)
            self._storage.close()
        except Exception as error:  # the outermost handler: after any failure, the state of the disk is unknown
            logger.exception("the disk failed")
            self._error = DiskFailed(f"the disk failed: {error}")
            self._error.__cause__ = error
            self._on_failure(self._error)
            self._storage.abandon()

    def _wait(self) -> tuple[list[DiskRequest], bool]:
        """Returns all queued requests, and False if the thread is to stop after them.

        If none is queued, it waits for one, but only until the worker's background work is due.
        """
        requests: list[DiskRequest] = []
        try:
            request = self._queue.get(timeout=self._worker.idle_timeout)
            while request is not None:
                requests.append(request)
                request = self._queue.get_nowait()
        except queue.Empty:
            return requests, True
        return requests, False
