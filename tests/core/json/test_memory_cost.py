"""The cost of encoded data, compared with what Python really allocates."""

import json
import sys
import tracemalloc

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.core.json.memory_cost import cost, shape_of_json, shape_of_msgpack, widening
from slimjobs.core.node.history.csv_export import csv_rows
from slimjobs.http.routes.triggers.trigger_bodies import read_trigger

FIRST_CHARACTERS = ["a", "é", "€", "\N{ROCKET}", '"', "\x01"]


def peak_of(call):
    tracemalloc.start()
    try:
        call()
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("first", FIRST_CHARACTERS)
def test_widening_is_that_of_python(first):
    text = first + "a" * 10_000
    assert len(text.encode()) + widening(text.encode()) == pytest.approx(sys.getsizeof(text), abs=100)


@pytest.mark.parametrize("first", FIRST_CHARACTERS)
@pytest.mark.parametrize(("escaped", "encoding"), [(False, "utf-8"), (True, "utf-8"), (False, "utf-16")])
@pytest.mark.parametrize(("count", "letters"), [(200, 250), (1, 50_000)])
def test_cost_covers_reading_and_encoding_a_body(first, escaped, encoding, count, letters):
    body = json.dumps({"Args": [first + "a" * letters] * count}, ensure_ascii=escaped).encode(encoding)
    assert peak_of(lambda: msgspec.msgpack.encode(read_trigger(body))) < cost(shape_of_json(body))


@pytest.mark.parametrize("first", FIRST_CHARACTERS)
@pytest.mark.parametrize("letters", [1, 40, 300])
def test_decoded_size_of_msgpack(first, letters):
    data = msgspec.msgpack.encode([first + "a" * letters] * 1000)
    assert shape_of_msgpack(data).decoded == pytest.approx(peak_of(lambda: msgspec.msgpack.decode(data)), rel=0.35)


@pytest.mark.parametrize("text", ["a" * 250, "\N{ROCKET}" + '"' * 250, "\x01" * 250, ";=" * 50, "ab"], ids=range(5))
def test_cost_covers_an_export(text):
    data = msgspec.msgpack.encode([text] * 200)
    peak = peak_of(lambda: csv_rows([[msgspec.json.encode(msgspec.msgpack.decode(data))]]))
    assert peak < cost(shape_of_msgpack(data))


@given(st.lists(st.none() | st.booleans() | st.integers(-(2**63), 2**64 - 1) | st.floats() | st.binary(max_size=300)))
def test_numbers_and_ids_neither_hide_nor_feign_a_wide_string(others):
    shape = shape_of_msgpack(msgspec.msgpack.encode([*others, "\N{ROCKET}" + "a" * 100]))
    assert (shape.widening, shape.values) == (300, 2 + sum(isinstance(each, bytes) for each in others))


@given(st.binary())
def test_invalid_data_has_a_shape(data):
    assert shape_of_msgpack(data).values <= len(data)
    assert shape_of_json(data).values <= len(data)
