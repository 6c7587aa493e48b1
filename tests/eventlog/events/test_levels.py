"""Additions to structs: how they are declared, encoded, found and left out."""

import enum
from collections.abc import Mapping

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.eventlog.events import levels


@levels.added(2, "URGENT")
class Kind(enum.StrEnum):
    PLAIN = "Plain"
    URGENT = "Urgent"


@levels.added(2, name="cancelling")
class Cancel(msgspec.Struct, frozen=True, array_like=True, tag="Cancel"):
    reason: str = ""


@levels.added(2, "max_priority")
@levels.added(2, "actor", "cancelled_by", optional=True)
class Item(msgspec.Struct, frozen=True, array_like=True, tag=7):
    name: str
    kind: Kind = Kind.PLAIN
    actor: str = ""
    max_priority: int = 0
    cancelled_by: Cancel | None = None


@levels.added(2, "next_page", optional=True)
class Page(msgspec.Struct, frozen=True, tag="Page", rename="pascal"):
    items: Mapping[str, tuple[Item, ...]]
    total: int = 0
    next_page: str = ""


class OldItem(msgspec.Struct, array_like=True, tag=7):
    name: str
    kind: str = "Plain"


class OldPage(msgspec.Struct, tag="Page", rename="pascal"):
    items: Mapping[str, tuple[OldItem, ...]]
    total: int = 0


def page(*items, **fields):
    return Page({"a": items}, **fields)


@pytest.mark.parametrize("encoder", [levels.encode, lambda value: msgspec.json.encode(levels.canonical(value))])
def test_value_without_additions_keeps_old_bytes(encoder):
    assert encoder(page(Item("x"), Item("y"))) == encoder(OldPage({"a": (OldItem("x"), OldItem("y"))}))


ITEMS = st.builds(
    Item, st.text(), st.sampled_from(Kind), st.text(max_size=1), st.integers(0, 1), st.none() | st.builds(Cancel)
)


@given(st.lists(ITEMS, max_size=3), st.text(max_size=1))
def test_encoding_loses_nothing(items, next_page):
    value = page(*items, next_page=next_page)
    assert msgspec.msgpack.decode(levels.encode(value), type=Page) == value


@pytest.mark.parametrize(
    ("value", "names"),
    [
        (page(Item("x")), []),
        (page(Item("x", actor="ada"), next_page="2"), []),
        (page(Item("x", cancelled_by=Cancel())), []),
        (page(Item("x", max_priority=1), Item("y", max_priority=2)), ["MaxPriority"]),
        (page(Item("x", Kind.URGENT)), ["Urgent"]),
        ([Cancel(), Item("x", max_priority=1)], ["cancelling", "MaxPriority"]),
    ],
)
def test_blocking_finds_nested_additions(value, names):
    assert [addition.name for addition in levels.blocking(value, 1)] == names
    assert levels.blocking(value, 2) == []


def test_optional_fields_are_omitted_below_level():
    value = page(Item("x", actor="ada", max_priority=3, cancelled_by=Cancel()), next_page="2")
    assert levels.without_optional(value, 1) == page(Item("x", max_priority=3))
    assert levels.without_optional(value, 2) == value


def test_message_names_the_additions_and_both_levels():
    message = levels.needs_level(levels.blocking(Item("x", Kind.URGENT, max_priority=1), 1), 1)
    assert message == "Event level 2 is required for MaxPriority, Urgent, but the cluster is at level 1"


@pytest.mark.parametrize(
    ("fields", "member"),
    [([("new", int, 0), ("old", int, 0)], "new"), ([("new", int)], "new"), ([("new", int, 0)], "misspelt")],
)
def test_added_field_must_come_last_with_a_default(fields, member):
    kind = levels.added(2, member)(msgspec.defstruct("Wrong", fields, array_like=True))
    with pytest.raises(TypeError, match="must come last and have an immutable default"):
        levels.encode(kind(new=1))


@pytest.mark.parametrize("level", [1, levels.EVENT_LEVEL + 1])
def test_addition_level_must_be_in_range(level):
    with pytest.raises(TypeError, match="at most EVENT_LEVEL"):
        levels.added(level)(msgspec.defstruct("Wrong", []))


def test_whole_type_cannot_be_optional():
    with pytest.raises(TypeError, match="only fields can be optional"):
        levels.added(2, optional=True)(msgspec.defstruct("Wrong", []))
