"""Warnings about a schedule that its `NotBefore` and `NotAfter` keep from running.

None is an error or fails a strict check. An application may keep sending a schedule that has ended, and a file that
passes today must also pass next year.
"""

from __future__ import annotations

from collections.abc import Iterator

from slimjobs.core.configuration.cron import Timetable, parse_cron
from slimjobs.core.configuration.cron.bounds import is_after_end
from slimjobs.core.configuration.document.jobs import Configuration
from slimjobs.core.configuration.severity import InputWarning
from slimjobs.core.visible_text import visible
from slimjobs.eventlog.events.schedules import Plan


def has_ends(configuration: Configuration) -> bool:
    """Whether any declared schedule has a `NotAfter`. Without one, there is no warning."""
    return any(each.not_after for schedules in configuration.schedules.values() for each in schedules)


def declared_bound_warnings(configuration: Configuration, time_zone: str, now_ms: int) -> Iterator[InputWarning]:
    """The warnings about all declared schedules. `time_zone` applies to those that name none."""
    plans = ((job, each.plan(time_zone)) for job, schedules in configuration.schedules.items() for each in schedules)
    yield from dict.fromkeys(warning for job, plan in plans for warning in bound_warnings(job, plan, now_ms))


def bound_warnings(job: str, plan: Plan, now_ms: int) -> Iterator[InputWarning]:
    """Warn of an end that has passed, and of bounds that have none of the schedule's times between them."""
    if plan.not_after is None:
        return
    subject = f"{job}: the schedule '{visible(plan.expression)}'"
    if is_after_end(plan, now_ms):
        yield InputWarning(f"{subject} has ended, since its NotAfter, {plan.not_after}, has passed")
    elif plan.not_before is not None and _is_never_due(plan):
        period = f"from {plan.not_before} to {plan.not_after} in {plan.time_zone}"
        yield InputWarning(f"{subject} is never due: it has no time {period}")


def _is_never_due(plan: Plan) -> bool:
    timetable = Timetable(parse_cron(plan.expression), plan.time_zone).between(plan.not_before, plan.not_after)
    return timetable.next_after(0) is None
