"""Warnings about a job with `CatchUpSeconds` whose missing times would not be made up as its author expects.

For example, `CatchUpSeconds: 7` is meant as a week, but lets no daily report start after an outage.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from slimjobs.core.configuration.cron import CronExpression, parse_cron
from slimjobs.core.configuration.cron.gaps import shortest_gap_seconds, times_within
from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.names import DEFAULT
from slimjobs.core.configuration.severity import InputWarning, strict_warning
from slimjobs.core.job_context import SCHEDULED_AT_VARIABLE, SCHEDULED_DATE_VARIABLE
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, Plan
from slimjobs.projections.runs.effective import effective
from slimjobs.projections.work.owed import MAX_ENTRIES, MAX_ENTRIES_PER_SCHEDULE

_DATE_CALL: Final = re.compile(r"(?:\$\(|`) *(?:TZ=\S{1,40} )?(?:/usr)?(?:/bin/)?date ([^)`]{1,200})[)`](?!\.log)")
_PRINTS_DAY: Final = re.compile(r"%[-_0^]?[aAbBdDeFjmuUVwWx]|(?:-u?I|--iso-8601|--rfc-3339)(?:=?date)?(?!\S)")
_IS_NOT_TODAY: Final = re.compile(r"%[-_0]?[cMNrRsSTX]|\$|(?<!\S)(?:-r|--reference)")
"""A timestamp, or the date of a variable or a file."""


def catch_up_advice(configuration: Configuration) -> Iterator[InputWarning]:
    """The warnings about all jobs and their declared schedules. They may repeat."""
    for name, job in configuration.definitions.items():
        if not configuration.schedules.get(name):  # a schedule's arguments may replace the job's
            yield from _clock_warnings(name, job)
    times = 0
    for name, schedules in configuration.schedules.items():
        job = configuration.definitions.get(name) or configuration.definitions[DEFAULT]
        if job.catch_up_seconds is None:
            continue
        for schedule in schedules:
            plan = schedule.plan("UTC")
            yield from _schedule_warnings(name, job, plan, schedule.expression)
            times += min(times_within(schedule.expression, _window(job, plan)), MAX_ENTRIES_PER_SCHEDULE)
    if times > MAX_ENTRIES:
        yield InputWarning(
            f"the windows of CatchUpSeconds hold about {times:,} scheduled times together, but only {MAX_ENTRIES:,} "
            "missing ones can be listed, and older ones are not made up; use shorter windows"
        )


def catch_up_warnings(name: str, job: Definition, plan: Plan) -> Iterator[InputWarning]:
    """The warnings about a schedule that a caller adds."""
    if job.catch_up_seconds is not None:
        yield from _schedule_warnings(name, job, plan, parse_cron(plan.expression))


def _schedule_warnings(name: str, job: Definition, plan: Plan, expression: CronExpression) -> Iterator[InputWarning]:
    if plan.concurrency is ConcurrencyPolicy.REPLACE:
        yield strict_warning(
            f"{name}: CatchUpSeconds does not apply to a schedule with ConcurrencyPolicy Replace, which drops times; "
            "to get every time done, one after another, use Forbid"
        )
        return
    yield from _clock_warnings(name, effective(job, plan.overrides))
    window = _window(job, plan)
    interval = shortest_gap_seconds(expression)
    if window < interval:
        yield InputWarning(
            f"{name}: CatchUpSeconds is {job.catch_up_seconds}, but its scheduled times are at least {interval} s "
            "apart, so a missed time may be too old before the next is due; the unit is seconds, and a week is 604800"
        )
    elif times_within(expression, window) > MAX_ENTRIES_PER_SCHEDULE:
        yield InputWarning(
            f"{name}: CatchUpSeconds covers more than the {MAX_ENTRIES_PER_SCHEDULE:,} missing times that a schedule "
            "can list, and older ones are not made up; use a shorter window, or a less frequent schedule"
        )


def _window(job: Definition, plan: Plan) -> int:
    return max(job.catch_up_seconds or 0, plan.starting_deadline_seconds)


def _clock_warnings(name: str, job: Definition) -> Iterator[InputWarning]:
    """A command that mentions a scheduled time probably uses `date` only for runs that are started by hand."""
    script = " ".join((*job.command, *job.args))
    if job.catch_up_seconds is None or SCHEDULED_DATE_VARIABLE in script or SCHEDULED_AT_VARIABLE in script:
        return
    if any(_PRINTS_DAY.search(call) and not _IS_NOT_TODAY.search(call) for call in _DATE_CALL.findall(script)):
        yield InputWarning(
            f"{name}: its command takes the day from 'date', so every time that CatchUpSeconds makes up would do "
            f"today's work; use ${SCHEDULED_DATE_VARIABLE}"
        )
