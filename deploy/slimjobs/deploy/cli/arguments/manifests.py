"""Reads Kubernetes manifests: objects with the lines of their fields. A node never loads this."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

import yaml

from slimjobs.core.json.yaml_scalars import NULLS, kubectl_scalar
from slimjobs.core.visible_text import visible

MAX_VALUES: Final = 1_000_000
"""The most values in one document, with its aliases expanded. Ten lines of aliases can expand to billions."""

_TYPED: Final = "!typed"
"""The tag of an unquoted scalar that kubectl reads as a boolean or a number."""

_TOLERATED: Final = "!tolerated"
"""The tag of such a scalar if release 0.4.0 took it for text, as with `n` and `1e3`. It is still read as text."""

_TYPED_FIELD: Final = re.compile(
    r"spec\.(suspend|completions|parallelism|ttlSecondsAfterFinished|\w+Seconds|\w+Limit)|\w+KeyRef\.optional"
)
"""Matches `parent.key` of the checked fields that take a boolean or a number.

In these fields, even a `_TOLERATED` spelling is read as a boolean or a number.
"""


class ManifestError(Exception):
    """The text is not YAML. The message has the line."""


class ManifestValue(NamedTuple):
    """A value of a manifest, and its place. An absent value is None, and has the place of its nearest ancestor."""

    value: Any
    node: Any
    file: str
    document: int

    def at(self, *path: str | int) -> ManifestValue:
        """The value at these keys and indexes."""
        value, node = self.value, self.node
        for step in path:
            if isinstance(value, dict) and step in value:
                value = value[step]
                node = next((member for key, member in reversed(node.value) if key.value == step), node)
            elif isinstance(value, list) and isinstance(step, int) and step < len(value):
                value, node = value[step], node.value[step]
            else:
                return self._replace(value=None, node=node)
        return self._replace(value=value, node=node)

    def items(self) -> list[ManifestValue]:
        """The items of a list; none for any other value."""
        return [self.at(index) for index in range(len(self.value))] if isinstance(self.value, list) else []

    def members(self) -> dict[str, ManifestValue]:
        """The members of a mapping; none for any other value."""
        return {key: self.at(key) for key in self.value} if isinstance(self.value, dict) else {}

    @property
    def text(self) -> str:
        """The value if it is a string, else an empty one."""
        return self.value if isinstance(self.value, str) else ""

    @property
    def is_tolerated(self) -> bool:
        """Whether it was read as text, although kubectl reads a boolean or a number."""
        return self.value is not None and self.node.tag == _TOLERATED

    @property
    def needs_quotes(self) -> bool:
        """Whether Kubernetes refuses it where it expects a string."""
        return self.is_tolerated or not isinstance(self.value, str | None)

    @property
    def is_literal_block(self) -> bool:
        """Whether it is written after `|`, so that its lines are those of the file."""
        return getattr(self.node, "style", None) == "|"

    def place(self, line: int = 0) -> str:
        """`FILE:LINE: document N`. `line` is a line of a literal block, from 1."""
        return f"{self.file}:{self.node.start_mark.line + 1 + line}: document {self.document}"


class _Loader(yaml.SafeLoader):  # type: ignore[misc]
    """Gives unquoted scalars the types of `kubectl_scalar`."""

    def resolve(self, kind: type, value: str, implicit: tuple[bool, bool]) -> Any:
        tag = super().resolve(kind, value, implicit)
        if kind is not yaml.ScalarNode or not implicit[0] or value in NULLS or value == "<<":
            return tag
        if isinstance(kubectl_scalar(value), str):
            return self.DEFAULT_SCALAR_TAG
        return _TOLERATED if tag == self.DEFAULT_SCALAR_TAG else _TYPED


_Loader.add_constructor(_TYPED, lambda loader, node: kubectl_scalar(loader.construct_scalar(node)))
_Loader.add_constructor(_TOLERATED, _Loader.construct_scalar)
_Loader.add_constructor("tag:yaml.org,2002:timestamp", _Loader.construct_scalar)


def read_manifest(text: str, file: str) -> Iterator[ManifestValue]:
    """The objects of all documents, and those in a `List`. Raises ManifestError after the readable ones."""
    number = 1
    try:
        # A manifest may be JSON, which allows the tabs that YAML does not.
        loader = _Loader(text.replace("\t", " ") if re.match(r'\s*\{\s*"', text) else text)
        while loader.check_node():
            node = loader.get_node()
            _prepare(node, {})
            yield from _objects(ManifestValue(loader.construct_document(node), node, file, number))
            number += 1
    except yaml.MarkedYAMLError as error:
        line = text.count("\n", 0, error.problem_mark.index)
        before, written = ["", *text.split("\n"), ""][line : line + 2]
        cause = ", ".join(filter(None, (error.context, error.problem)))
        if "{{" in written:
            cause += "; render a template first, for example with 'helm template'"
        elif stray := [each for each in before + written if visible(each) != each]:
            cause += f"; this line or the one before contains {visible(stray[0])}"
        raise ManifestError(f"{file}:{line + 1}: document {number}: not YAML: {cause}") from None
    except yaml.reader.ReaderError as error:
        line, character = text.count("\n", 0, error.position), visible(chr(error.character))
        raise ManifestError(f"{file}:{line + 1}: not YAML: it contains {character}") from None
    except RecursionError:
        raise ManifestError(f"{file}: document {number} is nested too deeply, or contains itself") from None
    except (ValueError, LookupError) as error:  # a scalar that does not fit its explicit tag
        raise ManifestError(f"{file}: document {number}: not YAML: {visible(str(error))}") from None


def _prepare(node: Any, sizes: dict[int, int], parent: str = "") -> int:
    """Tag the keys and the typed fields, and refuse duplicate keys. Returns the number of values."""
    if id(node) in sizes:
        return sizes[id(node)]
    children = []
    if isinstance(node, yaml.MappingNode):
        seen = set()
        for key, member in node.value:
            if not isinstance(key, yaml.ScalarNode):
                raise yaml.MarkedYAMLError(problem="a key must be a string", problem_mark=key.start_mark)
            if not key.tag.endswith(":merge"):
                if key.value in seen:
                    twice = f"the key '{visible(key.value)}' is given twice"
                    raise yaml.MarkedYAMLError(problem=twice, problem_mark=key.start_mark)
                seen.add(key.value)
                key.tag = yaml.SafeLoader.DEFAULT_SCALAR_TAG
            if member.tag == _TOLERATED and _TYPED_FIELD.fullmatch(f"{parent}.{key.value}"):
                member.tag = _TYPED
            children.append((key.value, member))
    elif isinstance(node, yaml.SequenceNode):
        children = [("", item) for item in node.value]
    sizes[id(node)] = size = 1 + sum(_prepare(child, sizes, name) for name, child in children)
    if size > MAX_VALUES:
        raise yaml.MarkedYAMLError(problem=f"it has more than {MAX_VALUES} values", problem_mark=node.start_mark)
    return size


def _objects(found: ManifestValue) -> Iterator[ManifestValue]:
    if found.at("kind").text.endswith("List"):
        for item in found.at("items").items():
            yield from _objects(item)
    elif found.value is not None:
        yield found
