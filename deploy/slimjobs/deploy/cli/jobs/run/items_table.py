"""Reads a table of items, as spreadsheets save it: a header that names parameters, and a row for each item."""

from __future__ import annotations

import csv
import io
import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from decimal import Decimal
from itertools import zip_longest
from typing import Final, Literal

from slimjobs.core.json.tree import printable
from slimjobs.projections.runs.parameters import PARAMETER_NAME

_Quoting = Literal[0, 3]  # csv.QUOTE_MINIMAL and csv.QUOTE_NONE

_DELIMITER: Final = re.compile(r"[\t,;|]")
_DECLARED_DELIMITER: Final = re.compile(r'"?sep=(.)"?\W*?$', re.IGNORECASE | re.MULTILINE)  # a first line for Excel
_COLUMN_GAPS: Final = {"tabs": "\t", "semicolons": ";", "commas": ",", "bars": "|", "spaces": "  "}
_RULER: Final = re.compile(r"[-=+| ]{3,}")
_HEADER_RULE: Final = "the first row must be a header with the name of a parameter above each column"
_TOTAL: Final = re.compile(r"(?i)(?:(?:grand |sub)?totals?|total général|totale|totaal|sum|summe|somme|gesamt) ?:?")
_AMOUNT: Final = re.compile(r"-?[0-9]{1,18}(?:[.,][0-9]{1,9})?")


def table_rows(
    text: str, delimiter: str, parameters: Sequence[str], warn: Callable[[str], None]
) -> Iterator[tuple[int, dict[str, str]]]:
    """Yield each row's line number, and its non-empty cells by parameter. Raises ValueError.

    The delimiter is detected in the header, since no name contains one. `delimiter` applies if the header has only one
    column. `parameters` are those that the items' job declares, if they are known.
    """
    if declared := _DECLARED_DELIMITER.match(text):
        text, delimiter = text[declared.end() :], declared[1]
    elif found := _DELIMITER.search(text.lstrip("\n ").partition("\n")[0]):
        delimiter = found[0]
    quoting: _Quoting = csv.QUOTE_MINIMAL
    if delimiter == "\t" and _is_unquoted(text):
        quoting = csv.QUOTE_NONE
        warn("its double quotes do not enclose whole cells, so all of them are read as text")
    rows = _filled_rows(text, delimiter, quoting)
    header_line, header = next(rows, (1, []))
    names = _declared_spellings(header, parameters)
    # Extra columns are left out only if every parameter has a column. Otherwise one of them may be a typo, so it is
    # sent, and the service refuses it.
    further = {*names} - {*parameters, ""} if parameters and {*parameters} <= {*names} else set()
    _check_header(header_line, [name for name in names if name not in further])
    if further:
        warn(f"columns that are not parameters of the job are left out: {printable(', '.join(sorted(further)))}")
    short_lines, body, last_line = [], [], 0
    for line, cells in rows:
        if cells == header:  # files that were joined
            continue
        values = {name: cell for name, cell in zip_longest(names, cells, fillvalue="") if cell and name not in further}
        if not values:
            raise ValueError(f"line {line} has values only in columns that are left out; fill it in, or remove it")
        if "" in values:
            advice = f"{_HEADER_RULE}, and a value with {delimiter!r} needs double quotes"
            raise ValueError(f"line {line} has a value in a column that line {header_line} does not name; {advice}")
        if any(names[len(cells) :]):
            short_lines.append(line)
        body.append(cells[: len(names)])
        last_line = line
        yield line, values
    if _ends_in_totals(body):
        warn(totals_warning(last_line))
    if short_lines:
        more = f" (as do {len(short_lines) - 1:,} more)" if short_lines[1:] else ""
        warn(f"line {short_lines[0]} has fewer columns than the header{more}; the missing cells count as empty")


def _declared_spellings(header: Sequence[str], parameters: Sequence[str]) -> list[str]:
    """Respell columns as their parameters: `email` becomes `EMAIL`. Ambiguous names stay."""
    columns, declared = Counter(map(str.lower, header)), Counter(map(str.lower, parameters))
    spellings = {name.lower(): name for name in parameters if columns[name.lower()] == declared[name.lower()] == 1}
    return [spellings.get(name.lower(), name) for name in header]


def _is_unquoted(text: str) -> bool:
    """Whether these tab-separated values are invalid with quoting, and a regular table without it."""
    try:
        for _ in _filled_rows(text, "\t", csv.QUOTE_MINIMAL):
            pass
    except ValueError:
        widths = {len(cells) for _, cells in _filled_rows(text, "\t", csv.QUOTE_NONE)}
        return len(widths) == 1 and not text.lstrip().startswith('"')
    return False


def _ends_in_totals(rows: Sequence[Sequence[str]]) -> bool:
    """Whether the last row looks like a row of totals.

    It does if it has a label such as "Total" that no row above has in that column. It also does if it leaves a cell
    empty that all other rows fill, and a later cell is the sum of its column.
    """
    if len(rows) < 2:
        return False
    has_sum = has_gap = False
    for *above, last in zip_longest(*rows, fillvalue=""):
        if _TOTAL.fullmatch(last) and last not in above:
            return True
        has_gap |= not last and all(above)
        if has_gap and len(above) > 1 and all(map(_AMOUNT.fullmatch, (last, *above))):
            total, *amounts = (Decimal(cell.replace(",", ".")) for cell in (last, *above))
            has_sum |= total == sum(amounts) != 0
    return has_sum


def is_total_line(line: str) -> bool:
    """Whether a line of text is only the label of a total, with or without numbers."""
    return _TOTAL.fullmatch(line.strip("0123456789.,;| \t")) is not None


def totals_warning(line: int) -> str:
    return f"line {line} looks like a row of totals, but becomes an item like the others; remove it if it is not one"


def _filled_rows(text: str, delimiter: str, quoting: _Quoting) -> Iterator[tuple[int, list[str]]]:
    """The rows that have a value, each with the line in which it begins."""
    reader = csv.reader(io.StringIO(text), delimiter=delimiter, skipinitialspace=True, strict=True, quoting=quoting)
    line = 1
    try:
        for row in reader:
            if any(cells := [cell.strip() for cell in row]):
                yield line, cells
            line = reader.line_num + 1
    except csv.Error as error:
        raise ValueError(f"the row in line {line} cannot be read ({error}); check its double quotes") from None


def _check_header(line: int, names: Sequence[str]) -> None:
    seen = set()
    for name in filter(None, names):
        if not re.fullmatch(PARAMETER_NAME, name):
            raise ValueError(f"'{printable(name)}' in line {line} cannot be a parameter; {_HEADER_RULE}")
        if name in seen:
            raise ValueError(f"the header in line {line} has '{name}' twice")
        seen.add(name)


def table_sign(lines: Sequence[str]) -> str:
    """What makes these first lines of a text look like a table; empty if nothing does."""
    for name, gap in _COLUMN_GAPS.items():
        if 2 * sum(gap in line for line in lines) > len(lines):
            return f"{name} between its columns"
    return "a line under its header" if any(map(_RULER.fullmatch, lines[1:3])) else ""
