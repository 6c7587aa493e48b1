"""The contents of a text are counted as the parser would read them."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.core.json.memory_cost import shape_of_json
from slimjobs.core.json.sizes import count_contents


@given(st.lists(st.text('"\\,:[{#/*\n a'), min_size=1))
def test_text_in_strings_does_not_count(texts):
    assert count_contents(json.dumps({"Args": texts}).encode()) == (2 + len(texts), 1, len(texts) - 1)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@pytest.mark.parametrize("template", ["{}", '/* " */ {} /* " */', '# "\n{} # "', '"\n{}\n"', '"\N{BULLET}" {} ""'])
def test_no_quote_hides_values(template, encoding):
    assert shape_of_json(template.format("[[[0,0,0]]]").encode(encoding)).values == 5
