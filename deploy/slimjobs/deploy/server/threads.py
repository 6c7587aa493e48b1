"""Lets blocking work wait for a thread when the system refuses a new one, as it does once a job has reached `TasksMax`.

trio raises RuntimeError then, in whichever task has asked. Libraries ask too, such as trio's own resolver. So
`trio.to_thread.run_sync` is replaced for the whole process. The work goes on in the threads that trio already has.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final, cast

import structlog
import trio

RETRY_SECONDS: Final = 1.0
"""How often a new thread is tried during a shortage."""

_LOG_SECONDS: Final = 60.0

_run_sync: Final = trio.to_thread.run_sync
_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs")


@contextmanager
def waiting_for_threads() -> Iterator[None]:
    """Put this around `trio.run`."""
    trio.to_thread.run_sync = _Threads().run_sync  # type: ignore[assignment]
    try:
        yield
    finally:
        trio.to_thread.run_sync = _run_sync


class _Threads:
    """Runs calls in threads. Once the system has refused a thread, only as many run at a time as were running then."""

    def __init__(self) -> None:
        self._available = trio.CapacityLimiter(math.inf)
        self._logged_at = -math.inf

    async def run_sync[T](
        self,
        function: Callable[..., T],
        *arguments: object,
        limiter: trio.CapacityLimiter | None = None,
        **options: Any,
    ) -> T:
        has_started = False

        def call() -> T:
            nonlocal has_started
            has_started = True
            return function(*arguments)

        both = _BothLimiters(limiter or trio.to_thread.current_default_thread_limiter(), self._available)
        while True:
            try:
                return await _run_sync(call, limiter=cast("trio.CapacityLimiter", both), **options)
            except RuntimeError as error:
                if has_started:
                    raise
                self._on_refusal(error)
            if not self._available.borrowed_tokens:  # there is no thread to wait for
                await trio.sleep(RETRY_SECONDS)

    def _on_refusal(self, error: RuntimeError) -> None:
        if self._available.total_tokens == math.inf:
            trio.lowlevel.spawn_system_task(self._lift_limit)
        self._available.total_tokens = max(1, self._available.borrowed_tokens)
        if trio.current_time() >= self._logged_at + _LOG_SECONDS:
            self._logged_at = trio.current_time()
            _log.warning(
                "the system refuses new threads; a job may have reached TasksMax or ulimit -u", error=str(error)
            )

    async def _lift_limit(self) -> None:
        await trio.sleep(RETRY_SECONDS)
        self._available.total_tokens = math.inf


class _BothLimiters:
    """Joins the caller's limiter and the shared one into one limiter for `run_sync`.

    `run_sync` releases its limiter when the thread is free again, even if the call was abandoned.
    """

    def __init__(self, callers: trio.CapacityLimiter, shared: trio.CapacityLimiter) -> None:
        self._callers, self._shared = callers, shared

    async def acquire_on_behalf_of(self, borrower: object) -> None:
        await self._callers.acquire_on_behalf_of(borrower)
        if self._shared.available_tokens > 0:
            return self._shared.acquire_on_behalf_of_nowait(borrower)
        try:
            return await self._shared.acquire_on_behalf_of(borrower)
        except BaseException:
            self._callers.release_on_behalf_of(borrower)
            raise

    def release_on_behalf_of(self, borrower: object) -> None:
        self._shared.release_on_behalf_of(borrower)
        self._callers.release_on_behalf_of(borrower)
