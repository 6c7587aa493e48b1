"""Adds to a page of runs why each one failed. Commands, the dashboard and alerts all take the cause from here.

    Cause                    CauseDetail                                     ErrorLine
    exit 3                                                                   the table is locked
    timed out after 30 min   attempt 1 had failed (exit 3)                   the table is locked
    1 of 3 items failed      the item invoice/ID for acme failed (exit 3)    acme has no address

The size of an output is known only after it was read. So outputs are read one at a time, and the page ends
when they have filled it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

import msgspec

from slimjobs.core.json.memory_cost import Shape, cost, widening
from slimjobs.core.node.history.rendering import HistoryRunJson, last_lines
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.core.redaction import redacted
from slimjobs.core.terminal_text import end_of_output
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import ITEMS_FAILED, AttemptEnded, RunId, run_id_text
from slimjobs.projections.history.rows import RESULT_ATTEMPT, StoredRun
from slimjobs.projections.history.views import HistoryOutput, HistoryStatus
from slimjobs.projections.runs.listing import event_detail
from slimjobs.projections.runs.visibility import may_touch
lazy from slimjobs.core.error_lines import error_summary
lazy from slimjobs.core.failure_words import attempt_text, cause_detail, cause_text, may_print_error, output_has_error

MAX_TAIL_BYTES: Final = 4096
"""A job may keep 64 KiB of output, which may be a single line."""

MAX_INPUT_CHARACTERS: Final = 80

DEADLINE_MARGIN_MS: Final = 2000
"""Kubernetes rounds times down to seconds, so a pod that its deadline has stopped may seem to have ended earlier."""

Listed = tuple[StoredRun, HistoryRunJson]


def failure_fields(
    tables: Tables, listed: Listed, lines: int, viewer: Rights, failed_item: Callable[[RunId], Listed | None]
) -> dict[str, Any]:
    """The fields of `ListedRunJson` that `tail` adds to this run. `failed_item` finds one that the viewer may see."""
    row, _ = listed
    if row.status is not HistoryStatus.FAILED:
        return {}
    fields = _cause_fields(tables, listed, viewer, failed_item, with_output=lines > 0)
    if viewer.is_admin and row.parent is not None:
        fields["parent"] = run_id_text(row.parent)
    if (kept := _kept_output(tables, row, row.attempts, viewer)) is not None:
        end = end_of_output(kept.output, MAX_TAIL_BYTES)
        tail = last_lines(end, lines)
        fields["output"] = tail.decode(errors="replace")
        may_lack_start = tail == end and (kept.truncated or end != kept.output)
        # The output of a stopped run is kept before the stop, so what it prints while it cleans up may be missing.
        may_lack_end = row.was_told_to_stop
        fields["output_truncated"] = may_lack_start or may_lack_end
    return fields


def _cause_fields(
    tables: Tables, listed: Listed, viewer: Rights, failed_item: Callable[[RunId], Listed | None], *, with_output: bool
) -> dict[str, Any]:
    row, summary = listed
    failure = row.reason if row.failure is None else redacted(event_detail(row.failure), viewer)
    run = {**msgspec.to_builtins(summary), "Failure": failure}
    fields: dict[str, Any] = {"failure": failure, "cause": cause_text(run), "cause_detail": cause_detail(run)}
    attempt = row.attempts if output_has_error(run) else None
    if row.reason == ITEMS_FAILED and (item := failed_item(row.id)) is not None:
        of_item = _cause_fields(tables, item, viewer, lambda _: None, with_output=with_output)
        cause = ": ".join(filter(None, (of_item["cause"], of_item.get("cause_detail"))))
        fields["cause_detail"] = f"the item {_item_name(item[1])} failed ({cause})"
        fields["error_run"] = item[1].id
        fields["error_attempt"] = of_item.get("error_attempt", item[0].attempts)
        fields["error_line"] = of_item.get("error_line")
    elif (earlier := _failure_before_timeout(tables, row)) is not None:
        fields["cause_detail"] = (
            f"attempt {earlier.attempt} had failed ({attempt_text(earlier.reason, earlier.exit_code)})"
        )
        fields["error_run"] = summary.id
        fields["error_attempt"] = earlier.attempt
        attempt = earlier.attempt if may_print_error(earlier.reason) else None
    kept = _kept_output(tables, row, attempt, viewer) if attempt is not None and with_output else None
    if kept is not None and (line := error_summary(kept.output)):
        fields["error_line"] = line
        if "error_run" not in fields:
            del fields["cause_detail"]  # a program that could not start has the same words in its output
    return {name: value for name, value in fields.items() if value not in ("", None)}


def _failure_before_timeout(tables: Tables, row: StoredRun) -> AttemptEnded | None:
    """The latest attempt that had failed by itself. That is the last one if the time ran out before the next began."""
    if row.reason != "DeadlineExceeded":
        return None
    declared = tables.definition(row.definition)
    seconds = 0 if declared is None else declared.definition.active_deadline_seconds or 0
    in_time_until = row.admitted_at + 1000 * seconds - DEADLINE_MARGIN_MS
    ends = (each.event for each in reversed(row.events) if type(each.event) is AttemptEnded)
    for ended in ends:
        if ended.attempt < row.attempts or (ended.exit_code and ended.ended_at_ms < in_time_until):
            return ended
    return None


def _item_name(item: HistoryRunJson) -> str:
    """Such as `invoice/mltofaxfyfsxzklh for CUSTOMER=acme`."""
    values = (f"{name}={value}" for name, value in (item.parameters or {}).items() if value is not None)
    words = " ".join((*item.args, *values))
    if len(words) > MAX_INPUT_CHARACTERS:
        words = f"{words[: MAX_INPUT_CHARACTERS - 3]}..."
    return f"{item.job}/{item.id}{words and f' for {words}'}"


def _kept_output(tables: Tables, row: StoredRun, attempt: int, viewer: Rights) -> HistoryOutput | None:
    if not may_touch(viewer, row.external):
        return None
    select = f"SELECT body FROM outputs WHERE seq = ? AND attempt = ? AND attempt != {RESULT_ATTEMPT} AND NOT failed"
    return next(iter(tables.bodies(HistoryOutput, select, (row.seq, attempt))), None)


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
