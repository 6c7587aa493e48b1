"""The notice of an outage (see `work.outages`). It tells in one sentence what many faults, or none, tell in parts:

    The service was down at least from 02:15 to 04:01, so 22 scheduled times were skipped: poll (21), dump (1)

The poll's next run has settled its times within a second, so without this notice nobody would learn of them. Once
no work of that period is missing, the listed notice says so.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import date, datetime
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import access
from slimjobs.core.decide.schedules.catch_up import MAX_GAP_MS
from slimjobs.core.machine.attention.missing_work import MissingWork
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.utc import DAY_MS, utc_offset_seconds
from slimjobs.projections.state import State
from slimjobs.projections.work.outages import Outage

MAX_NAMED_JOBS: Final = 10


def recent_outages(state: State, viewer: Rights, now_ms: int, budget: StepBudget) -> Steps[list[AttentionEntry]]:
    """The entries of the last day's outages, the latest first."""
    entries = []
    for outage in [each for each in reversed(state.outages) if each.is_worth_notice and each.is_recent(now_ms)]:
        entry = outage_entry(state, outage, viewer)
        if entry is None:
            continue
        # An external caller does not see all missing work, not even of a public job.
        if viewer.has_role and not (yield from _has_missing_work(outage, MissingWork(state, viewer, budget))):
            entry = replace(entry, text=f"{entry.text}. That work has since been done or given up", is_resolved=True)
        entries.append(entry)
    return entries


def _has_missing_work(outage: Outage, work: MissingWork) -> Steps[bool]:
    """Work that is paused or under way counts. So does work that is only counted, since its times are unknown."""
    for job in work.jobs():
        if job not in outage.skipped and not outage.of_other_jobs:
            continue
        summary = yield from work.summary(job)
        if summary.counted or summary.paused_counted:
            return True
        for item in work.items(job) if summary.of_schedules or summary.paused else ():
            if item is None:
                yield
            elif item.schedule is not None and item.since <= outage.until and outage.since <= (item.instant or 0):
                return True
    return False


def outage_entry(state: State, outage: Outage, viewer: Rights) -> AttentionEntry | None:
    """It names and counts only the jobs that the viewer may read. None if there is no such job."""
    counts = {job: outage.skipped[job] for job in access.usable_jobs(state, viewer, Right.READ, outage.skipped)}
    if not counts:
        return None
    of_other_jobs = outage.of_other_jobs if viewer.sees_all_jobs else 0
    total = sum(skipped for skipped, _ in counts.values()) + of_other_jobs
    named = sorted(counts, key=lambda job: (-counts[job][0], job))[:MAX_NAMED_JOBS]
    parts = [_job_text(job, *counts[job]) for job in named]
    unnamed = total - sum(counts[job][0] for job in named)
    if unnamed:
        parts.append(f"other jobs ({unnamed})")

    text = (
        f"The service was down at least from {utc_offset_seconds(outage.since)} to {utc_offset_seconds(outage.until)}"
    )
    if outage.until - outage.since > MAX_GAP_MS:
        text += " (or its clock was wrong)"
    text += f", so {total} scheduled {'time was' if total == 1 else 'times were'} skipped: {', '.join(parts)}"
    remedy = _remedy(outage, counts) if viewer.has_role else ""
    return AttentionEntry(AttentionKind.OUTAGE, AttentionSeverity.NOTICE, text, remedy, at=outage.until)


def _job_text(job: str, skipped: int, waiting: int) -> str:
    if not waiting:
        return f"{job} ({skipped})"
    if waiting == skipped:
        return f"{job} ({skipped}, which slimjobs makes up)"
    return f"{job} ({skipped}, of which slimjobs makes up {waiting})"


def _remedy(outage: Outage, counts: Mapping[str, tuple[int, int]]) -> str:
    jobs = [job for job, (skipped, waiting) in counts.items() if waiting < skipped]
    if not jobs:
        return ""
    ends = outage.since, outage.last_skipped
    days = [day for zone in outage.zones for instant in ends for day in _possible_days(instant, zone)]
    command = f"slimjobs schedule run --from {min(days)} --to {max(days)} {jobs[0] if len(jobs) == 1 else 'JOB'}"
    return f"if a job needs a run for each skipped time: {command}"


def _possible_days(instant: int, zone: str) -> list[date]:
    """The day of this time in the zone, or the days that it can have if this node lacks the zone."""
    try:
        return [datetime.fromtimestamp(instant // 1000, ZoneInfo(zone)).date()]
    except ZoneInfoNotFoundError:
        return _possible_days(instant - DAY_MS, "UTC") + _possible_days(instant + DAY_MS, "UTC")
