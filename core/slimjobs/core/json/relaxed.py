"""Parses the configuration, annotations and backups: JSON with `#`, `//` and `/* */` comments and trailing commas.

Errors have a JSONPath, a line and a column. The parser continues after an error that leaves the structure clear (a
missing comma, a bad escape, a bare word), so that one pass finds them all. It stops at mismatched brackets.
"""

from __future__ import annotations

import bisect
import re
from array import array
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Final

import msgspec

from slimjobs.core.json import credentials, tree
from slimjobs.core.json.characters import TYPOGRAPHIC_QUOTES, EncodingError, syntax_hint, to_utf8
from slimjobs.core.json.offsets import Offsets, OffsetTable
from slimjobs.core.visible_text import visible

MAX_CHARACTERS: Final = 4 * 1024 * 1024  # a ConfigMap holds 1 MiB
MAX_DEPTH: Final = 64  # a pod template nests about fifteen deep
MAX_PROBLEMS: Final = 100  # further ones are only counted
VALUES_PER_STEP: Final = 500

_SURROGATE: Final = re.compile("[\ud800-\udfff]")
# No group is possessive: Python before 3.11.5 leaves the position moved when such a group fails half-way.
_SPACE: Final = re.compile(r"(?:[ \t\n\r]++|#[^\n]*+|//[^\n]*+|/\*.*?\*/)*", re.DOTALL)
_PLAIN_STRING: Final = re.compile(r'"([^"\\\x00-\x1f]*+)"')
_STRING_CHUNK: Final = re.compile(r'[^"\\\x00-\x1f]*+')
_SINGLE_QUOTED: Final = re.compile(r"'[^'\n]*+'")
_TYPOGRAPHIC: Final = f'[{TYPOGRAPHIC_QUOTES}]([^"{TYPOGRAPHIC_QUOTES}\\n]*+)["{TYPOGRAPHIC_QUOTES}]'
_WORD: Final = re.compile(r"[^\s,:\[\]{}\"'#/]++")
_NUMBER: Final = re.compile(r"-?(?:0|[1-9][0-9]*+)(?:\.[0-9]++)?(?:[eE][+-]?[0-9]++)?")
_FOUR_HEX: Final = re.compile(r"[0-9a-fA-F]{4}")

_WORDS: Final = {"true": True, "false": False, "null": None}
_ESCAPES: Final = {'"': '"', "\\": "\\", "/": "/", "b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t"}
_UNREADABLE: Final = tree.UnreadableJson()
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
    """A parsed text, or parsed bytes in UTF-8 or UTF-16, and its errors.

    `on_step` is called after every `VALUES_PER_STEP` values, parsed or read. Nothing else raises.
    """

    is_body = False

    def __init__(self, source: str | bytes, on_step: Callable[[], None] = lambda: None) -> None:
        self.values = 0
        self._on_step = on_step
        try:
            text, error = (
                to_utf8(source).decode("utf-8", "surrogateescape") if isinstance(source, bytes) else source,
                "",
            )
        except EncodingError as wrong:
            text, error = "", str(wrong)
        if "\n" not in text:
            text = text.replace("\r", "\n")  # otherwise the first comment would never end
        self.problems: list[ConfigurationProblem] = []
        self.advice: list[ConfigurationProblem] = []
        self.unlisted = 0
        self.size = len(text)  # YAML adds what its aliases stand for
        self._reported: set[int] = set()
        self._newlines = array("I", (match.start() for match in re.finditer("\n", text)))
        self.offset_table = OffsetTable()
        self._offsets = Offsets()
        self._value: tree.JsonValue = _UNREADABLE
        if error:
            self.report_at((), 0, error)
        elif len(text) > MAX_CHARACTERS:
            self.report_at((), 0, f"the text has {len(text)} characters; the limit is {MAX_CHARACTERS}")
        elif (bad := _SURROGATE.search(text)) is not None:
            self.report_at((), bad.start(), "the text is not valid UTF-8 here; save it as UTF-8")
        else:
            with suppress(StopParsing):
                self._value, self._offsets = self._parse(text)

    def _parse(self, text: str) -> tuple[tree.JsonValue, Offsets]:
        return _Parser(text, self).parse()

    def count_value(self) -> None:
        self.values += 1
        if not self.values % VALUES_PER_STEP:
            self._on_step()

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
        message = credentials.without_credentials(message)
        return ConfigurationProblem(visible(json_path), *self.position(offset), visible(message))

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


class StopParsing(Exception):
    """Parsing cannot continue. The error is already reported."""


class _Parser:
    """A recursive-descent parser. MAX_DEPTH bounds the recursion."""

    def __init__(self, text: str, document: RelaxedDocument) -> None:
        self.text = text
        self.document = document
        self.at = 0
        self.strings: dict[str, str] = {}  # equal keys and values share one string
        self.path: list[str | int] = []

    def parse(self) -> tuple[tree.JsonValue, Offsets]:
        self.at = 1 if self.text.startswith("\ufeff") else 0  # skips a byte order mark
        self.skip_space()
        root = self.value(offsets := Offsets())
        self.skip_space()
        if self.at < len(self.text):
            self.report(self.at, f"expected the end of the text{self.found()}")
        return root, offsets

    def report(self, at: int, text: str) -> None:
        self.document.report_at(self.path, at, text + syntax_hint(self.text, at))
        if len(self.document.problems) >= MAX_PROBLEMS:
            raise StopParsing

    def stop(self, at: int, text: str) -> StopParsing:
        self.report(at, text)
        return StopParsing()

    def peek(self) -> str:
        return self.text[self.at : self.at + 1]

    def found(self) -> str:
        """The end of a message, which describes the token at the current position."""
        character = self.peek()
        if character == "":
            return ", found the end of the text"
        word = _WORD.match(self.text, self.at)
        if visible(character) != character:
            return f", found the character {visible(character)}"
        return self.found_word(character if word is None else word.group())

    def found_word(self, word: str) -> str:
        """Like `found`, for this word. Empty if it may be a credential."""
        return "" if len(word) > 1 and credentials.may_hold_credentials(self.path) else f", found '{shortened(word)}'"

    def skip_space(self) -> None:
        match = _SPACE.match(self.text, self.at)
        self.at = match.end() if match else self.at
        if self.text.startswith("/*", self.at):
            raise self.stop(self.at, "unterminated comment: expected '*/'")

    def value(self, offsets: Offsets) -> tree.JsonValue:
        self.document.count_value()
        offsets.value = self.at
        match self.peek():
            case "{" | "[":
                return self.container(offsets)
            case '"':
                return self.string()
            case "," | "}" | "]" | "":
                self.report(self.at, f"expected a value{self.found()}")
                return _UNREADABLE
            case _:
                return self.word()

    def container(self, offsets: Offsets) -> tree.JsonValue:
        if len(self.path) >= MAX_DEPTH:
            raise self.stop(self.at, f"nested deeper than {MAX_DEPTH}")
        opened, children = self.at, list[Offsets]()
        self.at += 1
        self.skip_space()
        is_object = self.text[opened] == "{"
        value = tree.JsonMembers(self.members(opened, children)) if is_object else list(self.items(opened, children))
        self.document.offset_table.set_children(offsets, children)
        return value

    def items(self, opened: int, offsets: list[Offsets]) -> Iterator[tree.JsonValue]:
        while self.peek() != "]":
            self.path.append(len(offsets))
            offsets.append(Offsets())
            yield self.value(offsets[-1])
            self.path.pop()
            self.comma("]", opened)
        self.at += 1

    def members(self, opened: int, offsets: list[Offsets]) -> Iterator[tuple[str, tree.JsonValue]]:
        seen: dict[str, int] = {}
        while self.peek() != "}":
            at = self.at
            key = self.key()
            if key is not None:
                self.path.append(key)
                if seen.setdefault(key, at) != at:
                    self.report(at, f"the key is given twice: already in line {self.document.position(seen[key])[0]}")
                offsets.append(Offsets(key=at))
                yield key, self.member_value(offsets[-1])
                self.path.pop()
            self.comma("}", opened)
        self.at += 1

    def key(self) -> str | None:
        at = self.at
        if self.peek() == '"':
            key = self.string()
            return key if isinstance(key, str) else self.text[at + 1 : self.at - 1]
        self.report(at, f"expected a key in double quotes or '}}'{self.found()}")
        if self.peek() == ",":
            return None
        word = self.wrongly_quoted() or _WORD.match(self.text, at)
        if word is None:
            raise StopParsing
        self.at = word.end()
        return word.group().strip("'\"" + TYPOGRAPHIC_QUOTES)

    def wrongly_quoted(self) -> re.Match[str] | None:
        """A string in single or typographic quotes at the current position."""
        return (_SINGLE_QUOTED if self.peek().isascii() else re.compile(_TYPOGRAPHIC)).match(self.text, self.at)

    def member_value(self, offsets: Offsets) -> tree.JsonValue:
        self.skip_space()
        if self.peek() == ":":
            self.at += 1
            self.skip_space()
            return self.value(offsets)
        self.report(self.at, f"expected ':' after the key{self.found()}")
        offsets.value = self.at
        return _UNREADABLE if self.peek() in {",", "}", ""} else self.value(offsets)

    def comma(self, closing: str, opened: int) -> None:
        """Skip the comma after a member or item. A closing bracket is left to the caller."""
        self.skip_space()
        character = self.peek()
        if character == ",":
            self.at += 1
            self.skip_space()
        elif character == "" or (character in "}]:" and character != closing):
            line, _ = self.document.position(opened)
            opening = self.text[opened]
            expected = f"expected ',' or '{closing}' for the '{opening}' of line {line}"
            raise self.stop(self.at, f"{expected}{self.found()}")
        elif character != closing:
            self.report(self.at, f"expected ',' or '{closing}'{self.found()}")

    def word(self) -> tree.JsonValue:
        at = self.at
        if (quoted := self.wrongly_quoted()) is not None:
            single = "use double quotes for a string, not single ones"
            self.report(at, single if self.peek() == "'" else f"expected a value{self.found()}")
            self.at = quoted.end()
            return _UNREADABLE
        match = _WORD.match(self.text, at)
        if match is None:
            raise self.stop(at, f"expected a value{self.found()}")
        self.at = match.end()
        word = match.group()
        if word in _WORDS:
            return _WORDS[word]
        if _NUMBER.fullmatch(word):
            return tree.JsonNumber(word)
        self.report(at, f"expected a value{self.found_word(word)}{_word_hint(word)}")
        return _UNREADABLE

    def string(self) -> tree.JsonValue:
        simple = _PLAIN_STRING.match(self.text, self.at)
        if simple is not None:
            self.at = simple.end()
            return self.strings.setdefault(simple[1], simple[1])
        opened = self.at
        self.at += 1
        problems = len(self.document.problems)
        parts = list(self.string_parts(opened))
        return "".join(parts) if len(self.document.problems) == problems else _UNREADABLE

    def string_parts(self, opened: int) -> Iterator[str]:
        while True:
            chunk = _STRING_CHUNK.match(self.text, self.at)
            if chunk is not None:
                yield chunk.group()
                self.at = chunk.end()
            match self.peek():
                case '"':
                    self.at += 1
                    return
                case "\\":
                    self.document.count_value()
                    yield self.escape()
                case "" | "\n" | "\r":
                    raise self.stop(opened, "unterminated string: expected '\"' on the same line")
                case control:
                    escaped = f"\\u{ord(control):04x}"
                    self.report(self.at, f"a control character must be written as {escaped} in a string")
                    self.at += 1

    def escape(self) -> str:
        at = self.at
        mark = self.text[at + 1 : at + 2]
        if mark == "u":
            return self.unicode_escape()
        self.at += 2 if mark and mark not in "\r\n" else 1
        if mark not in _ESCAPES:
            self.report(at, f"unknown escape '\\{mark}': a backslash is written \\\\")
        return _ESCAPES.get(mark, "")

    def unicode_escape(self) -> str:
        at = self.at
        unit = self.code_unit()
        if unit is None:
            self.at += 2
            self.report(at, "'\\u' must be followed by four hexadecimal digits")
            return ""
        if not 0xD800 <= unit <= 0xDFFF:
            return chr(unit)
        low = self.code_unit() if unit < 0xDC00 else None
        if low is None or not 0xDC00 <= low <= 0xDFFF:
            self.report(at, f"\\u{unit:04x} is an unpaired surrogate")
            return ""
        return chr(0x10000 + ((unit - 0xD800) << 10) + (low - 0xDC00))

    def code_unit(self) -> int | None:
        digits = _FOUR_HEX.match(self.text, self.at + 2) if self.text.startswith("\\u", self.at) else None
        if digits is None:
            return None
        self.at = digits.end()
        return int(digits.group(), 16)


def _word_hint(word: str) -> str:
    """What to write instead of a bare word. Quotes would turn a mistyped literal or number into a string."""
    if visible(word) != word or word.startswith("`") or word.lstrip("-") in ("NaN", "Infinity"):
        return ""
    if (literal := {"none": "null", "nil": "null"}.get(word.lower(), word.lower())) in _WORDS:
        return f" (JSON writes {literal})"
    if re.fullmatch(r"[+-]?([0-9]+\.?|\.[0-9]+|0x[0-9A-Fa-f]+)", word):
        return " (not a JSON number; as text it needs double quotes)"
    return " (a string needs double quotes)"


def shortened(text: str, limit: int = 40) -> str:
    """The text, or the beginning of a long one, for a message of one line."""
    return text if len(text) <= limit else text[: limit - 1] + "…"
