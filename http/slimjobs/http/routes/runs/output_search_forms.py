"""The JSON of `GET /logs`."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from slimjobs.http.responses import schema_name


@schema_name("FoundLines")
class FoundLinesJson(msgspec.Struct, frozen=True, rename="pascal"):
    """Matching lines of one of a run's `Attempts`, without colours. The next step may have more of the same attempt.

    Of a line above 4 KiB, there is only the part around the match.
    """

    job: str
    id: str
    attempt: int
    attempts: int
    lines: Sequence[str]


@schema_name("SearchedRuns")
class CoverageJson(msgspec.Struct, frozen=True, rename="pascal"):
    """How many runs were searched how completely. Each counts once, by its least complete attempt.

    Only the `Whole` ones certainly have no further match. Others have a part `LeftOut`, only their `KeptEnd`, or
    their output is `Gone`, `Withheld` from this caller, or `Unreachable` now. `Groups` have no output of their own,
    and count only if the filters select none of their items. Runs that have not started do not count.
    """

    whole: int = 0
    left_out: int = 0
    kept_end: int = 0
    gone: int = 0
    withheld: int = 0
    unreachable: int = 0
    groups: int = 0


@schema_name("OutputSearchStep")
class OutputSearchJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A step of a search. The last triggered run comes first, and within a run the last attempt.

    `Error` says why an output was unreachable.
    """

    found: Sequence[FoundLinesJson]
    runs: CoverageJson
    error: str | None
    next: str | None
