"""Builds the tree from PyYAML's events. Import it only for a file that is YAML.

Every scalar other than null stays the string that was typed, and the reader of its key converts it. An alias shares the
value of its anchor, so its size and depth are known without expanding it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Any, ClassVar, Final, NamedTuple

import msgspec
import yaml

from slimjobs.core.json import tree
from slimjobs.core.json.offsets import Offsets, OffsetTable
from slimjobs.core.json.relaxed import MAX_DEPTH, RelaxedDocument, StopParsing
from slimjobs.core.json.yaml_scalars import NULLS, kubectl_value
from slimjobs.core.visible_text import visible
lazy from slimjobs.core.json.yaml_tabs import parse_with_tabs

MIN_VALUE_SIZE: Final = 16
"""When an alias is expanded, each value counts as at least this many characters.

Short values take memory and time too.
"""

_LOADER: Final = yaml.CBaseLoader if yaml.__with_libyaml__ else yaml.BaseLoader
_STANDARD_TAG: Final = "tag:yaml.org,2002:"
_MERGE: Final = "<<"
_NO_TAGS: Final = "tags and includes are not supported; put text that begins with '!' in quotes"
_PASTED_SPACE: Final = re.compile(r"(?m)^[ -]*([\w<.-]+:)?\xa0")
_UNQUOTED_CRON: Final = re.compile(r"(?i)\bSchedule: +(\*[\w*/,-]*(?: +[\w*?][\w*?/,#-]*){4}(?<!,)|@\w+)")
_HASH_WORD: Final = re.compile(r"[ \t]*#\S")
_OPTION_WITH_VALUE: Final = re.compile(r"-[\w.-]+=")


class _StoppedAtTab(StopParsing):
    """PyYAML has refused a tab, which YAML may allow."""


class YamlDocument(RelaxedDocument):
    """A parsed YAML text and its errors. `roots` has each of its `---` documents that ends before the parser stops."""

    is_manifest: ClassVar[bool] = False
    """Whether it may have several documents, and standard tags such as `!!str`."""
    roots: Sequence[tuple[tree.JsonValue, Offsets]] = ()

    def _parse(self, text: str) -> tuple[tree.JsonValue, Offsets]:
        try:
            return _Builder(text, self, yaml.parse(text, _LOADER)).build()[:2]
        except _StoppedAtTab:
            self.problems, self.advice, self._reported = [], [], set()
            self.size, self.values, self.unlisted = len(text), 0, 0
            self.offset_table = OffsetTable()
        return _Builder(text, self, parse_with_tabs(text, _LOADER, self.count_value)).build()[:2]

    def typed_value(self, location: tree.JsonLocation) -> tree.JsonValue:
        return _typed(location.value, self._offsets_of(location), self.offset_table)

    def report_mismatch(self, location: tree.JsonLocation, expected: str) -> None:
        if expected == "a string" and location.value is None:
            expected += " (put null, ~ and text that begins with '#' in quotes)"
        elif expected == "a string":
            expected += " (put text in quotes if it contains ': ' or begins with a bracket)"
        super().report_mismatch(location, expected)


def _typed(value: tree.JsonValue, offsets: Offsets, table: OffsetTable) -> tree.JsonValue:
    if isinstance(value, tree.JsonMembers):
        members = zip(value, table.children(offsets), strict=True)
        return tree.JsonMembers((key, _typed(member, child, table)) for (key, member), child in members)
    if isinstance(value, list):
        return [_typed(item, child, table) for item, child in zip(value, table.children(offsets), strict=True)]
    return kubectl_value(value) if isinstance(value, str) and offsets.is_unquoted else value


class _Node(NamedTuple):
    """A value, with the size and depth that it has when its aliases are expanded."""

    value: tree.JsonValue
    offsets: Offsets
    size: int = MIN_VALUE_SIZE
    depth: int = 0


class _Builder:
    """Descends recursively. MAX_DEPTH bounds the recursion."""

    def __init__(self, text: str, document: YamlDocument, events: Iterator[Any]) -> None:
        self.text = text
        self.document = document
        self.events = events
        self.anchors: dict[str, _Node] = {}
        self.strings: dict[str, str] = {}  # equal keys and values share one string
        self.path: list[str | int] = []

    def build(self) -> _Node:
        """Build the text's one document, or null if it has none. Empty documents are ignored. Raises `StopParsing`."""
        root = node = _Node(None, Offsets())
        self.document.roots = roots = list[tuple[tree.JsonValue, Offsets]]()
        try:
            for event in self.events:
                if isinstance(event, yaml.DocumentEndEvent):
                    roots.append(node[:2])
                    self.anchors.clear()
                elif isinstance(event, yaml.NodeEvent) and (node := self.node(event)).value is not None:
                    if root.value is not None and not self.document.is_manifest:
                        raise self.stop(node.offsets.value, "a second document begins here; give it a file of its own")
                    root = node
        except yaml.MarkedYAMLError as error:
            raise self.stop(*self.syntax_error(error)) from None
        except yaml.reader.ReaderError as error:
            character = chr(error.character)
            raise self.stop(self.text.find(character), f"YAML does not allow the character {character}") from None
        except UnicodeDecodeError:  # libyaml accepts %-escapes in a tag that are not UTF-8, and gives no position
            escape = re.search("(?i)%[c-f][0-9a-f]%", self.text)
            raise self.stop(escape.start() if escape else 0, _NO_TAGS) from None
        return root

    def stop(self, at: int, message: str) -> StopParsing:
        if space := _PASTED_SPACE.search(self.text, 0, at + 1):  # it joins lines, so the error shows only further down
            message += f"; line {self.document.position(space.start())[0]} has {space[0][-1]} where a space belongs"
        self.document.report_at(self.path, at, message)
        return _StoppedAtTab() if self.text.startswith("\t", at) else StopParsing()

    def node(self, event: Any) -> _Node:
        self.document.count_value()
        at = event.start_mark.index
        if isinstance(event, yaml.AliasEvent):
            return self.alias(event.anchor, at)
        if event.tag is not None and not (self.document.is_manifest and event.tag.startswith(_STANDARD_TAG)):
            raise self.stop(at, _NO_TAGS)
        if isinstance(event, yaml.ScalarEvent):
            is_unquoted = not event.style if event.tag is None else event.tag != f"{_STANDARD_TAG}str"
            is_null = is_unquoted and event.value in NULLS
            value = None if is_null else self.strings.setdefault(event.value, event.value)
            offsets = Offsets(value=at, is_unquoted=is_unquoted)
            node = _Node(value, offsets, max(len(event.value), MIN_VALUE_SIZE))
        else:
            self.check_depth(1, at)
            node = self.sequence(at) if isinstance(event, yaml.SequenceStartEvent) else self.mapping(at)
        if event.anchor is not None:
            self.anchors[event.anchor] = node
        return node

    def check_depth(self, depth: int, at: int) -> None:
        if len(self.path) + depth > MAX_DEPTH:
            raise self.stop(at, f"nested deeper than {MAX_DEPTH}")

    def alias(self, anchor: str, at: int) -> _Node:
        if (node := self.anchors.get(anchor)) is None:
            advice = "an alias must follow its anchor in the same file, and text that begins with '*' needs quotes"
            raise self.stop(at, f"unknown alias: {advice}")
        self.check_depth(node.depth, at)
        self.document.size += node.size
        if self.document.size > (limit := self.document.max_characters):
            raise self.stop(at, f"with its aliases expanded, the text has more than {limit} characters")
        return node._replace(offsets=msgspec.structs.replace(node.offsets, key=0, value=at))

    def sequence(self, at: int) -> _Node:
        items: list[_Node] = []
        while not isinstance(event := next(self.events), yaml.SequenceEndEvent):
            self.path.append(len(items))
            items.append(self.node(event))
            self.path.pop()
        self.advise_on_commas(items)
        self.document.offset_table.set_children(offsets := Offsets(value=at), (each.offsets for each in items))
        return _container([each.value for each in items], offsets, items)

    def advise_on_commas(self, items: list[_Node]) -> None:
        """Note a comma that seems to be part of an entry, as in `[--keep=a,b]` or `[cut, -f, 1,2]`."""
        has_spaces = any(self.text[each.offsets.value - 1].isspace() for each in items[1:])
        for index, ((value, offsets, *_), following) in enumerate(pairwise(items)):
            if isinstance(value, str) and offsets.is_unquoted:
                is_joined = self.text[offsets.value : following.offsets.value] == f"{value},"
                if is_joined and (has_spaces or _OPTION_WITH_VALUE.match(value)):
                    advice = "the comma ends this entry; put text that contains commas in quotes, or add a space"
                    self.document.advise_at([*self.path, index], offsets.value, advice)

    def advise_on_missing_value(self, key: str, offsets: Offsets) -> None:
        if key.casefold() == "allowedoverrides":
            advice = "this key has no value, so callers may override nothing; write [] if you mean that"
        elif _HASH_WORD.match(self.text, offsets.value):
            advice = "this key has no value, because '#' begins a comment; put text that begins with '#' in quotes"
        else:
            advice = "this key has no value; give it one, or remove it"
        self.document.advise_at(self.path, offsets.key, advice)

    def mapping(self, at: int) -> _Node:
        written: dict[str, _Node] = {}
        members: dict[str, tuple[tree.JsonValue, Offsets]] = {}
        while not isinstance(event := next(self.events), yaml.MappingEndEvent):
            key = self.key(event)
            self.path.append(key)
            node = self.node(content := next(self.events))
            node.offsets.key = event.start_mark.index
            if node.value is None and not (isinstance(content, yaml.ScalarEvent) and content.value):  # not `null`
                self.advise_on_missing_value(key, node.offsets)
            if key in written:
                line, _ = self.document.position(written[key].offsets.key)
                advice = "write '<<: [*first, *second]'" if key == _MERGE else "join the two, or rename or remove one"
                message = f"the key is given twice: already in line {line}; {advice}"
                self.document.report_at(self.path, node.offsets.key, message)
            elif key == _MERGE and not event.style:
                for name, value, child in self.merged(node):
                    self.document.count_value()
                    members.setdefault(name, (value, child))
            else:
                members[key] = node.value, node.offsets
            written.setdefault(key, node._replace(size=node.size + len(key)))
            self.path.pop()
        self.document.offset_table.set_children(offsets := Offsets(value=at), (child for _, child in members.values()))
        pairs = tree.JsonMembers((key, value) for key, (value, _) in members.items())
        return _container(pairs, offsets, list(written.values()))

    def key(self, event: Any) -> str:
        if not isinstance(event, yaml.ScalarEvent):
            advice = "templates are not supported, and text that begins with '{{' needs quotes"
            raise self.stop(event.start_mark.index, f"a key must be plain text; {advice}")
        if event.tag or event.anchor:
            self.node(event)
        return self.strings.setdefault(event.value, event.value)

    def merged(self, node: _Node) -> Iterator[tuple[str, tree.JsonValue, Offsets]]:
        """The members that `<<` adds, in the order of their precedence."""
        children = self.document.offset_table.children
        sources = zip(node.value, children(node.offsets), strict=True) if isinstance(node.value, list) else [node[:2]]
        for source, offsets in sources:
            if not isinstance(source, tree.JsonMembers):
                raise self.stop(offsets.value, "'<<' takes objects, as in '<<: *defaults' or '<<: [*first, *second]'")
            yield from ((key, value, child) for (key, value), child in zip(source, children(offsets), strict=True))

    # A line may hold a secret, so only a cron expression is quoted.
    def syntax_error(self, error: Any) -> tuple[int, str]:
        """The offset of a syntax error, and a message that says what to write."""
        at, start = error.problem_mark.index, (error.context_mark or error.problem_mark).index
        line_start = self.text.rfind("\n", 0, at) + 1
        line, first = self.text[line_start : line_start + 1000].partition("\n")[0], self.text[start : start + 1]
        if "nesting" in error.problem:  # libyaml reads ahead, and may reach its own limit first
            return at, f"nested deeper than {MAX_DEPTH}"
        if "\t" in line.removesuffix(line.lstrip()) or self.text.startswith("\t", at):
            return at, "YAML does not allow a tab here; write spaces"
        if cron := _UNQUOTED_CRON.search(line):
            return line_start + cron.start(1), f'this schedule needs quotes in YAML; write "{cron[1]}"'
        if line.startswith("```"):
            return at, "remove the fences of the Markdown code block"
        if first in tuple("*&!@`%") and start >= line_start:
            return start, f"put text that begins with '{first}' in quotes"
        message = f"not valid YAML: {error.problem}"
        if error.context:
            message += f", {error.context} that begins in line {self.document.position(start)[0]}"
        if stray := [each for each in line.rstrip("\r") if visible(each) != each]:
            return at, f"{message}; this line contains {stray[0]}"
        if "escape" in error.problem or "hex" in error.problem:
            return at, f"{message}; write a backslash as \\\\, or use single quotes"
        if "flow" in (error.context or ""):
            return at, f"{message}; close the bracket, and put text that contains brackets or commas in quotes"
        return at, f"{message}; check the indentation and the quotes, and put text that contains ': ' in quotes"


def _container(value: tree.JsonValue, offsets: Offsets, content: list[_Node]) -> _Node:
    size = MIN_VALUE_SIZE + sum(each.size for each in content)
    return _Node(value, offsets, size, 1 + max((each.depth for each in content), default=0))
