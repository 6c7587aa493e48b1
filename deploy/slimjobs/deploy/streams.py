"""The standard streams: makes sure that all three exist, and writes to them even if nobody reads.

Data goes to stdout; if its reader leaves, the command ends early. Messages go to stderr, and never end
anything. A command waits for a slow reader of its messages. Only a node or a runner drops them.
"""

from __future__ import annotations

import contextlib
import json
import math
import os
import select
import sys
import time
from collections.abc import Callable, Iterator
from typing import Final

STDERR: Final = 2

PROGRESS_SECONDS: Final = 0.5
"""The delay before progress is first shown, and between updates."""

_progress_shown = False
_wait_until = math.inf


# The next file that is opened would get the number of a missing stream. If that is a socket or a segment of the log,
# everything that a library or the interpreter writes to "stderr" would end up in it.
def open_missing_streams() -> None:
    """Open /dev/null for each of stdin, stdout and stderr that is closed. Call it before anything else is opened."""
    for number in (0, 1, STDERR):
        try:
            os.fstat(number)
        except OSError:
            os.open(os.devnull, os.O_RDWR)
    if sys.stdout is None:
        sys.stdout = open(os.devnull, "w")  # noqa: SIM115 - it stays open, as stdout does
    if sys.stderr is None:
        sys.stderr = open(os.devnull, "w")  # noqa: SIM115


# Does not use sys.stderr: what remains in its buffer is written again when the interpreter exits, and if that fails,
# the exit code becomes 120.
def print_stderr(message: str) -> None:
    """Write a line to stderr. It is dropped or cut off if the reader has left or the disk is full."""
    clear_progress()
    _write(f"{message}\n")


def print_terminal_note(message: str) -> None:
    """Write a line to stderr only if that is a terminal.

    Use it only to say how a valid command was understood. All is well then, and cron would mail the line.
    """
    if sys.stderr.isatty():
        print_stderr(message)


def _write(text: str) -> None:
    data = text.encode(errors="backslashreplace")
    with contextlib.suppress(OSError):
        while data and _is_writable():
            try:
                data = data[os.write(STDERR, data[: select.PIPE_BUF]) :]
            except BlockingIOError:  # stderr is non-blocking, and another writer has taken the room
                if time.monotonic() >= _wait_until:
                    return


# A pipe that polls as writable takes PIPE_BUF bytes without blocking (pipe(7)).
def _is_writable() -> bool:
    poll = select.poll()
    poll.register(STDERR, select.POLLOUT)
    seconds = max(0.0, _wait_until - time.monotonic())
    return bool(poll.poll(None if seconds == math.inf else seconds * 1000))


def drop_unread_messages() -> None:
    """From now on, drop what the reader of stderr does not take at once.

    Otherwise a stuck reader would block a node at its next message, which callers can provoke.
    """
    global _wait_until
    _wait_until = 0.0


@contextlib.contextmanager
def waiting_for_stderr(seconds: float) -> Iterator[None]:
    """In this block, wait for a slow reader so long in total, and then drop messages."""
    global _wait_until
    previous = _wait_until
    _wait_until = time.monotonic() + seconds
    try:
        yield
    finally:
        _wait_until = previous


@contextlib.contextmanager
def progress(unit: str, verb: str = "reading") -> Iterator[Callable[[int, int | None], None]]:
    """Yield a function of the amount done and the total, if known. It updates a line if stderr is a terminal."""
    due = time.monotonic() + PROGRESS_SECONDS if os.isatty(STDERR) else float("inf")

    def report(done: int, total: int | None) -> None:
        nonlocal due
        if (now := time.monotonic()) >= due:
            due = now + PROGRESS_SECONDS
            of_total = f" of {total:,} ({min(100, 100 * done // total)}%)" if total else ""
            show_progress(f"{verb} {unit}: {done:,}{of_total}")

    try:
        yield report
    finally:
        clear_progress()


def show_progress(line: str) -> None:
    """Replace the line of progress on a terminal. It is cut to fit, since a wrapped line could not be replaced."""
    global _progress_shown
    _progress_shown = True
    with contextlib.suppress(OSError):
        line = line[: (os.get_terminal_size(STDERR).columns or 80) - 1]
    _write(f"\r{line}\x1b[K")


def clear_progress() -> None:
    """Erase the line of progress. Call it before writing to stdout, which may be the same terminal."""
    global _progress_shown
    if _progress_shown:
        _progress_shown = False
        _write("\r\x1b[K")


def printable(text: str) -> str:
    """The text with control characters escaped as in JSON, since a terminal would obey them.

    Callers choose paths, images and arguments.
    """
    return text if text.isprintable() else "".join(c if c.isprintable() else json.dumps(c)[1:-1] for c in text)


def discard_output() -> None:
    """Redirect the rest of stdout to /dev/null, because its reader has left. Later writes then cause no errors."""
    null = os.open(os.devnull, os.O_WRONLY)
    os.dup2(null, 1)
    os.close(null)
