"""Files of items as editors, shells and other programs write them."""

import json

import pytest

from slimjobs.deploy.cli.items_file import read_items
from slimjobs.deploy.exits import CommandError

ITEMS = [{"Args": ["é a"]}, {"Args": ["1.10"]}]


def read(tmp_path, content, name="items"):
    (tmp_path / name).write_bytes(content.encode() if isinstance(content, str) else content)
    return read_items(str(tmp_path / name))


@pytest.mark.parametrize(
    ("content", "lines"),
    [
        ("é a\n1.10", [1, 2]),
        ("\ufeff\r\n é a\t\r\n\r\n\ufeff1.10\r\n\x1a", [2, 4]),
        ("é a\r1.10\r", [1, 2]),
        ("é a\r\n1.10\r\n".encode("utf-16"), [1, 2]),
        ('# two\n{"Args": ["é a"]},\n\n{"Args": [1.10]} // last', [2, 4]),
        (json.dumps(ITEMS), [1, 1]),
        (json.dumps(ITEMS, indent=2), [2, 7]),
        ("\n".join(json.dumps(each, indent=2) for each in ITEMS), [1, 6]),
    ],
)
def test_forms_give_the_same_items(tmp_path, content, lines):
    file = read(tmp_path, content)
    assert (file.items, file.lines) == (ITEMS, lines)


def test_text_is_literal(tmp_path):
    lines = ["{3f2504e0-4f89}", "[::1]:80", "#7", "--all", '"a b" c', r"C:\new", "a\u2028b", "007"]
    assert read(tmp_path, "\n".join(lines)).items == [{"Args": [line]} for line in lines]


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (" \n", "has none"),
        ("a\n" * 10_001, "1 to 10,000 items"),
        ("a\né".encode("cp1252"), "line 2 is not valid UTF-8"),
        ("a\0b\0", "NUL"),
        ('Title\n{"Args": []}', "line 1, column 1"),
        ("{'Args': []}", "invalid JSON"),
        ("{Args: []}", "invalid JSON"),
        ('{}\n{"Args": ["a', "line 2, column 11"),
        ("[{}, {},", "not closed"),
        ('["a", "b"]', "each item is an object"),
        ('{"Args": [], "Args": []}', "twice"),
        ('{"Args": ' + "[" * 100_000, "line 1"),
    ],
    ids=lambda value: repr(value)[:30],
)
def test_unusable_file_is_explained(tmp_path, content, message):
    with pytest.raises(CommandError, match=message):
        read(tmp_path, content)


def test_header_of_a_table_does_not_become_an_item(tmp_path):
    with pytest.raises(CommandError, match="header"):
        read(tmp_path, "id\n1\n", "items.CSV")
