"""Recognises a finishing run: its job has exited with 0, but the orchestrator has yet to report the run's end.

A kubelet reports a pod's end some seconds after that of its containers. A stop in that time must not turn the success
into a failure, since a retry would then repeat the work. The run cannot just end with its attempt either: the kubelet
may still report that it has caused the exit, because its machine shuts down.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from slimjobs.core.ports import ObservedJob
from slimjobs.eventlog.events import runs
from slimjobs.projections.state import Run

IsSpared = Callable[[runs.RunId], bool]
"""Whether a cancellation must leave this active run alone, because it is finishing."""

MAY_HAVE_FINISHED: Final = "the job exited with 0 before the stop reached it, so a retry may repeat its work"

_STOPS: Final = (runs.RunStopping, runs.ImageGivenUp)
_SIGNS_OF_NEXT_ATTEMPT: Final = (runs.AttemptStarted, runs.PodChosen, runs.ImageNotPulled)


def spare_none(_run: runs.RunId) -> bool:
    """The `IsSpared` of a world in which a run ends together with its last attempt."""
    return False


def is_finishing(run: Run, job: ObservedJob | None) -> bool:
    """Whether the job of this active run has exited with 0 before any stop. `job` is the run's own object, if known.

    The orchestrator knows more than the log. But a new leader may find the pod gone, and then only the log knows.
    """
    if job is None or job.has_finished is None:
        return logged_finish(run) is not None
    return job.has_finished and (logged_finish(run) is not None or _has_exited_before_stop(run, job))


def has_finished_despite_stop(run: Run, job: ObservedJob) -> bool:
    """Whether this run counts as stopped, although its job has exited with 0 before any signal.

    By the times, the stop came first. But the clocks may differ, and a host that stalls notices an exit late.
    """
    return run.stop is not None and bool(job.has_finished) and not is_finishing(run, job)


def begins_finishing(run: Run, job: ObservedJob, ended: runs.AttemptEnded) -> bool:
    """Whether the run is finishing once the log has this end of the object's last attempt."""
    if job.has_finished is None:
        return not run.given_up and _is_plain_success(ended)
    return is_finishing(run, job)


def would_pass_for_finish(run: Run, job: ObservedJob, ended: runs.AttemptEnded) -> bool:
    """Whether `logged_finish` would take this end for a finish, although the orchestrator knows that it is none.

    Such an end is recorded only together with the run's end or its next attempt.
    """
    return job.has_finished is False and not run.given_up and _is_plain_success(ended)


def logged_finish(run: Run) -> runs.AttemptEnded | None:
    """The end of the run's latest attempt, if the log says that the run is finishing since then."""
    finish, is_stopped = None, False
    for event in (each.event for each in run.events):
        if isinstance(event, runs.AttemptEnded):
            finish = event if counts_as_finish(event, is_stopped=is_stopped) else None
        elif isinstance(event, _SIGNS_OF_NEXT_ATTEMPT):
            finish = None
        elif isinstance(event, _STOPS):
            is_stopped = True
    return finish


def counts_as_finish(ended: runs.AttemptEnded, *, is_stopped: bool) -> bool:
    """Whether a run is finishing after this event. Below event level 8, the event has no field that says so."""
    return ended.finishing or (_is_plain_success(ended) and not is_stopped)


# An attempt that was evicted or interrupted has that as its reason. If the order is unknown, it has a warning.
def _is_plain_success(ended: runs.AttemptEnded) -> bool:
    return (ended.exit_code, ended.reason, ended.warning) == (0, "Completed", "")


# A job that exits between its cancellation and the signal counts as cancelled: its caller expects no follow-up.
def _has_exited_before_stop(run: Run, job: ObservedJob) -> bool:
    stopped_at = next((each.at for each in run.events if isinstance(each.event, _STOPS)), None)
    if stopped_at is None:
        return True
    exited_at = job.attempts[-1].ended_at_ms if job.attempts else None
    return exited_at is not None and exited_at <= stopped_at
