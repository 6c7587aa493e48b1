"""Over simulated months, every missed deadline is reported, nothing else is, and each team hears of its own work.

`run` describes the method.
"""

from collections import Counter
from copy import copy, deepcopy
from datetime import datetime, timedelta
from functools import cache

import msgspec
import pytest

from tests.simulation.deadlines.facts import times_of_day
from tests.simulation.deadlines.run import Record
from tests.simulation.fault_receiver import LISTS
from tests.simulation.months.teams import EVERYTHING, HELD_UP, TEAMS, entries_of

SEEDS = range(2)
FURTHER_SEEDS = range(2, 20)

record_of = cache(Record)


@pytest.mark.parametrize(
    ("after", "expected"),
    [
        ("2030-03-30T02:30+01:00", ["2030-03-31T03:00+02:00", "2030-04-01T02:30+02:00"]),
        ("2030-10-27T00:00+02:00", ["2030-10-27T02:30+02:00", "2030-10-28T02:30+01:00"]),
    ],
)
def test_judge_knows_the_nights_on_which_the_clocks_change(after, expected):
    times = times_of_day("02:30", "Europe/Berlin", datetime.fromisoformat(after).timestamp())
    assert [next(times), next(times)] == [datetime.fromisoformat(each).timestamp() for each in expected]


@pytest.mark.slow
@pytest.mark.parametrize("seed", [*SEEDS, *(pytest.param(n, marks=pytest.mark.release_check) for n in FURTHER_SEEDS)])
def test_faults_and_messages_agree_with_the_judges(seed):
    violations = record_of(seed).report()
    assert len(violations) == 0, "\n".join([f"python -m tests.simulation.deadlines.run --first {seed}", *violations])


@pytest.mark.slow
def test_nine_of_ten_early_warnings_are_right():
    kinds = Counter(kind for seed in SEEDS for _, kind, _, _ in record_of(seed).warnings())
    assert kinds["right"] >= 9 * kinds["wrong"]
    assert kinds["right"] > 20


@pytest.mark.slow
def test_seeds_have_every_kind_of_miss_and_of_message():
    records = [record_of(seed) for seed in SEEDS]
    pieces = [each for record in records for each in record.pieces]
    missed = [each for each in pieces if each.is_missed]
    assert {each.job.name for each in missed} == {each.job.name for each in pieces}
    assert 0.05 < len(missed) / len(pieces) < 0.2
    assert any(each.over_at.upper < each.done_at for each in missed)
    assert len({each.work.zone for each in missed if each.work.do_clocks_change_before(each.deadline.upper)}) == 3
    grey = [each for each in pieces if each.may_be_late(each.deadline.lower) and not each.is_missed]
    assert len(grey) < len(missed) / 10, "the grey zone is too wide"
    heard = [each for record in records for team in TEAMS for each in entries_of(record.messages, team)]
    kinds = {(each.entry.get("Outcome", each.list), each.entry["Kind"]) for each in heard}
    expected = {(name, kind) for name in ("Began", "Ongoing", "Resolved", "Closed") for kind in ("WorkLate", HELD_UP)}
    assert expected | {("Began", "QueuePaused"), ("Notices", "Outage")} <= kinds


# The judges can fail: each of these falsifies the messages of one webhook ---------------------------------------------


def shift(seconds):
    def falsify(body):
        body["timestamp"] = (datetime.fromisoformat(body["timestamp"]) + timedelta(seconds=seconds)).isoformat()

    return falsify


def without(list_name, kind):
    def falsify(body):
        data = body["data"]
        data[list_name] = [each for each in data[list_name] if each["Kind"] != kind]
        data[f"{list_name}Count"] = len(data[list_name])

    return falsify


def with_field(name, value):
    def falsify(body):
        for entry in (each for list_name in LISTS for each in body["data"][list_name] if name in each):
            entry[name] = value(entry)

    return falsify


def count_one_more(body):
    body["data"]["BeganCount"] += 1


FALSIFICATIONS = [
    (EVERYTHING, shift(121), "a miss is not sent within two minutes"),
    (EVERYTHING, shift(-60), "work that is on time is sent"),
    (EVERYTHING, with_field("Outcome", lambda _: "Resolved"), "work that was given up is resolved"),
    (EVERYTHING, with_field("FaultId", lambda entry: entry["Key"]), "an id is used again"),
    (EVERYTHING, without("Began", "RunFailed"), "only it hears of Began RunFailed"),
    ("billing", without("Began", "RunFailed"), "it does not hear of Began RunFailed"),
    ("billing", without("Ended", "RunFailed"), "a fault never ends"),
    ("billing", without("Notices", "DeadlineAtRisk"), "empty message"),
    ("billing", without("Began", HELD_UP), "it does not hear that its work is held up"),
    ("billing", without("Notices", "Outage"), "it does not hear of an outage"),
    ("billing", with_field("Remedy", lambda _: "slimjobs show data-import"), "it gets the name of another team's job"),
    ("billing", count_one_more, "it gets a count of other faults"),
]


@pytest.mark.slow
@pytest.mark.parametrize(("webhook", "falsify", "rule"), FALSIFICATIONS, ids=[rule for _, _, rule in FALSIFICATIONS])
def test_judges_notice_falsified_messages(webhook, falsify, rule):
    def falsified(message):
        body = deepcopy(message.body)
        falsify(body)
        return msgspec.structs.replace(message, body=body, content=msgspec.json.encode(body))

    record = copy(record_of(0))
    record.messages = [falsified(each) if each.webhook == webhook else each for each in record.messages]
    assert rule in {each for _, each, _, _ in record.violations()}


@pytest.mark.slow
@pytest.mark.parametrize("rule", ["a miss is no fault", "work that is on time is a fault"])
def test_judge_notices_looks_that_are_an_hour_off(rule):
    record = copy(record_of(0))
    record.looks = [(at + 3600, faults) for at, faults in record.looks]
    assert rule in {each for _, each, _, _ in record.violations()}
