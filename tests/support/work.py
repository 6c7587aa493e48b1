"""Measures work in a unit that does not depend on the machine's speed."""

import sys
from collections.abc import Callable


def lines_of(work: Callable[[], object], *libraries: str) -> int:
    """How many lines of the product and of these libraries the work executes. Loops in C are not seen."""
    lines, packages = 0, ("slimjobs.", *libraries)

    def count(frame, event, _):
        nonlocal lines
        lines += event == "line"
        return count if frame.f_globals.get("__name__", "").startswith(packages) else None

    previous = sys.gettrace()
    sys.settrace(count)
    try:
        work()
    finally:
        sys.settrace(previous)
    return lines
