"""Operations on gaps: the periods that a history lacks.

    index  1 ........ 400 ======== 900 ........ 1300 ======== now
              a gap      complete      a gap         complete
                                                ^ `HistoryStart.index`

The time before the history begins counts as a gap like any other. Lists of gaps are ascending, and do not overlap. A
store may have some rows from within a gap, for example those of an unfinished copy.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from slimjobs.projections.history.views import HistoryGap, HistoryStart

MAX_GAPS: Final = 32
"""Beyond this number, the oldest gaps are joined into one, together with the periods between them."""


def gaps_of(start: HistoryStart) -> list[HistoryGap]:
    """The gaps of a history with this start, including the time before it begins."""
    if start.index <= 1:
        return []
    *earlier, last = start.gaps or (HistoryGap(),)
    return [*earlier, replace(last, end=start.index, to_ms=start.at, partial=start.partial)]


def start_after(gaps: Sequence[HistoryGap]) -> HistoryStart:
    """The start of a history that lacks these periods."""
    if not gaps:
        return HistoryStart()
    if len(gaps) > MAX_GAPS:
        gaps = [_joined(gaps[0], gaps[-MAX_GAPS]), *gaps[1 - MAX_GAPS :]]
    last = gaps[-1]
    return HistoryStart(last.end, last.to_ms, last.partial, () if last.first == 1 else tuple(gaps))


def union(*lists: Iterable[HistoryGap]) -> list[HistoryGap]:
    """The periods that are in any of these lists."""
    gaps: list[HistoryGap] = []
    for gap in sorted((gap for each in lists for gap in each), key=lambda gap: gap.first):
        if gaps and gap.first <= gaps[-1].end:
            gaps[-1] = _joined(gaps[-1], gap)
        else:
            gaps.append(gap)
    return gaps


def parts_within(gap: HistoryGap, others: Iterable[HistoryGap]) -> list[HistoryGap]:
    """The parts of a gap that are also in one of the others."""
    parts = []
    for other in others:
        lower, upper = other if other.first > gap.first else gap, other if other.end < gap.end else gap
        if lower.first < upper.end:
            parts.append(replace(lower, end=upper.end, to_ms=upper.to_ms, partial=upper.partial))
    return parts


def has_lost_rows(earlier: HistoryStart, later: HistoryStart, from_ms: int) -> bool:
    """Whether `later` lacks a period after `from_ms` that `earlier` still had."""
    known = gaps_of(earlier)
    return any(
        gap.to_ms > from_ms and not any(each.from_ms <= gap.from_ms and gap.to_ms <= each.to_ms for each in known)
        for gap in gaps_of(later)
    )


def without_times_after(start: HistoryStart, at: int) -> HistoryStart:
    """Clamps the times of a history's start and gaps to `at`, after a clock reset."""
    gaps = tuple(replace(gap, from_ms=min(gap.from_ms, at), to_ms=min(gap.to_ms, at)) for gap in start.gaps)
    return replace(start, at=min(start.at, at), gaps=gaps)


def _joined(earlier: HistoryGap, later: HistoryGap) -> HistoryGap:
    return replace(
        earlier,
        oldest_run=min(earlier.oldest_run, later.oldest_run),
        end=max(earlier.end, later.end),
        to_ms=max(earlier.to_ms, later.to_ms),
        partial=earlier.partial or later.partial,
    )
