"""Follows one run until it ends: its status by long polling, and the output of its attempts.

The run exists whatever happens to the service, so by default both outlast any outage.

A run may start between a read and the next poll. So each poll names the state that was last read, and the node responds
at once if that is outdated.
"""

from __future__ import annotations

import math
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import aclosing, suppress
from functools import partial
from typing import Final

from ..deadline import WaitDeadline
from ..errors import ClientError, NotFound, RequestRefused, WaitTimeout, is_throttled
from ..results import GroupProgress, JobRun, RunRef, WorkStatus
from ..retry_after import RequestedPauses
from ..transport import quote_segment
from . import runtime
from .output import AsyncAttemptOutput
from .retries import AsyncBackoff
from .transport import POLL_SECONDS, AsyncHttpTransport, is_cut_by_gateway
from .waiters import SHORT_POLL_SECONDS, AsyncWaiters

KNOWN_STATE: Final = "X-SlimFaas-Known-State"

REPORT_SECONDS: Final = 20.0
"""How often `on_status` gets a run whose status has not changed."""

PROGRESS_SECONDS: Final = 1.0
FIRST_DELAY_SECONDS: Final = 1.0

OnGap = Callable[[int, ClientError | str], None]
"""Gets an attempt's number, and the error if its output is unavailable, or else a sentence on what it lacks."""


def run_path(run: RunRef) -> str:
    return f"/job/{quote_segment(run.job)}/{quote_segment(run.id)}"


def history_output_path(run_id: str) -> str:
    return f"/runs/{quote_segment(run_id)}/logs"


async def read_run(
    transport: AsyncHttpTransport,
    run: RunRef,
    wait: float = 0,
    timeout: float | None = None,
    pauses: RequestedPauses | None = None,
    needs_result: bool = True,
    on_headers: Callable[[Mapping[str, str]], None] = lambda _: None,
    turn_seconds: float = math.inf,
    known: JobRun | None = None,
) -> JobRun:
    """A run, once it differs from `known` or after `wait` seconds.

    One that has expired or was deleted comes from the history.
    """

    async def read(path: str, headers: Mapping[str, str] | None = None) -> JobRun:
        response = await transport.request(
            "GET", path, headers=headers, timeout=timeout, pauses=pauses, turn_seconds=turn_seconds
        )
        on_headers(response.headers)
        return JobRun(response.body)

    history_path = f"/runs/{quote_segment(run.id)}"
    path = run_path(run) + (f"?wait={wait:.3f}" if wait else "")
    try:
        state = await read(path, None if known is None else {KNOWN_STATE: f"{known.status}/{known.attempts}"})
    except NotFound as missing:
        if "History" not in missing.problem:
            raise
        try:
            return await read(history_path)
        except NotFound:
            raise missing from None
    # The run's own route leaves the result out while the history is unavailable. So ask the history's route, which
    # fails in that case, and is tried again.
    may_have_result = state.has_ended and state.attempts and state.definition.get("KeepResult")
    if needs_result and may_have_result and state.result is None:
        with suppress(NotFound):
            if (past := await read(history_path)).result is not None:
                result = {key: value for key, value in past.raw.items() if key.startswith("Result")}
                return JobRun({**state.raw, **result})
    return state


class AsyncRunWatch:
    """Long-polls one run. `on_status` gets its first state, each change of status, and a reminder in between.

    With `waiters`, it may share a poll with others. That shows no new attempts, so it does not suit `output`.
    It gives up after an outage of `outage_seconds`.
    """

    def __init__(
        self,
        transport: AsyncHttpTransport,
        run: RunRef,
        on_status: runtime.Callback[JobRun] | None,
        deadline: WaitDeadline | None = None,
        on_progress: runtime.Callback[GroupProgress] | None = None,
        waiters: AsyncWaiters | None = None,
        *,
        outage_seconds: float = math.inf,
    ) -> None:
        self._outage_seconds = outage_seconds
        self._on_progress, self._needs_result = on_progress, True
        self._transport, self._run, self._on_status = transport, run, on_status
        self._deadline = deadline or WaitDeadline(None, runtime.now)
        self._waiters, self._new_until = waiters, runtime.now() + SHORT_POLL_SECONDS

    async def until_attempt(self, attempt: int) -> JobRun:
        """The first state in which this attempt has started, or else the final one."""
        self._needs_result = False
        return await self._until(attempt)

    async def _until(self, attempt: int | None) -> JobRun:
        """The state at the start of this attempt, or else at the end. Raises `WaitTimeout`."""
        state = await self._first()
        while not _has_reached(state, attempt):
            if self._deadline.remaining() <= 0:
                raise WaitTimeout(f"{self._run} has not ended in time: it is {state.status}")
            if self._on_status is not None:
                await runtime.call(self._on_status, state)
            state = await self._next(state, attempt)
        await self._report_progress(state)
        return state

    async def _first(self) -> JobRun:
        """The present state. If many callers arrive at once, those who want only the end skip to that."""
        if self._waiters is None or self._on_status is not None or self._on_progress is not None:
            return await self._read(0)

        def is_news(work: WorkStatus) -> bool:
            return work.has_ended or work.current_id != work.id or work.job != self._run.job.lower()

        async with self._waiters.wait(self._run.id, self._deadline.remaining(), is_news, is_new=True):
            return await self._read(0)

    async def _next(self, known: JobRun, attempt: int | None) -> JobRun:
        """The state at its next change that the caller wants, or when the next report is due."""
        report_at = self._deadline.elapsed() + (REPORT_SECONDS if self._reports(known) else math.inf)
        state = known
        seconds = self._seconds_until(report_at)
        while True:
            if await self._report_progress(state):  # a group's progress does not end a poll
                seconds = min(seconds, PROGRESS_SECONDS)
            state = await self._poll(state, seconds)
            seconds = self._seconds_until(report_at)
            if state.status != known.status or _has_reached(state, attempt) or seconds <= 0:
                return state

    def _seconds_until(self, report_at: float) -> float:
        """The time until this report or the deadline. It is in whole milliseconds, like the wait of a request."""
        return max(0, round(min(report_at - self._deadline.elapsed(), self._deadline.remaining()), 3))

    def _reports(self, state: JobRun) -> bool:
        """Whether the caller wants to hear of the run before its end."""
        return self._on_status is not None or (self._on_progress is not None and state.progress is not None)

    async def _poll(self, known: JobRun, seconds: float) -> JobRun:
        """The state after one wait of at most `seconds`."""
        if self._waiters is None:
            return await self._read(min(seconds, POLL_SECONDS), known)

        def is_news(work: WorkStatus) -> bool:
            return (
                work.has_ended or work.current_id != known.id or (self._reports(known) and work.status != known.status)
            )

        async with self._waiters.wait(known.id, seconds, is_news, is_new=runtime.now() < self._new_until) as wait:
            return await self._read(min(wait, POLL_SECONDS), known)

    async def _report_progress(self, state: JobRun) -> bool:
        """Returns whether the run is a group whose progress the caller wants."""
        if self._on_progress is None or state.progress is None:
            return False
        await runtime.call(self._on_progress, state.progress)
        return True

    async def last_try(self) -> JobRun:
        """The final state of the run, or of its last try if it is requeued. Raises `WaitTimeout`."""
        while (state := await self._until(None)).requeued_as is not None:
            self._run = RunRef(self._run.job, state.requeued_as)
        return state

    async def output(
        self, on_gap: OnGap, *, timestamps: bool = False, on_next_try: Callable[[str], None] = lambda _: None
    ) -> AsyncGenerator[bytes]:
        """The output of all attempts, also those of later tries, in order. Waits for each attempt to start.

        `on_next_try` gets the id of each later try before its output.
        """
        attempt = 1
        while True:
            state = await self.until_attempt(attempt)
            if state.attempts >= attempt:
                output = AsyncAttemptOutput(
                    self._transport, partial(on_gap, attempt), attempt=attempt, timestamps=timestamps, follow=True
                )
                try:
                    async with aclosing(self.follow(output)) as blocks:
                        async for block in blocks:
                            yield block
                except RequestRefused as refused:
                    on_gap(attempt, refused)
                attempt += 1
            elif state.requeued_as is not None:
                on_next_try(state.requeued_as)
                self._run, attempt = RunRef(self._run.job, state.requeued_as), 1
            else:
                return

    async def follow(self, output: AsyncAttemptOutput) -> AsyncGenerator[bytes]:
        """An attempt's output to its end, live or from the history. Raises `RequestRefused` if neither has it."""
        self._needs_result = False
        try:
            async with aclosing(self._resuming(output, f"{run_path(self._run)}/logs")) as blocks:
                async for block in blocks:
                    yield block
        except RequestRefused as live_error:
            try:
                async with aclosing(self._resuming(output, history_output_path(self._run.id))) as blocks:
                    async for block in blocks:
                        yield block
            except RequestRefused as refused:
                raise (refused if "History" in live_error.problem else live_error) from None

    async def _resuming(self, output: AsyncAttemptOutput, path: str) -> AsyncGenerator[bytes]:
        backoff, has_ended = None, False
        while True:
            responses = output.responses
            began = runtime.now()
            try:
                async with aclosing(output.read(path)) as blocks:
                    async for block in blocks:
                        yield block
                return
            except ClientError as error:
                if backoff is None or output.responses > responses:
                    backoff = self._backoff(output.pauses)
                if output.responses > responses and is_cut_by_gateway(error, began):
                    continue
                # If the service is there but the output is not, try only once more after the attempt's end.
                is_refused = isinstance(error, RequestRefused) and not is_throttled(error)
                if (is_refused and has_ended) or not await backoff.pause(error):
                    raise
            if is_refused:
                state = await self._read(0)
                has_ended = state.has_ended or state.attempts > (output.attempt or 0)

    def _backoff(self, pauses: RequestedPauses) -> AsyncBackoff:
        seconds = min(self._outage_seconds, self._deadline.remaining())
        return AsyncBackoff(seconds, self._transport.on_retry, pauses, FIRST_DELAY_SECONDS)

    async def _read(self, wait: float, known: JobRun | None = None) -> JobRun:
        pauses = self._transport.new_pauses()
        backoff = self._backoff(pauses)
        while True:
            remaining = max(0, self._deadline.remaining())
            timeout = min(wait + self._transport.timeout, self._deadline.request_seconds())
            try:
                return await read_run(
                    self._transport,
                    self._run,
                    min(wait, remaining),
                    timeout,
                    pauses=pauses,
                    needs_result=self._needs_result,
                    on_headers=self._deadline.read_headers,
                    turn_seconds=self._deadline.request_seconds(),
                    known=known,
                )
            except ClientError as error:
                if await backoff.pause(error):
                    continue
                if error.is_temporary and self._deadline.remaining() < self._outage_seconds:
                    raise WaitTimeout(f"{self._run} was not seen to end in time: {error}") from error
                raise


def _has_reached(state: JobRun, attempt: int | None) -> bool:
    return state.has_ended or (attempt is not None and state.attempts >= attempt)
