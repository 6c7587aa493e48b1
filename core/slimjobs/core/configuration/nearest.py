"""Finds the known word that a misspelled one probably meant, for error messages."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final
lazy import difflib

_QUALIFIER: Final = "milli|minute|hour|day|week|ms$|[kmg]i?b$|^min|^max|^no|^dis|^deny"


def nearest(word: str, known: Iterable[str]) -> str | None:
    """The known word that is most similar to this one, ignoring case; None if none is similar.

    Similar means a `difflib` ratio of at least 0.75, or of 0.6 if letters are only missing or only added. A word with
    another unit, bound or number is not similar: `TtlMinutes` is no typo of `TtlSeconds`.
    """
    by_folded = {candidate.casefold(): candidate for candidate in known}
    # A typo is about as long as what was meant. The bound keeps a hostile key from costing quadratic time.
    word = word.casefold()[:100]
    for close in difflib.get_close_matches(word, by_folded):
        is_similar = _is_within(*sorted((word, close), key=len)) or is_typo(word, close)
        if (is_similar or difflib.SequenceMatcher(None, close, word).ratio() >= 0.75) and not _differs(word, close):
            return by_folded[close]
    return None


def did_you_mean(word: str, known: Iterable[str]) -> str:
    """`"; did you mean 'Image'?"` for the end of a message, or an empty string if no known word is similar."""
    suggestion = nearest(word, known)
    return f"; did you mean '{suggestion}'?" if suggestion else ""


def is_typo(word: str, meant: str) -> bool:
    """Whether the words are equal but for one missing, added or wrong character, or two swapped neighbours."""
    same = next((at for at, (a, b) in enumerate(zip(word, meant, strict=False)) if a != b), min(len(word), len(meant)))
    a, b = word[same:], meant[same:]
    return a[1:] in (b, b[1:]) or a == b[1:] or a == b[1::-1] + b[2:]


def _is_within(short: str, long: str) -> bool:
    letters = iter(long)
    return all(letter in letters for letter in short)


def _differs(word: str, similar: str) -> bool:
    """Whether two similar words mean different things."""
    numbers, others = re.findall("[0-9]+", word), re.findall("[0-9]+", similar)
    if numbers and others and numbers != others:
        return True
    if similar in (f"min{word}", f"max{word}"):
        return True
    return not is_typo(word, similar) and any(each not in similar for each in re.findall(_QUALIFIER, word))
