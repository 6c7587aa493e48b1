"""The time that a job gets for `--day`: the first one that its schedules have on that day.

For `30 2 * * *` in Europe/Paris, the day 2026-03-02 gives `SLIMFAAS_SCHEDULED_AT=2026-03-02T01:30:00Z`.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date, timedelta
from typing import Final, NamedTuple

from slimjobs.core.configuration.cron import Timetable, parse_cron
from slimjobs.core.job_context import SCHEDULED_AT_VARIABLE, SCHEDULED_DATE_VARIABLE, Variables
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.eventlog.utc import utc_seconds

_SEARCHED_DAYS: Final = 366


class TrialDay(NamedTuple):
    day: date
    instant: int
    origin: str
    """Where the time comes from, in words."""

    def variables(self) -> Variables:
        return (SCHEDULED_DATE_VARIABLE, self.day.isoformat()), (SCHEDULED_AT_VARIABLE, utc_seconds(self.instant))


def trial_day(job: str, plans: Sequence[Plan], day: date, now_ms: int) -> TrialDay:
    """Raises `CommandError` for a day that the service would not have given to the job by now.

    `NotBefore` and `NotAfter` do not count, so that a job can be tried before its first day. A job without a declared
    schedule may still get days in the service: as a follow-up, as an item, or from a schedule that is added at runtime.
    """
    recurrences = dict.fromkeys((each.expression, each.time_zone) for each in plans) or {("0 0 * * *", "UTC"): None}
    timetables = {(text, zone): Timetable(parse_cron(text), zone) for text, zone in recurrences}
    begun = {key: each for key, each in timetables.items() if each.date_of(now_ms) >= day.isoformat()}
    if not begun:
        raise CommandError(ExitCode.USAGE, f"{day} has not begun yet, and the job might mark that day as done")
    times = [(instant, key) for key, each in begun.items() if (instant := each.instant_on(day)) is not None]
    if not times:
        earlier = _last_day_before(list(timetables.values()), day)
        advice = "" if earlier is None else f"; the last day before it with a due time is {earlier}"
        raise CommandError(ExitCode.USAGE, f"'{job}' is not due on {day}, a {day:%A}{advice}")
    instant, (expression, zone) = min(times)
    if not plans:
        return TrialDay(day, instant, "midnight, since the configuration has no schedule for it")
    return TrialDay(day, instant, f"that day's first due time, by '{expression}' in {zone}")


def _last_day_before(timetables: Sequence[Timetable], day: date) -> date | None:
    days = (day - timedelta(count) for count in range(1, _SEARCHED_DAYS + 1))
    return next((each for each in days if any(timetable.instant_on(each) for timetable in timetables)), None)
