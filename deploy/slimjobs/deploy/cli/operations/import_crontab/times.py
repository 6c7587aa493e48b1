"""Rewrites the time fields of a crontab as a schedule that is due at the same times."""

from __future__ import annotations

import re
import shutil
from typing import Final

from slimjobs.core.configuration.cron.grammar import FIELDS, MACROS, CronError, CronExpression, CronItem, parse_cron
from slimjobs.deploy.cli.operations.import_crontab.syntax import Entry, NotImportable

_TIME_ITEM: Final = r"(?:[*?L]|[0-9]+|sun|mon|tue|wed|thu|fri|sat)"
_TIME_FIELD: Final = re.compile(rf"{_TIME_ITEM}L?(?:[-,/#]{_TIME_ITEM}L?)*", re.IGNORECASE)


def refuse_further_fields(entry: Entry, path: str) -> None:
    """Raise `NotImportable` if a weekday or a year follows the five fields, as for schedulers that know seconds.

    Cron would take it for the command. A name such as `mon` may also be a user, or a program on the search `path`.
    """
    word, *rest = re.split("[ \t]+", entry.script if entry.user is None else entry.user)
    if not _TIME_FIELD.fullmatch(word) or (entry.times.startswith("@") and word.isalpha()):
        return
    if not word.isalpha() or (any(rest) and shutil.which(word, path=path) is None):
        raise NotImportable("more than five time fields; write only minute, hour, day, month and weekday")


def convert_times(times: str) -> CronExpression:
    """The schedule for five fields or a macro. Raises `NotImportable`."""
    if times == "@reboot":
        raise NotImportable("@reboot has no equivalent; use a systemd unit")
    try:
        written = parse_cron(times)
        if times in MACROS:
            return written
        if written.calendar_day is not None:
            raise NotImportable(f"Debian's cron does not support '{written.calendar_day.text}'")
        minute, hour, day, month, weekday = (
            ",".join(_item(item) for bounds, item in written.items() if bounds is field) for field in FIELDS
        )
        day, weekday = _days(written, day, weekday)
        return parse_cron(f"{minute} {hour} {day} {month} {weekday}")
    except CronError as error:
        raise NotImportable(error.text) from None


def _item(item: CronItem) -> str:
    is_open_range = "/" in item.text and not item.starred and "-" not in item.text
    if "?" in item.text or item.ends_on_sunday or is_open_range:
        meant = f"{item.numbers.start}-{item.numbers.stop - 1}/{item.numbers.step}".removesuffix("/1")
        raise NotImportable(f"Debian's cron does not support '{item.text}'; write {'*' if item.text == '?' else meant}")
    # `check --strict` refuses a step that is larger than its range.
    return str(item.numbers[0]) if len(item.numbers) == 1 and item.numbers.step > 1 else item.text


def _days(written: CronExpression, day: str, weekday: str) -> tuple[str, str]:
    """The day and weekday fields of a schedule that is due on the same days as the crontab's line.

    Cron needs both fields to match if one begins with `*`, as `*/2` does. A schedule counts `*/2` as a restriction, and
    is due if either of two restricted fields matches.
    """
    _, _, written_day, _, written_weekday = written.text.split()
    days, weekdays = written.days.values, written.weekdays.values
    every_day, every_weekday = len(days) == 31, len(weekdays) == 7
    if "*" not in (written_day[0], written_weekday[0]):
        return ("*", "*") if every_day or every_weekday else (day, weekday)
    if every_day or every_weekday:
        return "*" if every_day else day, "*" if every_weekday else weekday
    week = days[0] // 7
    if len(weekdays) == 1 and days == tuple(range(1, 32)[7 * week : 7 * week + 7]):
        return "*", f"{weekdays[0]}#{week + 1}"
    raise NotImportable(
        f"cron needs both the day '{written_day}' and the weekday '{written_weekday}' to match, "
        "but a schedule would run on either"
    )
