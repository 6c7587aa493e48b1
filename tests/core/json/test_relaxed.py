"""The JSON of a ConfigMap: what is accepted beyond strict JSON, and the message for everything else."""

from __future__ import annotations

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.core.configuration.readers import read_array
from slimjobs.core.json.relaxed import MAX_CHARACTERS, MAX_DEPTH, MAX_PROBLEMS, RelaxedDocument
from slimjobs.core.json.tree import JsonNumber, UnreadableJson, to_builtins
from tests.support.work import lines_of


def read(text: str | bytes) -> Any:  # Any: whatever JSON holds, compared with literals
    document = RelaxedDocument(text)
    assert document.problems == []
    assert not isinstance(document.root.value, UnreadableJson)
    return to_builtins(document.root.value)


def errors_of(text: str | bytes) -> list[tuple[str, int, int, str]]:
    return [(problem.path, problem.line, problem.column, problem.text) for problem in RelaxedDocument(text).problems]


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ('{"a": 1, # to the end of the line\n "b": 2}', {"a": 1, "b": 2}),
        ('{"a": 1, // to the end of the line\n "b": 2}', {"a": 1, "b": 2}),
        ('{"a": /* between , ] } things */ 1}', {"a": 1}),
        ('/* first */ # second\n // third\n {"a": 1} # last', {"a": 1}),
        ('{"a": [1, 2,], "b": {"c": 1,},}', {"a": [1, 2], "b": {"c": 1}}),
        ('{"a": "# no // comment /* here */"}', {"a": "# no // comment /* here */"}),
        ("[1//one\n,2#two\n]", [1, 2]),
        ('{"a":1,/* ** / */"b":2}', {"a": 1, "b": 2}),
        ("\ufeff[]", []),
        ('"\\u00e9\\ud83d\\ude00\\n\\/"', "é😀\n/"),
        ("[-0, 0.5, 1e3, 2E-1, true, false, null]", [0, 0.5, 1000.0, 0.2, True, False, None]),
        ("9223372036854775807", 2**63 - 1),
    ],
)
def test_comments_and_trailing_commas_are_accepted(text: str, value: object) -> None:
    assert read(text) == value
    assert read(text.encode()) == value


@pytest.mark.parametrize(
    ("text", "path", "line", "column", "words"),
    [
        ("", "$", 1, 1, "Expecting value; the text ends too early"),
        ('{"a": 1', "$.a", 1, 8, "Expecting ',' delimiter; the text ends too early"),
        ('{"a": 1]', "$.a", 1, 8, "Expecting ',' delimiter"),
        ('{\n "a" 1}', "$", 2, 6, "Expecting ':' delimiter"),
        ('{"a": 1 "b": 2}', "$.a", 1, 9, "Expecting ',' delimiter"),
        ('{"a": }', "$.a", 1, 7, "Expecting value"),
        ('{"a"}', "$", 1, 5, "Expecting ':' delimiter"),
        ("{a: 1}", "$", 1, 2, "Expecting property name enclosed in double quotes"),
        ("{'a': 1}", "$", 1, 2, "not single ones"),
        ("{,}", "$", 1, 2, "Expecting property name"),
        ("{[]: 1}", "$", 1, 2, "Expecting property name"),
        ("['a']", "$[0]", 1, 2, "not single ones"),
        ("[1,,2]", "$[1]", 1, 4, "Expecting value"),
        ("[1 2]", "$[0]", 1, 4, "Expecting ',' delimiter"),
        ("[1] 2", "$", 1, 5, "Extra data"),
        ("[True]", "$[0]", 1, 2, "JSON writes true"),
        ("[NaN]", "$[0]", 1, 2, "NaN is not a JSON number"),
        ("[0, Infinity]", "$[1]", 1, 5, "Infinity is not a JSON number"),
        ('{"a": -Infinity}', "$.a", 1, 7, "-Infinity is not a JSON number"),
        ("[012]", "$[0]", 1, 3, "a number with a leading zero needs double quotes"),
        ("[+1]", "$[0]", 1, 2, "Expecting value"),
        ("[1.]", "$[0]", 1, 3, "Expecting ',' delimiter"),
        ("[.5]", "$[0]", 1, 2, "Expecting value"),
        ("[0x10]", "$[0]", 1, 3, "Expecting ',' delimiter"),
        ('["a]]\\qb"]', "$[0]", 1, 6, "a backslash is written \\\\"),
        ('["a\\u12"]', "$[0]", 1, 5, "Invalid \\uXXXX escape"),
        ('["\\ud800"]', "$[0]", 1, 3, "an unpaired surrogate"),
        ('["\\udc00"]', "$[0]", 1, 3, "an unpaired surrogate"),
        ('["\\ud800\\u0041"]', "$[0]", 1, 3, "an unpaired surrogate"),
        ('["\\\\ud800\\uDC00"]', "$[0]", 1, 10, "an unpaired surrogate"),
        ('{"\\ud800": 1}', "$", 1, 3, "an unpaired surrogate"),
        ('["a\tb"]', "$[0]", 1, 4, "Invalid control character, found <U+0009 TAB>"),
        ('["a\nb"]', "$[0]", 1, 4, "a string must end in the line in which it begins"),
        ('["a', "$[0]", 1, 2, "Unterminated string"),
        ('["a\\', "$[0]", 1, 2, "Unterminated string"),
        ("[1 /* 2]", "$[0]", 1, 4, "unterminated comment"),
        ("[1 / 2]", "$[0]", 1, 4, "Expecting ',' delimiter"),
        ("[\u00a01]", "$[0]", 1, 2, "found <U+00A0 NO-BREAK SPACE>"),
        ("[\x001\x00]\x00", "$[0]", 1, 2, "save the text as UTF-8"),
        ("[:]", "$[0]", 1, 2, "Expecting value"),
        ("# é\n[/* é😀 */ oops]", "$[0]", 2, 11, "a string needs double quotes"),
        ('{"a": 1, "b": 2,\n  "a": 3}', "$.a", 2, 3, "given twice: already in line 1"),
        ('{"a": 1, "\\u0061": 3}', "$.a", 1, 10, "given twice: already in line 1"),
        ('{"my key": [{"x": oops}]}', "$['my key'][0].x", 1, 19, "a string needs double quotes"),
    ],
)
def test_syntax_error_has_position(text: str, path: str, line: int, column: int, words: str) -> None:
    first = errors_of(text)[0]
    assert first[:3] == (path, line, column)
    assert words in first[3]


def test_first_syntax_error_ends_the_parsing() -> None:
    text = '{\n  "a": 1,\n  "a": 2,\n  "b": True,\n  c: 3\n}'
    assert [(line, column) for _, line, column, _ in errors_of(text)] == [(3, 3), (4, 8)]
    assert isinstance(RelaxedDocument(text).root.value, UnreadableJson)


def test_equal_strings_are_one_object() -> None:
    jobs = read('{"a": {"Image": "app:1"}, "b": {"Args": ["app:1"]}}')
    assert jobs["a"]["Image"] is jobs["b"]["Args"][0]


def test_values_and_keys_have_positions() -> None:
    document = RelaxedDocument('{ # é"\n  "é": [10,\n/*é*/"x"]\n}')
    [(_, member)] = document.root.members()
    ten, x = read_array(member, lambda item: item)
    member.error("key", at_key=True)
    for location in (member, ten, x):
        location.error("value")
    assert [(problem.line, problem.column) for problem in document.problems] == [(2, 3), (2, 8), (2, 9), (3, 6)]
    assert (type(ten.value), ten.value) == (JsonNumber, "10")


def test_invalid_utf8_has_position() -> None:
    assert errors_of(b'{"a":\n "\xff"}') == [("$", 2, 3, "the text is not valid UTF-8 here; save it as UTF-8")]
    assert errors_of(b'["\xed\xa0\x80"]')[0][1:3] == (1, 3)


def test_depth_is_bounded() -> None:
    assert read("[" * MAX_DEPTH + "]" * MAX_DEPTH)
    assert "nested deeper" in errors_of("[" * (MAX_DEPTH + 1) + "]" * (MAX_DEPTH + 1))[0][3]
    assert errors_of("[" * 100_000)[0][1:] == (1, MAX_DEPTH + 1, f"nested deeper than {MAX_DEPTH}")
    assert "nested deeper" in errors_of('{"a":' * 100_000)[0][3]


def test_size_and_problems_are_bounded() -> None:
    assert "the limit is" in errors_of(" " * (MAX_CHARACTERS + 1))[0][3]
    assert len(errors_of("{" + '"a": 1,' * 1000 + "}")) == MAX_PROBLEMS


@pytest.mark.slow
def test_one_mebibyte_takes_little_work_for_each_character() -> None:
    entry = {"Image": "registry/image:latest", "Args": ["42", "x"], "BackoffLimit": 1, "Limits": {"cpu": "1"}}
    text = json.dumps({f"job-{number}": entry for number in range(9000)}, indent=1)
    assert len(text) > 1024 * 1024
    problems = []
    assert lines_of(lambda: problems.extend(RelaxedDocument(text).problems)) < 10 * len(text)
    assert problems == []


json_values = st.recursive(
    st.none()
    | st.booleans()
    | st.integers(-(2**63) + 1, 2**63 - 1)
    | st.floats(allow_nan=False, allow_infinity=False)
    | st.text(),
    lambda inner: st.lists(inner, max_size=5) | st.dictionaries(st.text(), inner, max_size=5),
    max_leaves=20,
)
spaces = st.sampled_from(["", " ", "\n", "\t", "# c\n", "// c }\n", "/* ] */", "\r\n"])


@pytest.mark.slow
@given(json_values, st.booleans(), st.sampled_from([None, 0, 2]))
def test_strict_json_round_trips(value: object, ascii_only: bool, indent: int | None) -> None:
    assert read(json.dumps(value, ensure_ascii=ascii_only, indent=indent)) == value


@pytest.mark.slow
@given(json_values, st.data())
def test_comments_between_tokens_are_ignored(value: object, drawn: st.DataObject) -> None:
    def write(part: object) -> str:
        space = drawn.draw(spaces)
        comma = drawn.draw(st.sampled_from(["", ","]))
        if isinstance(part, list):
            inner = ",".join(write(item) for item in part)
            return f"{space}[{inner}{comma if part else space}]{space}"
        if isinstance(part, dict):
            inner = ",".join(f"{space}{json.dumps(key)}{space}:{write(item)}" for key, item in part.items())
            return f"{space}{{{inner}{comma if part else space}}}{space}"
        return f"{space}{json.dumps(part)}{space}"

    assert read(write(value)) == value


@given(st.text() | st.text(alphabet='{}[]",:\\/*#1e.-tn \n') | st.binary())
def test_any_text_gives_tree_or_problems(text: str | bytes) -> None:
    document = RelaxedDocument(text)
    assert not isinstance(document.root.value, UnreadableJson) or document.problems


@given(st.text(alphabet='{}[]",:1tn \n', max_size=60))
def test_parser_accepts_all_strict_json(text: str) -> None:
    try:
        strict = json.loads(text)
    except ValueError:
        return
    document = RelaxedDocument(text)
    duplicates = [problem for problem in document.problems if "given twice" in problem.text]
    assert document.problems == duplicates
    assert not isinstance(document.root.value, UnreadableJson)
    assert duplicates or to_builtins(document.root.value) == strict
