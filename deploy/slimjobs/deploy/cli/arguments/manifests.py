"""Reads Kubernetes manifests: objects with the lines of their fields. A node never loads this."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from slimjobs.core.json.offsets import Offsets
from slimjobs.core.json.relaxed import MAX_CHARACTERS
from slimjobs.core.json.tree import JsonMembers, JsonValue
from slimjobs.core.json.yaml_document import YamlDocument
from slimjobs.core.json.yaml_scalars import kubectl_scalar

_RENDER_FIRST: Final = "; render a template first, for example with 'helm template'"
_SURROGATE_PAIR: Final = re.compile(r"(?i)\\ud[89ab][0-9a-f]{2}\\ud[c-f][0-9a-f]{2}")
_LITERAL_BLOCK: Final = re.compile(r"(?:[&!]\S*\s+)*\|")  # it may have an anchor and a tag
_JOINED_LINES: Final = re.compile(r""">|'[^'\n]*\n|"(?:[^"\\\n]|\\.)*\n""")


class _Manifest(YamlDocument):
    is_manifest = True
    max_characters = 4 * MAX_CHARACTERS  # the custom resource definitions of a chart can take megabytes

    def __init__(self, text: str, file: str) -> None:
        super().__init__(text)
        self.text = text
        self.file = file


class ManifestValue(NamedTuple):
    """A value of a manifest, and its place. An absent value is None, and has the place of its nearest ancestor.

    In `written`, a scalar other than null is the text that was typed.
    """

    written: JsonValue
    offsets: Offsets
    source: _Manifest
    document: int

    def at(self, *path: str | int) -> ManifestValue:
        """The value at these keys and indexes."""
        found = self
        for step in path:
            child = found.members().get(step) if isinstance(step, str) else dict(enumerate(found.items())).get(step)
            found = child or found._replace(written=None)
        return found

    def items(self) -> list[ManifestValue]:
        """The items of a list; none for any other value."""
        items = self.written if isinstance(self.written, list) else ()
        return [self._child(index, item) for index, item in enumerate(items)]

    def members(self) -> dict[str, ManifestValue]:
        """The members of a mapping; none for any other value."""
        members = self.written if isinstance(self.written, JsonMembers) else ()
        return {key: self._child(index, member) for index, (key, member) in enumerate(members)}

    def _child(self, index: int, written: JsonValue) -> ManifestValue:
        return ManifestValue(written, self.source.offset_table.child(self.offsets, index), self.source, self.document)

    @property
    def value(self) -> object:
        """The value as dicts, lists and scalars, with the types that kubectl gives it."""
        if isinstance(self.written, JsonMembers):
            return {key: member.value for key, member in self.members().items()}
        if isinstance(self.written, list):
            return [item.value for item in self.items()]
        is_typed = self.offsets.is_unquoted
        return kubectl_scalar(self.written) if is_typed and isinstance(self.written, str) else self.written

    @property
    def text(self) -> str:
        """The value if it is a string, else an empty one."""
        value = self.value if isinstance(self.written, str) else None
        return value if isinstance(value, str) else ""

    @property
    def is_literal_block(self) -> bool:
        """Whether it is written after `|`, so that its lines are those of the file."""
        return _LITERAL_BLOCK.match(self.source.text, self.offsets.value) is not None

    @property
    def has_joined_lines(self) -> bool:
        """Whether it is written after `>`, or in quotes that span lines."""
        return _JOINED_LINES.match(self.source.text, self.offsets.value) is not None

    def place(self, line: int = 0) -> str:
        """`FILE:LINE: document N`. `line` is a line of a literal block, from 1."""
        start, _ = self.source.position(self.offsets.value)
        return f"{self.source.file}:{start + line}: document {self.document}"


def read_manifest(text: str, file: str) -> tuple[list[ManifestValue], list[str]]:
    """The objects of the readable documents, including those in a `List`, and the errors in the YAML."""
    if re.match(r"[\s-]*\{", text):  # JSON is YAML, except for how it escapes an emoji
        text = _SURROGATE_PAIR.sub(lambda pair: json.loads(f'"{pair[0]}"'), text)
    source = _Manifest(text, file)
    roots = (ManifestValue(*root, source, number) for number, root in enumerate(source.roots, 1))
    lines, errors = text.split("\n"), []
    for problem in source.problems:
        advice = _RENDER_FIRST if "{{" in lines[problem.line - 1] else ""
        errors.append(f"{file}:{problem.line}: {problem.path}: {problem.text}{advice}")
    return [each for root in roots for each in _objects(root)], errors


def _objects(found: ManifestValue) -> Iterator[ManifestValue]:
    if found.at("kind").text.endswith("List"):
        for item in found.at("items").items():
            yield from _objects(item)
    elif found.written is not None:
        yield found
