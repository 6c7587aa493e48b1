"""Everyday operations at their usual size and at ten times that size, in processor time.

    python -m tests.bench.growth.run [--release] [--smaller N] [PART ...]

`--release` measures the last release instead of the working tree. `--smaller` divides both sizes.
"""

from __future__ import annotations

import argparse
import tempfile
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Final, NamedTuple

from tests.bench.growth import readers, walls
from tests.bench.growth.costs import Costs
from tests.bench.table import Row, at_most, print_table
from tests.support.builds import CURRENT, LAST_CODE, Build, extract_release

TITLE: Final = "Everyday operations at ten times the size"
MAX_RATIO: Final = 15


class Part(NamedTuple):
    measure: Callable[[Build, int], Costs]
    usual_size: int
    unit: str


PARTS: Final[Mapping[str, Part]] = {
    "status": Part(walls.status, 100, "jobs"),
    "results": Part(walls.results, 1000, "items"),
    "clean-up": Part(walls.clean_up, 30, "processes"),
    "simulate": Part(walls.simulate, 100, "jobs"),
    "commands": Part(readers.commands, 100, "jobs"),
    "overview": Part(readers.overview, 100, "jobs"),
    "pages": Part(readers.pages, 100, "jobs"),
}


def main(parts: Iterable[str] = PARTS, build: Build = CURRENT, divisor: int = 1) -> list[Row]:
    rows = []
    for measure, usual_size, unit in map(PARTS.__getitem__, parts):
        size = usual_size // divisor
        small, large = measure(build, size), measure(build, 10 * size)
        rows += [_row(f"{name}; {size:,} and {10 * size:,} {unit}", small[name], large[name]) for name in small]
    return rows


def _row(what: str, small: float | str, large: float | str) -> Row:
    shown = " and ".join(each if isinstance(each, str) else f"{1000 * each:,.0f} ms" for each in (small, large))
    if isinstance(small, str) or isinstance(large, str):
        return Row(what, shown, "it works: NOT REACHED")
    return Row(what, f"{shown}: {large / small:.1f} times", at_most(MAX_RATIO, large / small, "as much"))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART", help=", ".join(PARTS))
    parser.add_argument("--release", action="store_true")
    parser.add_argument("--smaller", type=int, default=1, metavar="N")
    given = parser.parse_args()
    if unknown := set(given.parts) - set(PARTS):
        parser.error(f"no such part: {', '.join(sorted(unknown))}; there are {', '.join(PARTS)}")
    with tempfile.TemporaryDirectory() as tree:
        code = extract_release(Path(tree), release=LAST_CODE) if given.release else CURRENT
        print_table(TITLE, main(given.parts or PARTS, code, given.smaller))
