"""Advice on a `DoneBy` that a job's schedule or timeout contradicts. Only `slimjobs check` gives it.

For example, `DoneBy: "06:00"` for a schedule at 06:30 means tomorrow, so a run may hang all day without an alert.

A timeout that ends after the deadline is no contradiction by itself: the alert comes first, and the run goes on. Nor is
a deadline that lies beyond the schedule's next time, unless that time replaces the run.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from slimjobs.core.configuration.cron.gaps import longest_gap_seconds, times_of_day
from slimjobs.core.configuration.cron.instants import DAY_SECONDS
from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.document.schedules import DeclaredSchedule
from slimjobs.core.configuration.fields.done_by import duration_ms, time_of_day
from slimjobs.core.configuration.names import DEFAULT
from slimjobs.core.configuration.severity import InputWarning
from slimjobs.core.visible_text import visible
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy
from slimjobs.projections.runs.effective import effective

LIKELY_TODAY_SECONDS: Final = 2 * 3600
"""A time of day that is at most so long before a scheduled time was probably not meant for the next day."""


def done_by_advice(configuration: Configuration) -> Iterator[InputWarning]:
    """The advice for all jobs, also for those that a schedule starts only as follow-ups or items."""
    return map(InputWarning, dict.fromkeys(_advice(configuration)))


def _advice(configuration: Configuration) -> Iterator[str]:
    jobs = configuration.definitions
    if not any(job.done_by for job in jobs.values()):
        return
    for name, job in jobs.items():
        if job.done_by is not None and (duration := duration_ms(job.done_by)) is not None:
            yield from _try_comes_too_late(name, job, duration // 1000)
    for scheduled, schedules in configuration.schedules.items():
        own = jobs.get(scheduled) or jobs[DEFAULT]
        later = _later_jobs(jobs, own)
        for schedule in schedules:
            yield from _replaced_before_deadline(scheduled, own, schedule)
            for name, job in {**later, scheduled: effective(own, schedule.overrides)}.items():
                if job.done_by is not None:
                    whose = "its schedule" if name == scheduled else f"{scheduled}'s schedule"
                    yield from _means_tomorrow(name, job.done_by, whose, schedule)
                    yield from _try_comes_too_late(name, job, max(_seconds_allowed(job.done_by, schedule)))


def _later_jobs(jobs: Mapping[str, Definition], first: Definition) -> dict[str, Definition]:
    """The follow-ups and items of a job, and theirs. Their deadlines count from its scheduled time."""
    found: dict[str, Definition] = {}
    parents = [first]
    for parent in parents:
        for name in (*parent.on_success, *parent.on_failure, *parent.group_of):
            if name in jobs and name not in found:
                found[name] = jobs[name]
                parents.append(jobs[name])
    return found


def _seconds_allowed(done_by: str, schedule: DeclaredSchedule) -> Sequence[int]:
    """For each of the schedule's times of a day, how much later its deadline is. Clock changes are ignored."""
    duration = duration_ms(done_by)
    if duration is not None:
        return [duration // 1000]
    at = time_of_day(done_by)
    deadline = 3600 * at.hour + 60 * at.minute
    return [(deadline - due) % DAY_SECONDS or DAY_SECONDS for due in times_of_day(schedule.expression)]


def _means_tomorrow(name: str, done_by: str, whose: str, schedule: DeclaredSchedule) -> Iterator[str]:
    longest = max(_seconds_allowed(done_by, schedule))
    if duration_ms(done_by) is None and longest >= DAY_SECONDS - LIKELY_TODAY_SECONDS:
        at = time_of_day(done_by)
        hour, minute = divmod((60 * at.hour + at.minute - longest // 60) % (24 * 60), 60)
        yield (
            f"{name}: {whose} '{visible(schedule.expression.text)}' is due at {hour:02}:{minute:02}, so DoneBy means "
            f"{done_by} on the next day; use a later time of day, or a duration such as 30m or 23h"
        )


def _replaced_before_deadline(name: str, job: Definition, schedule: DeclaredSchedule) -> Iterator[str]:
    if job.done_by is None or schedule.concurrency_policy is not ConcurrencyPolicy.REPLACE:
        return
    interval = longest_gap_seconds((schedule.expression,))
    if min(_seconds_allowed(job.done_by, schedule)) >= interval:
        yield (
            f"{name}: its schedule '{visible(schedule.expression.text)}' replaces a run after at most {interval} s, "
            f"before DoneBy {job.done_by} is reached; use a shorter duration, or the ConcurrencyPolicy Forbid"
        )


def _try_comes_too_late(name: str, job: Definition, seconds_allowed: int) -> Iterator[str]:
    timeout = job.active_deadline_seconds
    if job.requeue is not None and timeout is not None and timeout + job.requeue.delay_seconds >= seconds_allowed:
        yield (
            f"{name}: DoneBy leaves {seconds_allowed} s, but ActiveDeadlineSeconds is {timeout} and the delay of "
            f"Requeue {job.requeue.delay_seconds} s, so a run that hangs is tried again only after its deadline; "
            "shorten them"
        )
