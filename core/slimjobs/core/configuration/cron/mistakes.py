"""Finds three common mistakes in expressions that are valid, and says what to write instead.

    0 3 1-7 * 1    is meant as the first Monday, but is due on seven days and on every Monday
    * */6 * * *    is meant as every six hours, but is due in every minute of those hours
    0 9 31 * *     is meant as monthly, but is not due in the shorter months

An expression that may well be meant as it is written gets no advice.
"""

from __future__ import annotations

from typing import Final

from slimjobs.core.configuration.cron.grammar import FIELDS, MACROS, MAX_DAYS_IN_MONTH, CronExpression

_MINUTE, _HOUR, _DAY, _MONTH, _WEEKDAY = range(5)
_ORDINALS: Final = {"#1": "first", "#2": "second", "#3": "third", "#4": "fourth", "#5": "fifth", "L": "last"}
_DAYS_IN_EVERY_MONTH: Final = 28


def likely_mistakes(expression: CronExpression) -> list[str]:
    """A text for each mistake. It continues a sentence that begins with the schedule, such as "is due ..."."""
    if expression.text in MACROS:
        return []
    of_days = _either_day(expression) if expression.either_day else _missing_day(expression)
    return [text for text in (_every_minute(expression), of_days) if text]


def _every_minute(expression: CronExpression) -> str:
    """Advice for `*` as the minute of single hours. `* 9-17` is a period, and `0-59 3` asks for each minute."""
    words = expression.text.split()
    hours = expression.hours.values
    is_period = any((hour + 1) % 24 in hours for hour in hours)
    says_hourly = words[_MINUTE] == "*" and words[_HOUR] in ("*/1", "0/1")
    if not expression.minutes.wildcard or (is_period and not says_hourly):
        return ""
    return (
        "is due 60 times in each of its hours, once a minute. "
        f"For one run in each, write {_rewritten(expression, {_MINUTE: '0'})}"
    )


def _either_day(expression: CronExpression) -> str:
    """Advice for two day fields of which one seems meant to narrow the other. Single days, as in `1,15`, add to it."""
    days = expression.days.values
    written_days = expression.text.split()[_DAY]
    if len(expression.weekdays.values) == 7:
        if len(days) == 31:
            return ""
        return (
            "is due every day, since either day field suffices. "
            f"For only the days {written_days}, write {_rewritten(expression, {_WEEKDAY: '*'})}"
        )
    has_range = any(day + 1 in days for day in days)
    if not has_range and not expression.days.stepped:
        return ""

    names = [_name(_WEEKDAY, weekday) for weekday in expression.weekdays.values]
    effect = f"is due on the days {written_days} and also on every {_listed(names)}, since either day field suffices"
    weeks = _weeks(days)
    if not weeks:
        weekly = _rewritten(expression, {_DAY: "*"})
        return f"{effect}. To require both, write {weekly} and let the job test SLIMFAAS_SCHEDULED_DATE"
    meant = f"the {_ORDINALS[weeks[0]]} {names[0]} of the month"
    replacement = _rewritten(expression, {_DAY: "*", _WEEKDAY: names[0] + weeks[0]})
    _, *others = (name + week for week in weeks for name in names)
    further = f", and add such a schedule for {_listed(others)}" if others else ""
    return f"{effect}. For only {meant}, write {replacement}{further}"


def _weeks(days: tuple[int, ...]) -> list[str]:
    """The weeks of a month that these days stand for, such as `#2` for 8-14. Empty if they are no such weeks."""
    if len(days) == 31:
        return []
    if days[0] >= 22 and days[-1] >= 30 and len(days) >= 7:
        return ["L"]
    weeks = sorted({(day - 1) // 7 for day in days})
    whole_weeks = tuple(day for day in range(1, 32) if (day - 1) // 7 in weeks)
    return [f"#{week + 1}" for week in weeks] if days == whole_weeks else []


def _missing_day(expression: CronExpression) -> str:
    """Advice for a run at the end of each month, or in its middle and at its end, on a day that some months lack.

    Longer lists and steps stand for an interval, and `28-31` is for a job that tests its date.
    """
    days = expression.days.values
    early = [day for day in days if day <= _DAYS_IN_EVERY_MONTH]
    late = days[len(early) :]
    if not late or len(early) > 1 or _DAYS_IN_EVERY_MONTH in early or (early and expression.days.stepped):
        return ""

    months = expression.months.values
    short = [_name(_MONTH, month) for month in months if MAX_DAYS_IN_MONTH[month - 1] < late[0]]
    if late[0] == 29 and 2 in months and len(months) > 1:  # February alone asks for the leap day
        short = ["FEB, except in leap years"]
    if not short:
        return ""
    effect = f"has no run for day {late[0]} in {_listed(short)}"
    further = f", and add the schedule {_rewritten(expression, {_DAY: str(early[0])})}" if early else ""
    return f"{effect}. For the last day of the month, write {_rewritten(expression, {_DAY: 'L'})}{further}"


def _rewritten(expression: CronExpression, fields: dict[int, str]) -> str:
    """The expression in quotes, with other texts for the fields at these positions."""
    words = (fields.get(position, word) for position, word in enumerate(expression.text.split()))
    return f"'{' '.join(words)}'"


def _name(position: int, number: int) -> str:
    field = FIELDS[position]
    return list(field.names)[number - field.first].upper()


def _listed(words: list[str]) -> str:
    *others, last = words
    return f"{', '.join(others)} and {last}" if others else last
