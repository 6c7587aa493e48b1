"""Spells out invisible or misleading characters, so that an error message shows what the user really typed."""

from __future__ import annotations

import re
from typing import Final
lazy import unicodedata

# Compiled on first use: few texts need them.
_NOT_PLAIN: Final = "[^ -~]"
_LOOKALIKE: Final = "[\u00ab\u00b4\u00b5\u00bb\u2010-\u201f\u2032\u2033\u2212\u2217\ufe00-\ufe0f\uff01-\uff5e]"
_GREEK_OR_CYRILLIC: Final = range(0x370, 0x500)
_NAMES: Final = {"\t": "TAB", "\n": "LINE FEED", "\r": "CARRIAGE RETURN", "\ufeff": "BYTE ORDER MARK"}


def visible(text: str) -> str:
    """The text with `<U+200B ZERO WIDTH SPACE>` for each character that is invisible or looks like an ASCII one."""

    def spell(match: re.Match[str]) -> str:
        character, around = match[0], text[max(match.start() - 1, 0) : match.end() + 1]
        is_among_latin = ord(character) in _GREEK_OR_CYRILLIC and re.search("[A-Za-z]", around)
        if character.isprintable() and not is_among_latin and not re.match(_LOOKALIKE, character):
            return character
        if "\ud800" <= character <= "\udfff":
            return f"\\u{ord(character):04x}"
        name = _NAMES.get(character) or unicodedata.name(character, "")
        return f"<U+{ord(character):04X}{name and ' '}{name}>"

    return text if text.isascii() and text.isprintable() else re.sub(_NOT_PLAIN, spell, text)
