"""The parts of the folds that concern groups, their snapshot table, and their progress.

RunEnqueued, GroupEnqueued, RunEnqueued of each item     one record; the items are held
RunAdmitted                                              releases the items
[RunStopping | RunDeleted]                               holds them again, also before the admission
RunSucceeded | RunFailed, GroupEnded                     once no item is queued or holds a slot
or, if it was deleted: GroupEnded, RunGone
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import GroupEnded, GroupEnqueued, RunId
from slimjobs.projections.queues.lanes import set_held
from slimjobs.projections.runs.group_table import Group
from slimjobs.projections.runs.tables import keep_finished
from slimjobs.projections.state import LoggedEvent, State, unpack_finished
from slimjobs.projections.topic import SnapshotTable, UnexpectedEvent
from slimjobs.projections.views import Progress


def apply_group_enqueued(state: State, event: GroupEnqueued) -> None:
    if event.run not in state.queued or event.run in state.groups:
        raise UnexpectedEvent("is of a run that was not just enqueued")
    state.groups.add(event.run, Group(event.items))


def set_open(state: State, run: RunId, is_open: bool) -> None:
    """Releases or holds the queued items of a group. Each happens at most once in its life."""
    group = state.groups[run]
    if group.is_open != is_open:
        group.is_open = is_open
        state.groups.update_ending(run)
        for item in group.queued_items(state.queued):
            set_held(state, item, not is_open)


def stop_group(state: State, run: RunId) -> None:
    """Holds the items of a cancelled or deleted group, and the group itself if it is still queued."""
    state.groups[run].is_stopping = True
    state.groups.update_ending(run)
    set_open(state, run, False)
    if run in state.queued:
        set_held(state, run, True)


def apply_group_ended(state: State, event: GroupEnded) -> None:
    if state.groups[event.run].has_items:
        raise UnexpectedEvent("comes before the end of an item")
    state.groups.remove(event.run)
    if event.run not in state.deleted:
        ended = unpack_finished(state.finished[event.run])
        ended.events.append(LoggedEvent(state.index, state.at, event))
        keep_finished(state, ended)


def final_progress(events: Iterable[Event]) -> Progress | None:
    """The progress of an ended group, from its events; None for any other run."""
    for each in events:
        if type(each) is GroupEnded:
            return Progress(each.items, 0, 0, each.succeeded, each.items - each.succeeded)
    return None


def _rows(state: State) -> Iterator[tuple[RunId, int, int, bool, bool]]:
    return ((run, each.total, each.succeeded, each.is_open, each.is_stopping) for run, each in state.groups.items())


GROUPS: Final = SnapshotTable(
    116, tuple[RunId, int, int, bool, bool], _rows, lambda state, row: state.groups.add(row[0], Group(*row[1:]))
)
