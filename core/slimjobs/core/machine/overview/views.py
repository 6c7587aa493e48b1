"""The request for a page of jobs, and its result. Of this package, a node loads only this file at its start."""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence
from typing import NamedTuple

import msgspec

from slimjobs.eventlog.events.roles import Rights
from slimjobs.projections.history.marks import Axis, Mark
from slimjobs.projections.history.views import LastEnd
from slimjobs.projections.state import Version
from slimjobs.projections.views import Restriction, RunRow, ScheduleRow


class JobOrder(enum.StrEnum):
    """Which jobs come first. Equal ones are in the order of their names."""

    FAILING = "failing"  # overdue, or with missing work
    NAME = "name"
    FAILED = "failed"  # by the share of failures
    RUNNING = "running"
    QUEUED = "queued"
    ENDED = "ended"
    NEXT = "next"


class PageRequest(msgspec.Struct, frozen=True, kw_only=True):
    """What a caller asks for, and what the history has for that caller."""

    viewer: Rights
    text: str
    order: JobOrder
    offset: int
    limit: int
    axis: Axis
    last_ends: Mapping[str, LastEnd]
    failure_rates: Mapping[str, float]


class Load(NamedTuple):
    """The unfinished runs of one definition."""

    occupied: int = 0
    queued: int = 0
    unstarted: int = 0
    """Those of the `occupied` that wait for their first attempt, or whose items all do."""


class RunOfJob(NamedTuple):
    job: str
    row: RunRow


class MissingWork(msgspec.Struct, frozen=True, rename="pascal"):
    """A job's scheduled times that were skipped or have failed, and that no success or dismissal has settled.

    `ScheduledTimestamp` is the latest of them. It belongs to `Schedule`, and may be `Skipped`.
    `Schedules` is how many schedules have such times. Paused ones are left out.
    `Times` is their number. Without `CatchUpSeconds`, it is known only if it is one.
    `InProgress`: each schedule's latest one has an unfinished run. With `CatchUpSeconds`, all have or await one.
    An external caller gets no `Times`.
    """

    job: str
    schedule: str
    scheduled_timestamp: int
    skipped: bool
    schedules: int
    times: int | None
    in_progress: bool


class MissingItems(msgspec.Struct, frozen=True, rename="pascal", gc=False):
    """A job's missing work, as `GET /missing` lists it, but without that of paused schedules.

    `Job`, `Timestamp` and `Run` are those of the newest item. `Run` is null unless that has a failed run.
    """

    total: int
    under_way: int
    job: str
    timestamp: int
    run: str | None


class JobRow(msgspec.Struct, frozen=True, kw_only=True):
    """What the state has of a job on the page."""

    version: Version
    is_removed: bool
    is_overdue: bool
    pause: Restriction | None
    limit: Restriction | None
    load: Load
    last_run: RunOfJob | None
    """For the case that the history has none."""
    schedule_count: int
    only_schedule: ScheduleRow | None
    next_due: int | None
    cannot_run: bool
    """One of its schedules is neither paused nor ended, but cannot run."""
    marks: Sequence[Mark]
    """The coming times, those that an edit has passed over, and the deadlines of undone work."""
    is_past_deadline: bool
    missing_items: MissingItems | None
    missing: MissingWork | None
    is_dismissed: bool
    """Its last run has failed, and an operator has dismissed that."""


class OverviewTotals(msgspec.Struct, frozen=True, rename="pascal"):
    """Sums over all jobs that the caller may see.

    Beside other jobs, active groups are counted in `Groups` and not in `Occupied`, since their items hold the slots.
    `Slots` is how many runs can be active at once, within limits and the pools that the caller may see.
    `OldestQueuedTimestamp` is when the longest wait of a due run began.
    `Unstarted` counts those of the `Occupied` that wait for their first attempt.
    `Started` counts the active runs and groups that have started.
    """

    jobs: int
    occupied: int
    slots: int
    groups: int
    queued: int
    oldest_queued_timestamp: int | None
    unstarted: int
    started: int


class JobPage(msgspec.Struct, frozen=True, kw_only=True):
    matches: int
    rows: Sequence[JobRow]
    totals: OverviewTotals
    oldest_active: Sequence[RunOfJob]
    oldest_queued: Sequence[RunOfJob]
    oldest_started: Sequence[RunOfJob]
    oldest_unstarted: Sequence[RunOfJob]
