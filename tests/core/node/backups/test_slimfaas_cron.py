"""Warnings about SlimFaas' schedules that fire at other times here.

slimfaas-backup.json was written by MemoryPack 1.21.4 on .NET, with the record layout of SlimFaas.
"""

from pathlib import Path

import pytest

from slimjobs.core.node.backups.document import errors_of, head_of, read
from slimjobs.core.node.backups.reading import read_any
from slimjobs.core.node.backups.slimfaas_cron import MAX_WARNINGS, warnings_of
from slimjobs.eventlog.events.schedules import schedule_id_text
from tests.core.node.backups.support.slimfaas import NULL, backup_file, integer, members, text

NOW = 1_800_000_000_000


def converted(*expressions):
    rest = NULL, text(""), integer(1), integer(60), text("Never"), b"\xff", NULL, NULL
    head = read_any(backup_file(*(members(text(each), *rest) for each in expressions)), NOW)
    assert errors_of(head) == ()
    return head


def test_file_that_memory_pack_wrote():
    head = read_any(Path(__file__).with_name("slimfaas-backup.json").read_bytes(), NOW)
    backup = read(head)
    assert (len(backup.schedules), len(errors_of(head))) == (23, 10)
    assert backup.schedules[0].plan.overrides.args == ("42",)
    assert backup.schedules[3].plan.overrides.args[1] == "é€😀"
    [changed] = (each for each in backup.schedules if each.plan.expression == "0 0 * * 1-7")
    assert warnings_of(head) == [
        f"fibonacci/{schedule_id_text(changed.schedule)} '0 0 * * 1-7': it fires on Sundays, but in SlimFaas before "
        "0.85.0 the weekday 7 matched no day"
    ]
    assert warnings_of(head_of(backup)) == []


@pytest.mark.parametrize(
    ("expression", "words"),
    [
        ("0 0 * * 6,7", "fires on Sundays"),
        ("0 0 1 * 7", "fires on Sundays"),
        ("0 0 * * 6-0", "the days 6-0, a range that matched no day in SlimFaas"),
        ("5/15 * * * *", "5/15 repeats, but SlimFaas before 0.85.0 read it as only 5"),
        ("0 0 */1 * 1", "*/1 now means *"),
        ("0 0 15 * */1", "*/1 now means *"),
    ],
)
def test_expression_that_slimfaas_read_differently(expression, words):
    [warning] = warnings_of(converted(expression))
    assert words in warning


def test_expressions_with_the_same_times():
    same = (
        "0 0 * * 0-7",
        "0 0 * * 2-7/2",
        "*/1 */1 */1 * *",
        "0 0 */1 * */1",
        "0 0 */2 * 1",
        "5-50/15 * * * *",
        "0/2 0/6 * * *",
        "@daily",
    )
    assert warnings_of(converted(*same)) == []


def test_warnings_are_bounded():
    assert warnings_of(converted(*["0 0 * * 1-7"] * (MAX_WARNINGS + 5)))[MAX_WARNINGS:] == ["5 more warnings"]
