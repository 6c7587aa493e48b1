"""Lines and tables on stdout for people. Machines use `--json`.

A table is printed while its rows arrive, so the widths of its columns come from its first rows. rich's own tables need
all rows first, and about 5 KiB for each; it is imported only to measure text that is not ASCII and to wrap long cells.
"""

from __future__ import annotations

import json
import os
import re
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from itertools import chain, zip_longest
from typing import Final
lazy import shutil

import click
lazy from rich.cells import cell_len
lazy from rich.console import Console
lazy from rich.text import Text

from slimjobs.deploy.streams import clear_progress, print_stderr, printable

MAX_PADDED_WIDTH: Final = 200
"""A wider cell shifts the rest of its own row, so that it does not pad all other rows."""

SAMPLE_ROWS: Final = 1000
SAMPLE_CHARACTERS: Final = 256 * 1024

_GAP: Final = "   "
_ISO_TIME: Final = re.compile(r"\b20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?\+00:00")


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


def with_local_times(sentence: str) -> str:
    """A sentence of the service, with its times in the form of `local_time`. If one has a date, all have."""
    times: dict[str, int] = {}
    for text in _ISO_TIME.findall(sentence):
        with suppress(ValueError):  # the sentence may quote a caller
            times[text] = int(datetime.fromisoformat(text).timestamp() * 1000)
    dated = any(local_time(at) == local_time(at, dated=True) for at in times.values())
    local = {text: local_time(at, dated=dated) for text, at in times.items()}
    return _ISO_TIME.sub(lambda found: local.get(found[0], found[0]), sentence)


def duration_text(milliseconds: int) -> str:
    """A duration such as 1.5s, 2m05s or 3h07m."""
    if milliseconds < 60_000:
        return f"{milliseconds / 1000:.1f}s"
    minutes, seconds = divmod(milliseconds // 1000, 60)
    return f"{minutes}m{seconds:02}s" if minutes < 60 else f"{minutes // 60}h{minutes % 60:02}m"


def truncate(text: str, characters: int = 500) -> str:
    """The beginning of a long text. `--json` shows all of it."""
    return text if len(text) <= characters else f"{text[: characters - 4]} ..."


def compared_value(value: object) -> str:
    """One side of a difference. It is never cut, since the difference may be at the end of a long script."""
    return json.dumps(value, ensure_ascii=False)


def print_table(
    header: Sequence[str],
    rows: Iterable[Sequence[str]],
    empty_message: str,
    reserved: Sequence[int] = (),
    *,
    optional_last: bool = False,
) -> bool:
    """Print a table. If it has no rows, print `empty_message` to stderr instead and return False.

    No cell is cut. Unless a terminal or `COLUMNS` is too narrow for it, each row is one line, for `grep` and `awk`.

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
    screen = _screen_width()
    if screen is not None and _total(needed) + sum(() if is_complete else reserved) >= screen:
        used = [at for at in range(len(header)) if any(row[at] for row in sample)]
        _print_narrow(header, chain(sample, remaining), {at: needed[at] for at in used}, screen)
        return True
    if not is_complete:
        needed = [max(pair) for pair in zip_longest(needed, reserved, fillvalue=0)]
    widths = _widened(needed, header)
    _print_header(_row(header, widths), _total(widths))
    for row in chain(sample, remaining):
        widths = _widened(widths, row)
        _echo(_row(row, widths))
    _echo("")
    return True


def _screen_width() -> int | None:
    """The width of the terminal, or `COLUMNS`; None for a pipe or file without that variable."""
    return max(20, shutil.get_terminal_size().columns) if sys.stdout.isatty() or os.environ.get("COLUMNS") else None


def _print_narrow(header: Sequence[str], rows: Iterable[Sequence[str]], widths: dict[int, int], screen: int) -> None:
    """Print the first columns of `widths` that fit. Other cells go below their row, labelled, so nothing is cut."""
    while len(widths) > 1 and sum(widths.values()) + 2 * len(widths) > screen:
        widths.popitem()

    def line(cells: Mapping[int, str]) -> str:
        return " " + "  ".join(_pad(cells.get(at, ""), width) for at, width in widths.items()).rstrip()

    _print_header(line(dict(enumerate(header))), sum(widths.values()) + 2 * (len(widths) - 1))
    for row in rows:
        fitting = {at: row[at] for at, width in widths.items() if at == 0 or _width(row[at]) <= width}
        _echo(line(fitting))
        rest = [f"{header[at].lower()}: {cell}" for at, cell in enumerate(row) if cell and at not in fitting]
        while rest:
            text = rest.pop(0)
            while rest and _width(text + _GAP + rest[0]) < screen - len(_GAP):
                text += _GAP + rest.pop(0)
            for part in _wrap(text, screen - len(_GAP)):
                _echo(click.style(_GAP + part.rstrip(), dim=True))
    _echo("")


def _print_header(line: str, width: int) -> None:
    rule = "─" if sys.stdout.encoding.lower().startswith("utf") else "-"
    _echo(f"\n{click.style(line, bold=True)}\n {rule * width}")


def _pad(text: str, width: int) -> str:
    return text + " " * (width - _width(text))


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


def _widened(widths: Sequence[int], row: Sequence[str]) -> list[int]:
    return [min(max(width, _width(cell)), MAX_PADDED_WIDTH) for width, cell in zip(widths, row, strict=True)]


def _row(cells: Sequence[str], widths: Sequence[int]) -> str:
    return f" {_GAP.join(map(_pad, cells, widths, strict=True))}".rstrip()


def _width(text: str) -> int:
    if text.isascii():
        return len(text)
    return cell_len(text)


def _wrap(text: str, width: int) -> list[str]:
    if _width(text) <= width:
        return [text]
    return [line.plain for line in Text(text).wrap(Console(), width, overflow="fold")]
