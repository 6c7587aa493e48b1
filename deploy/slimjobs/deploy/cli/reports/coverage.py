"""What a list from the history covers, and every way in which it may be incomplete.

A list can lack the time before the history's start, its gaps, the time after the end of an archive or a directory, what
a restore has lost, the rows beyond a limit, and the rows that the caller may not see.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from slimjobs.deploy.cli.arguments.filters import NO_END, HistoryFilter
from slimjobs.deploy.cli.client import (
    Row,
    hidden_jobs_error,
    is_admin,
    readable_patterns,
    restriction_of,
    sees_only_own_runs,
)
from slimjobs.deploy.cli.printing.tables import local_time
from slimjobs.deploy.cli.sources.history_source import HistorySource, Listing
lazy from slimjobs.deploy.cli.reports.lost_runs import judge_lost_periods
lazy from slimjobs.deploy.cli.reports.restarts import restarts_for
lazy from slimjobs.eventlog.utc import utc_millis

_UNFINISHED: Final = ("Queued", "Pending", "Running", "ImagePullBackOff")


class ListRequest(NamedTuple):
    listing: Listing
    where: HistoryFilter
    limit: int | None
    is_export: bool
    at_ms: int
    """When the command began, before it opened its source."""


class Coverage(NamedTuple):
    notes: list[str]
    errors: list[str]
    """Why the list certainly lacks a part of what was requested."""
    summary: str = ""
    """The last line of an export, without its count."""


def coverage_of(source: HistorySource, request: ListRequest, count: int, *, is_capped: bool) -> Coverage:
    """The coverage of the list that was just read. `is_capped`: a table has stopped at its default length."""
    where, missing, ends_at = request.where, source.missing_periods(), source.ends_at
    first, last = where.period()
    notes, errors = list[str](), list[str]()
    affected = _with_partial_runs(source, request)
    source.limit_gap_warnings(*affected)
    gaps = source.gaps_touching(*affected)
    if _overlaps_gap(missing, where):
        errors.append(f"{_describe_gaps(source, gaps)}, so it does not cover the requested period")
    elif gaps and (source.partial or source.gaps or not is_capped):
        notes.append(_describe_gaps(source, gaps))
    if ends_at is not None and ends_at + 1 < last:
        due = _first_missing_instant(source, request, ends_at)
        (notes if due is None else errors).append(_describe_end(source, ends_at, first, due))
    elif ends_at and (where.statuses or where.reason) and (unfinished := _unfinished_runs(source, where, ends_at)):
        runs = "1 run" if unfinished == 1 else f"{unfinished} runs"
        notes.append(f"the outcome of {runs} of this period is unknown: {source.describe_end()}")
    hidden_jobs = hidden_jobs_error(source.viewer()) if where.job is None else ""
    if hidden_jobs:
        errors.append(hidden_jobs)

    is_look_at_newest = count and not request.is_export and (first, last) == (0, NO_END)
    if is_look_at_newest:
        return Coverage(notes, errors)
    restarts = restarts_for(source, first, last)
    if restarts.failure:
        notes.append(restarts.failure)
    has_fixed_period = first > 0 and last != NO_END
    if has_fixed_period:
        notes += restarts.founding_notes()
    lost_notes, lost_errors = judge_lost_periods(source, restarts.lost, where)
    notes += lost_notes
    errors += lost_errors
    if count == request.limit:
        notes.append(f"the list stops at --limit {count}, so older {request.listing} may be missing")
    viewer = source.viewer()
    sees_restarts = viewer is not None and is_admin(viewer)
    if has_fixed_period and not sees_restarts:
        notes.append("only administrators see whether the service first started or was recovered in this period")
    notes += _role_notes(viewer, request, count)

    missing = [*missing, *((each.first, each.last) for each in restarts.lost)]
    periods = _without(missing, max(first, restarts.founded_at or 0), last if ends_at is None else min(last, ends_at))
    covered = _describe_periods(periods, request.at_ms if ends_at is None else NO_END)
    if periods and count == request.limit:
        covered = f"only the newest {count} {covered}"
    if periods and not sees_restarts:
        covered += ", unless the service first started or was recovered since"
    return Coverage(notes, errors, _summary(source, request, covered))


def _summary(source: HistorySource, request: ListRequest, covered: str) -> str:
    facts = {
        "filters": shlex.join(_filter_words(request)) or "none",
        "covers": covered,
        "source": f"{source.kind} {source.location}",
        "signatures": source.signatures,
        "caller sees": _describe_view(source.viewer(), request.listing),
    }
    return "; ".join(f"{name}: {text}" for name, text in facts.items())


def _overlaps_gap(missing: Sequence[tuple[int, int]], where: HistoryFilter) -> bool:
    """Whether the history lacks a part of the requested period.

    Without a start, only `active_at` and the last moment before `until` are checked.
    """
    since, until = where.start, where.until
    moments = [at for at in (where.active_at, until and until - 1) if at is not None]
    return any(
        any(first <= at < last for at in moments)
        or (since is not None and since < last and (until is None or first < until))
        for first, last in missing
    )


def _with_partial_runs(source: HistorySource, request: ListRequest) -> tuple[int, int]:
    """The requested period, extended to the gaps that its runs reach into.

    A run that began in an earlier gap lacks its caller, and one that ended in a later gap lacks its outcome. So a
    filter may miss them. Such a run is unfinished at the start or at the end of the period.
    """
    first, last = request.where.period()
    if request.listing != "runs" or not (source.gaps or source.partial):
        return first, last

    def partial_runs_at(at: int) -> list[Row]:
        where = HistoryFilter(job=request.where.job, jobs=request.where.jobs, since=at, until=at + 1)
        return [run for run in source.rows("runs", where, None) if run["Partial"] or run["Reason"] == "OutcomeUnknown"]

    earlier_ends = [end for _, end in source.missing_periods() if end <= first]
    later_starts = [start for start, _ in source.missing_periods() if start >= last]
    runs_at_start = partial_runs_at(first) if earlier_ends else []
    runs_at_end = partial_runs_at(last - 1) if later_starts else []
    if runs_at_start:
        first = min(max(earlier_ends) - 1, *(run["InQueueTimestamp"] for run in runs_at_start))
    if runs_at_end:
        last = max(min(later_starts), *(run["FinishTimestamp"] for run in runs_at_end)) + 1
    return first, last


def _describe_gaps(source: HistorySource, gaps: Sequence[tuple[int, int]]) -> str:
    text = f"the history {source.describe_extent(gaps)}"
    if source.partial:
        text += " (it is partial: runs triggered before then may be missing or lack details)"
    return text


def _first_missing_instant(source: HistorySource, request: ListRequest, ends_at: int) -> int | None:
    """The first time in the period, and after the source's end, at which a schedule was due.

    A quiet service writes nothing, so only such a time shows that events are missing. As in `schedule audit`, a period
    without an end lasts as long as the source. Otherwise an archiver that is a minute behind would fail it.
    """
    first, last = request.where.period()
    if last == NO_END and first <= ends_at:
        return None
    # With --active-at alone, a run that was due earlier may still have been running.
    return source.first_due(max(request.where.start or 0, ends_at + 1), last - 1, request.at_ms)


def _describe_end(source: HistorySource, ends_at: int, first: int, due: int | None) -> str:
    if 0 < ends_at < first:
        text = f"the log ends at {_local(ends_at)}, before the requested period"
    else:
        text = source.describe_end()
    return text if due is None else f"{text}, but a schedule was due at {_local(due)}"


def _unfinished_runs(source: HistorySource, where: HistoryFilter, ends_at: int) -> int:
    """How many runs of the period had not ended at the source's end. A filter by outcome may match them later."""
    at_end = HistoryFilter(job=where.job, schedule=where.schedule, day=where.day, since=ends_at, statuses=_UNFINISHED)
    runs = source.rows("runs", at_end._replace(jobs=where.jobs), None)
    return sum(run["InQueueTimestamp"] < where.period()[1] for run in runs)


def _role_notes(viewer: Row | None, request: ListRequest, count: int) -> Iterator[str]:
    if viewer is None or is_admin(viewer):
        return
    where = request.where
    # A request that names a job outside the caller's role is refused.
    sees_named_job = (
        where.job is not None and viewer.get("Role") not in (None, "backup") and not sees_only_own_runs(viewer)
    )
    is_error = where.job is None and hidden_jobs_error(viewer)
    if (restriction := restriction_of(viewer)) and not (is_error or (count and sees_named_job)):
        yield restriction
    if request.listing == "changes" and where.job is None and where.kind in (None, "Pool", "Member", "Cluster"):
        yield "only administrators see the changes of pools, nodes and the cluster"
    if count and request.is_export:
        yield "the callers are hidden; only administrators see them"


def _describe_view(viewer: Row | None, listing: Listing) -> str:
    if viewer is None:
        return "unknown, since GET /whoami failed"
    if is_admin(viewer):
        return "all jobs"
    if not viewer["Internal"] or viewer["Role"] == "backup":  # with that role, an address counts as external here
        return "only public jobs"
    if sees_only_own_runs(viewer):
        return "only its own runs" if listing == "runs" else "only public jobs"
    patterns = readable_patterns(viewer)
    return f"only the jobs {' '.join(patterns)}" if patterns else "all jobs"


def _without(missing: Sequence[tuple[int, int]], first: int, last: int) -> list[tuple[int, int]]:
    """The parts of a period that are in none of the missing ones."""
    parts = []
    for gap_first, gap_last in sorted(missing):
        parts.append((first, min(last, gap_first)))
        first = max(first, gap_last)
    return [(start, end) for start, end in (*parts, (first, last)) if start < end]


def _describe_periods(periods: Sequence[tuple[int, int]], now_ms: int) -> str:
    texts = []
    for first, last in periods:
        start = _utc(first) if first else "the service's first start"
        end = f"now ({_utc(now_ms)})" if last > now_ms else _utc(last)
        texts.append(f"from {start} to {end}")
    return " and ".join(texts) or "no part of the period"


def _filter_words(request: ListRequest) -> Iterator[str]:
    """The arguments that select the same rows. Relative times are resolved."""
    where = request.where
    times = {"since": where.since, "until": where.until, "active-at": where.active_at}
    options: list[tuple[str, object]] = [
        *(("status", status) for status in where.statuses),
        *((name, _utc(at)) for name, at in times.items() if at is not None),
        ("day", where.day),
        ("caller", where.caller),
        ("kind", where.kind),
        ("reason", where.reason),
        ("schedule", where.schedule),
        ("group", where.group),
        ("search", where.text),
        ("concurrency-key", where.concurrency_key),
        *(("param", f"{name}={value}") for name, value in (where.parameter_values or {}).items()),
        ("limit", request.limit),
    ]
    yield from filter(None, (where.job, where.jobs))
    for name, value in options:
        if value is not None:
            yield from (f"--{name}", str(value))


def _local(at_ms: int) -> str:
    return local_time(at_ms, dated=True)


def _utc(at_ms: int) -> str:
    return utc_millis(at_ms).replace(".000Z", "Z")
