"""A run beside the last success of its job."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from slimjobs.deploy.cli.client import Row
from slimjobs.deploy.cli.printing.run_text import cpu_text, memory_text
from slimjobs.deploy.cli.printing.tables import compared_value, duration_text, local_time

_AMOUNTS: Final = (
    ("RunMilliseconds", "run time", duration_text),
    ("WaitMilliseconds", "wait time", duration_text),
    ("CpuSeconds", "CPU time", cpu_text),
    ("PeakMemoryBytes", "peak memory", memory_text),
)
_SIDES: Final = {"Run": "this run", "LastSuccess": "last success", "Usual": "usually"}


def comparison_lines(comparison: Row) -> Iterator[str]:
    """The response of `GET /runs/{id}/comparison` as text."""
    if (success := comparison["LastSuccess"]) is None:
        yield "The history has no earlier success of this job to compare with."
    else:
        ended = local_time(success["FinishTimestamp"], dated=True)
        yield f"Compared with the last success, {success['Job']}/{success['Id']}, which ended at {ended}:"
        yield from map(_difference_line, comparison["Differences"])
        if not comparison["Differences"]:
            compared = "what could be compared" if comparison["NotCompared"] else "the definition or the input"
            yield f"  Nothing differs in {compared}."
        for key, label, text in _AMOUNTS:
            amount = comparison[key]
            if known := [f"{words} {text(amount[side])}" for side, words in _SIDES.items() if amount[side] is not None]:
                yield f"  {label}: {', '.join(known)}"
    yield from (f"  {note}" for note in comparison["NotCompared"])


def _difference_line(difference: Row) -> str:
    before, after = (compared_value(difference[key]) for key in ("From", "To"))
    at = difference["ChangedTimestamp"]
    when = "" if at is None else f"  (changed at {local_time(at, dated=True)})"
    return f"  {difference['Field']}: {before} -> {after}{when}"
