"""Runs and changes as CSV (RFC 4180) that is safe to open in a spreadsheet. Times are ISO 8601 in UTC.

Cells are written as bytes. The `csv` module works on strings, and needs some 30 times the size of a cell with an emoji.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from itertools import chain
from typing import Final

import msgspec

from slimjobs.core.failure_words import ERROR_TAIL_LINES, cause_text, error_detail
from slimjobs.core.node.history.rendering import CallerJson, ChangeJson, FieldChangeJson, HistoryRunJson, SkipJson
from slimjobs.eventlog.utc import utc_millis
from slimjobs.projections.history.views import HistoryStatus, RunExtras

_CALLER_COLUMNS: Final = (
    "CallerKind",
    "CallerUser",
    "CallerAddress",
    "CallerPod",
    "CallerServiceAccount",
    "CallerName",
    "CallerNode",
    "RequestId",
)
RUN_COLUMNS: Final = (
    *("Id", "Name", "Job", "Status", "Reason", "ExitCode", "Attempts", "InQueueTimestamp", "StartTimestamp"),
    *("FinishTimestamp", "Image", "Args", "Schedule", *_CALLER_COLUMNS, "Partial", "RetryOf", "Retried"),
)
ALL_RUN_COLUMNS: Final = (
    *RUN_COLUMNS,
    *("ScheduledTimestamp", "Group", "ImageDigest", "Parameters", "ConcurrencyKey", "ScheduledDate", "Error"),
)
FOR_ALL_COLUMNS: Final = RunExtras(tail=ERROR_TAIL_LINES)
"""What to read the runs with, so that `Error` has a line of their output."""

CHANGE_COLUMNS: Final = (
    "Index",
    "At",
    "Kind",
    "Name",
    "Job",
    "Action",
    "Field",
    "From",
    "To",
    *_CALLER_COLUMNS,
    "Partial",
)

# A spreadsheet evaluates a cell that begins with one of these signs, in ASCII or full width. Depending on its locale,
# it also begins a cell after a semicolon, a tab or a line break, whatever the quotes say.
_FORMULA: Final = re.compile('(?:\\A|[;\t\r\n])(?=[ "]*(?:[-=+@]|\uff0d|\uff1d|\uff0b|\uff20))'.encode())
_NEEDS_QUOTES: Final = re.compile(rb'[,"\r\n]')
_NO_FIELD: Final = FieldChangeJson("", None, None)

Cell = str | bytes | int | None


def run_csv(runs: Iterable[HistoryRunJson], header: bool, *, all_columns: bool = False) -> bytes:
    """A row per run. `Args` is a JSON array, and `Parameters` a JSON object."""
    columns = ALL_RUN_COLUMNS if all_columns else RUN_COLUMNS
    rows = ((*_run_cells(run), *_further_cells(run)) if all_columns else _run_cells(run) for run in runs)
    return csv_rows(chain([columns], rows) if header else rows)


def _run_cells(run: HistoryRunJson) -> Sequence[Cell]:
    return (
        *(run.id, run.name, run.job, run.status, run.reason, run.exit_code, run.attempts),
        *(
            "" if at < 0 else utc_millis(at)
            for at in (run.in_queue_timestamp, run.start_timestamp, run.finish_timestamp)
        ),
        *(run.image, _value(run.args), run.schedule, *_caller(run.caller), _value(run.partial), run.retry_of),
        _value(run.retried),
    )


def _further_cells(run: HistoryRunJson) -> Sequence[Cell]:
    # A value that is hidden from the caller is None.
    parameters = {name: value for name, value in (run.parameters or {}).items() if value is not None}
    return (
        None if run.scheduled_timestamp is msgspec.UNSET else utc_millis(run.scheduled_timestamp),
        *(_value(each or None) for each in (run.group, run.image_digest, parameters, run.concurrency_key)),
        run.scheduled_date or None,
        _error(run) if run.status is HistoryStatus.FAILED else None,
    )


def _error(run: HistoryRunJson) -> str:
    """Such as "exit 3: the table is locked"."""
    row = msgspec.to_builtins(run)
    return ": ".join(filter(None, (cause_text(row), error_detail(row))))


def change_csv(changes: Iterable[ChangeJson], header: bool, *, all_columns: bool = False) -> bytes:
    """A row per changed field, and one for a change without fields."""
    columns = (*CHANGE_COLUMNS, "Alias") if all_columns else CHANGE_COLUMNS
    rows = (
        (
            *(change.index, utc_millis(change.at), change.kind, change.name, change.job, change.action),
            *(field.field, _value(field.before), _value(field.after), *_caller(change.caller), _value(change.partial)),
            *([change.alias or None] if all_columns else ()),
        )
        for change in changes
        for field in change.fields or (_NO_FIELD,)
    )
    return csv_rows(chain([columns], rows) if header else rows)


def skip_csv(skips: Iterable[SkipJson], header: bool) -> bytes:
    """A row per range of skipped times."""
    rows = ((skip.job, skip.schedule, utc_millis(skip.instant), utc_millis(skip.until), skip.reason) for skip in skips)
    return csv_rows(chain([("Job", "Schedule", "Instant", "Until", "Reason")], rows) if header else rows)


def csv_rows(rows: Iterable[Sequence[Cell]]) -> bytes:
    """Rows as CSV, with an apostrophe before every text that a spreadsheet would evaluate."""
    # A row of one empty cell has quotes, since readers skip an empty line.
    return b"".join((b",".join(map(_encode_cell, row)) or b'""') + b"\r\n" for row in rows)


def _encode_cell(cell: Cell) -> bytes:
    if not isinstance(cell, str | bytes):
        return b"" if cell is None else b"%d" % cell
    text = cell.encode() if isinstance(cell, str) else cell
    if _FORMULA.search(text):
        text = _mark_formulas(text)
    return b'"%b"' % text.replace(b'"', b'""') if _NEEDS_QUOTES.search(text) else text


def _mark_formulas(text: bytes) -> bytes:
    marked, start = bytearray(), 0
    for found in _FORMULA.finditer(text):  # `sub` would keep two objects for each match
        marked += text[start : found.end()] + b"'"
        start = found.end()
    return bytes(marked) + text[start:]


def _value(value: object) -> Cell:
    """A text as it is, anything else as JSON."""
    return value if value is None or isinstance(value, str) else msgspec.json.encode(value)


def _caller(caller: CallerJson | None) -> Sequence[Cell]:
    if caller is None:
        return (None,) * len(_CALLER_COLUMNS)
    return (
        caller.kind,
        caller.user,
        caller.address,
        caller.pod,
        caller.service_account,
        caller.name,
        caller.node,
        caller.request_id,
    )
