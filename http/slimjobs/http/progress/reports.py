"""Finds the progress that a job has printed, and computes that of a group. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import chain, islice, pairwise
from typing import Final, NamedTuple

from slimjobs.core.terminal_text import plain_text
from slimjobs.http.progress.bars import BarState, FinishedBars
from slimjobs.projections.views import Progress

TAIL_LINES: Final = 100
TAIL_BYTES: Final = 16 << 10
"""Only a percentage within both of these distances from the end of the output counts."""

MAX_PERCENTAGES: Final = 400
"""Bounds the work for one output. `TAIL_BYTES` hold fewer states of a usual bar."""

MAX_TEXT_CHARACTERS: Final = 200

_REDRAWS_AS_LINES: Final = bytes.maketrans(b"\r\b", b"\n\n")
"""A program redraws its line after a carriage return or backspaces. Each such state counts as a line."""

_NUMBER: Final = r"(?![1-9],[0-9]{3}\b)([0-9]{1,3}(?:[.,][0-9]+)?)"
"""With a decimal point or comma. In `1,040` the comma may well separate thousands, so that form does not count."""

_LEADING_PERCENTAGE: Final = re.compile(rf"\s*{_NUMBER}[ \u00a0\u202f]?%(?!\w)[:,]?")
_TQDM_BAR: Final = re.compile(rf"(?:^|(?<=:) ) {{0,2}}{_NUMBER}%(?:\|[^|]*\|?|(?= [^ /]+/[^ /]+ \[))")
"""The percentage and the bar in `pages:  40%|####      | 200/500 [00:02<00:03]`. With `ncols=0` there is no bar."""

_TQDM_COUNTS: Final = re.compile(r" ([^ /]+)/([^ /]+) \[")
_CURSOR_UP: Final = b"\x1b[A"
_BLANK_DRAWING: Final = re.compile(rb" +(?:\x1b\[A)*")


class ProgressReport(NamedTuple):
    """How far a run has come."""

    percent: float | None = None
    """From 0 to 100. None if it is not known."""
    text: str | None = None
    """The rest of the line that has the percentage. None if there is nothing else."""


NO_REPORT: Final = ProgressReport()


def last_report(output: bytes) -> ProgressReport:
    """The last progress in an output. It is enough to pass its last `TAIL_BYTES + 1` bytes.

    A finished bar is often a library's, and says nothing about the job. So it counts only if there is no other report.
    """
    tail = output[-TAIL_BYTES - 1 :].translate(_REDRAWS_AS_LINES)
    if len(tail) > TAIL_BYTES:
        tail = tail.partition(b"\n")[2]  # the first line may be cut, which would turn 45% into 5%
    finished, of_finished_bar = FinishedBars(), NO_REPORT
    for (report, bar), (_, previous) in pairwise(chain(_reports_from_the_end(tail), [(NO_REPORT, None)])):
        if bar is None or not finished.take(bar, previous):
            return report
        if of_finished_bar is NO_REPORT:
            of_finished_bar = report
    return of_finished_bar


def _reports_from_the_end(tail: bytes) -> Iterator[tuple[ProgressReport, BarState | None]]:
    """Each report, with the state of its bar if tqdm has drawn it."""
    backwards = pairwise([b"", *filter(None, reversed(tail.split(b"\n")))])
    candidates = ((drawn, following) for following, drawn in backwards if b"%" in drawn)
    for drawn, following in islice(candidates, MAX_PERCENTAGES):
        line = plain_text(drawn.decode(errors="replace"))
        match = _TQDM_BAR.search(line) or _LEADING_PERCENTAGE.match(line)
        if match is None or (percent := float(match[1].replace(",", "."))) > 100:
            continue
        before, after = line[: match.start()], line[match.end() :]
        bar = None
        if match.re is _TQDM_BAR:
            counts = _TQDM_COUNTS.match(after)
            done, total = counts.groups() if counts else ("", "")
            is_erased = _BLANK_DRAWING.fullmatch(following) is not None
            bar = BarState(percent, before, done, total, drawn.count(_CURSOR_UP), is_erased)
        yield ProgressReport(percent, (before + after).strip()[:MAX_TEXT_CHARACTERS] or None), bar


def group_report(counts: Progress) -> ProgressReport:
    """The share of a group's items that have ended. It is rounded down, so 100 means all of them."""
    if not counts.total:
        return NO_REPORT
    ended = counts.succeeded + counts.failed
    text = f"{ended} of {counts.total} ended" + (f", {counts.failed} failed" if counts.failed else "")
    return ProgressReport(1000 * ended // counts.total / 10, text)
