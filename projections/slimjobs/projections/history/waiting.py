"""What a run waited for in its queue, from its row and the changes of its dependencies."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

import msgspec

from slimjobs.eventlog.events.runs import RunAdmitted, RunDue, run_id_text
from slimjobs.projections.history.rows import POSITION_BITS, StoredDependency, StoredRun
from slimjobs.projections.history.views import HistoryRunEvent, HistoryWait
from slimjobs.projections.runs.why import GROUP_NOT_STARTED, cap_detail, delay_detail
from slimjobs.projections.views import WhyKind

Holders = Callable[[int, int], tuple[str, ...]]
"""The ids of some runs that held the slots of the same definition during a wait from one time to another."""


def queue_exit(row: StoredRun) -> tuple[int, int] | None:
    """The index and time at which a run left its queue, which are those of its first event after `RunEnqueued`.

    For a run with a `NotBefore`, pass the row that `split_at_delay` returns.
    """
    first = next(row.later_events(), None)
    return None if first is None else (first.index, first.at)


def split_at_delay(row: StoredRun, not_before: int | None) -> tuple[list[HistoryWait], StoredRun | None]:
    """Split a run's time in the queue at its `NotBefore`.

    Returns the wait for that time, and a row as if the run was enqueued then. The row is None if it never became due.
    """
    if not_before is None:
        return [], row
    count = sum(isinstance(each.event, RunDue) for each in row.events)
    until = row.recorded_at + row.events[max(count - 1, 0)].at if row.events else -1
    wait = HistoryWait(WhyKind.NOT_BEFORE, delay_detail(not_before), (), row.enqueued_at, until, row.index)
    if not count:
        return [wait], None
    due = row.events[count - 1]
    events = [msgspec.structs.replace(each, index=each.index - due.index) for each in row.events[count:]]
    rest = msgspec.structs.replace(row, seq=row.seq + (due.index << POSITION_BITS), enqueued_at=until, events=events)
    return [wait] if due.index else [], rest


def split_at_group(item: StoredRun, group: StoredRun) -> tuple[list[HistoryWait], StoredRun | None]:
    """Split an item's time in the queue at the admission of its group. The result is as for `split_at_delay`."""
    admitted = next((each for each in group.later_events() if isinstance(each.event, RunAdmitted)), None)
    if admitted is not None and admitted.index <= item.index:
        return [], item
    left = queue_exit(item)
    wait = HistoryWait(WhyKind.GROUP, GROUP_NOT_STARTED, (run_id_text(group.id),), item.enqueued_at, index=item.index)
    if admitted is None or (left is not None and left[0] < admitted.index):
        return [wait if left is None else msgspec.structs.replace(wait, until=left[1])], None
    later = admitted.index - item.index
    events = [msgspec.structs.replace(each, index=each.index - later) for each in item.events]
    rest = msgspec.structs.replace(
        item, seq=item.seq + (later << POSITION_BITS), enqueued_at=admitted.at, events=events, ahead=-1
    )
    return [msgspec.structs.replace(wait, until=admitted.at)], rest


def overtaking_of(row: StoredRun) -> list[HistoryWait]:
    """If runs of a higher priority overtook this admitted run, one wait that says how many. Otherwise empty."""
    if row.admitted_at < 0 or row.overtaken <= 0 or row.partial:
        return []
    runs = (
        "1 run with a higher priority was"
        if row.overtaken == 1
        else f"{row.overtaken} runs with a higher priority were"
    )
    return [HistoryWait(WhyKind.AHEAD, f"{runs} admitted first.", (), row.enqueued_at, row.admitted_at, row.index)]


def waits_of(
    row: StoredRun,
    slots: int,
    dependencies: Mapping[str, Sequence[StoredDependency]],
    holders: Holders,
) -> list[HistoryWait]:
    """The waits of a run, earliest first.

    `dependencies` has for each of the run's dependencies its last change before the run was enqueued, if there is one,
    and those until it left the queue. While all are ready, a run waits only for a slot.
    """
    left_index, left_at = queue_exit(row) or (None, -1)
    if left_index == row.index:
        return []
    waits = [wait for name, changes in dependencies.items() for wait in _unready(row, name, changes, left_at)]
    waits.sort(key=lambda wait: wait.index)
    queue = row.queue or row.job
    if not waits and row.ahead >= 0:
        if row.ahead + row.taken < slots:
            return []
        if row.ahead:
            ahead = "1 run is" if row.ahead == 1 else f"{row.ahead} runs are"
            waits.append(
                HistoryWait(WhyKind.AHEAD, f"{ahead} ahead in the queue.", (), row.enqueued_at, left_at, row.index)
            )
        held = f"{cap_detail(queue, max(row.taken, slots), slots)}."
        ids = holders(row.enqueued_at, left_at)
        return [*waits, HistoryWait(WhyKind.CAP, held, ids, row.enqueued_at, left_at, row.index)]
    if any(wait.until < 0 for wait in waits):
        return waits
    ready_at = max((wait.until for wait in waits), default=row.enqueued_at)
    if ready_at != left_at and (ids := holders(ready_at, left_at)):
        index = max((each.seq >> POSITION_BITS for changes in dependencies.values() for each in changes), default=0)
        held = f"All slots of '{queue}' are held."
        waits.append(HistoryWait(WhyKind.CAP, held, ids, ready_at, left_at, max(index, row.index)))
    return waits


def _unready(row: StoredRun, name: str, changes: Sequence[StoredDependency], left_at: int) -> Iterator[HistoryWait]:
    wait = None
    if not row.partial and (not changes or changes[0].seq >> POSITION_BITS > row.index):
        wait = HistoryWait(WhyKind.DEPENDENCY, f"'{name}' does not exist.", (), row.enqueued_at, index=row.index)
    for change in changes:
        index = max(row.index, change.seq >> POSITION_BITS)
        at = row.enqueued_at if index == row.index else change.at
        if wait is not None and index > wait.index:
            yield msgspec.structs.replace(wait, since=min(wait.since, at), until=at)
        detail = f"'{name}' is not ready: {change.event.reason}"
        wait = None if change.event.ready else HistoryWait(WhyKind.DEPENDENCY, detail, (), at, index=index)
    if wait is not None:
        yield wait if left_at < 0 else msgspec.structs.replace(wait, since=min(wait.since, left_at), until=left_at)


def rebased(wait: HistoryWait, resets: Iterable[HistoryRunEvent]) -> HistoryWait:
    """The wait with its start lowered to the time of any later clock reset, as the state does it."""
    earliest = min((each.at for each in resets if each.index > wait.index), default=wait.since)
    return msgspec.structs.replace(wait, since=min(wait.since, earliest, wait.since if wait.until < 0 else wait.until))
