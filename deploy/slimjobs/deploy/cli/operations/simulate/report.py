"""The output of `slimjobs simulate`."""

from __future__ import annotations

import enum
import shutil
from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

from slimjobs.deploy.cli.printing.tables import duration_text, print_line, print_table, truncate
from slimjobs.deploy.simulation import forecast
from slimjobs.deploy.simulation.findings import Finding, FindingKind
from slimjobs.deploy.simulation.messages import Behaviour
from slimjobs.eventlog.utc import utc_seconds

_FINDINGS: Final = {
    FindingKind.SKIPPED_INSTANT: "skipped an instant",
    FindingKind.TIMED_OUT: "timed out",
    FindingKind.WORK_LATE: "missed its deadline",
    FindingKind.OVERDUE: "became overdue",
    FindingKind.DROPPED_FOLLOW_UP: "was dropped as a follow-up",
    FindingKind.GROWING_QUEUE: "has a queue that only grows",
    FindingKind.REPLACED_RUN: "had an unfinished run replaced",
}

_ROUND_STEP_MINUTES: Final = (1, 2, 5, 10, 15, 20, 30, 60, 120, 180, 240, 360, 480, 720, 1440)


class DurationSource(enum.StrEnum):
    GIVEN = "Given"
    HISTORY = "History"
    ASSUMED = "Assumed"


class UsedDuration(msgspec.Struct, frozen=True, rename="pascal"):
    """The range from which the durations of a job's attempts were drawn."""

    min_milliseconds: int = Behaviour().min_ms
    max_milliseconds: int = Behaviour().max_ms
    source: DurationSource = DurationSource.ASSUMED


class SimulationReport(msgspec.Struct, frozen=True, rename="pascal"):
    """The JSON. It describes the last of the seeds that were tried. `durations` has the jobs that had attempts."""

    from_ms: int = msgspec.field(name="From")
    to_ms: int = msgspec.field(name="To")
    seed: int
    seeds_tried: int
    findings: list[Finding]
    durations: dict[str, UsedDuration]
    failing: tuple[str, ...]
    jobs: list[forecast.JobForecast]
    pools: list[forecast.PoolForecast]


def report_of(
    result: forecast.Forecast,
    period: range,
    durations: Mapping[str, UsedDuration],
    failing: tuple[str, ...],
    seeds_tried: int,
) -> SimulationReport:
    return SimulationReport(
        from_ms=period.start,
        to_ms=period[-1],
        seed=result.seed,
        seeds_tried=seeds_tried,
        findings=result.findings,
        durations={each.job: durations[each.job] for each in result.jobs if each.attempts},
        failing=failing,
        jobs=result.jobs,
        pools=result.pools,
    )


def timeline_steps(jobs: Iterable[str], period_ms: int) -> int:
    """How many steps fit beside the names. Steps of a round length are preferred, since schedules then look regular."""
    room = _columns() - _name_width(jobs) - 2
    counts = (divmod(period_ms, minutes * 60_000) for minutes in _ROUND_STEP_MINUTES)
    return next((count for count, rest in counts if not rest and room // 3 <= count <= room), room)


def _columns() -> int:
    return max(20, shutil.get_terminal_size().columns)


def _name_width(jobs: Iterable[str]) -> int:
    return min(max(map(len, jobs)), _columns() // 3)


def print_headline(report: SimulationReport, result: forecast.Forecast) -> None:
    none = "No findings" if report.seeds_tried == 1 else f"No findings with {report.seeds_tried} seeds"
    if report.findings:
        print_line(f"Findings with seed {report.seed}:")
    elif result.is_conclusive:
        print_line(f"{none}.")
    else:
        print_line(f"{none}, but the period is too short to tell whether all work gets done.")


def print_report(report: SimulationReport) -> None:
    for finding in report.findings:
        print_line(f"- {_finding_text(finding)}")
    print_line("")
    print_line(f"From {utc_seconds(report.from_ms)} to {utc_seconds(report.to_ms)}, seed {report.seed}")
    header = ("Job", "Takes", "Runs", "Succeeded", "Failed", "Longest wait", "Waited for")
    rows = (_job_cells(each, report) for each in report.jobs)
    if print_table(header, rows, "No schedule is due in this period.", optional_last=True):
        pools = ((each.name, str(each.slots or "no limit"), str(each.peak)) for each in report.pools)
        print_table(("Pool", "Slots", "Peak"), pools, "")
        _print_timeline(report)


def _finding_text(finding: Finding) -> str:
    if finding.kind is FindingKind.UNKNOWN_DURATION:
        return f"{finding.job} has a deadline that cannot be judged ({finding.detail})"
    when = f"{finding.count} times, first at" if finding.count > 1 else "at"
    when = "from" if finding.kind is FindingKind.GROWING_QUEUE else when
    return f"{finding.job} {_FINDINGS[finding.kind]} {when} {utc_seconds(finding.first_at)} ({finding.detail})"


def _job_cells(job: forecast.JobForecast, report: SimulationReport) -> tuple[str, ...]:
    takes, waits = "", job.figures.wait_milliseconds
    if (used := report.durations.get(job.job)) is not None:
        takes = "..".join(map(duration_text, sorted({used.min_milliseconds, used.max_milliseconds})))
        takes += "" if used.source is DurationSource.GIVEN else f" ({used.source.lower()})"
        takes += ", fails" if job.job in report.failing else ""
    longest = duration_text(waits.worst) if waits is not None and waits.worst else "none"
    cause = "" if job.longest_wait is None else job.longest_wait.detail
    return job.job, takes, str(job.runs), str(job.succeeded), str(job.failed), longest, cause


def _print_timeline(report: SimulationReport) -> None:
    width = _name_width(each.job for each in report.jobs)
    for each in report.jobs:
        print_line(f"{truncate(each.job, width):{width}} {each.timeline}")
    step = duration_text((report.to_ms - report.from_ms) // len(report.jobs[0].timeline))
    print_line(
        f"Each column is {step}: {forecast.RUNNING} running, {forecast.WAITING} waiting, {forecast.FAILED} failed"
    )
