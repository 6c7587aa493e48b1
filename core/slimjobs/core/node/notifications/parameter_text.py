"""Writes parameters and aliases into the text of a message. Callers choose them, and a chat may display them."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Final

_MARKUP: Final = re.compile(r"[<`*]|(?<=\])\(|@(?=everyone|here)|(?<![A-Za-z0-9])@")
"""The start of a tag, of code, of bold text, of a link's target or of a mention. An email address stays readable."""


def parameters_line(values: Mapping[str, str | None]) -> str:
    """One line such as `Parameters: CUSTOMER="acme", NOTE=(too long)`. Empty if there are none."""
    return f"Parameters: {', '.join(_pairs(values))}" if values else ""


def values_text(values: Mapping[str, str | None]) -> str:
    """Such as `CUSTOMER="acme" MONTH="3"`."""
    return " ".join(_pairs(values))


def alias_line(alias: str, label: str = "Schedule") -> str:
    """One line such as `Schedule: "customer-17"`. Empty without an alias."""
    return f"{label}: {_quoted(alias)}" if alias else ""


def aliases_line(aliases: list[str]) -> str:
    """The same for the schedules of a fault, the latest first."""
    if len(aliases) > 1:
        return f"Schedules, the latest first: {', '.join(map(_quoted, aliases))}"
    return alias_line("".join(aliases))


def _pairs(values: Mapping[str, str | None]) -> list[str]:
    return [f"{name}={'(too long)' if value is None else _quoted(value)}" for name, value in values.items()]


def _quoted(value: str) -> str:
    """The value as a JSON string, in which invisible characters and markup are escaped too."""
    text = "".join(json.dumps(each, ensure_ascii=not each.isprintable())[1:-1] for each in value)
    return '"' + _MARKUP.sub(lambda found: f"\\u{ord(found[0]):04x}", text) + '"'
