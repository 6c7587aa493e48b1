"""Follows one run until it ends: its status by long polling, and the output of its attempts.

The run exists whatever happens to the service, so both outlast any outage.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Final

from .errors import ClientError, NotFound, RequestRefused, WaitTimeout
from .output import AttemptOutput
from .results import GroupProgress, JobRun, RunRef
from .transport import Backoff, HttpTransport, quote_segment

POLL_SECONDS: Final = 20.0
PROGRESS_SECONDS: Final = 1.0
FIRST_DELAY_SECONDS: Final = 1.0

LAST_REQUEST_SECONDS: Final = 1.0
"""How long a node may take to respond when the caller's timeout is nearly up."""

VIRTUAL_TIME_HEADER: Final = "X-SlimFaas-Virtual-Time"
"""The time in Unix ms of a simulation in which timeouts count in virtual time."""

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
    retry_seconds: float | None = None,
    needs_result: bool = True,
    on_headers: Callable[[Mapping[str, str]], None] = lambda _: None,
) -> JobRun:
    """A run, after its next change or `wait` seconds. One that has expired or was deleted comes from the history."""

    def read(path: str) -> JobRun:
        response = transport.request("GET", path, timeout=timeout, retry_seconds=retry_seconds)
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


class WaitDeadline:
    """The timeout of one or more waits. It counts in real time, unless responses have `VIRTUAL_TIME_HEADER`."""

    def __init__(self, seconds: float | None) -> None:
        self._seconds, self._began = math.inf if seconds is None else seconds, time.monotonic()
        self._virtual_began_ms: int | None = None
        self._virtual_now_ms = 0

    def read_headers(self, headers: Mapping[str, str]) -> None:
        for name, value in headers.items():
            if name.lower() == VIRTUAL_TIME_HEADER.lower() and value.isdecimal():
                self._virtual_now_ms = int(value)
                self._virtual_began_ms = self._virtual_began_ms or self._virtual_now_ms

    def elapsed(self) -> float:
        if self._virtual_began_ms is None:
            return time.monotonic() - self._began
        return (self._virtual_now_ms - self._virtual_began_ms) / 1000

    def remaining(self) -> float:
        """The seconds that are left. Virtual time moves only in whole milliseconds."""
        seconds = self._seconds - self.elapsed()
        return seconds if self._virtual_began_ms is None else round(seconds, 3)

    def request_seconds(self) -> float:
        """How long the next request may take in real time."""
        return max(0, self.remaining()) + LAST_REQUEST_SECONDS if self._virtual_began_ms is None else math.inf


class RunWatch:
    """Long-polls one run. `on_status` is called with the run's current state before each wait."""

    def __init__(
        self,
        transport: HttpTransport,
        run: RunRef,
        on_status: Callable[[JobRun], None] | None,
        timeout: WaitDeadline | float | None = None,
        on_progress: Callable[[GroupProgress], None] | None = None,
    ) -> None:
        self._on_progress, self._needs_result = on_progress, True
        self._transport, self._run, self._on_status = transport, run, on_status
        self._deadline = timeout if isinstance(timeout, WaitDeadline) else WaitDeadline(timeout)

    def until(self, is_reached: Callable[[JobRun], bool]) -> JobRun:
        """The first state that satisfies the condition, or else the final one. Raises `WaitTimeout`."""
        state = self._read(0)
        while not (state.has_ended or is_reached(state)):
            if self._deadline.remaining() <= 0:
                raise WaitTimeout(f"{self._run} has not ended in time: it is {state.status}")
            if self._on_status is not None:
                self._on_status(state)
            state = self._next(state)
        self._report_progress(state)
        return state

    def _next(self, state: JobRun) -> JobRun:
        """The state at its next change, or after `POLL_SECONDS`.

        A group's progress does not end a long poll. So while the caller wants progress, this makes short polls.
        """
        status, end = state.status, self._deadline.elapsed() + POLL_SECONDS
        while self._report_progress(state):
            state = self._read(PROGRESS_SECONDS)
            if state.status != status or self._deadline.elapsed() >= end or self._deadline.remaining() <= 0:
                return state
        return self._read(POLL_SECONDS)

    def _report_progress(self, state: JobRun) -> bool:
        """Returns whether the run is a group whose progress the caller wants."""
        if self._on_progress is None or state.progress is None:
            return False
        self._on_progress(state.progress)
        return True

    def last_try(self) -> JobRun:
        """The final state of the run, or of its last try if it is requeued. Raises `WaitTimeout`."""
        while (state := self.until(lambda _: False)).requeued_as is not None:
            self._run = RunRef(self._run.job, state.requeued_as)
        return state

    def output(
        self, on_gap: OnGap, *, timestamps: bool = False, on_next_try: Callable[[str], None] = lambda _: None
    ) -> Iterator[bytes]:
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
                    yield from self.follow(output, math.inf)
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

    def follow(self, output: AttemptOutput, outage_seconds: float) -> Iterator[bytes]:
        """An attempt's output to its end, live or from the history. Raises `RequestRefused` if neither has it."""
        self._needs_result = False
        try:
            yield from self._resuming(output, f"{run_path(self._run)}/logs", outage_seconds)
        except RequestRefused as live_error:
            try:
                yield from self._resuming(output, history_output_path(self._run.id), outage_seconds)
            except RequestRefused as refused:
                raise (refused if "History" in live_error.problem else live_error) from None

    def _resuming(self, output: AttemptOutput, path: str, outage_seconds: float) -> Iterator[bytes]:
        backoff, has_ended = None, False
        while True:
            responses = output.responses
            try:
                yield from output.read(path)
                return
            except ClientError as error:
                if backoff is None or output.responses > responses:
                    backoff = Backoff(outage_seconds, self._transport.on_retry, FIRST_DELAY_SECONDS)
                # If the service is there but the output is not, try only once more after the attempt's end.
                is_refused = isinstance(error, RequestRefused)
                if (is_refused and has_ended) or not backoff.pause(error):
                    raise
            if is_refused:
                state = self._read(0)
                has_ended = state.has_ended or state.attempts > (output.attempt or 0)

    def _read(self, wait: float) -> JobRun:
        backoff = Backoff(self._deadline.remaining(), self._transport.on_retry, FIRST_DELAY_SECONDS)
        while True:
            remaining = max(0, self._deadline.remaining())
            timeout = min(wait + self._transport.timeout, self._deadline.request_seconds())
            try:
                return read_run(
                    self._transport,
                    self._run,
                    min(wait, remaining),
                    timeout,
                    retry_seconds=0,
                    needs_result=self._needs_result,
                    on_headers=self._deadline.read_headers,
                )
            except ClientError as error:
                if not error.is_temporary:
                    raise
                if not backoff.pause(error):
                    raise WaitTimeout(f"{self._run} was not seen to end in time: {error}") from error
