"""Lines and tables on stdout for people. Machines use `--json`.

A table is printed while its rows arrive, so the widths of its columns come from its first rows. rich's own tables need
all rows first, and about 5 KiB for each; it is imported only to measure text that is not ASCII and to wrap long cells.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime
from itertools import chain, zip_longest
from typing import Final

import click

from slimjobs.deploy.streams import clear_progress, print_stderr, printable

MAX_COLUMNS: Final = 200
"""The width of tables, even in a narrower terminal: wrapped lines are better than truncated ids."""

SAMPLE_ROWS: Final = 1000
SAMPLE_CHARACTERS: Final = 256 * 1024

_GAP: Final = "   "


def print_line(line: str) -> None:
    """Print a line that may contain text from callers."""
    _echo(printable(line))


def _echo(text: str) -> None:
    if sys.stdout.isatty():
        clear_progress()
    click.echo(text)


def local_time(at_ms: int, *, dated: bool = False) -> str:
    """The local time with its zone; empty for -1. Today's date is left out unless `dated`."""
    if at_ms < 0:
        return ""
    at = datetime.fromtimestamp(at_ms / 1000, UTC).astimezone()
    is_today = at.date() == datetime.now(UTC).astimezone().date()
    return at.strftime("%H:%M:%S %Z" if is_today and not dated else "%Y-%m-%d %H:%M:%S %Z")


def utc_time(milliseconds: int) -> str:
    """The time in ISO 8601, in UTC."""
    return datetime.fromtimestamp(milliseconds / 1000, UTC).isoformat(timespec="milliseconds")


def duration_text(milliseconds: int) -> str:
    """A duration such as 1.5s, 2m05s or 3h07m."""
    if milliseconds < 60_000:
        return f"{milliseconds / 1000:.1f}s"
    minutes, seconds = divmod(milliseconds // 1000, 60)
    return f"{minutes}m{seconds:02}s" if minutes < 60 else f"{minutes // 60}h{minutes % 60:02}m"


def truncate(text: str, characters: int = 500) -> str:
    """The beginning of a long text. `--json` shows all of it."""
    return text if len(text) <= characters else f"{text[: characters - 4]} ..."


def print_table(
    header: Sequence[str],
    rows: Iterable[Sequence[str]],
    empty_message: str,
    reserved: Sequence[int] = (),
    *,
    optional_last: bool = False,
) -> bool:
    """Print a table. If it has no rows, print `empty_message` to stderr instead and return False.

    `reserved` are minimum widths for a table that is too long to measure. A later cell that is wider still widens its
    column from there on. With `optional_last`, the last column is left out if it is empty in all rows.
    """
    remaining = ([printable(cell) for cell in row] for row in rows)
    sample, is_complete = _sample(remaining)
    if not sample:
        print_stderr(empty_message)
        return False
    if optional_last and is_complete and not any(row[-1] for row in sample):
        header, sample = header[:-1], [row[:-1] for row in sample]
    needed = [max(map(_width, column)) for column in zip(header, *sample, strict=True)]
    if not is_complete:
        needed = [max(pair) for pair in zip_longest(needed, reserved, fillvalue=0)]
    widths = _fit_widths(needed)
    rule = "─" if sys.stdout.encoding.lower().startswith("utf") else "-"
    _echo(f"\n{click.style(_row(header, widths), bold=True)}\n {rule * _total(widths)}")
    for row in chain(sample, remaining):
        if (wider := [max(pair) for pair in zip(needed, map(_width, row), strict=True)]) != needed:
            needed, widths = wider, _fit_widths(wider)
        _echo(_row(row, widths))
    _echo("")
    return True


def _sample(rows: Iterator[list[str]]) -> tuple[list[list[str]], bool]:
    """The first rows, and whether there are certainly no more."""
    sample, characters = [], 0
    for row in rows:
        sample.append(row)
        characters += sum(map(len, row))
        if len(sample) > SAMPLE_ROWS or characters > SAMPLE_CHARACTERS:
            return sample, False
    return sample, True


def _total(widths: Sequence[int]) -> int:
    return sum(widths) + len(_GAP) * (len(widths) - 1)


def _fit_widths(needed: Sequence[int]) -> list[int]:
    """Narrow the widest columns until the table fits, with a margin of one character on each side."""
    widths = [min(width, MAX_COLUMNS) for width in needed]
    while _total(widths) > MAX_COLUMNS - 2:
        widths[widths.index(max(widths))] -= 1
    return widths


def _row(cells: Sequence[str], widths: Sequence[int]) -> str:
    lines = []
    for parts in zip_longest(*map(_wrap, cells, widths), fillvalue=""):
        padded = (part + " " * (width - _width(part)) for part, width in zip(parts, widths, strict=True))
        lines.append(f" {_GAP.join(padded)}".rstrip())
    return "\n".join(lines)


def _width(text: str) -> int:
    if text.isascii():
        return len(text)
    from rich.cells import cell_len

    return cell_len(text)


def _wrap(text: str, width: int) -> list[str]:
    if _width(text) <= width:
        return [text]
    from rich.console import Console
    from rich.text import Text

    return [line.plain for line in Text(text).wrap(Console(), width, overflow="ellipsis")]
