"""Maps events to rows, by the rules in the `history` module of each topic.

Unlike the fold of the state, this never fails. Events of unknown runs are skipped, since the history may begin in the
middle of the log, and its oldest rows may have been dropped.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import FollowUpEnqueued, RunEnqueued, RunFailed, RunId, RunsExpired
from slimjobs.eventlog.events.schedules import ScheduleSkipped
from slimjobs.projections.cluster import history as cluster
from slimjobs.projections.definitions import history as definitions
from slimjobs.projections.history.mapping import Located, NewRows, RowMapper, Rules
from slimjobs.projections.history.rows import OUTCOME_UNKNOWN
from slimjobs.projections.notifications import history as notifications
from slimjobs.projections.queues import history as queues
from slimjobs.projections.runs import history as runs
from slimjobs.projections.schedules import history as schedules

RULES: Final[Rules] = {
    **cluster.RULES,
    **definitions.RULES,
    **notifications.RULES,
    **queues.RULES,
    **runs.RULES,
    **schedules.RULES,
}

SLICE_EVENTS: Final = 1000
"""The most events that are mapped before the rows are stored. A record may have a hundred times as many."""

CHANGE_WEIGHT: Final = 50
"""A change counts as this many events of a slice, because its row may also hold a large previous value."""

BYTES_PER_WEIGHT: Final = 512
"""A run's decoded overrides count as one more event of the slice for each multiple of this size."""

CHANGE_EVENTS: Final = frozenset(
    kind for kind, rule in RULES.items() if rule is not None and kind not in runs.RULES and not hasattr(kind, "run")
) - {ScheduleSkipped}


def locate(records: Iterable[tuple[int, Record]]) -> Iterator[Located]:
    """Yields each event of these records with its location. A `RunsExpired` is split into one event per run."""
    for index, record in records:
        for position, event in enumerate(record.events):
            if type(event) is RunsExpired and len(event.runs) != 1:
                for run in event.runs:
                    yield index, position, record, RunsExpired((run,))
            else:
                yield index, position, record, event


def slices(located: Iterable[Located]) -> Iterator[list[Located]]:
    """Splits events into slices, each small enough that its rows take little memory."""
    events: list[Located] = []
    weight = 0
    for each in located:
        events.append(each)
        weight += CHANGE_WEIGHT if type(each[3]) in CHANGE_EVENTS else 1
        if type(event := each[3]) is RunEnqueued:
            weight += event.overrides.decoded_bytes // BYTES_PER_WEIGHT
        if weight >= SLICE_EVENTS:
            yield events
            events, weight = [], 0
    if events:
        yield events


def map_events(mapper: RowMapper, events: Sequence[Located]) -> NewRows:
    """The rows that a slice of events adds or changes. Store them before mapping the next slice."""
    stored = mapper.stored.runs(_earlier_runs(events))
    mapper.rows = NewRows(runs={row.id: row for row in stored if row.reason != OUTCOME_UNKNOWN})
    for located in events:
        if (rule := RULES.get(type(located[3]))) is not None:
            rule(mapper, located, located[3])
    return mapper.rows


def _earlier_runs(events: Sequence[Located]) -> list[RunId]:
    """The runs that these events name, but do not enqueue."""
    named: set[RunId | None] = set()
    enqueued: list[RunId] = []
    for _, _, _, event in events:
        if type(event) is RunEnqueued:
            enqueued.append(event.run)
            named.add(event.retry_of)
        elif type(event) is RunsExpired:
            named.add(event.runs[0])
        else:
            named.add(getattr(event, "run", None))
            if type(event) is FollowUpEnqueued:
                named.add(event.follow_up)
            elif type(event) is RunFailed:
                named.add(event.replaced_by)
    return [run for run in named.difference(enqueued) if run]
