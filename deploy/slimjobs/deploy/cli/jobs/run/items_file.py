"""Reads the files of `slimjobs run --items`: JSON, a table, or lines of text as one argument each."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

from slimjobs.client import RequestRefused
from slimjobs.core.text_files import NotText, TextFileError, read_text_argument
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr, printable
lazy from slimjobs.deploy.cli.jobs.run import items_table

MAX_ITEMS: Final = 10_000
MAX_FILE_BYTES: Final = 16 << 20
MAX_ERRORS_SHOWN: Final = 20

# One such line makes the whole file JSON, so a typo in it is an error and never becomes an argument. A GUID in braces
# and an IPv6 address in brackets are text.
_JSON_LINE: Final = re.compile(
    r"""^[^\S\n]*(?:[{\[][^\S\n]*(?:["'\u201c\u201e{}\]]|$)|\{[^\S\n]*\w+ *:)""", re.MULTILINE
)
# So does a row that begins with numbers, such as `[7,"small"]`.
_JSON_ROW: Final = re.compile(r"""^[^\S\n]*+\[(?>(?:[^\S\n]*+[-+.\w]++,)+)[^\S\n]*+["'{\[]""", re.MULTILINE)
# So does an array of numbers or of arrays, if it is the whole file and is valid. The range `[0,100)` is text.
_JSON_ARRAY: Final = re.compile(
    r"""\s*+\[\s*+(?:(?:-?[0-9][0-9.eE+]*+|null)\s*+(?:,[^\]]*+)?\]?|\[\s*+["0-9].*+)\s*+"""
)
_BETWEEN_ITEMS: Final = re.compile(r"[\s,]+|(?:#|//).*")
_AFTER_VALUE: Final = re.compile(r"\s*+(?:[,\]#/]|\Z)")
_EXAMPLE: Final = '{"Args": ["a"]}'
_TABLE_DELIMITERS: Final = {".csv": ",", ".tsv": "\t"}
_SAMPLE_LINES: Final = 20

Item = dict[str, object]
FetchParameters = Callable[[], Sequence[str]]
"""Returns the parameters of the items' job. It is called only for a table."""


class GivenItems(NamedTuple):
    """The items of all files, and the file and line in which each begins."""

    items: list[Item]
    places: list[str]

    def explain(self, refused: RequestRefused) -> CommandError:
        """The errors of a refusal, each with the file and line of its item.

        An error that many items share, such as one about a column, is shown once.
        """
        places: dict[tuple[str, str], list[str]] = {}
        for pointer, detail in refused.errors:
            match = re.match(r"/Items/([0-9]+)/?(.*)", pointer)
            place, key = (self.places[int(match[1])], match[2]) if match else ("", pointer[1:])
            places.setdefault((key, detail), []).append(place)
        messages = [f"the items were refused, so none was queued (HTTP {refused.status})"]
        for error, (first, *others) in islice(places.items(), MAX_ERRORS_SHOWN):
            place = f"{first} and later items" if others else first
            messages.append(printable("  " + ": ".join(filter(None, (place, *error)))))
        if (more := len(places) - MAX_ERRORS_SHOWN) > 0:
            messages.append(f"  and {more} more")
        return CommandError(ExitCode.USAGE if refused.status == 400 else ExitCode.FAILED, "\n".join(messages))


def read_items(paths: Sequence[str], parameters: FetchParameters = lambda: ()) -> GivenItems:
    """Read each of these files once, and stdin for `-`. Prints warnings, and raises `CommandError`."""
    names = {path: "stdin" if path == "-" else printable(path) for path in paths}
    items = (each for path, name in names.items() for each in _file_items(path, name, parameters))
    found = list(islice(items, MAX_ITEMS + 1))
    if not 0 < len(found) <= MAX_ITEMS:
        problem = f"a group has 1 to {MAX_ITEMS:,} items, but this has {'more' if found else 'none'}"
        raise CommandError(ExitCode.USAGE, f"{' and '.join(names.values())}: {problem}")
    return GivenItems([item for _, item in found], [place for place, _ in found])


def _file_items(path: str, name: str, parameters: FetchParameters) -> Iterator[tuple[str, Item]]:
    def warn(text: str) -> None:
        print_stderr(f"slimjobs: {name}: {text}")

    try:
        text = _decode(read_text_argument(path, MAX_FILE_BYTES))
        for line, item in _parse(text, Path(path).suffix.lower(), parameters, warn):
            yield f"{name}, line {line}", item
    except json.JSONDecodeError as error:
        raise CommandError(ExitCode.USAGE, f"{name}, line {error.lineno}, column {error.colno}: {error.msg}") from None
    except NotText as error:
        raise CommandError(ExitCode.USAGE, f"{name}: {error}, or a workbook as 'CSV UTF-8'") from None
    except (TextFileError, ValueError) as error:
        raise CommandError(ExitCode.USAGE, f"{name}: {error}") from None


def _decode(content: bytes) -> str:
    """The text with plain line ends. Files that were joined have a byte order mark in each part."""
    try:
        text = content.decode()
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise ValueError(f"line {line} is not valid UTF-8; save the file as UTF-8 text or 'CSV UTF-8'") from None
    return re.sub("(?m)^\ufeff+", "", re.sub("\r\n?", "\n", text)).removesuffix("\x1a")


def _parse(
    text: str, suffix: str, parameters: FetchParameters, warn: Callable[[str], None]
) -> Iterator[tuple[int, Item]]:
    """Each item with its line, in the format that the file's suffix or content shows."""
    if suffix in _TABLE_DELIMITERS:
        rows = items_table.table_rows(text, _TABLE_DELIMITERS[suffix], parameters(), warn)
        return ((line, {"Parameters": row}) for line, row in rows)
    if suffix != ".json" and (count := _values_of_single_row(text)):
        raise ValueError(
            f"this line could be one item or {count}; for one, with jq, end the filter with `| {{Args: .}}`, and for "
            f"{count}, put each on its own line"
        )
    if suffix in (".json", ".jsonl", ".ndjson") or _JSON_LINE.search(text) or _JSON_ROW.search(text):
        return _json_items(text)
    lines = list(islice(_filled_lines(text), MAX_ITEMS + 1))
    sample = [line for _, line in lines[:_SAMPLE_LINES]]
    if sample and _is_json(sample[0], list):
        return _json_items(text)
    if _JSON_ARRAY.fullmatch(text):
        try:
            return iter(list(islice(_json_items(text), MAX_ITEMS + 1)))
        except json.JSONDecodeError as error:
            problem = f"line {error.lineno}, column {error.colno}: {error.msg}"
            warn(f"this begins like a JSON array but is none ({problem}), so each line becomes one item")
    elif suffix in (".yaml", ".yml") or _is_yaml_list(sample):
        raise ValueError("items are not read as YAML; use JSON, or a .txt file with one argument on a line and no dash")
    elif sample and all(_is_json(line, str) for line in sample):
        warn("each line is in double quotes, which become part of its argument; with jq, add the option -r")
    elif sign := items_table.table_sign(sample):
        effect = "but each line, even a header, becomes one item with one argument"
        warn(f"this looks like a table with {sign}, {effect}; columns are read only from a .csv or .tsv file")
    if len(lines) > 1 and items_table.is_total_line(lines[-1][1]):
        warn(items_table.totals_warning(lines[-1][0]))
    return ((number, {"Args": [line]}) for number, line in lines)


def _values_of_single_row(text: str) -> int:
    """The length of a row such as `[7,"small"]`, as `jq -c` prints it, if that is the whole file. Otherwise 0."""
    line = text.strip()
    if "\n" in line or ", " in line or not _is_json(line, list):
        return 0
    values = json.loads(line)
    is_mixed = any(isinstance(each, str) for each in values) and any(isinstance(each, int | float) for each in values)
    return len(values) if is_mixed else 0


def _is_json(line: str, kind: type) -> bool:
    """Whether the whole line is a JSON value of this type."""
    try:
        return isinstance(json.loads(line), kind)
    except ValueError, RecursionError:
        return False


def _is_yaml_list(lines: Sequence[str]) -> bool:
    """Whether a dash comes first, apart from comments, the start of a document, and keys above the list."""
    entries = (line for line in lines if not re.fullmatch(r"#.*|---|[\w-]+:", line))
    return next(entries, "").startswith(("- ", "-\t"))


def _filled_lines(text: str) -> Iterator[tuple[int, str]]:
    return ((number, line.strip()) for number, line in enumerate(text.split("\n"), 1) if line.strip())


def _json_items(text: str) -> Iterator[tuple[int, Item]]:
    """Objects one after the other, or one array of items. Each may take any number of lines.

    An array on each line is refused. If it were an item, the same pipeline would give `[7,"small"]` another meaning on
    the day when it prints only that line.
    """
    position, line, counted = _next_value(text, 0), 1, 0
    is_in_array = text.startswith("[", position)
    position += is_in_array
    while (position := _next_value(text, position)) < len(text):
        if is_in_array and text[position] == "]":
            is_in_array, position = False, position + 1
            continue
        line, counted = line + text.count("\n", counted, position), position
        if not is_in_array and text[position] != "{":
            problem = f"a JSON file is one array, or each item is an object such as {_EXAMPLE}"
            remedy = "; with jq, end the filter with `| {Args: .}`" if text[position] == "[" else ""
            raise json.JSONDecodeError(problem + remedy, text, position)
        item, position = _item_at(text, position)
        yield line, item
    if is_in_array:
        raise json.JSONDecodeError("the array is not closed; the file may be cut off", text, position)


def _next_value(text: str, position: int) -> int:
    while match := _BETWEEN_ITEMS.match(text, position):
        position = match.end()
    return position


def _item_at(text: str, position: int) -> tuple[Item, int]:
    """An item and its end. As in the Python client, it is an object, an array of arguments, or one argument."""
    value, end = _value_at(text, position)
    if isinstance(value, dict):
        return value, end
    if not _AFTER_VALUE.match(text, end):  # or `007` would be three items
        raise json.JSONDecodeError("invalid JSON: expected a comma, or quotes around the value", text, end)
    return {"Args": value if isinstance(value, list) else [value]}, end


def _value_at(text: str, position: int) -> tuple[object, int]:
    """A value and its end. Fractions stay text, so that the argument `1.10` does not become `1.1`."""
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
