"""Finds the work that is late, whatever the cause.

Work is a notice an hour after its usual time, and a fault when its grace is over too (see `grace`).

    what                                        counted from
    a time that no run is working on            that time
    a schedule with a further time waiting      its oldest time
    an active run, or its next try              its first admission; for a group, the last progress of its items
    due runs in a queue                         the last outcome of a run ahead of them

Work that a pause, a failure or a skip explains is left out, because these are faults of their own.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from itertools import chain, islice
from typing import Final

from slimjobs.core.machine.attention.grace import Late, Moment, is_exempt
from slimjobs.core.machine.attention.late_runs import late_group, late_program, late_queued, next_item, schedule_of
from slimjobs.core.machine.attention.late_times import late_times
from slimjobs.core.machine.attention.pace import HOUR_MS
from slimjobs.core.machine.attention.waits import Waits
from slimjobs.core.machine.attention.workers import as_worker, is_working, may_be_worker
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.state import Queue, Run, State, unpack_tombstone
from slimjobs.projections.work.outcomes import WORK_LEVEL

MAX_EXAMINED: Final = 1000
"""The most lanes of a queue, and runs of a lane, that are examined. Callers can create thousands of each."""


def find_late(moment: Moment) -> Iterator[Late]:
    """All late work, possibly several items for one job.

    Below `WORK_LEVEL` nothing is found, because the state cannot tell late work from slow work.
    """
    state = moment.state
    if state.level < WORK_LEVEL:
        return
    active = _late_active(moment)
    waits = Waits(moment, _overdue(moment, active))
    for schedule, owed in state.owed.by_id.items():
        yield from late_times(moment, waits, state.schedules.by_id[schedule], owed)
    awaited = _awaited(state, waits)
    for run, late in active:
        if run.stop is None:
            yield _softened(moment, waits, awaited, run, late)
    for queue in state.waiting_queues():
        runs = chain(_first_of_lanes(state, queue), _delayed_tries(moment, queue))
        yield from filter(None, (late_queued(moment, waits, queue, each) for each in runs))


def _late_active(moment: Moment) -> list[tuple[Run, Late]]:
    """The late programs, and then the late groups, whose items may wait for those programs."""
    state = moment.state
    programs = (run for run in state.active.values() if run.run not in state.groups)
    late_programs = [(run, late) for run in programs if (late := late_program(moment, run))]
    waits = Waits(moment, _overdue(moment, late_programs))
    late_groups = [(run, late) for run in _active_groups(state) if (late := late_group(moment, waits, run))]
    return late_programs + late_groups


def _active_groups(state: State) -> Iterator[Run]:
    return (run for run in state.active.values() if run.run in state.groups)


def _overdue(moment: Moment, active: Iterable[tuple[Run, Late]]) -> frozenset[RunId]:
    """The runs that hold their slots for too long: those past their grace, and those deleted an hour ago."""
    overdue = [run.run for run, late in active if late.is_fault]
    for deleted in moment.state.deleted:
        tombstone = moment.state.tombstones.get(deleted)
        if not tombstone or moment.now_ms - unpack_tombstone(tombstone).at >= HOUR_MS:
            overdue.append(deleted)
    return frozenset(overdue)


def _awaited(state: State, waits: Waits) -> set[RunId]:
    """The overdue runs for whose slots another run waits."""
    if not waits.overdue:
        return set()
    items = filter(None, (next_item(state, group) for group in _active_groups(state)))
    firsts = (run for queue in state.waiting_queues() for run in _first_of_lanes(state, queue))
    return waits.blockers(chain(items, firsts))


def _softened(moment: Moment, waits: Waits, awaited: Collection[RunId], run: Run, late: Late) -> Late:
    """An active run is only a notice if its schedule is exempt, or if it may be a worker for which nothing waits."""
    if is_exempt(schedule_of(moment.state, run.run)):
        return late._replace(is_fault=False)
    queue = moment.state.queue_of(run.definition)
    is_worker = may_be_worker(moment, queue, run.run, run) and is_working(moment, run)
    if is_worker and run.run not in awaited and not waits.blocks_its_key(run):
        return as_worker(late)
    return late


def _first_of_lanes(state: State, queue: Queue) -> Iterator[RunId]:
    for lane in islice(queue.lanes.values(), MAX_EXAMINED):
        yield from islice(_examined(state, queue, lane.after(-1)), 1)


def _delayed_tries(moment: Moment, queue: Queue) -> Iterable[RunId]:
    if moment.pace.definition(queue).requeue is None:
        return ()
    places = (place for lane in queue.delayed_lanes.values() for place in lane.after(-1))
    return _examined(moment.state, queue, places)


def _examined(state: State, queue: Queue, places: Iterable[int]) -> Iterator[RunId]:
    runs = map(queue.order.run_at, islice(places, MAX_EXAMINED))
    return (run for run in runs if not is_exempt(schedule_of(state, run)))
