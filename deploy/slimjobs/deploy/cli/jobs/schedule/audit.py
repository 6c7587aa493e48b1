"""`slimjobs schedule audit`: every instant at which a schedule was due, and its outcome, read from a log directory."""

from __future__ import annotations

import json
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from itertools import filterfalse
from typing import Final

from slimjobs.core.audit.schedules import MAX_FIRES_PER_PASS, AuditLine, InstantOutcome, ScheduleAudit, partial_lines
from slimjobs.core.configuration.cron import is_time_zone
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.node.history.restarts import LostPeriod, first_founding, lost_periods
from slimjobs.deploy.cli.arguments.options import MAX_MS, ArchiveLocation, LogLocation
from slimjobs.deploy.cli.printing.tables import print_line
from slimjobs.deploy.cli.reports.restarts import describe_lost
from slimjobs.deploy.cli.sources.event_log import LOG_ERRORS, LogCompacted, Replayer, open_replayer, retry_if_compacted
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr
from slimjobs.eventlog.events.aliases import ALIAS_RULE, parse_schedule
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import ScheduleId, schedule_id_text
from slimjobs.eventlog.raft import Index
from slimjobs.eventlog.utc import utc_seconds
from slimjobs.projections.schedules.tables import LATE_MS
lazy from slimjobs.deploy.cli.sources.archive import ArchiveReplayer, open_archive

_BeginPass = Callable[[], "Replayer | ArchiveReplayer"]

FAILING_VERDICTS: Final = frozenset({InstantOutcome.UNACCOUNTED, InstantOutcome.TWICE})


def audit(
    directory: LogLocation, from_ms: int, to_ms: int, job: str | None, as_json: bool, schedule: str | None = None
) -> None:
    """Print a line for each instant; instants that were skipped together share one.

    Raises `CommandError`: 1 if an instant is unaccounted for or fired twice, or if the log does not cover the period; 4
    if the log cannot be read. The defaults, 0 and `MAX_MS`, stand for the beginning and the end of the log.
    `schedule` is an id or an alias, which may follow `NAME/`.
    """
    if schedule is not None and "/" in schedule:
        name, _, schedule = schedule.partition("/")
        if job not in (None, name.lower()):
            raise CommandError(ExitCode.USAGE, f"--job and --schedule name different jobs: '{job}' and '{name}'")
        job = name.lower()
    if schedule is not None and parse_schedule(job or "", schedule) is None:
        raise CommandError(ExitCode.USAGE, f"--schedule takes an id or an alias, not '{schedule}': {ALIAS_RULE}")
    with _open(directory, (from_ms, to_ms)) as begin_pass:
        _audit(directory, begin_pass, (from_ms, to_ms), job, schedule, as_json)


def _audit(
    directory: LogLocation,
    begin_pass: _BeginPass,
    period: tuple[int, int],
    job: str | None,
    schedule: str | None,
    as_json: bool,
) -> None:
    from_ms, to_ms = period
    counts: Counter[InstantOutcome] = Counter()
    with_due_time: set[LostPeriod] = set()

    def is_selected(its_job: str, its_id: ScheduleId) -> bool:
        is_schedule = schedule is None or parse_schedule(its_job, schedule) == its_id
        return job in (None, its_job) and is_schedule

    def show(lines: Iterable[AuditLine]) -> None:
        for line in lines:
            if is_selected(line.job, line.schedule) and from_ms <= line.until and line.instant <= to_ms:
                counts[line.outcome] += line.count
                if line.reason != "Paused":
                    with_due_time.update(each for each in lost if each.overlaps(line.instant, line.until + 1))
                print_line(_format_json(line) if as_json else _format_text(line))

    try:
        log, first_pass, indices = retry_if_compacted(lambda: _first_pass(begin_pass))
        if unknown := sorted(filterfalse(is_time_zone, first_pass.time_zones())):
            text = f"this machine does not know the time zone '{unknown[0]}'; run the audit on a machine that does"
            raise CommandError(ExitCode.USAGE, text)
        lost = _lost_periods(log, (from_ms, to_ms + 1))
        if from_ms <= log.start_ms:
            show(line for _, record in log.partial() for line in partial_lines(record))
        show(first_pass.lines(from_ms, to_ms, TimetableCache()))
        gaps = [log.describe_start()] if 0 < from_ms < log.start_ms or to_ms < log.start_ms else []
        if to_ms < MAX_MS or from_ms > first_pass.at:
            past_ms = min(to_ms, time.time_ns() // 1_000_000 - LATE_MS)
            if (due := first_pass.first_due_after_log(from_ms, past_ms, is_selected, TimetableCache())) is not None:
                gaps.append(f"the log in {directory} ends before {utc_seconds(due)}, when a schedule was due")
        if schedule is not None and not counts and not first_pass.has(is_selected):
            gaps.append(f"the log has no schedule '{schedule}' in this period")
            if first_pass.has(lambda its_job, _: its_job == schedule.lower()):
                gaps.append(f"'{schedule}' is the name of a job; for all its schedules, give --job {schedule} instead")
        parts, ends_at = first_pass.parts(job), first_pass.at
        del first_pass  # a long log is read again for each part, and only one audit fits in memory
        for part in parts:
            show(_read_part(begin_pass, part, indices).lines(from_ms, to_ms, TimetableCache()))
    except LOG_ERRORS as error:
        raise CommandError(ExitCode.DAMAGE, str(error)) from None
    for each in lost:
        if each in with_due_time and each.fails_request(from_ms or None, to_ms + 1):
            gaps.append(f"{describe_lost(each)}, and a schedule was due in that time")
        else:
            print_stderr(f"slimjobs: {describe_lost(each)}")
    words = {verdict: verdict.name.lower().replace("_", " ") for verdict in InstantOutcome}
    summary = ", ".join(f"{counts[verdict]} {word}" for verdict, word in words.items() if counts[verdict])
    if gaps:
        raise CommandError(
            ExitCode.FAILED, f"this period cannot be audited in full ({summary or 'no scheduled time is known'})", *gaps
        )
    start_text = f"can be audited from {utc_seconds(log.start_ms)} and " if log.start_ms else ""
    print_stderr(
        f"slimjobs: {summary or 'nothing was due'} in this period; the log {start_text}ends at {utc_seconds(ends_at)}"
    )
    if any(counts[verdict] for verdict in FAILING_VERDICTS):
        raise CommandError(ExitCode.FAILED)


def _lost_periods(log: Replayer | ArchiveReplayer, period: tuple[int, int]) -> list[LostPeriod]:
    """The log has the times of these periods as skipped, although the former cluster may have run them."""
    restarts = log.restarts()
    first_start = first_founding(restarts) if log.has_first_start else None
    return lost_periods(restarts, first_start, period, log.last_event_before)


@contextmanager
def _open(directory: LogLocation, period: tuple[int, int]) -> Iterator[_BeginPass]:
    if isinstance(directory, ArchiveLocation):
        with open_archive(directory) as view:
            yield ArchiveReplayer(view, period).rewound
    else:
        yield lambda: open_replayer(directory, with_runs=False)


def _first_pass(begin_pass: _BeginPass) -> tuple[Replayer | ArchiveReplayer, ScheduleAudit, tuple[Index, Index]]:
    """The replayed log, the audit of this pass, and the first and last index of the pass."""
    log = begin_pass()
    result, begin = ScheduleAudit(log.state.schedules, limit=MAX_FIRES_PER_PASS, level=log.state.level), log.state.index
    for record in log:
        result.read(record)
    return log, result, (begin, log.state.index)


def _read_part(begin_pass: _BeginPass, part: set[int], indices: tuple[Index, Index]) -> ScheduleAudit:
    log = begin_pass()
    if log.state.index != indices[0]:
        raise LogCompacted
    result = ScheduleAudit(log.state.schedules, part, level=log.state.level)
    for record in log:
        if log.state.index > indices[1]:
            break
        result.read(record)
    return result


def _format_json(line: AuditLine) -> str:
    fields = {
        "Schedule": schedule_id_text(line.schedule),
        "Job": line.job,
        "Instant": line.instant,
        "Until": line.until,
        "Count": line.count,
        "Verdict": line.outcome,
        "LateMilliseconds": line.late_ms,
        "Reason": line.reason,
        "Detail": line.detail,
        "Id": run_id_text(line.run) if line.run else "",
        "Partial": line.partial,
    }
    return json.dumps(fields)


def _format_text(line: AuditLine) -> str:
    name = f"{line.job}/{schedule_id_text(line.schedule)}"
    when = (
        utc_seconds(line.instant)
        if line.count == 1
        else f"{utc_seconds(line.instant)} to {utc_seconds(line.until)} ({line.count})"
    )
    suffix = f" run {run_id_text(line.run)}, {line.late_ms} ms late" if line.run else ""
    suffix = f", {line.detail}" if line.detail else suffix
    suffix += " (partial)" if line.partial else ""
    return f"{when} {name} {line.outcome}{f': {line.reason}' if line.reason else ''}{suffix}"
