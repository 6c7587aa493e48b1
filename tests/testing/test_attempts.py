"""Comparisons of attempts hold whether they were written for the seven fields of 0.4.0 or the ten of 0.5.0."""

import copy
import pickle
from datetime import UTC, datetime, timedelta

import msgspec
import pytest
from msgspec.structs import asdict, astuple, replace

from slimjobs import client, testing
from slimjobs.testing import Attempt, Simulation
from tests.compatibility.releases import LAST_RELEASE

AT = datetime(2024, 3, 1, 3, tzinfo=UTC)
SEVEN = ("report", "a" * 16, 1, ("x",), AT, AT + timedelta(seconds=1), 0)
ADDED = {"parameters": {"DAY": "1"}, "concurrency_key": "acme", "scheduled_at": AT}
DEFAULTS = {"parameters": {}, "concurrency_key": None, "scheduled_at": None}
FULL, PLAIN = Attempt(*SEVEN, **ADDED), Attempt(*SEVEN, **DEFAULTS)
COPIES = {
    "copy": copy.copy,
    "deepcopy": copy.deepcopy,
    "pickle": lambda attempt: pickle.loads(pickle.dumps(attempt)),
    "replace": lambda attempt: replace(attempt, number=1),
    "copy.replace": lambda attempt: attempt.__replace__(number=1),
    "asdict": lambda attempt: Attempt(**asdict(attempt)),
}


def are_equal(one, other):
    """Also asserts that both operators, both orders and sets agree."""
    [result] = {one == other, other == one, (one != other) is False, (other != one) is False, one in {other}}
    return result


def test_simulated_attempts_equal_what_either_release_expects():
    jobs = {"report": {"Command": ["true"], "Parameters": {"DAY": {"Default": "1"}}}, "plain": {"Command": ["true"]}}
    schedules = {"report": [{"Schedule": "0 3 * * *", "ConcurrencyKey": "acme"}]}
    with Simulation({"Configurations": jobs, "Schedules": schedules}, start="2024-03-01T02:59Z") as simulation:
        simulation.client.trigger("plain")
        simulation.advance(120)
        plain, scheduled = simulation.attempts

    seven = astuple(scheduled)[:7]
    assert [scheduled] == [Attempt(*seven)]
    assert [scheduled] == [Attempt(*seven, **ADDED)]
    for name, value in ADDED.items():
        assert not are_equal(plain, Attempt(*astuple(plain)[:7], **{name: value}))


@pytest.mark.parametrize("name", ADDED)
def test_added_field_counts_once_it_is_given(name):
    for values, same, different in (ADDED, FULL, PLAIN), (DEFAULTS, PLAIN, FULL):
        given = {name: values[name]}
        for expected in Attempt(*SEVEN, **given), replace(Attempt(*SEVEN), **given):
            assert are_equal(expected, same)
            assert not are_equal(expected, different)


def test_added_fields_can_be_given_by_position():
    assert are_equal(Attempt(*SEVEN, {"DAY": "1"}), FULL)
    assert not are_equal(Attempt(*SEVEN, {"DAY": "1"}, None), FULL)


def test_parameters_that_are_filled_in_later_count():
    expected = Attempt(*SEVEN)
    expected.parameters["DAY"] = "2"
    assert not are_equal(expected, FULL)
    assert Attempt(*SEVEN).parameters == {}


def test_first_seven_fields_always_count():
    for name in Attempt.__struct_fields__[:7]:
        assert not are_equal(replace(Attempt(*SEVEN), **{name: "other"}), FULL)
    assert not are_equal(Attempt(*SEVEN[:5]), FULL)
    assert not are_equal(Attempt(*SEVEN), SEVEN)


@pytest.mark.parametrize("duplicate", COPIES.values(), ids=COPIES)
def test_copy_remembers_what_was_given(duplicate):
    assert are_equal(duplicate(Attempt(*SEVEN)), FULL)
    assert not are_equal(duplicate(PLAIN), FULL)


def test_omitted_fields_read_as_their_defaults():
    attempt = Attempt(*SEVEN)
    assert attempt.parameters == {}
    assert attempt.concurrency_key is None
    assert attempt.scheduled_at is None
    for view in (repr, asdict, astuple, msgspec.to_builtins, msgspec.json.encode, msgspec.msgpack.encode):
        assert view(attempt) == view(PLAIN)


def test_fields_that_any_released_class_gained_may_be_omitted_in_comparisons():
    for module in (client, testing):
        for name, released in LAST_RELEASE.python_names.get(module.__name__, {}).items():
            kind = getattr(module, name, None)
            if fields := getattr(kind, "__struct_fields__", None) or getattr(kind, "_fields", None):
                values = {field: field for field in fields}
                known = {field: field for field in fields if field in released["members"]}
                assert are_equal(kind(**known), kind(**values)), name
