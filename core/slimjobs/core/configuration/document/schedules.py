"""Reads schedules, from the configuration, annotations, backups and request bodies."""

from __future__ import annotations

from typing import Annotated, Final

import msgspec

from slimjobs.core.configuration import readers
from slimjobs.core.configuration.cron import CronError, CronExpression, parse_cron, time_zone_complaint
from slimjobs.core.configuration.fields.job_fields import RECURRING_FIELDS, read_overrides
from slimjobs.core.json.tree import JsonLocation
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, Plan

STARTING_DEADLINE_SECONDS: Final = 200

Cron = Annotated[
    str,
    msgspec.Meta(
        description="A cron expression with five fields, or a macro such as `@hourly`.",
        extra_json_schema={"format": "cron"},
    ),
]
TimeZone = Annotated[
    str, msgspec.Meta(description="An IANA time zone, such as Europe/Paris.", extra_json_schema={"format": "time-zone"})
]


def _read_expression(location: JsonLocation) -> CronExpression | None:
    text = readers.read_string(location)
    try:
        return None if text is None else parse_cron(text)
    except CronError as error:
        location.error(str(error))
        return None


_EXPRESSION: Final = readers.Field("Schedule", _read_expression, required=True, type=Cron)
_TIME_ZONE: Final = readers.Field("TimeZone", readers.checked_string(time_zone_complaint), type=TimeZone)
_POLICY: Final = readers.Field(
    "ConcurrencyPolicy", readers.one_of(ConcurrencyPolicy), default=ConcurrencyPolicy.ALLOW, type=ConcurrencyPolicy
)
_DEADLINE: Final = readers.Field("StartingDeadlineSeconds", readers.IntegerReader(0), default=STARTING_DEADLINE_SECONDS)
FIELDS: Final = (_EXPRESSION, _TIME_ZONE, _POLICY, _DEADLINE)
KEYS: Final = readers.known_keys(*(field.key for field in FIELDS), *(field.key for field in RECURRING_FIELDS))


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
    expression = _EXPRESSION.value_in(fields)
    deadline = _DEADLINE.value_in(fields)
    time_zone = _TIME_ZONE.value_in(fields)
    overrides = read_overrides(fields)
    policy = _POLICY.value_in(fields)
    assert deadline is not None, "it has a default"
    assert policy is not None, "it has a default"
    return None if expression is None else DeclaredSchedule(expression, overrides, time_zone, policy, deadline)


read_schedules: Final = readers.array_of(
    lambda location: read_schedule(readers.JsonObject(location, KEYS)), "schedules"
)
