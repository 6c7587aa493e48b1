"""Puts the size of a trouble into words for `slimjobs status`.

If 8,000 schedules of a job are paused, `GET /attention` lists 100 of them, and counts the others. `fold`
leaves one line with the 8,000.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from slimjobs.client import AttentionItem
from slimjobs.core.attention import AttentionKind
lazy from slimjobs.eventlog.plural import plural

MAX_UNFOLDED: Final = 3

_MANY: Final[Mapping[str, tuple[str, str]]] = {
    AttentionKind.SCHEDULE_SKIPPED: ("schedule was skipped", "schedules were skipped"),
    AttentionKind.SCHEDULE_PAUSED: ("schedule is paused", "schedules are paused"),
}
_STALLED: Final = ("schedule does not fire", "schedules do not fire")


class Folded(NamedTuple):
    """An entry that stands for `total` entries of its job, kind and severity."""

    entry: AttentionItem
    total: int = 1


def fold(entries: Sequence[AttentionItem]) -> Iterator[Folded]:
    """Of more than `MAX_UNFOLDED` similar entries, only the first remains."""
    entries = list(_with_few_stalled_schedules(entries))
    totals: dict[tuple[str | None, str, str], int] = {}
    counted = Counter[tuple[str, str]]()  # the unlisted entries that the totals include
    for (job, kind, severity), similar in _by_job_and_kind(entries).items():
        total = similar[0].similar_count or len(similar)
        if total > MAX_UNFOLDED:
            totals[job, kind, severity] = total
            counted[kind, severity] += total - len(similar)
    shown = set()
    for entry in entries:
        key = entry.job, entry.kind, entry.severity
        if key in totals:
            if key not in shown:
                shown.add(key)
                yield Folded(entry, totals[key])
        elif entry.job is None and entry.similar_count and entry.kind in _MANY:
            unlisted = entry.similar_count - counted[entry.kind, entry.severity]
            if unlisted > 0:
                yield Folded(_counting(entry, unlisted, _MANY[entry.kind]))
        else:
            yield Folded(entry)


# An administrator's problems have no job, and each has its own reason. So several of them remain.
def _with_few_stalled_schedules(entries: Sequence[AttentionItem]) -> Iterator[AttentionItem]:
    """Replaces all but the first `MAX_UNFOLDED` problems of schedules that do not fire with their number."""
    seen = 0
    for entry in entries:
        if entry.job is not None or not _is_stalled_schedule(entry) or not entry.is_fault:
            yield entry
            continue
        seen += 1
        if seen <= MAX_UNFOLDED:
            yield entry
        elif seen == MAX_UNFOLDED + 1:
            yield _counting(entry, entry.similar_count - MAX_UNFOLDED, _STALLED)


def _counting(entry: AttentionItem, more: int, forms: tuple[str, str]) -> AttentionItem:
    return AttentionItem({**entry.raw, "Text": f"{more:,} more {plural(more, *forms)}"})


def _is_stalled_schedule(entry: AttentionItem) -> bool:
    return entry.kind == AttentionKind.PROBLEM and entry.similar_count > 0


def _by_job_and_kind(entries: Sequence[AttentionItem]) -> dict[tuple[str, str, str], list[AttentionItem]]:
    similar = defaultdict(list)
    for entry in entries:
        if entry.job is not None and not entry.missing:  # the text of missing work has its counts
            similar[entry.job, entry.kind, entry.severity].append(entry)
    return similar


def with_size(folded: Folded, text: str) -> str:
    """The text of an entry, with its schedule's alias and the number of entries that it stands for."""
    alias = folded.entry.alias
    if folded.total > 1:
        return f"{_many(folded.entry, folded.total)}, such as {alias or 'this one'}: {text}"
    return text if alias is None or folded.entry.missing > 1 else f"{alias}: {text}"


def size_notes(faults: Sequence[AttentionItem]) -> list[str]:
    """The counts of faults that are listed one by one."""
    many = (each for each in faults if each.job and not each.missing and each.similar_count > MAX_UNFOLDED)
    return list(dict.fromkeys(f"{each.job}: {_many(each, each.similar_count)}" for each in many))


def _many(entry: AttentionItem, total: int) -> str:
    forms = _STALLED if _is_stalled_schedule(entry) else _MANY.get(entry.kind)
    return f"{total:,} {plural(total, *forms) if forms else f'entries of the kind {entry.kind}'}"
