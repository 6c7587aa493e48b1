"""Reads schedules, from the configuration, annotations, backups and request bodies."""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.configuration import readers
from slimjobs.core.configuration.cron import CronError, CronExpression, parse_cron, time_zone_complaint
from slimjobs.core.configuration.job_fields import RECURRING_FIELDS, read_overrides
from slimjobs.core.json.tree import JsonLocation
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, Plan

KEYS: Final = readers.known_keys(
    "Schedule", "TimeZone", "ConcurrencyPolicy", "StartingDeadlineSeconds", *(field.key for field in RECURRING_FIELDS)
)

STARTING_DEADLINE_SECONDS: Final = 200


@added(2, "catches_up")
class DeclaredSchedule(msgspec.Struct, frozen=True):
    """One entry under a job's name. Without `time_zone`, the setting JobDefaultTimeZone applies."""

    expression: CronExpression
    overrides: Overrides
    time_zone: str | None = None
    concurrency_policy: ConcurrencyPolicy = ConcurrencyPolicy.ALLOW
    starting_deadline_seconds: int = STARTING_DEADLINE_SECONDS
    catches_up: bool = False

    def plan(self, time_zone: str) -> Plan:
        """The schedule as events contain it. `time_zone` is the default, used if the schedule has none."""
        calendar_day = self.expression.calendar_day
        return Plan(
            expression=self.expression.text,
            time_zone=self.time_zone or time_zone,
            overrides=self.overrides,
            concurrency=self.concurrency_policy,
            starting_deadline_seconds=self.starting_deadline_seconds,
            calendar_day="" if calendar_day is None else calendar_day.text,
            catches_up=self.catches_up,
            range_to_sunday=self.expression.range_to_sunday,
        )


def due_times(expression: CronExpression, time_zone: str) -> object:
    """A key for comparing schedules. `@daily` in UTC and `0 0 * * ?` in Etc/UTC have the same key."""
    fields = (expression.minutes, expression.hours, expression.days, expression.months, expression.weekdays)
    ordinal = expression.calendar_day and expression.calendar_day.ordinal
    return [field.values for field in fields], expression.either_day, ordinal, time_zone.removeprefix("Etc/")


def read_schedule(fields: readers.JsonObject) -> DeclaredSchedule | None:
    """The schedule in these members; None if its expression is missing or invalid."""
    expression = fields.require("Schedule", _read_expression)
    deadline = fields.get_or("StartingDeadlineSeconds", readers.IntegerReader(0), STARTING_DEADLINE_SECONDS)
    time_zone = fields.get("TimeZone", readers.checked_string(time_zone_complaint))
    overrides = read_overrides(fields)
    policy = fields.get_or("ConcurrencyPolicy", readers.one_of(ConcurrencyPolicy), ConcurrencyPolicy.ALLOW)
    return None if expression is None else DeclaredSchedule(expression, overrides, time_zone, policy, deadline)


read_schedules: Final = readers.array_of(
    lambda location: read_schedule(readers.JsonObject(location, KEYS)), "schedules"
)


def _read_expression(location: JsonLocation) -> CronExpression | None:
    text = readers.read_string(location)
    try:
        return None if text is None else parse_cron(text)
    except CronError as error:
        location.error(str(error))
        return None
