"""The JSON of the format `Standard`. A key that is `UNSET` is left out. Times within `data` are Unix ms."""

from __future__ import annotations

from typing import Literal

import msgspec
from msgspec import UNSET, UnsetType


class RunData(msgspec.Struct, frozen=True, kw_only=True, rename="pascal"):
    """How a run has ended, after all its tries."""

    job: str
    id: str
    """The last try."""
    first_id: str | None
    """The first try, whose id the trigger or the retry returned. Null if an older event level did not record it."""
    status: Literal["Succeeded", "Failed", "Deleted"]
    reason: str
    attempts: int
    attempt_reason: str
    """Why the last attempt ended. Empty if it has not ended, or if there was none."""
    exit_code: int | None
    in_queue_timestamp: int
    start_timestamp: int | None
    """Null if the run was cancelled or deleted in its queue."""
    finish_timestamp: int
    parameters: dict[str, str | None]
    """Those with `Shown`, as text. A value is null if it does not fit into 256 bytes with the shorter ones."""
    outcome: Literal["FirstFailure", "Recovered"] | UnsetType = UNSET
    url: str | UnsetType = UNSET
    logs_url: str | UnsetType = UNSET
    output: str | UnsetType | None = UNSET
    """Only with `OutputLines`. Null if the output is unavailable."""
    alias: str | UnsetType = UNSET
    """That of the run's schedule."""
    cause_detail: str | UnsetType = UNSET
    """Names a failed item of a group, or the attempt that had failed before a timeout. `Output` is then that one's."""


class OverdueData(msgspec.Struct, frozen=True, kw_only=True, rename="pascal"):
    """A job has had no success for too long."""

    job: str
    no_success_since: int
    expect_success_seconds: int
    url: str | UnsetType = UNSET


class SkippedData(msgspec.Struct, frozen=True, kw_only=True, rename="pascal"):
    """`Count` scheduled runs were skipped, from `Instant` to `Until`."""

    job: str
    schedule: str
    reason: str
    count: int
    instant: int
    until: int
    url: str | UnsetType = UNSET
    alias: str | UnsetType = UNSET
    """That of `Schedule`, which was skipped last."""


class FaultData(msgspec.Struct, frozen=True, kw_only=True, rename="pascal"):
    """One fault. Only a failed run has the keys from `Id` to `Output`."""

    key: str
    """Stays the same until the fault ends."""
    fault_id: str | UnsetType = UNSET
    """Like `Key`, but a fault that returns has a new one. A notice has none."""
    kind: str
    job: str | None
    text: str
    remedy: str
    nodes: tuple[str, ...]
    failures: int
    """The job's failures that no earlier message has counted."""
    outcome: Literal["Resolved", "Closed"] | UnsetType = UNSET
    """Only in `Ended`. The work of a closed fault was not done: `Text` has the reason, and `Remedy` the command."""
    id: str | UnsetType = UNSET
    reason: str | UnsetType = UNSET
    attempt_reason: str | UnsetType = UNSET
    exit_code: int | UnsetType | None = UNSET
    parameters: dict[str, str | None] | UnsetType = UNSET
    output: str | UnsetType | None = UNSET
    url: str | UnsetType = UNSET
    logs_url: str | UnsetType = UNSET
    alias: str | UnsetType = UNSET
    """That of the schedule that `Text` is about."""
    failing_schedules: int | UnsetType = UNSET
    """How many of the job's schedules have a failure that is not settled, if any have."""
    make_up_command: str | UnsetType = UNSET
    """Makes up for all that the job's schedules owe, if several of them need a run."""
    late: int | UnsetType = UNSET
    """How many pieces of work have missed the job's `DoneBy`, if any have."""
    deadline_timestamp: int | UnsetType = UNSET
    """The latest deadline that they have missed."""
    expected_end_timestamp: int | UnsetType = UNSET
    """For `DeadlineAtRisk`, whose work is only expected to be late: when the work with that deadline will end."""
    cause_detail: str | UnsetType = UNSET
    """As for a run."""
    failed_for: list[dict[str, str | None]] | UnsetType = UNSET
    """The `Shown` parameters of the latest three missing triggered runs, unless `Parameters` says it all."""


class FaultsData(msgspec.Struct, frozen=True, kw_only=True, rename="pascal"):
    """Shortened lists of faults and notices, each with its full length."""

    began: list[FaultData]
    began_count: int
    ended: list[FaultData]
    ended_count: int
    ongoing: list[FaultData]
    ongoing_count: int
    notices: list[FaultData]
    """What has lasted a day and may be intended, such as a paused schedule."""
    notices_count: int
    follows_loss: bool
    """An earlier message was given up."""


class WebhookTestData(msgspec.Struct, frozen=True, rename="pascal"):
    """The webhook that is being tested."""

    webhook: str


class RunBody(msgspec.Struct, frozen=True):
    """A run has ended, and no automatic try follows."""

    type: Literal["run.succeeded", "run.failed", "run.cancelled"]
    timestamp: str
    data: RunData


class OverdueBody(msgspec.Struct, frozen=True):
    """A job has become overdue."""

    type: Literal["job.overdue"]
    timestamp: str
    data: OverdueData


class SkippedBody(msgspec.Struct, frozen=True):
    """A schedule has skipped runs."""

    type: Literal["schedule.skipped"]
    timestamp: str
    data: SkippedData


class FaultsBody(msgspec.Struct, frozen=True):
    """Faults have begun, ended or continue."""

    type: Literal["service.faults"]
    timestamp: str
    data: FaultsData


class WebhookTestBody(msgspec.Struct, frozen=True):
    """The message of `slimjobs check --send-test`."""

    type: Literal["webhook.test"]
    timestamp: str
    data: WebhookTestData


NotificationBody = RunBody | OverdueBody | SkippedBody | FaultsBody | WebhookTestBody
