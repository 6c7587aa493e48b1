"""Shows on stderr how far a group has come, and which of its items failed."""

from __future__ import annotations

import os
import time
from contextlib import suppress
from typing import Final

from slimjobs.client import Client, ClientError, GroupProgress, JobRun
from slimjobs.deploy import streams
from slimjobs.deploy.cli.printing.run_text import input_text, outcome_text, progress_text
from slimjobs.deploy.cli.printing.tables import truncate

BAR_WIDTH: Final = 24
LINE_SECONDS: Final = 10.0
MAX_FAILED_SHOWN: Final = 10


def show_bar(done: int, total: int, text: str) -> None:
    """Redraw the line of progress. Call it only if stderr is a terminal."""
    filled = "#" * (BAR_WIDTH * done // max(1, total))
    streams.show_progress(f"[{filled:-<{BAR_WIDTH}}] {text}")


class ProgressBar:
    """Redraws one line on a terminal. A file or a CI log gets a line for a change, at most every `LINE_SECONDS`."""

    def __init__(self) -> None:
        self._printed, self._due = "", 0.0

    def show(self, progress: GroupProgress) -> None:
        text = progress_text(progress)
        if os.isatty(streams.STDERR):
            show_bar(progress.ended, progress.total, text)
        elif text != self._printed and (time.monotonic() >= self._due or progress.ended == progress.total):
            self._printed, self._due = text, time.monotonic() + LINE_SECONDS
            streams.print_stderr(text)


def report_failed_items(client: Client, group: JobRun) -> None:
    """List some failed items of an ended group, and the commands that deal with all of them."""
    with suppress(ClientError):  # the group's outcome is known, even if the history is unavailable
        for item in client.runs(group=group, status=("Failed", "Deleted"), limit=MAX_FAILED_SHOWN):
            line = f"  {item.ref} {outcome_text(item)}  {truncate(input_text(item.raw), 60)}"
            streams.print_stderr(streams.printable(line.rstrip()))
    streams.print_stderr(f"`slimjobs history --group {group.id} --failed` shows the failed items with their output")
    streams.print_stderr(f"`slimjobs retry {group.ref}` runs them again")
