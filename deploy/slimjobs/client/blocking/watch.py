# Generated from ../asynchronous/watch.py by `python -m tests.client.support.generate`. Do not edit.
"""Follows one run until it ends: its status by long polling, and the output of its attempts.

The run exists whatever happens to the service, so both outlast any outage.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Generator, Mapping
from contextlib import closing, suppress
from functools import partial
from typing import Final

from ..deadline import WaitDeadline
from ..errors import ClientError, NotFound, RequestRefused, WaitTimeout, is_throttled
from ..results import GroupProgress, JobRun, RunRef, WorkStatus
from ..retry_after import RequestedPauses
from ..transport import quote_segment
from . import runtime
from .output import AttemptOutput
from .retries import Backoff
from .transport import HttpTransport
from .waiters import SHORT_POLL_SECONDS, Waiters

POLL_SECONDS: Final = 20.0
PROGRESS_SECONDS: Final = 1.0
FIRST_DELAY_SECONDS: Final = 1.0

OnGap = Callable[[int, ClientError | str], None]
"""Gets an attempt's number, and the error if its output is unavailable, or else a sentence on what it lacks."""


def run_path(run: RunRef) -> str:
    return f"/job/{quote_segment(run.job)}/{quote_segment(run.id)}"


def history_output_path(run_id: str) -> str:
    return f"/runs/{quote_segment(run_id)}/logs"


def read_run(
    transport: HttpTransport,
    run: RunRef,
    wait: float = 0,
    timeout: float | None = None,
    pauses: RequestedPauses | None = None,
    needs_result: bool = True,
    on_headers: Callable[[Mapping[str, str]], None] = lambda _: None,
    turn_seconds: float = math.inf,
) -> JobRun:
    """A run, after its next change or `wait` seconds. One that has expired or was deleted comes from the history."""

    def read(path: str) -> JobRun:
        response = transport.request("GET", path, timeout=timeout, pauses=pauses, turn_seconds=turn_seconds)
        on_headers(response.headers)
        return JobRun(response.body)

    history_path = f"/runs/{quote_segment(run.id)}"
    path = run_path(run) + (f"?wait={wait:.3f}" if wait else "")
    try:
        state = read(path)
    except NotFound as missing:
        if "History" not in missing.problem:
            raise
        try:
            return read(history_path)
        except NotFound:
            raise missing from None
    # The run's own route leaves the result out while the history is unavailable. So ask the history's route, which
    # fails in that case, and is tried again.
    may_have_result = state.has_ended and state.attempts and state.definition.get("KeepResult")
    if needs_result and may_have_result and state.result is None:
        with suppress(NotFound):
            if (past := read(history_path)).result is not None:
                result = {key: value for key, value in past.raw.items() if key.startswith("Result")}
                return JobRun({**state.raw, **result})
    return state


class RunWatch:
    """Long-polls one run. `on_status` is called with the run's current state before each wait.

    With `waiters`, it may share a poll with others. That shows no new attempts, so it does not suit `output`.
    """

    def __init__(
        self,
        transport: HttpTransport,
        run: RunRef,
        on_status: runtime.Callback[JobRun] | None,
        deadline: WaitDeadline | None = None,
        on_progress: runtime.Callback[GroupProgress] | None = None,
        waiters: Waiters | None = None,
    ) -> None:
        self._on_progress, self._needs_result = on_progress, True
        self._transport, self._run, self._on_status = transport, run, on_status
        self._deadline = deadline or WaitDeadline(None, runtime.now)
        self._waiters, self._new_until = waiters, runtime.now() + SHORT_POLL_SECONDS

    def until(self, is_reached: Callable[[JobRun], bool]) -> JobRun:
        """The first state that satisfies the condition, or else the final one. Raises `WaitTimeout`."""
        state = self._first()
        while not (state.has_ended or is_reached(state)):
            if self._deadline.remaining() <= 0:
                raise WaitTimeout(f"{self._run} has not ended in time: it is {state.status}")
            if self._on_status is not None:
                runtime.call(self._on_status, state)
            state = self._next(state)
        self._report_progress(state)
        return state

    def _first(self) -> JobRun:
        """The present state. If many callers arrive at once, those who want only the end skip to that."""
        if self._waiters is None or self._on_status is not None or self._on_progress is not None:
            return self._read(0)

        def is_news(work: WorkStatus) -> bool:
            return work.has_ended or work.current_id != work.id or work.job != self._run.job.lower()

        with self._waiters.wait(self._run.id, self._deadline.remaining(), is_news, is_new=True):
            return self._read(0)

    def _next(self, state: JobRun) -> JobRun:
        """The state at its next change, or after `POLL_SECONDS`.

        A group's progress does not end a long poll. So while the caller wants progress, this makes short polls.
        """
        status, end = state.status, self._deadline.elapsed() + POLL_SECONDS
        while self._report_progress(state):
            state = self._poll(state, PROGRESS_SECONDS)
            if state.status != status or self._deadline.elapsed() >= end or self._deadline.remaining() <= 0:
                return state
        return self._poll(state, POLL_SECONDS if self._reports(state) else math.inf)

    def _reports(self, state: JobRun) -> bool:
        """Whether the caller wants to hear of the run before its end."""
        return self._on_status is not None or (self._on_progress is not None and state.progress is not None)

    def _poll(self, known: JobRun, seconds: float) -> JobRun:
        """The state at its next change that the caller wants, or at the latest after `seconds`."""
        if self._waiters is None:
            return self._read(min(seconds, POLL_SECONDS))

        def is_news(work: WorkStatus) -> bool:
            return (
                work.has_ended or work.current_id != known.id or (self._reports(known) and work.status != known.status)
            )

        end = self._deadline.elapsed() + seconds
        while True:
            seconds = max(0, min(seconds, self._deadline.remaining()))
            with self._waiters.wait(known.id, seconds, is_news, is_new=runtime.now() < self._new_until) as wait:
                state = self._read(min(wait, POLL_SECONDS))
            # A poll that was cut short and found no change is continued, so that the caller gets no extra report.
            was_whole, seconds = wait == seconds, min(end - self._deadline.elapsed(), self._deadline.remaining())
            if was_whole or seconds <= 0 or state.status != known.status:
                return state

    def _report_progress(self, state: JobRun) -> bool:
        """Returns whether the run is a group whose progress the caller wants."""
        if self._on_progress is None or state.progress is None:
            return False
        runtime.call(self._on_progress, state.progress)
        return True

    def last_try(self) -> JobRun:
        """The final state of the run, or of its last try if it is requeued. Raises `WaitTimeout`."""
        while (state := self.until(lambda _: False)).requeued_as is not None:
            self._run = RunRef(self._run.job, state.requeued_as)
        return state

    def output(
        self, on_gap: OnGap, *, timestamps: bool = False, on_next_try: Callable[[str], None] = lambda _: None
    ) -> Generator[bytes, None, None]:
        """The output of all attempts, also those of later tries, in order. Waits for each attempt to start.

        `on_next_try` gets the id of each later try before its output.
        """
        attempt, self._needs_result = 1, False
        while True:
            state = self._until_attempt(attempt)
            if state.attempts >= attempt:
                output = AttemptOutput(
                    self._transport, partial(on_gap, attempt), attempt=attempt, timestamps=timestamps, follow=True
                )
                try:
                    with closing(self.follow(output, math.inf)) as blocks:
                        yield from blocks
                except RequestRefused as refused:
                    on_gap(attempt, refused)
                attempt += 1
            elif state.requeued_as is not None:
                on_next_try(state.requeued_as)
                self._run, attempt = RunRef(self._run.job, state.requeued_as), 1
            else:
                return

    def _until_attempt(self, attempt: int) -> JobRun:
        return self.until(lambda state: state.attempts >= attempt)

    def follow(self, output: AttemptOutput, outage_seconds: float) -> Generator[bytes, None, None]:
        """An attempt's output to its end, live or from the history. Raises `RequestRefused` if neither has it."""
        self._needs_result = False
        try:
            with closing(self._resuming(output, f"{run_path(self._run)}/logs", outage_seconds)) as blocks:
                for block in blocks:
                    yield block
        except RequestRefused as live_error:
            try:
                with closing(self._resuming(output, history_output_path(self._run.id), outage_seconds)) as blocks:
                    for block in blocks:
                        yield block
            except RequestRefused as refused:
                raise (refused if "History" in live_error.problem else live_error) from None

    def _resuming(self, output: AttemptOutput, path: str, outage_seconds: float) -> Generator[bytes, None, None]:
        backoff, has_ended = None, False
        while True:
            responses = output.responses
            try:
                with closing(output.read(path)) as blocks:
                    yield from blocks
                return
            except ClientError as error:
                if backoff is None or output.responses > responses:
                    backoff = Backoff(outage_seconds, self._transport.on_retry, output.pauses, FIRST_DELAY_SECONDS)
                # If the service is there but the output is not, try only once more after the attempt's end.
                is_refused = isinstance(error, RequestRefused) and not is_throttled(error)
                if (is_refused and has_ended) or not backoff.pause(error):
                    raise
            if is_refused:
                state = self._read(0)
                has_ended = state.has_ended or state.attempts > (output.attempt or 0)

    def _read(self, wait: float) -> JobRun:
        pauses = self._transport.new_pauses()
        backoff = Backoff(self._deadline.remaining(), self._transport.on_retry, pauses, FIRST_DELAY_SECONDS)
        while True:
            remaining = max(0, self._deadline.remaining())
            timeout = min(wait + self._transport.timeout, self._deadline.request_seconds())
            try:
                return read_run(
                    self._transport,
                    self._run,
                    min(wait, remaining),
                    timeout,
                    pauses=pauses,
                    needs_result=self._needs_result,
                    on_headers=self._deadline.read_headers,
                    turn_seconds=self._deadline.request_seconds(),
                )
            except ClientError as error:
                if not error.is_temporary:
                    raise
                if not backoff.pause(error):
                    raise WaitTimeout(f"{self._run} was not seen to end in time: {error}") from error
