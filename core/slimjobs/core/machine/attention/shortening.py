"""Shortens the list of what needs attention for a page that shows only its beginning.

If 1,000 jobs fail and a pool is paused, a limit of 10 leaves ten failures, an entry that counts the other 990, and the
pause.
"""

from __future__ import annotations

from collections.abc import Sequence

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity

type _Kind = tuple[str, AttentionSeverity]


def shortened(entries: Sequence[AttentionEntry], limit: int) -> list[AttentionEntry]:
    """At most `limit` entries of each kind and severity, in their order, and an entry that counts the rest.

    The kind `Problem` is never shortened. Its entries have no job and may have a `similar_count`, just as a count has.
    """
    positions_by_kind: dict[_Kind, list[int]] = {}
    for position, entry in enumerate(entries):
        positions_by_kind.setdefault((entry.kind, entry.severity), []).append(position)
    counts = []
    kept: list[int] = []
    for (kind, severity), positions in positions_by_kind.items():
        listed = [position for position in positions if not _is_count(entries[position])]
        if len(listed) <= limit or kind == AttentionKind.PROBLEM:
            kept += positions
            continue
        kept += _first_of_each_job_first(entries, listed)[:limit]
        unlisted = len(listed) - limit + sum(entries[at].similar_count for at in positions if _is_count(entries[at]))
        text = f"{unlisted} more of this kind"
        counts.append(AttentionEntry(kind, severity, text, "ask without 'limit'", similar_count=unlisted))
    result = counts + [entries[position] for position in sorted(kept)]
    return sorted(result, key=lambda entry: (not entry.is_fault, bool(entry.job)))


def _is_count(entry: AttentionEntry) -> bool:
    return not entry.job and entry.similar_count > 0


def _first_of_each_job_first(entries: Sequence[AttentionEntry], positions: list[int]) -> list[int]:
    """Reorders the positions so that one job with many schedules hides no other job."""
    first_by_job: dict[str, int] = {}
    for position in positions:
        first_by_job.setdefault(entries[position].job, position)
    return sorted(positions, key=lambda position: position != first_by_job[entries[position].job])
