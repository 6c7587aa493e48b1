"""Warnings about restored schedules of SlimFaas that may be due at other times here, since it reads cron differently.

A backup does not say which version wrote it, so a warning names the version if that matters.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import islice
from typing import Final

import msgspec

from slimjobs.core.configuration.cron import FIELDS, CronExpression, parse_cron
from slimjobs.core.node.backups.document import BackupHead, ConvertedBackup
from slimjobs.core.visible_text import visible
from slimjobs.eventlog.plural import plural

MAX_WARNINGS: Final = 100

_WEEKDAY: Final = FIELDS[-1]

_STEP_AFTER_NUMBER: Final = re.compile("(?!0/)[0-9]+/")
"""SlimFaas reads `0/15` as `*/15`, so that needs no warning."""


class _Entry(msgspec.Struct, rename="pascal"):
    id: str
    job: str
    schedule: str


def warnings_of(head: BackupHead) -> list[str]:
    """The warnings about a backup that was converted from SlimFaas' format; none for any other."""
    entries = (msgspec.json.decode(each, type=_Entry) for each in head.schedules if isinstance(head, ConvertedBackup))
    warnings = (
        f"{each.job}/{each.id} '{visible(each.schedule)}': {difference}"
        for each in entries
        for difference in _differences(parse_cron(each.schedule))
    )
    first = list(islice(warnings, MAX_WARNINGS))
    more = sum(1 for _ in warnings)
    return [*first, f"{more} {plural(more, 'more warning')}"] if more else first


def _differences(expression: CronExpression) -> Iterator[str]:
    weekdays = set[int]()
    for field, item in expression.items():
        if field is _WEEKDAY:
            weekdays.update(item.numbers)
        if item.ends_on_sunday:
            yield f"it now fires on the days {item.text}, a range that matched no day in SlimFaas"
        elif len(item.numbers) > 1 and _STEP_AFTER_NUMBER.match(item.text):
            yield f"{item.text} repeats, but SlimFaas before 0.85.0 read it as only {item.numbers[0]}"
    if 7 in weekdays and 0 not in weekdays and not expression.range_to_sunday:
        yield "it fires on Sundays, but in SlimFaas before 0.85.0 the weekday 7 matched no day"
    # SlimFaas takes only a plain `*` as unrestricted, and one of two restricted day fields is enough.
    day_words = expression.text.split()[2::2]
    if day_words and "*" not in day_words and expression.days.wildcard != expression.weekdays.wildcard:
        wildcard = day_words[expression.weekdays.wildcard]
        yield f"{wildcard} now means *, so only the other day field counts, but SlimFaas fired every day"
