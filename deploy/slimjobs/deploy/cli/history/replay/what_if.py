"""`slimjobs replay --what-if`: a recorded period beside its simulation under another configuration."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Final

import click
import msgspec

from slimjobs.core.audit.what_if.comparison import WhatIfReport, compare_period
from slimjobs.core.audit.what_if.digests import accept_digests
from slimjobs.core.audit.what_if.figures import JobFigures
from slimjobs.core.decide.decision import Limits
from slimjobs.core.node.configuration.task import proposal
from slimjobs.deploy.cli.arguments.configuration import load_argument
from slimjobs.deploy.cli.arguments.options import MIN_TIME_MS, ArchiveLocation, LogLocation, load_settings
from slimjobs.deploy.cli.printing.tables import duration_text, print_line, print_table
from slimjobs.deploy.cli.sources.event_log import LOG_ERRORS, records_after, retry_if_compacted
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import progress
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.utc import utc_seconds
from slimjobs.projections.state import State
lazy from slimjobs.deploy.cli.sources.archive import archived_records_after

_HEADER: Final = ("Job", "", "Admitted", "Waiting", "Wait p50", "p95", "Worst", "Peak slots", "Refused", "Skipped")


def what_if(directory: LogLocation, file: Path, from_ms: int, to_ms: int, as_json: bool) -> None:
    """Print the comparison. `from_ms` is 0 for the beginning of the log.

    Raises `CommandError`: 2 for an invalid configuration, 1 if the log does not have the period, 4 if it is damaged.
    """
    if from_ms >= to_ms:
        raise click.UsageError("--from must be before --to.")
    settings = load_settings({}, is_node=False)
    configuration = proposal(load_argument(file), settings.job_default_time_zone)
    limits = Limits(queued_jobs=settings.max_queued_jobs, queued_bytes=settings.max_queued_bytes)

    def compare() -> WhatIfReport:
        with _open_period(directory, from_ms, to_ms) as (state, recorded):
            records, simulated = recorded, configuration
            if isinstance(directory, ArchiveLocation):
                records, simulated = accept_digests(state, recorded, configuration)
            with progress("log entries", "simulating") as report:
                return compare_period(state, records, simulated, limits, (from_ms, to_ms), report)

    try:
        result = retry_if_compacted(compare)
    except LOG_ERRORS as error:
        raise CommandError(ExitCode.DAMAGE, str(error)) from None
    except sqlite3.Error as error:
        text = f"the temporary file cannot be written: {error}; set TMPDIR to a directory with free space"
        raise CommandError(ExitCode.FAILED, text) from None
    if result.to_ms < result.from_ms:
        edge = f"ends at {utc_seconds(result.to_ms)}" if 0 < result.to_ms < from_ms else "begins later"
        raise CommandError(ExitCode.FAILED, f"the log in {directory} has nothing of this period: it {edge}")
    if as_json:
        click.echo(msgspec.json.encode(result))
        return
    print_line(f"From {utc_seconds(result.from_ms)} to {utc_seconds(result.to_ms)}")
    rows = (
        (name, side, *_cells(figures))
        for each in result.jobs
        for name, side, figures in ((each.job, "recorded", each.recorded), ("", "simulated", each.simulated))
    )
    print_table(_HEADER, rows, "No run waited or ran in this period, and no scheduled run was skipped.")
    print_line("Assumptions:")
    for assumption in result.assumptions:
        print_line(f"- {assumption}")


def _open_period(
    directory: LogLocation, from_ms: int, to_ms: int
) -> AbstractContextManager[tuple[State, Iterator[tuple[int, Record]]]]:
    """The state before the period, or the oldest one if `from_ms` is 0, and all records after it."""
    before = max(from_ms - 1, MIN_TIME_MS) if from_ms else None
    if isinstance(directory, ArchiveLocation):
        return archived_records_after(directory, before, to_ms)
    return nullcontext(records_after(directory, before))


def _cells(figures: JobFigures) -> list[str]:
    wait = figures.wait_milliseconds
    waits = ("", "", "") if wait is None else map(duration_text, (wait.p50, wait.p95, wait.worst))
    skipped = ", ".join(f"{count} {reason}" for reason, count in figures.skipped.items()) or "0"
    return [str(figures.admitted), str(figures.waiting), *waits, str(figures.peak_slots), str(figures.refused), skipped]
