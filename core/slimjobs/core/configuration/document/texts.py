"""One text of a configuration, and the rule that decides whether it is JSON or YAML."""

from __future__ import annotations

import re
from collections.abc import Callable
from hashlib import blake2b
from typing import Final, NamedTuple

from slimjobs.core.json.memory_cost import Shape, cost, widening
from slimjobs.core.json.relaxed import VALUES_PER_STEP, RelaxedDocument
lazy from slimjobs.core.json.yaml_document import YamlDocument

_YAML_SUFFIXES: Final = (".yaml", ".yml")
_YAML_SECTION: Final = r"(?im)^(Configurations|Schedules|Dependencies|Webhooks|Pools):"
_COMMENT_LINE: Final = r"(?m)^[ \t]*(#|//).*"
_START_BYTES: Final = 64 * 1024

STEP_BYTES: Final = cost(Shape(0, values=4 * VALUES_PER_STEP, objects=VALUES_PER_STEP))
"""The memory that is reserved for each step of the parser, which keeps a key and two offsets for each value."""

ReserveMemory = Callable[[str, int], None]
"""Gets the name of a text and the bytes for the next step of reading it. It may wait, or raise to end the reading."""


def reserve_nothing(name: str, size: int) -> None:
    """The `ReserveMemory` of a program without a memory limit."""


class ConfigurationText(NamedTuple):
    """The content of a file or variable. Its problems begin with `name`, unless that is empty."""

    content: str | bytes
    name: str = ""
    may_be_yaml: bool = False

    def digest(self) -> bytes:
        """A short value that is equal only for equal texts."""
        digest = blake2b(repr((self.name, self.may_be_yaml)).encode(), digest_size=16)
        digest.update(self.content if isinstance(self.content, bytes) else self.content.encode(errors="surrogatepass"))
        return digest.digest()

    def parse(self, reserve: ReserveMemory = reserve_nothing) -> RelaxedDocument:
        """The parsed text. Afterwards, the memory to read its values is reserved."""
        encoded = self.content if isinstance(self.content, bytes) else self.content.encode(errors="replace")
        lines = max(encoded.count(b"\n"), encoded.count(b"\r"))
        text = Shape(len(encoded), widening(encoded))
        to_parse = text._replace(size=text.size + lines)  # the parser keeps a few bytes for each line
        reserve(self.name, STEP_BYTES + cost(to_parse))
        document = self._parse(lambda size: reserve(self.name, STEP_BYTES + text.decoded + size))
        aliases = max(document.size - len(encoded), 0)
        reserve(self.name, cost(Shape(aliases)) + cost(Shape(0, values=document.values)))
        return document

    def _parse(self, on_step: Callable[[int], None]) -> RelaxedDocument:
        """Parse the text as JSON, and as YAML if that fails and YAML is allowed.

        If both fail, the errors are those of JSON when the text begins like JSON, and otherwise those of YAML.
        """
        as_json = RelaxedDocument(self.content, on_step)
        if not (as_json.problems and self.may_be_yaml):
            return as_json
        as_yaml = YamlDocument(self.content, on_step)
        return as_json if as_yaml.problems and self.looks_like_json else as_yaml

    @property
    def looks_like_json(self) -> bool:
        """Whether it begins with a quoted key in braces, or with a block comment."""
        start = ConfigurationText(self.content[:_START_BYTES])
        return re.match(r'\{\s*"|/\*', start._uncommented()) is not None

    @property
    def looks_like_yaml(self) -> bool:
        """Whether it has a section of a configuration in YAML's block style."""
        text = self._uncommented()
        return not text.startswith("{") and re.search(_YAML_SECTION, text) is not None

    def decoded(self) -> str:
        """The content with the line ends of Linux. Bytes that are not UTF-8 become surrogates."""
        text = self.content if isinstance(self.content, str) else self.content.decode(errors="surrogateescape")
        return re.sub("\r\n?", "\n", text)

    def _uncommented(self) -> str:
        return re.sub(_COMMENT_LINE, "", self.decoded()).lstrip()


def is_yaml_name(name: str) -> bool:
    """Whether a file of this name may be YAML."""
    return name.lower().endswith(_YAML_SUFFIXES)


def is_read_in_folder(name: str) -> bool:
    """Whether a file of this name is part of the configuration in its folder."""
    return not name.startswith(".") and name.lower().endswith((".json", *_YAML_SUFFIXES))
