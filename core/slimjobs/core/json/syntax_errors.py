"""Words the syntax errors of the standard `json` for people who typed or pasted the text.

For `{"Suspend": True}` it says only "Expecting value", and the advice adds "JSON writes true". No word of the text is
quoted, since it may be a secret.
"""

from __future__ import annotations

import re
from typing import Final

from slimjobs.core.visible_text import visible

# Compiled on first use: few texts need them.
_TYPOGRAPHIC_QUOTE: Final = "[\u00ab\u00bb\u2018\u2019\u201a\u201c\u201d\u201e]"
_CLOSING_QUOTE: Final = "([\u201c\u201d\u00bb])\\s*+(?:[,:\\]}]|$)"
_LITERALS: Final = {"true": "true", "false": "false", "null": "null", "none": "null", "nil": "null"}


def explain(message: str, text: str, at: int) -> tuple[str, str]:
    """The problem at this offset, and advice that begins with a semicolon or is empty. `message` is that of `json`."""
    found = text[at : at + 1]
    message = message.removesuffix(" at").removesuffix(" starting")
    if text.startswith("/*", at):
        message = "unterminated comment"
    elif visible(found) != found:
        message += f", found {visible(found)}"
    advice = _advice(message, text[max(at - 200, 0) : at].rpartition("\n")[2], text[at : at + 200])
    return message, advice and f"; {advice}"


def _advice(message: str, before: str, after: str) -> str:
    if not after:
        return "the text ends too early"
    if after.startswith("\0"):
        return "save the text as UTF-8"
    if after.startswith("```"):
        return "remove the fences of the Markdown code block"
    if re.match(_TYPOGRAPHIC_QUOTE, after):
        return 'replace typographic quotes with straight ones (")'
    if closing := re.search(_CLOSING_QUOTE, before + after.partition("\n")[0]):
        return f'{visible(closing[1])} in this line does not end a string, only a straight quote (") does'
    if after.startswith("'"):
        return "use double quotes for a string, not single ones"
    if after.startswith(("\r", "\n")):
        return "a string must end in the line in which it begins"
    if "escape" in message:
        return "a backslash is written \\\\"
    if after[0].isdigit() and re.search(r"(?<![\w.])0\Z", before):
        return "a number with a leading zero needs double quotes"
    if message == "Expecting value" and (word := re.match(r"[^\W\d]\w*", after)):
        literal = _LITERALS.get(word[0].lower())
        return f"JSON writes {literal}" if literal else "a string needs double quotes"
    return ""
