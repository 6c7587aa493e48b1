"""Finds the known word that a misspelled one probably meant, for error messages."""

from __future__ import annotations

import difflib
from collections.abc import Iterable


def nearest(word: str, known: Iterable[str]) -> str | None:
    """The known word that is most similar to this one, ignoring case; None if none is similar.

    Similar means a `difflib` ratio of at least 0.6: most characters agree, in order.
    """
    by_folded = {candidate.casefold(): candidate for candidate in known}
    # A typo is about as long as what was meant. The bound keeps a hostile key from costing quadratic time.
    close = difflib.get_close_matches(word.casefold()[:100], by_folded, n=1)
    return by_folded[close[0]] if close else None


def did_you_mean(word: str, known: Iterable[str]) -> str:
    """`"; did you mean 'Image'?"` for the end of a message, or an empty string if no known word is similar."""
    suggestion = nearest(word, known)
    return f"; did you mean '{suggestion}'?" if suggestion else ""
