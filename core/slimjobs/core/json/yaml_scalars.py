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
_FLOAT: Final = re.compile(r"[-+]?([0-9]+(\.[0-9]*)?|\.[0-9]+)(e[-+]?[0-9]+)?", re.IGNORECASE)
_NOT_FINITE: Final = re.compile(r"[-+]?\.(inf|Inf|INF)|\.(nan|NaN|NAN)")


def kubectl_scalar(text: str) -> bool | int | float | str:
    """The value of a scalar other than null: `no` is false and `0755` is 493, but `22:30` and dates are strings."""
    if text in _BOOLEANS:
        return _BOOLEANS[text]
    if _NOT_FINITE.fullmatch(text):
        return float(text.replace(".", ""))
    if text.startswith("_"):
        return text
    digits, is_short = text.replace("_", ""), len(text) <= MAX_NUMBER_CHARACTERS
    if is_short and _OCTAL.fullmatch(digits):
        return int(digits, 8)
    if is_short and _INTEGER.fullmatch(digits):
        return int(digits, 0)
    if _FLOAT.fullmatch(digits) and math.isfinite(number := float(digits)):
        return int(number) if repr(number).endswith(".0") else number  # kubectl sends 1.0 as 1
    return text


def kubectl_value(text: str) -> bool | JsonNumber | str:
    """`kubectl_scalar` as a value of the JSON tree. A number that is too long or not finite stays a string."""
    if len(text) > MAX_NUMBER_CHARACTERS:
        return text
    value = kubectl_scalar(text)
    if isinstance(value, bool | str):
        return value
    return JsonNumber(value) if math.isfinite(value) else text
