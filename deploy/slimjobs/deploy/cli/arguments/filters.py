"""The options that select runs or changes, for the commands that list them and for those that act on them."""

from __future__ import annotations

import re
import sys
from collections.abc import Mapping
from datetime import date
from typing import Final, NamedTuple, TypedDict

import click

from slimjobs.client import RunFilters
from slimjobs.client.arguments import run_query
from slimjobs.client.gaps import start_of_day
from slimjobs.client.schedule_arguments import check_alias
from slimjobs.deploy.cli.arguments.options import (
    RUN_ID,
    DayParameter,
    IdMissing,
    TimeParameter,
    combine_options,
    read_parameters,
    refuse_job_name,
)
from slimjobs.deploy.cli.client import print_warning
lazy from slimjobs.core.failure_words import run_reason_for

NO_END: Final = sys.maxsize
STATUSES: Final = ("Queued", "Pending", "Running", "ImagePullBackOff", "Succeeded", "Failed", "Deleted")
TIMES: Final = (
    "A TIME is a duration before now (30m, 12h, 7d), an ISO 8601 time (2026-03-01, 2026-03-01T02:00+01:00; UTC without "
    "an offset), or Unix ms."
)
PATTERNS: Final = (
    "A PATTERN is a job's name with * for any characters, as in 'billing-*'. Quote it, and join several with commas. "
    "One that matches no job is an error."
)


class HistoryFilter(NamedTuple):
    """The filters of `GET /runs` and `GET /changes`. Times are Unix ms."""

    job: str | None = None
    since: int | None = None
    until: int | None = None
    caller: str | None = None
    statuses: tuple[str, ...] = ()
    reason: str | None = None
    schedule: str | None = None
    text: str | None = None
    active_at: int | None = None
    kind: str | None = None
    concurrency_key: str | None = None
    group: str | None = None
    parameter_values: Mapping[str, str] | None = None
    day: date | None = None
    jobs: str | None = None
    """Patterns, with commas between them."""

    @property
    def start(self) -> int | None:
        """The time from which the history must be complete. A day's run may be made up or retried at any later time."""
        return max((at for at in (self.since, start_of_day(self.day)) if at is not None), default=None)

    def checked(self) -> HistoryFilter:
        """Validate the filter and return it. Raises `click.UsageError`."""
        if self.since is not None and self.until is not None and self.since >= self.until:
            raise click.UsageError("--since must be earlier than --until.")
        if "" in self:  # it usually comes from an unset shell variable
            raise click.UsageError("A filter must not be empty.")
        texts = (*self, *map("=".join, (self.parameter_values or {}).items()))
        if any(isinstance(value, str) and re.search("[\ud800-\udfff]", value) for value in texts):
            raise click.UsageError("A filter is not valid UTF-8.")
        return self

    def period(self) -> tuple[int, int]:
        """The start of the requested period, and its exclusive end. Without limits, these are 0 and `NO_END`."""
        if self.active_at is not None:
            return self.active_at, self.active_at + 1
        return self.start or 0, self.until or NO_END

    def for_client(self) -> RunFilters:
        return RunFilters(
            job=self.job,
            since=self.since,
            until=self.until,
            caller=self.caller,
            status=self.statuses or None,
            reason=self.reason,
            schedule=self.schedule,
            search=self.text,
            group=self.group,
            concurrency_key=self.concurrency_key,
            active_at=self.active_at,
            parameters=self.parameter_values,
            day=self.day,
            jobs=self.jobs,
        )

    def parameters(self) -> dict[str, object]:
        return {**run_query(self.for_client()), "kind": self.kind}


class RunOptions(TypedDict):
    """The values of `run_options` and `period_options`, and of the command's own `job` and `failed`."""

    job: str | None
    failed: bool
    statuses: tuple[str, ...]
    reason: str | None
    schedule: str | None
    search: str | None
    active_at: int | None
    since: int | None
    until: int | None
    caller: str | None
    concurrency_key: str | None
    group: str | None
    parameters: dict[str, str]
    day: date | None


def run_filter(options: RunOptions) -> HistoryFilter:
    """The filter that these options give. Raises `click.UsageError` or `IdMissing`."""
    if options["failed"] and options["statuses"]:
        raise click.UsageError("Give only one of --failed and --status.")
    refuse_job_name(options["group"], "--group")
    job, schedule = job_and_schedule(options["job"], options["schedule"])
    return HistoryFilter(
        job=job,
        since=options["since"],
        until=options["until"],
        caller=options["caller"],
        statuses=("Failed",) if options["failed"] else options["statuses"],
        reason=options["reason"],
        schedule=schedule,
        text=options["search"],
        group=options["group"] and options["group"].rpartition("/")[2],
        concurrency_key=options["concurrency_key"],
        active_at=options["active_at"],
        parameter_values=options["parameters"] or None,
        day=options["day"],
    ).checked()


def is_pattern(name: str | None) -> bool:
    """Whether the argument selects jobs by patterns, and not one job by its name."""
    return name is not None and ("*" in name or "," in name)


def with_patterns(where: HistoryFilter) -> HistoryFilter:
    """The filter of a command that takes patterns in place of a job's name. Raises `click.UsageError`."""
    if not is_pattern(where.job):
        return where
    if where.schedule is not None and not RUN_ID.fullmatch(where.schedule):
        raise click.UsageError("An alias belongs to one job, so --schedule needs that job's name, not a pattern.")
    return where._replace(job=None, jobs=where.job)


def job_and_schedule(job: str | None, text: str | None) -> tuple[str | None, str | None]:
    """The filters for the value of --schedule. An alias belongs to one job, which `NAME/ALIAS` may name."""
    if text is None:
        return job, None
    name, _, schedule = text.rpartition("/")
    if not schedule or RUN_ID.fullmatch(schedule):
        return job, schedule
    if name:
        check_alias(text.partition("/")[2])
    if not name and job is None:
        problem = f"{schedule!r} is not a schedule id, and an alias needs its job (--schedule NAME/ALIAS)"
        raise IdMissing(text, problem, "schedule list")
    if name and job is not None and name.lower() != job.lower():
        raise click.UsageError(f"--schedule names the job {name!r}, but the runs of {job!r} are selected.")
    return name or job, schedule


def _note_words(context: click.Context, _option: click.Parameter, reason: str | None) -> str | None:
    """Commands show causes in plain words. Somebody who copies those into --reason would find no run."""
    if reason and not context.resilient_parsing and (name := run_reason_for(reason)):
        print_warning(f"--reason takes the service's names; '{reason}' is among the runs of --reason {name}")
    return reason


parameter_filter_option: Final = click.option(
    "--param",
    "parameters",
    multiple=True,
    metavar="NAME=VALUE",
    callback=read_parameters,
    help="Only if this parameter has exactly this value. May be repeated for other names.",
)
"""The exact filter of runs and schedules. The command gets `parameters`, a dictionary that is empty without it."""

day_option: Final = click.option(
    "--day",
    type=DayParameter(),
    metavar="DATE",
    help="Only runs that were scheduled for this day in their schedule's zone, such as 2026-03-01.",
)


run_options: Final = combine_options(
    day_option,
    click.option(
        "--status",
        "statuses",
        multiple=True,
        type=click.Choice(STATUSES, case_sensitive=False),
        metavar="STATUS",
        help=f"Only runs with this status: {', '.join(STATUSES)}. May be repeated.",
    ),
    click.option(
        "--reason", callback=_note_words, help="Only runs with this reason, such as Cancelled or DeadlineExceeded."
    ),
    click.option(
        "--schedule", metavar="[NAME/]ID", help="Only runs of this schedule. An alias in place of ID needs the job."
    ),
    click.option("--group", metavar="[NAME/]ID", help="Only the items of this group."),
    parameter_filter_option,
    click.option("--search", "-q", help="Only runs with this text anywhere in their arguments or parameters."),
    click.option("--concurrency-key", metavar="KEY", help="Only runs with this concurrency key."),
    click.option("--active-at", type=TimeParameter(), help="Only runs that were running at this time."),
)
"""The filters that only runs have."""


period_options: Final = combine_options(
    click.option("--since", "--from", "since", type=TimeParameter(), help="Start of the period."),
    click.option("--until", "--to", "until", type=TimeParameter(), help="End of the period, exclusive."),
    click.option("--caller", help="Only by this user, pod, service account, address or kind of caller."),
)
"""The filters that runs and changes have."""
