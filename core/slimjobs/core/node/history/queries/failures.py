"""Adds to a page of runs why each one failed: the recorded cause, and the last lines of its kept output.

The size of those lines is known only after the output was read. So outputs are read one at a time, and the page ends
when they have filled it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

import msgspec

from slimjobs.core.json.memory_cost import Shape, cost, widening
from slimjobs.core.node.history.rendering import last_lines
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.core.redaction import redacted
from slimjobs.core.terminal_text import end_of_output
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.projections.history.rows import RESULT_ATTEMPT, StoredRun
from slimjobs.projections.history.views import HistoryOutput, HistoryStatus
from slimjobs.projections.runs.listing import event_detail
from slimjobs.projections.runs.visibility import may_touch

MAX_TAIL_BYTES: Final = 4096
"""A job may keep 64 KiB of output, which may be a single line."""


def failure_fields(tables: Tables, row: StoredRun, lines: int, viewer: Rights) -> dict[str, Any]:
    """The fields of `ListedRunJson` that `tail` adds to this run."""
    if row.status is not HistoryStatus.FAILED:
        return {}
    failure = row.failure
    fields: dict[str, Any] = {"failure": row.reason if failure is None else redacted(event_detail(failure), viewer)}
    if viewer.is_admin and row.parent is not None:
        fields["parent"] = run_id_text(row.parent)
    if not may_touch(viewer, row.external):
        return fields
    select = f"SELECT body FROM outputs WHERE seq = ? AND attempt = ? AND attempt != {RESULT_ATTEMPT} AND NOT failed"
    for kept in tables.bodies(HistoryOutput, select, (row.seq, row.attempts)):
        end = end_of_output(kept.output, MAX_TAIL_BYTES)
        tail = last_lines(end, lines)
        fields["output"] = tail.decode(errors="replace")
        may_lack_start = tail == end and (kept.truncated or end != kept.output)
        # The output of a stopped run is kept before the stop, so what it prints while it cleans up may be missing.
        may_lack_end = row.was_told_to_stop
        fields["output_truncated"] = may_lack_start or may_lack_end
    return fields


def while_they_fit(
    additions: Iterator[dict[str, Any]], max_bytes: int, take_memory: Callable[[int], bool]
) -> Sequence[dict[str, Any]]:
    """The leading additions to rows, until their JSON has `max_bytes` or memory is short. The first always fits."""
    taken: list[dict[str, Any]] = []
    for fields in additions:
        encoded = msgspec.json.encode(fields)
        if not take_memory(cost(Shape(len(encoded), widening(encoded)))) and taken:
            break
        taken.append(fields)
        if (max_bytes := max_bytes - len(encoded)) <= 0:
            break
    return taken
