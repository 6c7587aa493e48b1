"""Cron expressions: the five fields of a schedule, as numbers.

The grammar is that of Kubernetes' CronJobs (their documentation, and robfig/cron v3, which parses them): `*` and `?`,
numbers, ranges, steps, lists, names of months and weekdays, and macros such as `@daily`. Differences: there is no
`@every`, 7 also means Sunday, a range may end on Sunday (`SAT-SUN`), and there are Quartz's calendar days: `L`, `5L`
and `1#2`. Everything else is refused, with its column, rather than guessed at: `W`, a calendar day together with other
days, reversed ranges, a sixth field, and an expression that is never due.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Final, NamedTuple

from slimjobs.core.configuration.nearest import is_typo
from slimjobs.core.visible_text import visible

MAX_CHARACTERS: Final = 256

LAST: Final = -1


class CronError(ValueError):
    """The expression is refused. `column` counts its characters from 1."""

    def __init__(self, column: int, text: str) -> None:
        super().__init__(f"{text} (column {column} of the expression)")
        self.column = column
        self.text = text


class NeverDue(CronError):
    """The expression is well-formed, and Kubernetes accepts it, but its date does not exist."""


@dataclass(frozen=True, slots=True)
class CronField:
    """The numbers that a field allows, in order, and facts about how it was written."""

    values: tuple[int, ...]
    wildcard: bool
    """Some item is `*` or `?` with step 1, so the field restricts nothing."""
    stepped: bool
    """Some item has a step above 1 (`*/2`, `5/10`, `8-18/2`)."""

    @property
    def restricted(self) -> bool:
        return not self.wildcard


@dataclass(frozen=True, slots=True)
class CalendarDay(CronField):
    """A day field that selects one day of each month: of those that `values` allows, the nth or the `LAST`."""

    ordinal: int
    text: str


@dataclass(frozen=True, slots=True)
class CronExpression:
    """A schedule in numbers: minutes 0-59, hours 0-23, days 1-31, months 1-12, weekdays 0-6 from Sunday.

    A day matches if `days` and `weekdays` both do. If both are restricted, one of them is enough.
    """

    text: str
    minutes: CronField
    hours: CronField
    days: CronField
    months: CronField
    weekdays: CronField

    @property
    def either_day(self) -> bool:
        """Whether a match of the day of month or of the day of week is enough, because both are restricted."""
        return self.days.restricted and self.weekdays.restricted

    @property
    def calendar_day(self) -> CalendarDay | None:
        """The day field with `L` or `#`, if there is one. The other one is then a wildcard."""
        return next((field for field in (self.days, self.weekdays) if isinstance(field, CalendarDay)), None)

    @property
    def range_to_sunday(self) -> bool:
        """Whether a range of weekdays ends on Sunday as `SUN` or 0, which needs event level 3."""
        return "-" in self.text.split()[-1] and any(item.ends_on_sunday for _, item in self.items())

    def items(self) -> Iterator[tuple[_Bounds, CronItem]]:
        """The items of all fields as they are written, each with its field. Macros and calendar days have none."""
        words = [] if self.text in MACROS else zip(self.text.split(), FIELDS, strict=True)
        for word, bounds in words:
            if _calendar_day(word, 0, bounds) is None:
                yield from ((bounds, _item(item, 0, bounds)) for item in word.split(","))


class CronItem(NamedTuple):
    """One item of a field's list. `starred`: it begins with `*` or `?`. `ends_on_sunday`: its end, 0, was read as 7."""

    text: str
    numbers: range
    starred: bool
    ends_on_sunday: bool


@dataclass(frozen=True, slots=True, eq=False)
class _Bounds:
    """What a field may contain. `highest` is 7 for weekdays (also Sunday), but `*` and `N/step` end at `last`."""

    name: str
    first: int
    last: int
    highest: int
    names: Mapping[str, int]


def _numbered(words: str, first: int) -> Mapping[str, int]:
    return frozendict({word: number for number, word in enumerate(words.split(), first)})


_NO_NAMES: Final[Mapping[str, int]] = frozendict()
_MONTHS: Final = _numbered("jan feb mar apr may jun jul aug sep oct nov dec", 1)
_WEEKDAYS: Final = _numbered("sun mon tue wed thu fri sat", 0)
_FULL_NAMES: Final = (
    *("january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november"),
    *("december", "sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"),
)

FIELDS: Final = (
    _Bounds("minute", 0, 59, 59, _NO_NAMES),
    _Bounds("hour", 0, 23, 23, _NO_NAMES),
    _Bounds("day of month", 1, 31, 31, _NO_NAMES),
    _Bounds("month", 1, 12, 12, _MONTHS),
    _Bounds("day of week", 0, 6, 7, _WEEKDAYS),
)

_DAY_OF_MONTH, _DAY_OF_WEEK = FIELDS[2], FIELDS[4]

MACROS: Final[Mapping[str, str]] = frozendict(
    {
        "@hourly": "0 * * * *",
        "@daily": "0 0 * * *",
        "@midnight": "0 0 * * *",
        "@weekly": "0 0 * * 0",
        "@monthly": "0 0 1 * *",
        "@yearly": "0 0 1 1 *",
        "@annually": "0 0 1 1 *",
    }
)

MAX_DAYS_IN_MONTH: Final = (31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31)


def parse_cron(text: str) -> CronExpression:
    """Parse an expression.

    Raises CronError with the column of the first thing that is not accepted.
    """
    if len(text) > MAX_CHARACTERS:
        raise CronError(MAX_CHARACTERS + 1, f"an expression must have at most {MAX_CHARACTERS} characters")
    # All of Unicode's spaces count, as for Kubernetes: text from web pages often has non-breaking ones.
    words = [(match.group(), match.start() + 1) for match in re.finditer(r"\S+", text)]
    if (foreign := re.search(r"[^\s!-~]", text)) is not None:
        raise CronError(foreign.start() + 1, f"the character '{visible(foreign[0])}' is not valid")
    if words and words[0][0].startswith("@"):
        return _macro(text, words)
    if words and "TZ=" in words[0][0]:
        raise CronError(words[0][1], "set the time zone as TimeZone beside the schedule, not in the expression")
    if len(words) != len(FIELDS):
        column = words[len(FIELDS)][1] if len(words) > len(FIELDS) else len(text) + 1
        hint = _extra_fields_hint([word for word, _ in words])
        raise CronError(column, f"expected five fields (minute hour day month weekday), found {len(words)}{hint}")
    fields = [_field(word, column, bounds) for (word, column), bounds in zip(words, FIELDS, strict=True)]
    expression = CronExpression(text.strip(), *fields)
    if (calendar_day := expression.calendar_day) is not None and expression.either_day:
        other = 4 if calendar_day is expression.days else 2
        raise CronError(words[other][1], f"{FIELDS[other].name} must be * beside '{calendar_day.text}'{_NO_MIXTURES}")
    if not _ever_due(expression):
        raise NeverDue(words[2][1], "none of these months has such a day, so it is never due")
    return expression


def _extra_fields_hint(words: list[str]) -> str:
    """What to write for an expression with seconds (Quartz, Spring), a year (Quartz, AWS) or a command (crontab)."""
    if len(words) <= len(FIELDS):
        return ""
    first_five, after_seconds = " ".join(words[:5]), " ".join(words[1:6])
    # Quartz and AWS need `?` in one of the day fields, so its position shows where these fields are.
    has_year = len(words) == 6 and ("?" in (words[2], words[4]) or re.match("[0-9]{4}", words[5]))
    if not has_year and len(words) <= 7 and _ITEM.match(words[0]) and _is_valid(after_seconds):
        shorter, extra = after_seconds, "seconds" if len(words) == 6 else "seconds and years"
        if words[0].strip("0"):
            return f"; there is no field for {extra}, and a schedule is due at most once a minute"
    elif not _is_valid(first_five):
        return ""
    elif has_year:
        shorter, extra = first_five, "years"
    else:
        return f"; write only '{first_five}', since a command belongs to the job"
    may_count_from_1 = "?" in words and shorter.split()[-1][0].isdecimal()
    weekdays = " (1 is Monday here, but Sunday in Quartz and AWS)" if may_count_from_1 else ""
    return f"; there is no field for {extra}, so write '{shorter}'{weekdays}"


def _is_valid(text: str) -> bool:
    try:
        parse_cron(text)
    except CronError:
        return False
    return True


def _macro(text: str, words: list[tuple[str, int]]) -> CronExpression:
    word, column = words[0]
    if word not in MACROS:
        if word.lower() == "@every":
            raise CronError(
                column, f"'{word}' is not supported{_interval_hint(''.join(each for each, _ in words[1:]))}"
            )
        meant = next((f"; did you mean '{macro}'?" for macro in MACROS if is_typo(word.lower(), macro)), "")
        raise CronError(column, f"'{word}' is not known (known: {', '.join(MACROS)}){meant}")
    if len(words) > 1:
        raise CronError(words[1][1], f"unexpected text after {word}")
    expanded = parse_cron(MACROS[word])
    return CronExpression(
        text.strip(), expanded.minutes, expanded.hours, expanded.days, expanded.months, expanded.weekdays
    )


def _interval_hint(duration: str) -> str:
    """The expression that is due at the interval of `@every`, such as `1h30m`, if there is one."""
    match = re.fullmatch(r"(?:([0-9]+)d)?(?:([0-9]+)h)?(?:([0-9]+)m)?(?:([0-9]+)s)?", duration)
    if match is None or not duration:
        return "; write five fields (minute hour day month weekday)"
    seconds = sum(int(count) * unit for count, unit in zip(match.groups("0"), (86_400, 3600, 60, 1), strict=True))
    # A step starts again with each hour or day, so it must divide that: */45 is due after 45 and 15 minutes in turn.
    expressions = {60 * step: f"*/{step} * * * *" for step in range(2, 60) if 60 % step == 0}
    expressions |= {3600 * step: f"0 */{step} * * *" for step in range(2, 24) if 24 % step == 0}
    expressions |= {60: "* * * * *", 3600: "0 * * * *", 86_400: "0 0 * * *", 604_800: "0 0 * * 0"}
    if seconds in expressions:
        return f"; '{expressions[seconds]}' has the same interval, aligned to the clock"
    return f", and no cron expression is due every {duration}"


@lru_cache(maxsize=256)  # the schedules of a configuration share most of their fields
def _field(word: str, column: int, bounds: _Bounds) -> CronField:
    values: set[int] = set()
    wildcard = stepped = False
    for item in word.split(","):
        if (calendar_day := _calendar_day(item, column, bounds)) is not None:
            if item != word:
                raise CronError(column, f"{bounds.name}: '{item}' cannot be part of a list{_NO_MIXTURES}")
            return calendar_day
        _, numbers, starred, _ = _item(item, column, bounds)
        column += len(item) + 1
        # 7 is Sunday, as 0 is.
        values.update(0 if bounds.highest > bounds.last and number == bounds.highest else number for number in numbers)
        wildcard = wildcard or (starred and numbers.step == 1)
        stepped = stepped or numbers.step > 1
    return CronField(tuple(sorted(values)), wildcard, stepped)


_NO_MIXTURES: Final = "; add another schedule for the other days"
_CALENDAR_WEEKDAY: Final = re.compile(r"(?P<weekday>[0-9]+|[A-Za-z]{3})(?:[Ll]|#(?P<ordinal>[0-9]+))")


def _calendar_day(item: str, column: int, bounds: _Bounds) -> CalendarDay | None:
    """The item as `L` (the last day), `5L` (the last Friday) or `1#2` (the second Monday); None if it is none."""
    if bounds is _DAY_OF_MONTH and item in ("L", "l"):
        return CalendarDay((28, 29, 30, 31), wildcard=False, stepped=False, ordinal=LAST, text=item)
    match = _CALENDAR_WEEKDAY.fullmatch(item) if bounds is _DAY_OF_WEEK else None
    if match is None:
        return None
    weekday = _number(match["weekday"], column, bounds) % 7
    ordinal = LAST if match["ordinal"] is None else int(match["ordinal"])
    if ordinal not in (LAST, 1, 2, 3, 4, 5):
        raise CronError(column + match.start("ordinal"), f"the number after # must be 1 to 5, not {ordinal}")
    return CalendarDay((weekday,), wildcard=False, stepped=False, ordinal=ordinal, text=item)


_ITEM: Final = re.compile(r"(?P<low>\*|\?|[0-9]+|[A-Za-z]+)(?:-(?P<high>[0-9]+|[A-Za-z]+))?(?:/(?P<step>[0-9]+))?")


def _item(item: str, column: int, bounds: _Bounds) -> CronItem:
    match = _ITEM.match(item)
    if match is None or match.end() < len(item):
        raise _unexpected(item, column + (match.end() if match else 0), bounds)
    starred = match["low"] in {"*", "?"}
    if starred and match["high"] is not None:
        raise CronError(column, f"'{match['low']}' cannot start a range")
    step = 1 if match["step"] is None else int(match["step"])
    if step == 0:
        raise CronError(column + match.start("step"), "the step must be 1 or more")
    low = bounds.first if starred else _number(match["low"], column, bounds)
    if match["high"] is not None:
        high = _number(match["high"], column + match.start("high"), bounds)
    else:  # `*` and `N/step` run to the field's last number
        high = max(low, bounds.last) if starred or match["step"] is not None else low
    if ends_on_sunday := bounds is _DAY_OF_WEEK and low > high == 0:
        high = bounds.highest
    if low > high:
        hint = f"; to wrap around, write {low}-{bounds.highest},{bounds.first}-{high}" if step == 1 else ""
        raise CronError(column, f"the range {match['low']}-{match['high']} is reversed{hint}")
    return CronItem(item, range(low, high + 1, step), starred, ends_on_sunday)


def _number(word: str, column: int, bounds: _Bounds) -> int:
    if not word.isdecimal():
        if word.lower() in bounds.names:
            return bounds.names[word.lower()]
        raise _unexpected(word, column, bounds)
    number = int(word)
    if not bounds.first <= number <= bounds.highest:
        raise CronError(column, f"{bounds.name} must be {bounds.first} to {bounds.highest}, not {number}")
    return number


def _unexpected(word: str, column: int, bounds: _Bounds) -> CronError:
    allowed = f"{bounds.first}-{bounds.highest}, *, lists, ranges and steps"
    names = f", or a name such as {next(iter(bounds.names)).upper()}" if bounds.names else ""
    # Suggest only names with the same first letters. The French LUN is one letter from SUN, but means Monday.
    start = word.lower()[:2] if len(word) == 3 else word.lower()
    meant = [name[:3] for name in _FULL_NAMES if name[:3] in bounds.names and start and name.startswith(start)]
    suggestion = f"; did you mean '{meant[0].upper()}'?" if len(meant) == 1 else ""
    what = f"'{word}'" if word else "an empty item"
    alone = ""
    if bounds is _DAY_OF_MONTH:
        alone = "; alone: L for the last day"
    elif bounds is _DAY_OF_WEEK:
        alone = "; alone: 5L for the last Friday, 1#2 for the second Monday"
    return CronError(column, f"{bounds.name}: {what} is not valid (allowed: {allowed}{names}{alone}){suggestion}")


def _ever_due(expression: CronExpression) -> bool:
    """False for dates such as 31 February. A restricted weekday occurs in every month, whatever the days are."""
    if expression.weekdays.restricted or expression.days.wildcard:
        return True
    return any(expression.days.values[0] <= MAX_DAYS_IN_MONTH[month - 1] for month in expression.months.values)
