"""The types that kubectl gives to YAML's unquoted scalars. They differ from PyYAML's, and from those of YAML 1.2."""

from __future__ import annotations

import math
import re
from typing import Final

from slimjobs.core.json.tree import MAX_NUMBER_CHARACTERS, JsonNumber

NULLS: Final = frozenset({"", "~", "null", "Null", "NULL"})

_BOOLEANS: Final = {
    spelling: value
    for value, words in ((True, ("y", "yes", "on", "true")), (False, ("n", "no", "off", "false")))
    for word in words
    for spelling in (word, word.title(), word.upper())
}
_OCTAL: Final = re.compile("[-+]?0[0-7]*")
_INTEGER: Final = re.compile("[-+]?([1-9][0-9]*|0x[0-9a-f]+|0o[0-7]+|0b[01]+)", re.IGNORECASE)
_FLOAT: Final = re.compile(r"[-+]?([0-9]+\.?[0-9]*|\.[0-9]+)(e[-+]?[0-9]+)?", re.IGNORECASE)


def kubectl_value(text: str) -> bool | JsonNumber | str:
    """The value of a scalar other than null: `no` is false and `0755` is 493, but `22:30` and dates are strings."""
    if text in _BOOLEANS:
        return _BOOLEANS[text]
    if text.startswith("_") or len(text) > MAX_NUMBER_CHARACTERS:
        return text
    digits = text.replace("_", "")
    if _OCTAL.fullmatch(digits):
        return JsonNumber(int(digits, 8))
    if _INTEGER.fullmatch(digits):
        return JsonNumber(int(digits, 0))
    if _FLOAT.fullmatch(digits) and math.isfinite(number := float(digits)):
        return JsonNumber(repr(number).removesuffix(".0"))
    return text
