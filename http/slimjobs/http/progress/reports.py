"""Finds the progress that a job has printed, and computes that of a group. Pure."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from slimjobs.core.terminal_text import plain_text
from slimjobs.projections.views import Progress

TAIL_LINES: Final = 100
TAIL_BYTES: Final = 16 << 10
"""Only a percentage within both of these distances from the end of the output counts."""

MAX_TEXT_CHARACTERS: Final = 200

_REDRAWS_AS_LINES: Final = bytes.maketrans(b"\r\b", b"\n\n")
"""A program redraws its line after a carriage return or backspaces. Each such state counts as a line."""

_NUMBER: Final = r"([0-9]{1,3}(?:\.[0-9]+)?)"
_LEADING_PERCENTAGE: Final = re.compile(rf"\s*{_NUMBER} ?%(?!\w)[:,]?")
_TQDM_BAR: Final = re.compile(rf"(?:^|(?<=:) ) {{0,2}}{_NUMBER}%(?:\|[^|]*\|?|(?= [^ /]+/[^ /]+ \[))")
"""The percentage and the bar in `pages:  40%|####      | 200/500 [00:02<00:03]`. With `ncols=0` there is no bar."""


class ProgressReport(NamedTuple):
    """How far a run has come."""

    percent: float | None = None
    """From 0 to 100. None if it is not known."""
    text: str | None = None
    """The rest of the line that has the percentage. None if there is nothing else."""


NO_REPORT: Final = ProgressReport()


def last_report(output: bytes) -> ProgressReport:
    """The last progress in an output. It is enough to pass its last `TAIL_BYTES + 1` bytes."""
    tail = output[-TAIL_BYTES - 1 :].translate(_REDRAWS_AS_LINES)
    if len(tail) > TAIL_BYTES:
        tail = tail.partition(b"\n")[2]  # the first line may be cut, which would turn 45% into 5%
    candidates = [line for line in tail.split(b"\n") if b"%" in line]
    for line in reversed(candidates[-TAIL_LINES:]):
        if (report := _report_in(plain_text(line.decode(errors="replace")))) is not None:
            return report
    return NO_REPORT


def _report_in(line: str) -> ProgressReport | None:
    match = _TQDM_BAR.search(line) or _LEADING_PERCENTAGE.match(line)
    if match is None or (percent := float(match[1])) > 100:
        return None
    text = (line[: match.start()] + line[match.end() :]).strip()
    return ProgressReport(percent, text[:MAX_TEXT_CHARACTERS] or None)


def group_report(counts: Progress) -> ProgressReport:
    """The share of a group's items that have ended. It is rounded down, so 100 means all of them."""
    if not counts.total:
        return NO_REPORT
    ended = counts.succeeded + counts.failed
    text = f"{ended} of {counts.total} ended" + (f", {counts.failed} failed" if counts.failed else "")
    return ProgressReport(1000 * ended // counts.total / 10, text)
