"""One text of a configuration, and the rule that decides whether it is JSON or YAML."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from slimjobs.core.json.relaxed import RelaxedDocument

_YAML_SUFFIXES: Final = (".yaml", ".yml")
_YAML_SECTION: Final = r"(?im)^(Configurations|Schedules|Dependencies|Webhooks|Pools):"
_COMMENT_LINE: Final = r"(?m)^[ \t]*(#|//).*"


class ConfigurationText(NamedTuple):
    """The content of a file or variable. Its problems begin with `name`, unless that is empty."""

    content: str | bytes
    name: str = ""
    may_be_yaml: bool = False

    def parse(self) -> RelaxedDocument:
        """What parses as JSON is JSON. So is a text that begins like JSON and has errors in both languages."""
        as_json = RelaxedDocument(self.content)
        if not (as_json.problems and self.may_be_yaml):
            return as_json
        from slimjobs.core.json.yaml_document import YamlDocument

        as_yaml = YamlDocument(self.content)
        return as_json if as_yaml.problems and self.looks_like_json else as_yaml

    @property
    def looks_like_json(self) -> bool:
        """Whether it begins with a quoted key in braces, or with a block comment."""
        return re.match(r'\{\s*"|/\*', self._uncommented()) is not None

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
