"""JSON that is read and printed in chunks equals JSON that is read and printed whole."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.client.json_reader import JsonReader, MalformedJson
from slimjobs.deploy.cli.printing.json_stream import print_array
from slimjobs.deploy.cli.sources.service_status import read_jobs, read_schedules

VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False) | st.text(),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(), inner, max_size=4),
    max_leaves=10,
)


def reader_of(content, block_bytes=1):
    return JsonReader(content[start : start + block_bytes] for start in range(0, len(content), block_bytes))


@pytest.mark.slow
@given(VALUES, st.integers(1, 9), st.integers(0, 4), st.sampled_from([None, 1]))
def test_chunks_equal_dumps_for_any_block_size(value, block_bytes, depth, indent):
    content = json.dumps(value, ensure_ascii=False, indent=indent).encode()
    assert "".join(reader_of(content, block_bytes).chunks(depth)) == json.dumps(value)


def test_member_skips_the_other_keys():
    reader = reader_of(b'{"a":[1,{"b":2}],"b":[3,4.5e1],"c":{}}')
    assert [value for _ in reader.member("b") for value in reader.values()] == [3, 45.0]


@pytest.mark.parametrize("block_bytes", [1, 30, 70, 1000])
def test_jobs_of_a_status_are_the_same_wherever_the_blocks_end(block_bytes):
    jobs = [{"Name": name, "Schedules": [{"Name": name}], "Queued": 1} for name in ("a", "b", "c")]
    content = json.dumps({"Definitions": jobs}).encode()
    assert list(read_jobs(reader_of(content, block_bytes), [])) == [{"Name": name, "Queued": 1} for name in "abc"]
    assert list(read_schedules(reader_of(content, block_bytes), [])) == [{"Name": name} for name in "abc"]


def test_truncated_input_is_an_error_at_every_length():
    content = '{"a":[12,{"b":"é"},true],"c":[]}'.encode()
    for length in range(len(content)):
        with pytest.raises(MalformedJson):
            list(reader_of(content[:length]).chunks(2))


@pytest.mark.parametrize("content", [b"{}", b"[1 2]", b"[1,]", b"[nothing]"])
def test_values_rejects_invalid_arrays(content):
    with pytest.raises(MalformedJson):
        list(reader_of(content).values())


@pytest.mark.parametrize("values", [[], [{}], [{"a": "é"}, 2]])
def test_printed_array_equals_dumps(values, capsys):
    print_array(iter(values))
    assert capsys.readouterr().out == json.dumps(values) + "\n"
