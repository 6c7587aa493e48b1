"""What the state says of a failure that is to be repeated. A node asks before it sends the retry, and the leader again.

Say a node has found a failed payment listed, with no run under way. Before the leader decides, the application sends
the payment again. The leader then finds that run, or after its success no item, and has the node select again.
"""

from __future__ import annotations

from slimjobs.core.decide.commands import Listing, RunRequest, Trigger
from slimjobs.eventlog.events.runs import RunEnqueued, RunId
from slimjobs.projections.runs.follow_ups import names_parent
from slimjobs.projections.state import State
from slimjobs.projections.work.standing import Standing, standing_of_retry
from slimjobs.projections.work.unfinished_work import UnfinishedWorks


def standing_of(lists: UnfinishedWorks, request: RunRequest, first: RunId | None = None) -> Standing:
    """`first` is the first failed run of the original's item, if the history knows it."""
    state = lists.state
    version = state.definition_for(request.job)
    assert version is not None
    retry = RunEnqueued(
        request.run,
        request.job,
        version.number,
        request.overrides,
        request.path,
        retry_of=request.retry_of,
        scheduled_at=request.scheduled_at,
    )
    standing = standing_of_retry(lists, retry, first)
    if standing.unfinished in state.active and is_plain_and_unlisted(standing, request):
        # Without an entry, only the history knows whether that run began after the failure.
        return standing._replace(unfinished=None)
    return standing


def is_plain_and_unlisted(standing: Standing, request: RunRequest) -> bool:
    """Whether no item has its work, and it is no follow-up. Only its input then relates other runs to it."""
    return standing.entry is None and not names_parent(request.overrides)


def is_for_schedule(request: RunRequest) -> bool:
    """Whether it repeats a schedule's run. A follow-up has its parent's time, but is listed like a trigger."""
    return request.scheduled_at is not None and not names_parent(request.overrides)


def listing_of(standing: Standing, failure: RunId | None) -> Listing:
    if standing.entry is None:
        return Listing.UNLISTED
    return Listing.LISTED if standing.entry.run == failure else Listing.MERGED


def has_changed(state: State, trigger: Trigger) -> bool:
    """Whether the state now objects to a retry that the node has checked. `RecentRetries` covers the other runs."""
    if state.index == trigger.selected_at:
        return False
    lists = UnfinishedWorks(state)
    for request in trigger.runs:
        if request.listing not in (Listing.NOT_CHECKED, Listing.ELSEWHERE) and not is_for_schedule(request):
            standing = standing_of(lists, request)
            is_under_way = standing.unfinished is not None and not is_plain_and_unlisted(standing, request)
            if is_under_way or listing_of(standing, request.retry_of) is not request.listing:
                return True
    return False
