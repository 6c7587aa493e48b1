"""Every difference from a released format is declared with `added`. See docs/development/contributing.md."""

import enum
import re
from pathlib import Path

import msgspec
import pytest

from slimjobs.eventlog.events.levels import added
from tests.compatibility.schema import describe

REPOSITORY = Path(__file__).parents[2]
RELEASED = {int(path.stem.removeprefix("level-")): path for path in Path(__file__).parent.glob("schemas/level-*.txt")}
NO_LONGER_SENT = ("runner-reply|Piece",)
"""Types that were never stored, and that no supported release sends."""


@pytest.mark.parametrize("level", sorted({1, *RELEASED}))
def test_schema_without_later_additions_is_the_released_one(level):
    released, present = set(RELEASED[level].read_text().splitlines()), set(describe(level))
    released = {line for line in released if not line.startswith(NO_LONGER_SENT)}
    assert sorted(released - present) == [], "a released field or type was changed or removed"
    # A snapshot table that the release lacks has no blocks while it is empty, which the golden snapshots show.
    known = {re.match(r"[\w-]+", line)[0] for line in released}
    undeclared = [line for line in sorted(present - released) if re.match(r"[\w-]+", line)[0] in known]
    assert undeclared == [], "declare these with @added: see docs/development/contributing.md"


def message_type(new, declared):
    """A small protocol, to which a field, a type or an enum member was added with or without its declaration."""
    colour = enum.StrEnum("Colour", ["RED", *(["BLUE"] if new == "member" else [])])
    fields = [("colour", colour), *([("priority", int, 0)] if new == "field" else [])]
    inner = msgspec.defstruct("Inner", fields, array_like=True)
    old = msgspec.defstruct("Old", [("items", tuple[inner, ...])], tag=1)
    other = msgspec.defstruct("Other", [], tag=2)
    later = msgspec.defstruct("Later", [], tag=3)
    if declared:
        kind, *members = {"member": (colour, "BLUE"), "field": (inner, "priority"), "type": (later,)}[new]
        added(2, *members)(kind)
    return {"message": old | other | later if new == "type" else old | other}


@pytest.mark.parametrize("new", ["field", "type", "member"])
def test_schema_shows_an_addition_unless_it_is_declared(new):
    released = describe(1, message_type(None, False), {})
    assert describe(1, message_type(new, False), {}) != released
    assert describe(1, message_type(new, True), {}) == released
    assert describe(2, message_type(new, True), {}) != released


def test_source_encodes_messagepack_only_through_the_level_aware_encoder():
    sources = REPOSITORY.glob("*/slimjobs/**/*.py")
    own_encoders = {path.stem for path in sources if re.search(r"msgpack\.(Encoder|encode)\b", path.read_text())}
    # These call `canonical` themselves, or encode types that exist below the event level and cannot have additions.
    level_aware = {"levels", "snapshot", "idempotency", "membership", "batch", "snapshots"}
    # The history store is outside the event level: it has a schema version of its own.
    assert own_encoders == level_aware | {"tables"}
