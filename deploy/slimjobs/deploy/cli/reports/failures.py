"""The cause of a run's failure and the end of its output, for `history --failed`, `show` and `status`.

A service lists both for many runs at once. A run is read alone only if that list lacks something: its kept output is
missing or incomplete, and the live or stored one may have more, or the source has no such list.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import batched
from typing import Final

from slimjobs.client import ClientError, JobRun
from slimjobs.deploy.cli.client import Row
from slimjobs.deploy.cli.printing.tables import duration_text, local_time, truncate
from slimjobs.deploy.cli.sources.history_source import HistorySource, OutputNotFound
lazy from slimjobs.core.failure_words import ERROR_TAIL_LINES, cause_text, depends_on_attempt, error_detail
lazy from slimjobs.core.terminal_text import visible_line
lazy from slimjobs.deploy.cli.printing.run_text import (
    actor_text,
    failure_words,
    input_text,
    run_notes,
    start_ms,
    status_text,
)

BATCH_RUNS: Final = 100
LAST_LINES: Final = 10
MAX_WHOSE_CHARACTERS: Final = 60
MAX_TAIL_BYTES: Final = 64 * 1024


def failure_blocks(source: HistorySource, runs: Iterator[Row], tail: int) -> Iterator[list[str]]:
    """For each failed run, the lines with its reason, its caller and the end of its output."""
    for run, listed in _with_listed(source, runs, tail):
        lines = _facts(run, listed or source.run_without_waits(run["Id"]) or run)
        output = _output_lines(source, run, listed, tail) if tail and run["Attempts"] else []
        yield [*lines, *_with_error(listed, output)] if tail else lines


def with_outputs(source: HistorySource, runs: Iterator[Row], tail: int) -> Iterator[Row]:
    """The failed runs with `Output` and `OutputAttempt`, which are null if there is no output."""
    for run, listed in _with_listed(source, runs, tail):
        try:
            if (text := _whole_tail(listed)) is not None:
                yield {**run, "Output": text, "OutputAttempt": run["Attempts"]}
            else:
                text = _read_tail(source, run, tail)
                yield {**run, "Output": text, "OutputAttempt": source.kept_attempt or run["Attempts"]}
        except OutputNotFound:
            yield {**run, "Output": None, "OutputAttempt": None}


def last_lines(source: HistorySource, run: Row) -> list[str]:
    """The error of a failed run and the end of its output, or why that is missing. A group has a failed item's."""
    listed = next(source.runs_with_failures([run["Id"]], ERROR_TAIL_LINES), None)
    if listed is not None and listed.get("ErrorRun", run["Id"]) != run["Id"]:
        run = source.run_without_waits(listed["ErrorRun"]) or run
    return _with_error(listed, _output_lines(source, run, None, LAST_LINES) if run["Attempts"] else [])


def runs_with_errors(source: HistorySource, run_ids: Iterable[str]) -> Iterator[Row]:
    """Those of the failed runs that the source lists, with what `error_line` needs."""
    for batch in batched(run_ids, BATCH_RUNS, strict=False):
        yield from source.runs_with_failures(batch, ERROR_TAIL_LINES)


def whose_text(run: Row) -> str:
    """What tells a run from the job's others, as far as the caller sees it: its input, or else its concurrency key."""
    shown = {name: value for name, value in (run.get("Parameters") or {}).items() if value is not None}
    return truncate(input_text({**run, "Parameters": shown}) or run.get("ConcurrencyKey", ""), MAX_WHOSE_CHARACTERS)


def error_line(run: Row) -> str:
    """The cause of a run of `GET /runs?tail`, followed by its error or by the service's detail."""
    return ": ".join(filter(None, (cause_text(run), truncate(error_detail(run)))))


def with_causes(source: HistorySource, runs: Iterable[Row]) -> Iterator[Row]:
    """The rows of a table. Failed runs get the fields that tell "out of memory" from "exit 137"."""
    remaining = iter(runs)
    for batch in batched(remaining, BATCH_RUNS, strict=False):
        ids = [run["Id"] for run in batch if depends_on_attempt(run)]
        try:
            listed = {row["Id"]: row for row in source.runs_with_failures(ids, 0)} if ids else {}
        except ClientError:  # the table is still right without them
            yield from batch
            break
        for run in batch:
            found = listed.get(run["Id"], {})
            yield {**run, **{key: found[key] for key in ("Failure", "ExitCode") if key in found}}
    yield from remaining


def duration_between(from_ms: int, to_ms: int) -> str:
    """The time between two timestamps of a run; empty if it lacks one of them."""
    return "" if from_ms < 0 or to_ms < 0 else duration_text(max(0, to_ms - from_ms))


def _with_listed(source: HistorySource, runs: Iterator[Row], tail: int) -> Iterator[tuple[Row, Row | None]]:
    """Each run, and its row in `runs_with_failures` if it has one."""
    for batch in batched(runs, BATCH_RUNS, strict=False):
        listed = {row["Id"]: row for row in source.runs_with_failures([run["Id"] for run in batch], tail)}
        yield from ((run, listed.get(run["Id"])) for run in batch)


def _facts(run: Row, detail: Row) -> list[str]:
    ran = duration_between(start_ms(run), run["FinishTimestamp"])
    ended = local_time(run["FinishTimestamp"], dated=True)
    fields = {
        "reason": failure_words(JobRun(detail)),
        "caller": actor_text(run),
        "image": run["Image"],
        "args": input_text(run),
        "about": ", ".join(run_notes(detail)),
    }
    title = f"{run['Job']}/{run['Id']} {status_text(run).lower()} at {ended}{ran and f', after {ran}'}"
    return [title, *(f"  {f'{name}:':7} {truncate(text)}" for name, text in fields.items() if text)]


def _with_error(listed: Row | None, lines: list[str]) -> list[str]:
    """The last lines of output, after the error if they do not have it."""
    if listed is None:
        return lines
    if "ErrorRun" in listed:
        return [f"  error:  {error_detail(listed)}", *lines]
    error = listed.get("ErrorLine", "")
    is_shown = error.removesuffix("…") in " ".join(" ".join(lines).split())
    return lines if is_shown else [f"  error:  {error}", *lines]


def _output_lines(source: HistorySource, run: Row, listed: Row | None, tail: int) -> list[str]:
    notes = []
    if (text := _whole_tail(listed)) is None:
        try:
            text = _read_tail(source, run, tail)
        except OutputNotFound as missing:
            return [f"  output: not available. {missing}"]
        if note := source.earlier_attempt_note(run):
            notes.append(f"  note:   {note}")
    if not text:
        return [*notes, "  output: empty"]
    return [*notes, *(f"  | {visible_line(line).expandtabs()}" for line in text.removesuffix("\n").split("\n"))]


def _whole_tail(listed: Row | None) -> str | None:
    """The listed end of the output, if it has all the lines that were asked for."""
    return None if listed is None or listed.get("OutputTruncated") else listed.get("Output")


def _read_tail(source: HistorySource, run: Row, lines: int) -> str:
    output = b""
    for block in source.output(run["Id"], None, lines):
        output = (output + block)[-MAX_TAIL_BYTES:]
    return output.decode(errors="replace")
