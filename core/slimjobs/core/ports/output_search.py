"""The port for searching the outputs of many attempts where they lie, which saves a request for each.

A search does one bounded *step*. It goes through its targets in order, and may stop after any of them or within one.
The caller then asks again for the rest.
"""

from __future__ import annotations

import enum
from collections.abc import Sequence
from typing import Protocol, runtime_checkable

import msgspec

from slimjobs.core.ports.output import OutputPosition
from slimjobs.eventlog.events.levels import added


@added(12)
class SearchTarget(msgspec.Struct, frozen=True, gc=False):
    """The output of one attempt."""

    name: str
    uid: str
    attempt: int
    is_live: bool
    """Its live output may exist. That is tried first."""
    is_stored: bool
    """Its stored output may exist, and the caller may read it."""
    position: OutputPosition | None = None
    """The `resume_at` of the last step."""


@added(12)
class OutputSearch(msgspec.Struct, frozen=True, tag="Search"):
    """Find the lines that contain this text."""

    text: str
    ignore_case: bool
    targets: tuple[SearchTarget, ...]


@added(12)
class SearchOutcome(enum.StrEnum):
    """How much of an output could be read."""

    WHOLE = "Whole"
    HAS_GAP = "HasGap"
    MISSING = "Missing"
    UNAVAILABLE = "Unavailable"


@added(12)
class Findings(msgspec.Struct, frozen=True, gc=False):
    """What one step has found in one output."""

    outcome: SearchOutcome
    lines: tuple[str, ...] = ()
    error: str = ""
    """Why the output is `UNAVAILABLE`."""
    resume_at: OutputPosition | None = None
    """Set if the step has ended within this output."""


@runtime_checkable
class OutputSearcher(Protocol):
    """Implemented by the runners. Other outputs are read with `OutputPort`, and searched by the node."""

    async def search_outputs(self, search: OutputSearch) -> Sequence[Findings]:
        """The findings for the first targets: at least one if there is any. Failures are part of them."""
