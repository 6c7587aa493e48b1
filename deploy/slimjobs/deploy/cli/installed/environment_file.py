"""Parses a file as systemd does for `EnvironmentFile`."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

_ENTRY: Final = re.compile(
    r"""\s*(?:[#;].*|(?P<name>\w+)[ \t]*=[ \t]*(?:'(?P<single>[^']*)'|"(?P<double>(?:\\[\s\S]|[^"\\])*)"|"""
    r"""(?P<plain>(?:\\[\s\S]|[^\n\\])*))[ \t\r]*$|\Z|(?P<invalid>.+))""",
    re.MULTILINE,
)
"""A comment, an assignment or another line, see systemd.exec(5)."""


def assignments(text: str) -> dict[str, str]:
    """The variables that the text sets."""
    variables = {}
    for entry in _ENTRY.finditer(text):
        if entry["name"]:
            escaped = entry["double"] or (entry["plain"] or "").rstrip()
            variables[entry["name"]] = entry["single"] or re.sub(r"\\(?:\n|(.))", r"\1", escaped)
    return variables


def entries(text: str) -> Iterator[tuple[str, str]]:
    """Split the text before each entry's leading white space. Each part follows the name that it sets, if any."""
    return ((entry["name"] or "", entry[0]) for entry in _ENTRY.finditer(text))


def ignored_lines(text: str) -> Iterator[int]:
    """The numbers of the lines that are neither an assignment nor a comment, such as one with `export`."""
    return (text.count("\n", 0, entry.start("invalid")) + 1 for entry in _ENTRY.finditer(text) if entry["invalid"])
