"""Reads the file of `slimjobs run --items`: JSON objects, or lines of text as one argument each."""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

from slimjobs.client import RequestRefused
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import printable

MAX_ITEMS: Final = 10_000
MAX_FILE_BYTES: Final = 16 << 20
MAX_ERRORS_SHOWN: Final = 20

# One such line makes the whole file JSON, so a typo in it is an error and never becomes an argument. A GUID in braces
# and an IPv6 address in brackets are text.
_JSON_LINE: Final = re.compile(
    r"""^[^\S\n]*(?:[{\[][^\S\n]*(?:["'\u201c\u201e{}\]]|$)|\{[^\S\n]*\w+ *:)""", re.MULTILINE
)
_BETWEEN_ITEMS: Final = re.compile(r"[\s,]+|(?:#|//).*")
_EXAMPLE: Final = '{"Args": ["a"]}'

Item = dict[str, object]


class ItemsFile(NamedTuple):
    """The items of a file, and the line in which each begins."""

    name: str
    items: list[Item]
    lines: list[int]

    def explain(self, refused: RequestRefused) -> CommandError:
        """The errors of a refusal, each with the line of its item."""
        messages = [f"the items were refused, so none was queued (HTTP {refused.status})"]
        for pointer, detail in refused.errors[:MAX_ERRORS_SHOWN]:
            match = re.match(r"/Items/([0-9]+)/?(.*)", pointer)
            place = (f"{self.name}, line {self.lines[int(match[1])]}", match[2]) if match else (pointer[1:],)
            messages.append(printable("  " + ": ".join(filter(None, (*place, detail)))))
        if (more := len(refused.errors) - MAX_ERRORS_SHOWN) > 0:
            messages.append(f"  and {more} more")
        return CommandError(ExitCode.USAGE if refused.status == 400 else ExitCode.FAILED, "\n".join(messages))


def read_items(path: str) -> ItemsFile:
    """Read a file, or stdin for `-`. Raises `CommandError`."""
    name, suffix = "stdin" if path == "-" else printable(path), Path(path).suffix.lower()
    try:
        text = _decode(_read_bytes(path))
        if suffix in (".csv", ".tsv"):
            advice = "pipe the lines that you mean into `--items -`, or use NDJSON"
            raise ValueError(f"a table's header and columns are not understood; {advice}")
        is_json = suffix in (".json", ".jsonl", ".ndjson") or _JSON_LINE.search(text)
        found = list(islice(_json_items(text) if is_json else _text_items(text), MAX_ITEMS + 1))
        if not 0 < len(found) <= MAX_ITEMS:
            raise ValueError(f"a group has 1 to {MAX_ITEMS:,} items, but this has {'more' if found else 'none'}")
    except OSError as error:
        raise CommandError(ExitCode.USAGE, f"{name}: {error.strerror}") from None
    except json.JSONDecodeError as error:
        raise CommandError(ExitCode.USAGE, f"{name}, line {error.lineno}, column {error.colno}: {error.msg}") from None
    except ValueError as error:
        raise CommandError(ExitCode.USAGE, f"{name}: {error}") from None
    return ItemsFile(name, [item for _, item in found], [line for line, _ in found])


def _read_bytes(path: str) -> bytes:
    with open(sys.stdin.fileno() if path == "-" else path, "rb", closefd=path != "-") as file:
        content = file.read(MAX_FILE_BYTES + 1)
    if len(content) > MAX_FILE_BYTES:
        raise ValueError(f"it has more than {MAX_FILE_BYTES >> 20} MiB; split it")
    return content


def _decode(content: bytes) -> str:
    """UTF-8, or UTF-16 as PowerShell writes it. Files that were joined have a byte order mark in each part."""
    try:
        text = content.decode("utf-16" if content.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8")
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise ValueError(f"line {line} is not valid {error.encoding.upper()}; save the file as UTF-8 text") from None
    if "\0" in text:
        raise ValueError("it has NUL characters; save it as UTF-8 text, with one item in each line")
    return re.sub("(?m)^\ufeff+", "", re.sub("\r\n?", "\n", text)).removesuffix("\x1a")


def _text_items(text: str) -> Iterator[tuple[int, Item]]:
    return ((number, {"Args": [line.strip()]}) for number, line in enumerate(text.split("\n"), 1) if line.strip())


def _json_items(text: str) -> Iterator[tuple[int, Item]]:
    """Objects one after the other or in an array, each on any number of lines."""
    position, line, counted = _next_value(text, 0), 1, 0
    is_in_array = text.startswith("[", position)
    position += is_in_array
    while (position := _next_value(text, position)) < len(text):
        if is_in_array and text[position] == "]":
            is_in_array, position = False, position + 1
            continue
        line, counted = line + text.count("\n", counted, position), position
        item, position = _object_at(text, position)
        yield line, item
    if is_in_array:
        raise json.JSONDecodeError("the array is not closed; the file may be cut off", text, position)


def _next_value(text: str, position: int) -> int:
    while match := _BETWEEN_ITEMS.match(text, position):
        position = match.end()
    return position


def _object_at(text: str, position: int) -> tuple[Item, int]:
    """An item and its end. Fractions stay text, so that the argument `1.10` does not become `1.1`."""
    if text[position] != "{":
        raise json.JSONDecodeError(f"in a JSON file, each item is an object such as {_EXAMPLE}", text, position)
    try:
        return json.JSONDecoder(parse_float=str, object_pairs_hook=_unique_keys).raw_decode(text, position)
    except json.JSONDecodeError as error:
        raise json.JSONDecodeError(f"invalid JSON: {error.msg.removesuffix(' at')}", text, error.pos) from None
    except (ValueError, RecursionError) as error:
        raise json.JSONDecodeError(str(error), text, position) from None


def _unique_keys(members: list[tuple[str, object]]) -> Item:
    item: Item = {}
    for key, value in members:
        if key in item:
            raise ValueError(f"'{printable(key)}' is given twice")
        item[key] = value
    return item
