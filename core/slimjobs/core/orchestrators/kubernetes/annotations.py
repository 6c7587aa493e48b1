"""Reads values from annotations. They are unvalidated user input.

SlimFaas uses .NET's `bool.TryParse` and `int.TryParse`, which allow any case, surrounding white space and a plus sign.
"""

from __future__ import annotations

import re
from typing import Final

_INTEGER: Final = re.compile(r"\s*\+?([0-9]{1,18})\s*")


def parse_boolean(text: str) -> bool | None:
    """The boolean in this text; None if it is neither `true` nor `false`."""
    return {"true": True, "false": False}.get(text.strip().lower())


def is_true(text: str) -> bool:
    return parse_boolean(text) is True


def parse_integer(text: str) -> int | None:
    """The whole number in this text, if it has at most 18 digits. (Python refuses to read more than 4,300.)"""
    match = _INTEGER.fullmatch(text)
    return None if match is None else int(match[1])


def parse_list(text: str) -> list[str]:
    """The words between the commas of this text, without spaces around them and without empty ones."""
    return [word.strip() for word in text.split(",") if word.strip()]
