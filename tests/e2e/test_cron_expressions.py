"""Our cron expressions compared with those of Kubernetes: what both accept is due at the same instants.

Only time zones without clock changes are compared. For clock changes our rules differ, and are documented.
"""

from __future__ import annotations

import random
import subprocess
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from itertools import islice
from typing import Final

import msgspec
import pytest

from slimjobs.core.configuration.cron import CronError, Timetable, parse_cron
from tests.cluster.binary import built

EXPRESSIONS: Final = 5_000
INSTANTS: Final = 8
ZONES: Final = ("UTC", "Asia/Kolkata", "Asia/Kathmandu", "America/Phoenix", "Pacific/Kiritimati")
FIRST, LAST = (int(datetime(year, 1, 1, tzinfo=UTC).timestamp()) for year in (2026, 2060))
MACROS: Final = ("@hourly", "@daily", "@midnight", "@weekly", "@monthly", "@yearly", "@annually")

MONTHS: Final = ("JAN", "feb", "Mar", "APR", "may", "JUN", "jul", "AUG", "sep", "OCT", "nov", "DEC")
WEEKDAYS: Final = ("SUN", "mon", "Tue", "WED", "thu", "FRI", "sat")
FIELDS: Final[Sequence[tuple[int, int, Sequence[str]]]] = (
    (0, 59, ()),
    (0, 23, ()),
    (1, 31, ()),
    (1, 12, MONTHS),
    (0, 6, WEEKDAYS),
)

INVALID: Final = (
    *("", "*", "* * * *", "* * * * * *", "60 * * * *", "* 24 * * *", "* * 0 * *", "* * 32 * *", "* * * 13 *"),
    *("* * * * 8", "*/0 * * * *", "5-1 * * * *", "1-2-3 * * * *", "1/2/3 * * * *", "a * * * *", "-1 * * * *", "@often"),
)

Question = tuple[str, int, str]
"""A time zone, Unix seconds, and an expression."""


def test_instants_match_kubernetes() -> None:
    rng = random.Random(7)
    questions = [_query(rng, _expression(rng)) for _ in range(EXPRESSIONS)]
    questions += [_query(rng, macro) for macro in MACROS]
    for question, theirs in zip(questions, _of_kubernetes(questions), strict=True):
        assert theirs is not None, question
        assert _ours(question) == theirs, question


@pytest.mark.parametrize("expression", INVALID)
def test_invalid_expression_is_rejected_by_both(expression: str) -> None:
    assert list(_of_kubernetes([("UTC", FIRST, expression)])) == [None]
    with pytest.raises(CronError):
        parse_cron(expression)


def _ours(question: Question) -> list[int]:
    """The next instants. Empty for an expression that is refused because it is never due."""
    zone, after, expression = question
    try:
        timetable = Timetable(parse_cron(expression), zone)
    except CronError as error:
        if "never due" not in str(error):
            raise
        return []
    return list(islice(_following(timetable, after), INSTANTS))


def _following(timetable: Timetable, after: int) -> Iterator[int]:
    at: int | None = after * 1000
    while at is not None and (at := timetable.next_after(at)) is not None:
        yield at // 1000


def _of_kubernetes(questions: Sequence[Question]) -> Iterator[list[int] | None]:
    lines = "".join(f"{zone}\t{after}\t{INSTANTS}\t{expression}\n" for zone, after, expression in questions)
    done = subprocess.run([str(built()), "cron"], input=lines, capture_output=True, text=True, check=True, timeout=60)
    for line in done.stdout.splitlines():
        yield msgspec.json.decode(line, type=list[int] | None)


def _query(rng: random.Random, expression: str) -> Question:
    return rng.choice(ZONES), rng.randrange(FIRST, LAST), expression


def _expression(rng: random.Random) -> str:
    return " ".join(",".join(_item(rng, *field) for _ in range(rng.choice([1, 1, 1, 2, 3]))) for field in FIELDS)


def _item(rng: random.Random, first: int, last: int, names: Sequence[str]) -> str:
    low, high = sorted((rng.randint(first, last), rng.randint(first, last)))
    step = rng.choice([1, 2, 3, 5, 7, 20])
    begin, end = (names[each - first] if names and rng.random() < 0.3 else str(each) for each in (low, high))
    return rng.choice(
        ["*", "*", "?", begin, begin, f"{begin}-{end}", f"{begin}-{end}/{step}", f"*/{step}", f"{begin}/{step}"]
    )
