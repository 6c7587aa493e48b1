"""The process of a long-running command: its stop signals, exit codes and limit of open files."""

from __future__ import annotations

import resource
import signal
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import contextmanager
from typing import Final

import structlog
import trio

from slimjobs.deploy.exits import CommandError, ExitCode

ExitCodes = Mapping[type[BaseException], ExitCode]
"""Exit codes by type of exception; the first match counts."""

_DESCRIPTORS_FOR_JOBS: Final = 16384
"""Every running attempt takes at least one."""

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs")


@contextmanager
def failures_as_exit_codes(exit_codes: ExitCodes) -> Iterator[None]:
    """Turn the expected failures of a command into `CommandError`, with their message and exit code.

    Nurseries wrap exceptions in groups, which this unpacks. A `CommandError`, a broken pipe or ctrl-C takes precedence
    over other failures. Unexpected exceptions pass unchanged.
    """
    try:
        yield
    except BaseExceptionGroup as group:
        causes = list(_leaves(group))
        terminations = [
            cause for cause in causes if isinstance(cause, CommandError | BrokenPipeError | KeyboardInterrupt)
        ]
        codes = [code for cause in causes if (code := _exit_code(cause, exit_codes)) is not None]
        if len(terminations) + len(codes) < len(causes):
            raise
        if terminations:
            raise terminations[0] from None
        raise CommandError(codes[0], *map(str, causes)) from None


def _exit_code(cause: BaseException, exit_codes: ExitCodes) -> ExitCode | None:
    return next((code for kind, code in exit_codes.items() if isinstance(cause, kind)), None)


def _leaves(group: BaseExceptionGroup[BaseException]) -> Iterator[BaseException]:
    for each in group.exceptions:
        if isinstance(each, BaseExceptionGroup):
            yield from _leaves(each)
        else:
            yield each


async def stop_on_signal(
    stop: trio.Event, started: trio.Event, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
) -> None:
    """Set `stop` at the first SIGTERM or SIGINT. End at once at the second, or if `started` is not set yet."""
    # The receiver restores this default handler when it closes. A later ctrl-C then ends the process, as SIGTERM does.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    with trio.open_signal_receiver(signal.SIGTERM, signal.SIGINT) as signals:
        task_status.started()
        received: AsyncIterator[int] = signals
        async for number in received:
            if stop.is_set():
                raise CommandError(ExitCode.FAILED, f"stopped immediately by a second {signal.Signals(number).name}")
            _log.info("stopping", signal=signal.Signals(number).name)
            if not started.is_set():
                raise CommandError(ExitCode.OK)
            stop.set()


# Called after the jobs' guard was started, so that it and the jobs keep the original limit.
def raise_descriptor_limit(wanted: int) -> int:
    """Raise the limit to `wanted` and some more for jobs, as far as allowed. Returns the limit, at most `wanted`."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    ample = wanted + _DESCRIPTORS_FOR_JOBS
    allowed = ample if hard == resource.RLIM_INFINITY else min(ample, hard)
    if soft != resource.RLIM_INFINITY and soft < allowed:
        resource.setrlimit(resource.RLIMIT_NOFILE, (allowed, hard))
    return min(allowed, wanted)
