"""The parameters and responses of the routes for missing work."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, Literal

import msgspec

from slimjobs.http.responses import schema_name
from slimjobs.http.routes import examples
from slimjobs.http.routes.parameters import CONTINUE, Parameter, integer, switch

ITEM: Final[Parameter[str | None]] = Parameter(
    name="item",
    location="query",
    schema={"type": "string", "minLength": 1, "maxLength": 100},
    example=examples.ID,
    description="Only the item with this `Id`. It needs `job`.",
    parse=lambda text: text if 0 < len(text) <= 100 else None,
    default=None,
    expected="the Id of an item",
)
AFTER: Final = msgspec.structs.replace(CONTINUE, name="after", description="The `Next` of the previous response.")
LIMIT: Final = integer("limit", 1, 1000, 100, 100, "The most items in the page.")
DRY_RUN: Final = switch("dryRun", "Only count the items.")


@schema_name("MissingItem")
class ItemJson(msgspec.Struct, frozen=True, rename="pascal", gc=False):
    """Work that was not done. `Detail` is its cause in words.

    `Run` is its last failed run, and `NextRun` the run that is under way. A dropped follow-up has a `Parent`.
    `SinceTimestamp` is when it began to be missing, and `Timestamp` when it last failed or was due.
    `Args` and `Parameters` are those of its schedule, run or parent, and null if the history cannot tell. Long ones end
    in `...`. `Name` differs from `Job` for the run of an undefined name, which is in the list of `default`.
    `MayHaveRun`: in `SimilarRun`, which has equal input and another idempotency key, or else before a restore. It is
    also set for a time from before a declared schedule without an alias got other input.
    `IsInputGone`: the history no longer has its run or parent, so only a new trigger can do the work.
    `IsAbsent`: it cannot run, because the configuration lacks its job or schedule.
    """

    id: str
    job: str
    name: str
    cause: Literal["Failed", "FollowUpDropped", "Skipped", "Stopped", "Unknown"]
    state: Literal["Missing", "UnderWay", "Paused"]
    may_have_run: bool
    since_timestamp: int
    timestamp: int
    detail: str
    run: str | None = None
    next_run: str | None = None
    parent: str | None = None
    schedule: str | None = None
    alias: str | None = None
    scheduled_timestamp: int | None = None
    scheduled_date: str | None = None
    args: Sequence[str] | None = None
    parameters: Mapping[str, str | None] | None = None
    similar_run: str | None = None
    is_input_gone: bool = False
    is_absent: bool = False


@schema_name("HeldUpJob")
class HeldUpJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A job that waits for the missing work of jobs before it, which this list does not have.

    `WaitsFor` names those that the caller may read. `HasHiddenCause` says whether there are others.
    """

    job: str
    since_timestamp: int
    waits_for: Sequence[str]
    has_hidden_cause: bool


@schema_name("MissingPage")
class PageJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A page of missing work. With filters it may be short or empty, so only `Next` says whether more follows.

    The first page has the totals of the selected jobs or schedule, whatever the other filters are. `Total` leaves
    out the `Paused` items, and includes the `Counted` ones.
    `Counted` items are beyond the list's bounds: they are never in `Items`, and only a dismissal ends them.
    `Absent` items would need a run, but the configuration lacks their job or schedule.
    `HasNewerSuccess`: a newer triggered run has succeeded, so a retry would run old input after newer.
    The jobs in `HeldUp` have work that is not done either, although it is no item.
    """

    items: Sequence[ItemJson]
    next: str | None
    total: int | None = None
    under_way: int | None = None
    paused: int | None = None
    unknown: int | None = None
    counted: int | None = None
    absent: int | None = None
    has_newer_success: bool | None = None
    held_up: Sequence[HeldUpJson] | None = None
    version: str | msgspec.UnsetType = msgspec.UNSET


@schema_name("RefusedItem")
class RefusedJson(msgspec.Struct, frozen=True, rename="pascal"):
    """An item that got no run, and why."""

    id: str
    detail: str


@schema_name("MissingRetry")
class RetryJson(msgspec.Struct, rename="pascal"):
    """What became of one part of the list. `Runs` has the ids of the `Started` runs, except in a dry run.

    `UnderWay`, `Paused`, `Unknown` and `Outdated` count items that were left alone. Only the last part has `Counted`
    and `HasNewerSuccess`. After `IsQueueFull`, wait before you go on; `Detail` names the limit.
    """

    started: int = 0
    runs: list[str] = []
    under_way: int = 0
    paused: int = 0
    unknown: int = 0
    outdated: int = 0
    counted: int = 0
    has_newer_success: bool = False
    refused: list[RefusedJson] = []
    is_queue_full: bool = False
    detail: str = ""
    next: str | None = None
