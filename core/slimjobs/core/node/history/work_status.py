"""The status of a run together with its automatic tries, as applications get it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from slimjobs.projections.history.rows import StoredRun
from slimjobs.projections.history.views import HistoryStatus
from slimjobs.projections.views import Progress, Why


class WorkStatusJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A run together with its automatic tries. `CurrentId` is the latest try, and the other fields describe it.

    Once `HasEnded` is true, no try follows. Until then, `Reason`, `AttemptReason`, `ExitCode` and `Result` are null.
    `ReplacedBy` and `RetriedAs` name the run that has taken over the work. A hidden value in `Parameters` is null.

    `Percent`, `ProgressText`, `Why` and `RunsAhead` are null without `progress=true`. `RunsAhead` counts the runs ahead
    in the queue that can start. It is null unless the latest try is queued, due, and not held by its own key.
    """

    id: str
    """The id that the caller asked for."""
    current_id: str
    """The id of the latest try."""
    job: str
    status: HistoryStatus
    has_ended: bool
    tries: int
    """The number of the latest try, from 1."""
    position_in_queue: int | None
    """From 1, while the latest try is queued."""
    parameters: Mapping[str, str | None]
    reason: str | None
    """Why the work ended without success."""
    exit_code: int | None
    result: str | None
    result_truncated: bool
    result_masked: bool
    """`***` in the result stands for a secret."""
    replaced_by: str | None
    """The newer run that `ReplaceQueued` has given the work to."""
    retried_as: str | None
    """The latest retry that a caller has started for any of the tries."""
    percent: float | None
    progress_text: str | None
    why: Sequence[Why] | None
    """Why the latest try waits, or has not ended although it is being stopped."""
    runs_ahead: int | None
    """The count of the reason `Ahead` in `why`, or 0."""
    attempt_reason: str | None
    """Why the last attempt ended, such as `OOMKilled`."""
    result_withheld: bool | msgspec.UnsetType = msgspec.UNSET
    """Present if the run has a result that this external caller may not read."""


class FoundWork(msgspec.Struct, frozen=True):
    """A status, and what a node needs to add the position in the queue, the reasons and the progress."""

    status: WorkStatusJson
    current: StoredRun
    """The row of the latest try. Nothing in it is redacted."""
    items: Progress | None
    """The counts of a group."""
