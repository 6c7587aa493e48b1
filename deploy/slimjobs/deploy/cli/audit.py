"""`slimjobs schedule audit`: every instant at which a schedule was due, and its outcome, read from a log directory."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime
from itertools import filterfalse
from pathlib import Path
from typing import Final

from slimjobs.core.audit.schedules import FIRES_AT_ONCE, Audit, Line, Verdict
from slimjobs.core.configuration.cron import is_time_zone
from slimjobs.core.machine.timetables import Timetables
from slimjobs.deploy.cli.log import UNUSABLE, Overtaken, folding, starting_over
from slimjobs.deploy.cli.tables import print_line
from slimjobs.deploy.exits import Ended, Exit
from slimjobs.deploy.streams import tell
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.eventlog.raft import Index

WRONG: Final = frozenset({Verdict.UNACCOUNTED, Verdict.TWICE})


def audit(directory: Path, from_ms: int, to_ms: int, job: str | None, as_json: bool) -> None:
    """Print a line for each instant; instants that were skipped together share one.

    Raises `Ended`: 1 if an instant is unaccounted for or fired twice, 4 if the log cannot be read.
    """
    counts: Counter[Verdict] = Counter()
    ends_at = 0
    try:
        for found in _audits(directory, job):
            ends_at = found.at
            for line in found.lines(from_ms, to_ms, Timetables()):
                if job is None or line.job == job:
                    counts[line.verdict] += line.count
                    print_line(_json(line) if as_json else _text(line))
            del found
    except UNUSABLE as error:
        raise Ended(Exit.DAMAGE, str(error)) from None
    said = ", ".join(f"{counts[verdict]} {verdict.lower()}" for verdict in Verdict if counts[verdict])
    tell(f"slimjobs: {said or 'nothing was due'} in this period; the log ends at {_time(ends_at)}")
    if any(counts[verdict] for verdict in WRONG):
        raise Ended(Exit.NO)


def _audits(directory: Path, job: str | None) -> Iterator[Audit]:
    """The audit of the log, and those of its parts if it is long. All are of the same records."""
    whole, indices = starting_over(lambda: _read(directory))
    if unknown := sorted(filterfalse(is_time_zone, whole.time_zones())):
        raise Ended(
            Exit.USAGE, f"this machine does not know the time zone '{unknown[0]}'; run the audit on a machine that does"
        )
    parts = whole.parts(job)
    yield whole
    del whole
    for part in parts:
        yield _read_part(directory, part, indices)


def _read(directory: Path) -> tuple[Audit, tuple[Index, Index]]:
    """The first audit, and the indices of the states at which it begins and ends."""
    log = folding(directory, with_runs=False)
    found, begin = Audit(log.state.schedules, limit=FIRES_AT_ONCE), log.state.index
    for record in log:
        found.read(record)
    return found, (begin, log.state.index)


def _read_part(directory: Path, part: set[int], indices: tuple[Index, Index]) -> Audit:
    log = folding(directory, with_runs=False)
    if log.state.index != indices[0]:
        raise Overtaken
    found = Audit(log.state.schedules, part)
    for record in log:
        if log.state.index > indices[1]:
            break
        found.read(record)
    return found


def _json(line: Line) -> str:
    said = {
        "Schedule": schedule_id_text(line.schedule),
        "Job": line.job,
        "Instant": line.instant,
        "Until": line.until,
        "Count": line.count,
        "Verdict": line.verdict,
        "LateMilliseconds": line.late_ms,
        "Reason": line.reason,
        "Detail": line.detail,
        "Id": run_id_text(line.run) if line.run else "",
    }
    return json.dumps(said)


def _text(line: Line) -> str:
    name = f"{line.job}/{schedule_id_text(line.schedule)}"
    when = _time(line.instant) if line.count == 1 else f"{_time(line.instant)} to {_time(line.until)} ({line.count})"
    more = f" run {run_id_text(line.run)}, {line.late_ms} ms late" if line.run else ""
    more = f", {line.detail}" if line.detail else more
    return f"{when} {name} {line.verdict}{f': {line.reason}' if line.reason else ''}{more}"


def _time(milliseconds: int) -> str:
    return datetime.fromtimestamp(milliseconds / 1000, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
