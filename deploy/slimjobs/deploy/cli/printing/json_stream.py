"""Prints JSON incrementally, so that a long list is never in memory as a whole."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterable


def print_chunks(chunks: Iterable[str]) -> None:
    """Print the chunks as one line."""
    sys.stdout.writelines(chunks)
    sys.stdout.write("\n")
    sys.stdout.flush()


def print_array(values: Iterable[object]) -> bool:
    """Print the values as `json.dumps` prints a list; False if there are none. After an error, it stays unclosed."""
    number = 0
    for number, value in enumerate(values, 1):
        sys.stdout.write(("[" if number == 1 else ", ") + json.dumps(value))
    print_chunks(["]" if number else "[]"])
    return number > 0
