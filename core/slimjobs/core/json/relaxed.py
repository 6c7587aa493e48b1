"""Parses the configuration, annotations and backups: JSON with `#`, `//` and `/* */` comments and trailing commas.

The standard `json` reads the values, once `comments` has blanked the rest. It gives no positions and has no limits, so
`_Locator` then goes through the text that it has accepted. Errors have a JSONPath, a line and a column. A syntax error
ends the parsing, so only the first one is reported.
"""

from __future__ import annotations

import bisect
import json
import re
from array import array
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import count
from typing import ClassVar, Final

import msgspec

from slimjobs.core.json import credentials, tree
from slimjobs.core.json.comments import without_comments, without_trailing_commas
from slimjobs.core.json.nesting import cut_where_too_deep
from slimjobs.core.json.offsets import Offsets, OffsetTable
from slimjobs.core.json.sizes import count_contents, values_by_step
from slimjobs.core.json.syntax_errors import explain
from slimjobs.core.text_encoding import EncodingError, to_utf8
from slimjobs.core.visible_text import visible

MAX_CHARACTERS: Final = 4 * 1024 * 1024  # a ConfigMap holds 1 MiB
MAX_DEPTH: Final = 64  # a pod template nests about fifteen deep
MAX_PROBLEMS: Final = 100  # further ones are only counted
MAX_PATH_CHARACTERS: Final = 400  # every problem below a long key repeats that key
MAX_TEXT_CHARACTERS: Final = 1000
VALUES_PER_STEP: Final = 500
OBJECTS_PER_STEP: Final = 100

_BUILT_VALUE_BYTES: Final = 150
"""The most that `json` takes for a key or a value, beyond its characters. Numbers and arrays come closest."""
_TABLE_ENTRY_BYTES: Final = 90
"""The most that a member or an item takes in a step that copies the lists and dictionaries which have it."""

_SURROGATE: Final = re.compile("[\ud800-\udfff]")
_UNPAIRED_SURROGATE: Final = r"(?i)\\ud[89ab]..(?!\\ud[c-f])|(?<!\\ud[89ab]..)\\ud[c-f].."
_TOKEN: Final = re.compile(r'(?P<key>"[^"]*+")\s*+:|"[^"]*+"?|[\w.+-]++|[][{},]')
_IDENTIFIER: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")


class ConfigurationProblem(msgspec.Struct, frozen=True):
    """An error with its JSONPath, line and column (both from 1). Line 0 means that it concerns the whole text."""

    path: str
    line: int
    column: int
    text: str
    file: str = ""

    def __str__(self) -> str:
        place = f"{self.path} (line {self.line}, column {self.column})" if self.line else ""
        return ": ".join(filter(None, (self.file, place, self.text)))


class RelaxedDocument(tree.JsonDocument):
    """A parsed text, or parsed bytes (see `text_encoding`), and its errors.

    `on_step` is called after every `VALUES_PER_STEP` values, parsed or read, and `OBJECTS_PER_STEP` objects that `json`
    has built. It gets the bytes that the next step may need beyond those of that many values. Nothing else raises.
    """

    is_body = False
    max_characters: ClassVar[int] = MAX_CHARACTERS

    def __init__(self, source: str | bytes, on_step: Callable[[int], None] = lambda _: None) -> None:
        self.values = 0
        self._on_step = on_step
        text = error = ""
        try:
            text = to_utf8(source).decode(errors="surrogateescape") if isinstance(source, bytes) else source
        except EncodingError as wrong:
            error = str(wrong)
        if "\n" not in text:
            text = text.replace("\r", "\n")  # the line ends of classic Mac OS
        self.problems: list[ConfigurationProblem] = []
        self.advice: list[ConfigurationProblem] = []
        self.unlisted = 0
        self.size = len(text)  # YAML adds what its aliases stand for
        self._reported: set[int] = set()
        self._newlines = array("I", (match.start() for match in re.finditer("\n", text)))
        self.offset_table = OffsetTable()
        self._offsets = Offsets()
        self._value: tree.JsonValue = tree.UnreadableJson()
        if error:
            self.report_at((), 0, error)
        elif len(text) > self.max_characters:
            self.report_at((), 0, f"the text has {len(text)} characters; the limit is {self.max_characters}")
        elif (bad := _SURROGATE.search(text)) is not None:
            self.report_at((), bad.start(), "the text is not valid UTF-8 here; save it as UTF-8")
        else:
            with suppress(StopParsing):
                self._value, self._offsets = self._parse(text)

    def _parse(self, text: str) -> tuple[tree.JsonValue, Offsets]:
        text = " " + text[1:] if text.startswith("\ufeff") else text  # a variable may have kept its file's mark
        encoded = cut_where_too_deep(without_trailing_commas(without_comments(text.encode())))
        table_bytes = _TABLE_ENTRY_BYTES * count_contents(encoded).commas
        steps = values_by_step(encoded, OBJECTS_PER_STEP)
        plain = encoded.decode()
        del encoded
        locator = _Locator(self, table_bytes)
        try:
            value = _decode(plain, lambda: self._on_step(table_bytes + _BUILT_VALUE_BYTES * next(steps, 0)))
        except json.JSONDecodeError as error:
            locator.scan(plain[: error.pos])  # if the text was cut, this stops at MAX_DEPTH
            raise locator.stop(error.pos, "not JSON: " + "".join(explain(error.msg, text, error.pos))) from None
        return value, locator.scan(plain)

    def count_value(self, table_bytes: int = 0) -> None:
        self.values += 1
        if not self.values % VALUES_PER_STEP:
            self._on_step(table_bytes)

    @property
    def root(self) -> tree.JsonLocation:
        """The top-level value. It is `UnreadableJson` if the parser had to stop."""
        return tree.JsonLocation(self, self._value)

    def report(self, location: tree.JsonLocation, message: str, *, at_key: bool = False) -> None:
        offsets = self._offsets_of(location)
        if not (at_key and offsets.key in self._reported):
            self.report_at(location.path, offsets.key if at_key else offsets.value, message)

    def report_mismatch(self, location: tree.JsonLocation, expected: str) -> None:
        match location.value:
            case tree.UnreadableJson():
                return
            case tree.JsonNumber() | str() if credentials.may_hold_credentials(location.path):
                self.report(location, f"expected {expected}")
                return
            case tree.JsonNumber() as number:
                found = f"the number {shortened(number)}"
            case str() as text:
                found = f'"{shortened(text)}"'
            case list():
                found = "an array"
            case tree.JsonMembers():
                found = "an object"
            case literal:
                found = msgspec.json.encode(literal).decode()
        self.report(location, f"expected {expected}, found {found}")

    def report_at(self, path: Sequence[str | int], offset: int, message: str) -> None:
        """Report an error at this character of the text."""
        self._reported.add(offset)
        if len(self.problems) < MAX_PROBLEMS:
            self.problems.append(self._problem_at(path, offset, message))
        else:
            self.unlisted += 1

    def advise_at(self, path: Sequence[str | int], offset: int, message: str) -> None:
        """Note valid text that probably does not mean what its author expects."""
        if len(self.advice) < MAX_PROBLEMS:
            self.advice.append(self._problem_at(path, offset, message))

    def _problem_at(self, path: Sequence[str | int], offset: int, message: str) -> ConfigurationProblem:
        json_path = "$" + "".join(map(_path_segment, credentials.shown_path(path)))
        message = credentials.without_credentials(message)  # first, since half of a secret would not be recognized
        return ConfigurationProblem(
            _abridged(json_path, MAX_PATH_CHARACTERS), *self.position(offset), _abridged(message, MAX_TEXT_CHARACTERS)
        )

    def position(self, offset: int) -> tuple[int, int]:
        """The line and column of a character."""
        line = bisect.bisect_left(self._newlines, offset)
        start = self._newlines[line - 1] + 1 if line else 0
        return line + 1, offset - start + 1

    def _offsets_of(self, location: tree.JsonLocation) -> Offsets:
        if location.parent is None:
            return self._offsets
        return self.offset_table.child(self._offsets_of(location.parent), location.index)


def _path_segment(step: str | int) -> str:
    """One step of a JSONPath (RFC 9535) such as `$.Schedules['my-job'][0]`."""
    if isinstance(step, int):
        return f"[{step}]"
    if _IDENTIFIER.fullmatch(step):
        return f".{step}"
    return "['" + step.replace("\\", "\\\\").replace("'", "\\'") + "']"


def _abridged(text: str, limit: int) -> str:
    """The text with its invisible characters spelled out. A long one loses its middle, since advice is at the end."""

    def both_ends(whole: str) -> str:
        return whole if len(whole) <= limit else f"{whole[: limit // 2]}...{whole[-(limit // 2) :]}"

    return both_ends(visible(both_ends(text)))  # `visible` can make a text 30 times as long


class StopParsing(Exception):
    """Parsing cannot continue. The error is already reported."""


def _decode(text: str, before_step: Callable[[], None]) -> tree.JsonValue:
    """The values of strict JSON. Equal strings become one object, which makes a configuration a sixth smaller.

    `json` calls us at the end of each object, but not for each value. So its steps are counted in objects.
    """
    strings: dict[str, str] = {}
    objects = count(1)

    def members(pairs: list[tuple[str, tree.JsonValue]]) -> tree.JsonMembers:
        if next(objects) % OBJECTS_PER_STEP == 0:
            before_step()
        for index, (key, value) in enumerate(pairs):  # in place, since the object may be large
            pairs[index] = key, _shared(value, strings)
        return tree.JsonMembers(pairs)

    before_step()
    number = tree.JsonNumber
    value: tree.JsonValue = json.loads(text, object_pairs_hook=members, parse_int=number, parse_float=number)
    return value


def _shared(value: tree.JsonValue, strings: dict[str, str]) -> tree.JsonValue:
    if isinstance(value, list):
        value[:] = (_shared(item, strings) for item in value)
    return strings.setdefault(value, value) if type(value) is str else value


class _Container(msgspec.Struct):
    """An array or object that is still open. `step`: its present index or key; None before a key."""

    offsets: Offsets
    step: str | int | None
    children: list[Offsets] = []
    keys: dict[str, int] = {}


class _Locator:
    """Finds the offsets of keys and values, and reports what `json` accepts but we do not."""

    def __init__(self, document: RelaxedDocument, table_bytes: int) -> None:
        self.document = document
        self.table_bytes = table_bytes
        self.open = [_Container(Offsets(), None)]  # the first holds the top-level value

    @property
    def path(self) -> list[str | int]:
        return [each.step for each in self.open if each.step is not None]

    def stop(self, at: int, message: str) -> StopParsing:
        self.document.report_at(self.path, at, message)
        return StopParsing()

    def scan(self, text: str) -> Offsets:
        """The offsets of the top-level value. The text is JSON, or the beginning of it. Raises `StopParsing`."""
        for token in _TOKEN.finditer(text.replace("\\\\", "__").replace('\\"', "__")):
            word, at, container = token[0], token.start(), self.open[-1]
            if "\\u" in word and (bad := re.search(_UNPAIRED_SURROGATE, word)):
                raise self.stop(at + bad.start(), f"{bad[0]} is an unpaired surrogate")
            if word == ",":
                container.step = container.step + 1 if isinstance(container.step, int) else None
            elif word in ("]", "}"):
                self.document.offset_table.set_children(container.offsets, self.open.pop().children)
            elif token["key"]:
                self.key(json.loads(text[at : token.end("key")]), at, container)
            else:
                self.value(word, at, container)
        return next(iter(self.open[0].children), Offsets())

    def key(self, key: str, at: int, container: _Container) -> None:
        container.step = key
        container.children.append(Offsets(key=at))
        if (first := container.keys.setdefault(key, at)) != at:
            line, _ = self.document.position(first)
            self.document.report_at(self.path, at, f"the key is given twice: already in line {line}")

    def value(self, word: str, at: int, container: _Container) -> None:
        self.document.count_value(self.table_bytes)
        if not isinstance(container.step, str):
            container.children.append(Offsets())
        container.children[-1].value = at
        if word in ("NaN", "Infinity", "-Infinity"):
            raise self.stop(at, f"not JSON: {word} is not a JSON number")
        if word in ("[", "{"):
            if len(self.open) > MAX_DEPTH:
                raise self.stop(at, f"nested deeper than {MAX_DEPTH}")
            self.open.append(_Container(container.children[-1], 0 if word == "[" else None))


def shortened(text: str, limit: int = 40) -> str:
    """The text, or the beginning of a long one, for a message of one line."""
    return text if len(text) <= limit else text[: limit - 1] + "…"
