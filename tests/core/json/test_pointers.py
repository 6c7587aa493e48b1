"""Selecting by JSON Pointer agrees with parsing the whole document."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.core.json.pointers import pointer_error, select

KEYS = st.sampled_from(["", "a", "a/b", "~", "~1", "0", "01", "1", "-", " ", "é", "field0"])
DOCUMENTS = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=3),
    lambda values: st.lists(values, max_size=3) | st.dictionaries(KEYS, values, max_size=3),
    max_leaves=8,
)


def flattened(value, at=""):
    members = enumerate(value) if isinstance(value, list) else value.items() if isinstance(value, dict) else ()
    for key, member in members:
        pointer = f"{at}/{str(key).replace('~', '~0').replace('/', '~1')}"
        yield pointer, type(member)() if isinstance(member, list | dict) else member
        yield from flattened(member, pointer)


@given(DOCUMENTS, DOCUMENTS, st.booleans())
def test_values_are_those_of_the_parsed_document(document, other, escapes):
    values = dict(flattened(document))
    pointers = {*values, *dict(flattened(other))}
    assert not any(map(pointer_error, pointers))
    found = select(f" {json.dumps(document, indent=1, ensure_ascii=escapes)}\n".encode(), pointers)
    expected = {pointer: value for pointer, value in values.items() if value is not None}
    assert {pointer: json.loads(bytes(text)) for pointer, text in found.items()} == expected


def test_half_of_a_surrogate_pair_is_replaced():
    found = select(rb'{"skipped": "\ud83d", "a": "\udE80 \\ud83d \ud83d\ud83d\ude80"}', ["/a"])
    assert json.loads(bytes(found["/a"])) == "\ufffd \\ud83d \ufffd\N{ROCKET}"


def test_highest_index_is_999():
    found = select(json.dumps([*range(2000)]).encode(), ["/999", "/1000"])
    assert {pointer: bytes(text) for pointer, text in found.items()} == {"/999": b"999"}


@pytest.mark.parametrize("text", [b" ", b'{"a": 1, "b": [}', b'{"a": 1} x', pytest.param(b"[" * 100_000, id="deep")])
def test_skipped_parts_must_be_valid(text):
    with pytest.raises(ValueError, match=r"truncated|malformed|nested"):
        select(text, ["/a"])
