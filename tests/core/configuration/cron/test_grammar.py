"""Cron expressions: Kubernetes' grammar, and 7 for Sunday. Every refusal names its column."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.core.configuration import cron


def values(text: str) -> tuple[tuple[int, ...], ...]:
    expression = cron.parse_cron(text)
    fields = (expression.minutes, expression.hours, expression.days, expression.months, expression.weekdays)
    return tuple(field.values for field in fields)


ALL = tuple(tuple(range(bounds.first, bounds.last + 1)) for bounds in cron.FIELDS)
MINUTE, HOUR, DAY, MONTH, WEEKDAY = range(5)


@pytest.mark.parametrize(
    ("text", "field", "numbers"),
    [
        ("0 0 * * *", MINUTE, (0,)),
        ("5,15,10 0 * * *", MINUTE, (5, 10, 15)),
        ("*/15 * * * *", MINUTE, (0, 15, 30, 45)),
        ("?/20 * * * *", MINUTE, (0, 20, 40)),
        ("50/3 * * * *", MINUTE, (50, 53, 56, 59)),
        ("1-5 * * * *", MINUTE, (1, 2, 3, 4, 5)),
        ("1-9/3 * * * *", MINUTE, (1, 4, 7)),
        ("05 * * * *", MINUTE, (5,)),
        ("1-3,2-4,59 * * * *", MINUTE, (1, 2, 3, 4, 59)),
        ("*/90 * * * *", MINUTE, (0,)),
        ("0 9-17/2 * * *", HOUR, (9, 11, 13, 15, 17)),
        ("0 0 ? * *", DAY, ALL[DAY]),
        ("0 0 */10 * *", DAY, (1, 11, 21, 31)),
        ("0 0 * JAN-mar,Dec *", MONTH, (1, 2, 3, 12)),
        ("0 0 * 10/2 *", MONTH, (10, 12)),
        ("0 0 * * mon-FRI", WEEKDAY, (1, 2, 3, 4, 5)),
        ("0 0 * * 0", WEEKDAY, (0,)),
        ("0 0 * * 7", WEEKDAY, (0,)),
        ("0 0 * * 5-7", WEEKDAY, (0, 5, 6)),
        ("0 0 * * 0-7", WEEKDAY, ALL[WEEKDAY]),
        ("0 0 * * MON-7", WEEKDAY, ALL[WEEKDAY]),
        ("0 0 * * SAT-SUN", WEEKDAY, (0, 6)),
        ("0 0 * * mon-sun", WEEKDAY, ALL[WEEKDAY]),
        ("0 0 * * 2,5-0", WEEKDAY, (0, 2, 5, 6)),
        ("0 0 * * WED-SUN/2", WEEKDAY, (0, 3, 5)),
        ("0 0 * * SUN-SUN", WEEKDAY, (0,)),
        ("0 0 * * */3", WEEKDAY, (0, 3, 6)),
        ("0 0 * * 1/2", WEEKDAY, (1, 3, 5)),
        ("0 0 * * 7/2", WEEKDAY, (0,)),
        (" \t0  0 * *\t* ", HOUR, (0,)),
        ("0\u00a00 * * *\r\n", HOUR, (0,)),
        ("0 0 29 2 *", DAY, (29,)),
        ("0 0 31 2,3 *", DAY, (31,)),
        ("0 0 31 2 1", DAY, (31,)),
    ],
)
def test_field_expands_to_numbers(text: str, field: int, numbers: tuple[int, ...]) -> None:
    assert values(text)[field] == numbers


@pytest.mark.parametrize(
    ("macro", "spelled"),
    [
        ("@hourly", "0 * * * *"),
        ("@daily", "0 0 * * *"),
        ("@midnight", "0 0 * * *"),
        ("@weekly", "0 0 * * 0"),
        ("@monthly", "0 0 1 * *"),
        ("@yearly", "0 0 1 1 *"),
        ("@annually", "0 0 1 1 *"),
    ],
)
def test_macro_equals_its_expansion(macro: str, spelled: str) -> None:
    assert macro in cron.MACROS
    assert values(macro) == values(spelled)
    assert cron.parse_cron(macro).text == macro


@pytest.mark.parametrize(
    ("text", "column", "words"),
    [
        ("", 1, "expected five fields"),
        ("0 0 * *", 8, "found 4"),
        ("0 0 0 * * *", 11, "found 6; there is no field for seconds, so write '0 0 * * *'"),
        ("0 30 9 ? * MON *", 12, "no field for seconds and years, so write '30 9 ? * MON'"),
        ("0 30 9 ? * 2", 12, "so write '30 9 ? * 2' (1 is Monday here, but Sunday in Quartz and AWS)"),
        ("*/10 * * * * *", 14, "no field for seconds, and a schedule is due at most once a minute"),
        ("0 9 * * ? *", 11, "no field for years, so write '0 9 * * ?'"),
        ("0 9 1 1 * 2030", 11, "no field for years, so write '0 9 1 1 *'"),
        ("0 9 * * * /bin/report", 11, "write only '0 9 * * *', since a command belongs to the job"),
        ("60 * * * *", 1, "minute must be 0 to 59, not 60"),
        ("* 24 * * *", 3, "hour must be 0 to 23, not 24"),
        ("* * 0 * *", 5, "day of month must be 1 to 31, not 0"),
        ("* * 32 * *", 5, "not 32"),
        ("* * * 0 *", 7, "month must be 1 to 12"),
        ("* * * 13 *", 7, "not 13"),
        ("* * * * 8", 9, "day of week must be 0 to 7, not 8"),
        ("1,2,99 * * * *", 5, "not 99"),
        ("5-61 * * * *", 3, "not 61"),
        ("5-1 * * * *", 1, "the range 5-1 is reversed"),
        ("0 0 * * FRI-MON", 9, "the range FRI-MON is reversed; to wrap around, write 5-7,0-1"),
        ("0 22-0 * * *", 3, "the range 22-0 is reversed; to wrap around, write 22-23,0-0"),
        ("*/0 * * * *", 3, "the step must be 1 or more"),
        ("1-5/0 * * * *", 5, "the step must be 1 or more"),
        ("1,,2 * * * *", 3, "an empty item"),
        (", * * * *", 1, "an empty item"),
        ("1- * * * *", 2, "'1-' is not valid"),
        ("-1 * * * *", 1, "'-1' is not valid"),
        ("1-2-3 * * * *", 4, "'1-2-3' is not valid"),
        ("*/2/3 * * * *", 4, "not valid"),
        ("*-5 * * * *", 1, "cannot start a range"),
        ("*5 * * * *", 2, "not valid"),
        ("1.5 * * * *", 2, "not valid"),
        ("+5 * * * *", 1, "not valid"),
        ("٣ * * * *", 1, "not valid"),
        ("0 0 1,L * *", 7, "'L' cannot be part of a list; add another schedule"),
        ("0 0 L * MON", 9, "day of week must be * beside 'L'"),
        ("0 0 1-31 * 5L", 5, "day of month must be * beside '5L'"),
        ("0 0 L * 1#2", 9, "day of week must be * beside 'L'"),
        ("0 0 L-3 * *", 5, "alone: L for the last day"),
        ("0 0 LW * *", 5, "'LW' is not valid"),
        ("0 L * * *", 3, "'L' is not valid"),
        ("0 0 15W * *", 7, "'15W' is not valid"),
        ("0 0 * * 5#2,1", 9, "'5#2' cannot be part of a list"),
        ("0 0 * * 1#1,1#3", 9, "'1#1' cannot be part of a list"),
        ("0 0 * * 5#0", 11, "must be 1 to 5, not 0"),
        ("0 0 * * 5#6", 11, "must be 1 to 5, not 6"),
        ("0 0 * * 8L", 9, "day of week must be 0 to 7, not 8"),
        ("0 0 * * FRYL", 9, "did you mean 'FRI'?"),
        ("0 0 * * 1-5L", 12, "not valid"),
        ("0 0 * * L5", 10, "5L for the last Friday"),
        ("0 0 * * L", 9, "5L for the last Friday"),
        ("R R * * *", 1, "'R' is not valid"),
        ("H * * * *", 1, "not valid"),
        ("0 0 * FOO *", 7, "or a name such as JAN"),
        ("0 0 * * MOND", 9, "did you mean 'MON'?"),
        ("0 0 * JANUARY *", 7, "'JANUARY' is not valid"),
        ("JAN 0 * * *", 1, "not valid"),
        ("@every 1h", 1, "'@every' is not supported"),
        ("@every", 1, "'@every' is not supported"),
        ("@reboot", 1, "'@reboot' is not known"),
        ("@Daily", 1, "did you mean '@daily'?"),
        ("@daily 5", 8, "unexpected text after @daily"),
        ("TZ=UTC 0 0 * * *", 1, "TimeZone"),
        ("CRON_TZ=UTC 0 0 * * *", 1, "TimeZone"),
        ("0 0 31 2 *", 5, "never due"),
        ("0 0 30,31 FEB ?", 5, "never due"),
        ("0 0 31 4,6,9,11 *", 5, "never due"),
        ("0 " * 200, 257, "at most 256 characters"),
    ],
)
def test_invalid_expression_reports_column(text: str, column: int, words: str) -> None:
    with pytest.raises(cron.CronError) as refused:
        cron.parse_cron(text)
    assert words in refused.value.text
    assert refused.value.column == column
    assert f"column {column}" in str(refused.value)


@pytest.mark.parametrize(
    ("text", "restricted"),
    [
        ("0 0 * * *", (False, False)),
        ("0 0 ? * ?", (False, False)),
        ("0 0 */1 * *", (False, False)),
        ("0 0 13 * 5", (True, True)),
        ("0 0 */2 * *", (True, False)),
        ("0 0 1-31 * 0-6", (True, True)),
        ("0 0 1,* * MON", (False, True)),
    ],
)
def test_day_is_restricted_unless_wildcard(text: str, restricted: tuple[bool, bool]) -> None:
    expression = cron.parse_cron(text)
    assert (expression.days.restricted, expression.weekdays.restricted) == restricted
    assert expression.either_day == all(restricted)


@pytest.mark.parametrize(
    ("hour", "wildcard", "stepped"),
    [("*", True, False), ("*/2", False, True), ("1/3", False, True), ("2", False, False), ("1-3", False, False)],
)
def test_field_records_wildcard_and_step(hour: str, wildcard: bool, stepped: bool) -> None:
    hours = cron.parse_cron(f"30 {hour} * * *").hours
    assert (hours.wildcard, hours.stepped) == (wildcard, stepped)


def test_time_zones_are_iana_names() -> None:
    assert cron.is_time_zone("UTC")
    assert cron.is_time_zone("Europe/Paris")
    for name in (
        "",
        "Mars/Olympus",
        "../etc/passwd",
        "/etc/localtime",
        "localtime",
        "Europe",
        "europe/paris",
        "+01:00",
    ):
        assert not cron.is_time_zone(name)
    assert cron.time_zone_complaint("Europe/Paris") is None
    assert "did you mean 'Europe/Paris'?" in (cron.time_zone_complaint("Europe/Pari") or "")


@st.composite
def items(draw: st.DrawFn, first: int, last: int) -> tuple[str, set[int]]:
    low = draw(st.integers(first, last))
    high = draw(st.integers(low, last))
    step = draw(st.integers(1, 70))
    return draw(
        st.sampled_from(
            [
                (f"{low}", {low}),
                (f"{low}-{high}", set(range(low, high + 1))),
                (f"{low}-{high}/{step}", set(range(low, high + 1, step))),
                (f"{low}/{step}", set(range(low, last + 1, step))),
                (f"*/{step}", set(range(first, last + 1, step))),
            ]
        )
    )


@given(st.lists(items(0, 59), min_size=1, max_size=6))
def test_list_is_union_of_items(drawn: list[tuple[str, set[int]]]) -> None:
    text = ",".join(item for item, _ in drawn)
    assert set(values(f"{text} * * * *")[MINUTE]) == set().union(*(numbers for _, numbers in drawn))


@pytest.mark.slow
@given(st.text(alphabet="0123456789*/-,?@LW# \tJANmon", max_size=30) | st.text(max_size=20))
def test_any_text_parses_or_reports_column(text: str) -> None:
    column = refused_column(text)
    if column is not None:
        assert 1 <= column <= len(text) + 1
        return
    assert values(cron.parse_cron(text).text) == values(text)
    for numbers, allowed in zip(values(text), ALL, strict=True):
        assert numbers
        assert set(numbers) <= set(allowed)


def refused_column(text: str) -> int | None:
    try:
        cron.parse_cron(text)
    except cron.CronError as refused:
        return refused.column
    return None
