"""The results of a search through the output of many runs."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, fields
from typing import Final

from .results import JsonView, RunRef, _number, _text
from .transport import JsonObject

_REASONS: Final = {
    "unreachable": "could not be read now",
    "gone": "had no output left",
    "kept_end": "had only the kept end",
    "left_out": "had a part left out",
    "withheld": "may not be read by this caller",
}


class OutputMatch(JsonView):
    """A matching line of one of a run's `attempts`. It has no colours, and at most 4 KiB around the match."""

    _SHOWN = ("job", "id", "attempt", "line")

    job = _text("Job")
    id = _text("Id")
    attempt = _number("Attempt")
    attempts = _number("Attempts")
    line = _text("Line")

    @property
    def ref(self) -> RunRef:
        return RunRef(self.job, self.id)


@dataclass
class SearchCoverage:
    """How many runs a search has read how completely. Only the `whole` ones certainly have no further match."""

    whole: int = 0
    left_out: int = 0
    kept_end: int = 0
    gone: int = 0
    withheld: int = 0
    unreachable: int = 0
    groups: int = 0
    """Groups have no output of their own. They count if the filters select none of their items."""
    error: str = ""
    """Why the first unreachable output could not be read."""

    @property
    def runs(self) -> int:
        return sum(count for count in vars(self).values() if isinstance(count, int))

    @property
    def is_complete(self) -> bool:
        return self.whole == self.runs

    def __str__(self) -> str:
        parts = [f"{count:,} {reason}" for name, reason in _REASONS.items() if (count := getattr(self, name))]
        if self.error and self.unreachable:
            parts[0] += f" ({self.error})"
        if self.groups:
            groups = "1 is a group" if self.groups == 1 else f"{self.groups:,} are groups"
            parts.append(f"{groups}, whose items were not selected")
        runs = "1 run" if self.runs == 1 else f"{self.runs:,} runs"
        return f"of {runs}, {', '.join(parts)}" if parts else f"the whole output of {runs} was searched"


def matches_of(step: JsonObject) -> Iterator[OutputMatch]:
    """The lines in a response of `GET /logs`."""
    for found in step["Found"]:
        attempt = {key: value for key, value in found.items() if key != "Lines"}
        for line in found["Lines"]:
            yield OutputMatch({**attempt, "Line": line})


def count_step(coverage: SearchCoverage, step: JsonObject) -> None:
    """Count the runs of a response of `GET /logs`."""
    coverage.error = coverage.error or step["Error"] or ""
    for field in fields(coverage):
        if count := step["Runs"].get(field.name.title().replace("_", "")):
            setattr(coverage, field.name, getattr(coverage, field.name) + count)
