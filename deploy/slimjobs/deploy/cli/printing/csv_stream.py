"""Prints the CSV of runs or changes as it arrives, and counts them."""

from __future__ import annotations

import codecs
import sys
from collections.abc import Callable, Iterable
from typing import Final

import click

from slimjobs.deploy.cli.printing.job_output import write_output
from slimjobs.deploy.streams import printable

KEY_COLUMNS: Final = 6
"""A change has a row for each field. These rows begin with the same columns, which tell runs apart too."""


class CsvCount:
    """Counts the rows after the header, and the runs or changes that they describe. It keeps no quoted cell."""

    def __init__(self) -> None:
        self.rows = self.items = 0
        self._is_quoted = False
        self._unfinished_row = b""
        self._last_key: list[bytes] | None = None

    def add(self, block: bytes) -> None:
        pieces = block.split(b'"')
        unquoted = b"".join(pieces[self._is_quoted :: 2])
        self._is_quoted ^= len(pieces) % 2 == 0
        *rows, self._unfinished_row = (self._unfinished_row + unquoted).split(b"\n")
        for row in rows:
            key = row.split(b",", KEY_COLUMNS)[:KEY_COLUMNS]
            if self._last_key is not None:
                self.rows += 1
                self.items += key != self._last_key
            self._last_key = key


def print_csv(blocks: Iterable[bytes], report: Callable[[int, int | None], None]) -> CsvCount:
    """Write CSV unchanged to a file or pipe, and with control characters escaped to a terminal."""
    decoder, size, count = codecs.getincrementaldecoder("utf-8")("replace"), 0, CsvCount()
    for block in blocks:
        count.add(block)
        if sys.stdout.isatty():
            click.echo("\n".join(map(printable, decoder.decode(block).replace("\r", "").split("\n"))), nl=False)
        else:
            write_output([block])
            report(size := size + len(block), None)
    return count
