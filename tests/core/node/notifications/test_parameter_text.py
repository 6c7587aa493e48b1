"""A caller's value stays one quoted text in a mail or a chat."""

import json

import pytest
from hypothesis import given, strategies

from slimjobs.core.node.notifications.parameter_text import parameters_line


@given(strategies.text() | strategies.text('\\"@<](*`\r\n\x85\u2028\u202e'))
def test_value_is_one_json_string_on_one_line(value):
    line = parameters_line({"A": value})
    assert line.isprintable()
    assert json.loads(line.removeprefix("Parameters: A=")) == value


@pytest.mark.parametrize(
    ("value", "markup"),
    [("<!channel>", "<"), ("hi @all", "@"), ("a@everyone", "@"), ("[a](b)", "]("), ("```", "`"), ("**a**", "*")],
)
def test_markup_and_mentions_are_escaped(value, markup):
    assert markup not in parameters_line({"A": value})


@pytest.mark.parametrize("value", ["ops@example.com", "März_2026 [final] (2).pdf"])
def test_usual_values_stay_readable(value):
    assert parameters_line({"A": value, "B": None}) == f'Parameters: A="{value}", B=(too long)'
